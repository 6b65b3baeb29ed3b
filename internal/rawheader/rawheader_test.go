package rawheader

import (
	"strings"
	"testing"
)

// Reading a header takes linear time.
func TestLongField(t *testing.T) {
	header := []byte("A: b\r\n" + strings.Repeat(" \r\n", 300_000) + "References: <1@x>\r\n <2@x>\r\n\r\nTo: nobody\r\n")
	if got := Get(header, "references"); got != "<1@x> <2@x>" || Get(header, "To") != "" {
		t.Errorf("References: %q", got)
	}
	if n := testing.AllocsPerRun(1, func() { Get(header, "references") }); n > 100_000 { // other goroutines count, too
		t.Errorf("%v allocations: the field is copied for each of its lines", n)
	}
}

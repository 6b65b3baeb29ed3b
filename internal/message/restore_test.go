package message

import (
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestRestoreParts(t *testing.T) {
	const prefix, count = "Delivered-To: a@b\r\n", 300
	name := func(i int) string { return fmt.Sprintf("%s%d.x", strings.Repeat("n", 400), i) }
	var b strings.Builder
	b.WriteString("Content-Type: multipart/mixed; boundary=b\r\n\r\n")
	for i := range count {
		fmt.Fprintf(&b, "--b\r\nContent-Type: application/x-%d\r\nContent-Disposition: attachment; filename=%s\r\n\r\nx\r\n", i, name(i))
	}
	sum, err := Parse(strings.NewReader(b.String()))
	if err != nil || len(sum.Root.Parts) != count || sum.Root.Parts[count-1].FileName() != "" {
		t.Fatalf("error %v, or the summary is not truncated", err)
	}
	src := Source{Prefix: len(prefix), Open: func() (io.ReaderAt, error) { return strings.NewReader(prefix + b.String()), nil }}
	if err := sum.RestoreParts(src); err != nil {
		t.Fatal(err)
	}
	for i, p := range sum.Root.Parts {
		if p.FileName() != name(i) || p.Media != fmt.Sprint("application/x-", i) {
			t.Fatalf("part %d is %q of type %s", i, p.FileName(), p.Media)
		}
	}
}

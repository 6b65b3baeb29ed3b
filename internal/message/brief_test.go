package message

import (
	"io"
	"runtime"
	"strings"
	"testing"
)

func TestDecodeBrief(t *testing.T) {
	const mixed = "Subject: Hello\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n"
	for mail, wantParts := range map[string]bool{
		mixed + strings.Repeat("--b\r\n\r\nx\r\n", 3):                                           true,
		mixed + strings.Repeat("--b\r\n\r\nx\r\n", 5000):                                        false,
		"To: " + strings.Repeat("somebody.with.a.long.name@example.org,", 900) + "\r\n" + mixed: true,
	} {
		sum, err := Parse(strings.NewReader(mail))
		if err == nil {
			sum, err = DecodeBrief(sum.Encode())
		}
		if err != nil || sum.Header.Subject != "Hello" || (sum.Root != nil) != wantParts {
			t.Errorf("%d bytes: error %v, want parts: %v", len(mail), err, wantParts)
		}
	}
}

// A search finds text anywhere in a very long field, and keeps none of its addresses.
func TestSearchInLongField(t *testing.T) {
	for _, before := range []int{fieldPiece - 12, 2*fieldPiece - 12, 1 << 20} {
		mail := "To:" + strings.Repeat("a@b,", before/4) + "=?utf-8?q?the_n=C3=A9edle?= <c@d>\r\n\r\nx"
		sum, err := Parse(strings.NewReader(mail))
		if err != nil {
			t.Fatal(err)
		}
		needle, _ := NewNeedle("the néedle") // short enough
		var start, end runtime.MemStats
		runtime.ReadMemStats(&start)
		found, err := sum.MatchText(Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(mail), nil }}, needle)
		runtime.ReadMemStats(&end)
		if allocated := end.TotalAlloc - start.TotalAlloc; !found || err != nil || allocated > 32<<20 {
			t.Errorf("after %d bytes: found %v, error %v, %d bytes allocated", before, found, err, allocated)
		}
	}
}

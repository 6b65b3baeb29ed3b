package message

import (
	"strings"
	"testing"
	"testing/iotest"
)

func boundedNeedle(t testing.TB, text string, b Bounds) *Needle {
	t.Helper()
	n, err := NewUnaccentedNeedle(text)
	if err != nil {
		t.Skip(err)
	}
	return n.Within(b)
}

func TestNeedleBounds(t *testing.T) {
	const whole = WordStart | WordEnd
	for _, tt := range []struct {
		needle string
		bounds Bounds
		text   string
		want   bool
	}{
		{"eric", WordStart, "generic, numerically", false},
		{"eric", WordStart, "generic (Erica)", true},
		{"rent", WordStart, "pay_rent.pdf", true},
		{"rent", WordStart, "2rent", false},
		{"nung", WordStart, "Rech\u00adnung", false},
		{"ller", WordStart, "Müller", false},
		{"чет", WordStart, "отчет", false},
		{"tim", whole, "time", false},
		{"tim", whole, "time, Tim", true},
		{"tim", whole, "Tim’s", true},
		{"ete", whole, "l’été", true},
		{"c++", whole, "in c++17", true},
		{"c++", whole, "abc++", false},
		{".pdf", whole, "plan.pdf", true},
		{"報告", whole, "予算の報告です", true},
		{"dhl", whole, "本日DHLで発送", true},
		{"dhl", whole, "DHL에서", true},
		{"책", whole, "공책을", true},
		{"ไทย", whole, "ภาษาไทยดี", true},
		{"@example.co", DomainEnd, "a@example.com a@example.co.uk a@example.co-op.org", false},
		{"@example.co", DomainEnd, "Write to a@example.co.", true},
		{"@example.co", DomainEnd, "<a@example.co>", true},
	} {
		n := boundedNeedle(t, tt.needle, tt.bounds)
		if got := n.In(tt.text); got != tt.want {
			t.Errorf("%q in %q: got %t", tt.needle, tt.text, got)
		}
		// The text crosses the end of a read at each of its bytes.
		for padding := foldSize - len(tt.text) - 1; padding <= foldSize; padding++ {
			text := strings.Repeat("x", padding-1) + " " + tt.text + " and more text after it"
			if got, err := n.InReader(strings.NewReader(text)); got != tt.want || err != nil {
				t.Errorf("%q in %q after %d bytes: got %t, error %v", tt.needle, tt.text, padding, got, err)
			}
		}
	}
}

func FuzzNeedleBounds(f *testing.F) {
	f.Add("tim", "time tim", uint8(WordStart|WordEnd))
	f.Add("@a.b", "@a.b.é @a.b-", uint8(DomainEnd))
	f.Fuzz(func(t *testing.T, needle, text string, bounds uint8) {
		text = strings.ToValidUTF8(text, "")
		if len(text) > maxHeld { // longer runs of marks are folded in pieces
			return
		}
		n := boundedNeedle(t, needle, Bounds(bounds%8))
		got, err := n.InReader(iotest.OneByteReader(strings.NewReader(text)))
		if want := n.In(text); got != want || err != nil {
			t.Errorf("a stream gives %t and error %v, a string %t", got, err, want)
		}
	})
}

func TestWordFolderKeepsWordsWhole(t *testing.T) {
	text := strings.Repeat("Größere Wörter ", 3*MaxPiece/10)
	var pieces []string
	ended, err := new(WordFolder).Fold(strings.NewReader(text), func(piece []byte) bool {
		pieces = append(pieces, string(piece))
		return true
	})
	if !ended || err != nil || len(pieces) < 3 || strings.Join(pieces, "") != Fold(text) {
		t.Fatalf("got %d pieces, ended %t, error %v", len(pieces), ended, err)
	}
	for i, piece := range pieces {
		if len(piece) > 2*MaxPiece || piece != "" && !strings.HasSuffix(piece, " ") {
			t.Errorf("piece %d has %d bytes, or ends in a word", i, len(piece))
		}
	}
}

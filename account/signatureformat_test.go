package account

import (
	"encoding/hex"
	"testing"
)

// goldenFormatting is the stored form of "<b>Ann</b>" for the text "Ann".
const goldenFormatting = "010000000a90b7a9e33c6a54b7a11b096f85f191d845a7e1febe32450ae93274fedb6f67033c623e416e6e3c2f623e"

func TestFormattingGolden(t *testing.T) {
	s := Signature{"Ann", "<b>Ann</b>"}
	if got := hex.EncodeToString(encodeFormatting(s)); got != goldenFormatting {
		t.Errorf("encoded as %s", got)
	}
	b, _ := hex.DecodeString(goldenFormatting)
	for _, tt := range []struct{ what, stored, text, want string }{
		{"intact", string(b), "Ann", s.HTML},
		{"with a part of a longer version", string(b) + "more", "Ann", s.HTML},
		{"another text", string(b), "Ann Lee", ""},
		{"truncated", string(b[:len(b)-1]), "Ann", ""},
		{"a newer version", "\x02" + string(b[1:]), "Ann", ""},
	} {
		if got := decodeFormatting([]byte(tt.stored), tt.text); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.what, got, tt.want)
		}
	}
}

func FuzzFormatting(f *testing.F) {
	f.Add(encodeFormatting(Signature{"Ann", "<b>Ann</b>"}), "Ann")
	f.Fuzz(func(t *testing.T, b []byte, text string) {
		decodeFormatting(b, text)
		if got := decodeFormatting(encodeFormatting(Signature{text, string(b)}), text); got != string(b) {
			t.Errorf("%q came back as %q", b, got)
		}
	})
}

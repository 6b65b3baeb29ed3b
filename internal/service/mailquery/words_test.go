package mailquery

import "testing"

func TestCutPhrase(t *testing.T) {
	for _, c := range []struct {
		text, phrase, rest string
		found              bool
	}{
		{`"he said “no”" x`, "he said “no”", " x", true},
		{`„a b" „c“`, "a b", " „c“", true},
		{"「to:a b」の", "to:a b", "の", true},
		{"«a b", "a b", "", true},
		{"‘O’Brien said’ x", "O’Brien said", " x", true},
		{"‘tis O’Brien", "", "", false},
		{"a “b”", "", "", false},
		{"", "", "", false},
	} {
		phrase, rest, found := cutPhrase(c.text)
		if phrase != c.phrase || rest != c.rest || found != c.found {
			t.Errorf("%q: got %q, %q, %t; want %q, %q, %t", c.text, phrase, rest, found, c.phrase, c.rest, c.found)
		}
	}
	if got, want := WithoutQuotes("„a“「b」d’c"), " a  b d’c"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

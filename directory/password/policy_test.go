package password

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

func jose() Owner {
	return Owner{Address: covey.Address{Local: "j.nunez", Domain: "acmetools.com"}, Name: "José Núñez"}
}

func TestPolicy(t *testing.T) {
	for want, passwords := range map[string][]string{
		"": {
			"another one", "correct horse battery staple", "tq7#vbn2", "春眠不覚暁処処聞", "83920174", "comet network", "password is not my password",
			"jose rides a green tandem", "a green tandem", "tq7-vbn2", strings.Repeat("long and windy ", 60),
		},
		"too short":          {"", "a", "tq7#vbn", "春眠不覚暁処処"},
		"invalid characters": {"tq7#vbn2\x00", "tq7#vbn2\xff", strings.Repeat("long and windy ", 70)},
		"name or address":    {"JoseNunez", "núñez2026!", "j.nunez@acmetools.com", "Acmetools1", "josejosejose", "covey123", "Nunez, José", "José Núñez 1234567", "acmetools.com12345"},
		"too common": {
			"password", "PASSWORD", "Password1!", "P@ssw0rd", "Summer2026!", "iloveyou", "12345678", "passwordpassword", "pässword",
			"aaaaaaaa", "xkxkxkxkx", "        ", "ääääääää", "lmnopqrstu", "9876543210", "qwertzuiop", "password password", "1-2-3-4-5-6-7-8",
		},
	} {
		for _, text := range passwords {
			err := Policy{MinLength: DefaultMinLength}.Check(text, jose())
			if want == "" && err != nil || want != "" && (!errors.Is(err, covey.Invalid) || !strings.Contains(covey.BoundOf(err, ""), want)) {
				t.Errorf("%.40q: got %v, want %q", text, err, want)
			}
		}
	}
}

func TestGeneratedPasswordsPass(t *testing.T) {
	seen := make(map[string]bool)
	for n := DefaultMinLength; n <= MaxMinLength; n++ {
		p := Policy{MinLength: n}
		text := p.Generate()
		if err := p.Check(text, jose()); err != nil || len(text) < 24 || seen[text] {
			t.Errorf("minimum %d: %q: %v", n, text, err)
		}
		seen[text] = true
	}
}

func FuzzPolicy(f *testing.F) {
	f.Add("Password1!", "Ann Lee", "example.org")
	f.Add("\u0301\u0301\u0301\u0301\u0301\u0301\u0301\u0301", "", "")
	f.Fuzz(func(t *testing.T, text, name, domain string) {
		err := Policy{MinLength: DefaultMinLength}.Check(text, Owner{covey.Address{Local: name, Domain: domain}, name})
		if err == nil && (utf8.RuneCountInString(text) < DefaultMinLength || Acceptable(text) != nil) || err != nil && !errors.Is(err, covey.Invalid) {
			t.Errorf("%q: %v", text, err)
		}
	})
}

func BenchmarkPolicy(b *testing.B) {
	for b.Loop() {
		if err := (Policy{MinLength: DefaultMinLength}).Check("correct horse battery staple", jose()); err != nil {
			b.Fatal(err)
		}
	}
}

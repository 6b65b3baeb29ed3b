package directory_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func withPeople(tb testing.TB) *directory.Service {
	s := directorytest.New(tb)
	for address, name := range map[string]string{
		"jg@acme.example": "José García-Núñez", "ann.lee@acme.example": "Ann Lee", "joanna@acme.example": "Joanna O’Brien", "desk42@acme.example": "",
		"=1+1@acme.example": "", "ann@acme.example.org": "Ann Straße", "yt@xn--bcher-kva.example": "山田太郎", "sk@xn--bcher-kva.example": "Søren Łukasz",
	} {
		a := directorytest.Add(tb, s, address, "")
		if err := s.SetInfo(tb.Context(), a.Address, directory.Field{Key: directory.InfoName, Value: name}, directory.Field{Key: directory.InfoPhone, Value: "555"}); err != nil {
			tb.Fatal(err)
		}
	}
	return s
}

// searchAll follows a search to its end. It returns the local parts, and how often the search stopped early.
func searchAll(t *testing.T, s *directory.Service, r directory.Search) (locals []string, stops int) {
	t.Helper()
	for range 1000 {
		page, err := s.SearchAccounts(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range page.Matches {
			locals = append(locals, m.Address.Local)
		}
		if page.Stopped {
			stops++
		}
		if r.After = page.Next; r.After == (covey.Address{}) {
			return locals, stops
		}
	}
	t.Fatalf("the search for %q does not end", r.Text)
	return nil, 0
}

func TestSearchAccounts(t *testing.T) {
	s := withPeople(t)
	for text, want := range map[string]string{
		"":        "=1+1 ann.lee desk42 jg joanna ann sk yt",
		"ann":     "ann.lee ann", // not Joanna
		"LEE, an": "ann.lee",
		"jose":    "jg", "NÚÑ": "jg", "nunez garcia": "jg", "Jose\u0301": "jg",
		"o'brien": "joanna", "obrien": "joanna", "brien": "joanna", "strasse": "ann", "soren lukasz": "sk", "太郎": "yt", "42": "desk42", "+": "=1+1",
		"ann garcia": "", "555": "", "%": "", "_": "",

		"acme":                           "=1+1 ann.lee desk42 jg joanna ann",
		"acm":                            "",
		"ann org":                        "ann",
		"ann ACME.example":               "ann.lee",
		"ann@":                           "ann.lee ann",
		"jose@":                          "",
		"ann@acme.ex":                    "ann.lee ann",
		"@acme.example.org":              "ann",
		"Ann Lee <ann.lee@acme.example>": "ann.lee",
		"bücher.example":                 "sk yt", "bucher": "sk yt", "s@büch": "sk",
	} {
		for _, r := range []directory.Search{{}, {Limit: 1}, {MaxScan: 1}, {Limit: 2, MaxScan: 3}} {
			r.Text = text
			if got, _ := searchAll(t, s, r); strings.Join(got, " ") != want {
				t.Errorf("%+v: got %q, want %q", r, got, want)
			}
		}
	}
	for _, text := range []string{strings.Repeat("a", 401), strings.Repeat("a ", 33)} {
		if _, err := s.SearchAccounts(t.Context(), directory.Search{Text: text}); !errors.Is(err, covey.Invalid) {
			t.Errorf("a text of %d bytes: %v", len(text), err)
		}
	}
}

func TestSearchShowsTwoFactor(t *testing.T) {
	s := directorytest.New(t)
	for local, kind := range map[string]directory.AuthenticatorKind{"ann": directory.SecondFactor, "bob": directory.AppPassword} {
		a := directorytest.Add(t, s, local+"@example.org", "")
		if err := s.SetAuthenticator(t.Context(), directory.SetAuthenticator{Account: a.ID, Authenticator: directory.Authenticator{Kind: kind, Value: []byte{1}}}); err != nil {
			t.Fatal(err)
		}
	}
	found, err := s.SearchAccounts(t.Context(), directory.Search{})
	if m := found.Matches; err != nil || len(m) != 2 || !m[0].TwoFactor || m[1].TwoFactor {
		t.Errorf("got %+v, %v; want two-factor authentication only for ann", m, err)
	}
}

func TestSearchStaysInItsDomains(t *testing.T) {
	s := withPeople(t)
	for _, tt := range []struct {
		text, want string
		domains    []string
	}{
		{"", "sk yt", []string{"Bücher.example", "unknown.example"}},
		{"", "", []string{}},
		{"ann@acme.example", "ann", []string{"acme.example.org"}}, // as if acme.example did not exist
	} {
		// Other domains do not use up MaxScan either.
		if got, stops := searchAll(t, s, directory.Search{Text: tt.text, Domains: tt.domains, MaxScan: 2}); strings.Join(got, " ") != tt.want || stops > 0 {
			t.Errorf("%+v: got %q after %d stops", tt, got, stops)
		}
	}
}

func TestSearchStopsEarlyAndContinues(t *testing.T) {
	s := directorytest.New(t)
	var want []string
	for i := range 1001 { // more than two batches
		local := fmt.Sprintf("u%04d", i)
		if i%250 == 249 || i == 1000 {
			local += ".x"
			want = append(want, local)
		}
		directorytest.Add(t, s, local+"@example.org", "")
	}
	for maxScan, wantStops := range map[int]int{0: 0, 1001: 0, 1000: 1, 100: 10} {
		if got, stops := searchAll(t, s, directory.Search{Text: "x", MaxScan: maxScan}); !slices.Equal(got, want) || stops != wantStops {
			t.Errorf("MaxScan %d: got %q after %d stops, want %q after %d", maxScan, got, stops, want, wantStops)
		}
	}
}

func FuzzSearchAccounts(f *testing.F) {
	s := withPeople(f)
	for _, text := range []string{"ann lee", `"a b"@xn--`, "@", "\xff\u0301", "山@ü.example"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := s.SearchAccounts(t.Context(), directory.Search{Text: text}); err != nil && !errors.Is(err, covey.Invalid) {
			t.Fatal(err)
		}
	})
}

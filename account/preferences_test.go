package account

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

// What a later program has chosen stays, and what an earlier one did not know is as usual.
func TestPreferencesOfOtherPrograms(t *testing.T) {
	p, err := decodePreferences([]byte(`{"version":1,"name":"Ann","conversations":false,"later":{"a":[1]}}`))
	want := defaultPreferences()
	want.Name, want.Conversations = "Ann", false
	if d := cmp.Diff(want, p); d != "" || err != nil {
		t.Fatalf("(-want +got), error %v:\n%s", err, d)
	}
	p.Name = ""
	b, err := p.encode([]byte(`{"version":1,"name":"Ann","later":{"a":[1]}}`))
	if err != nil {
		t.Fatal(err)
	}
	var all map[string]json.RawMessage
	if err := json.Unmarshal(b, &all); err != nil || string(all["later"]) != `{"a":[1]}` || string(all["name"]) != `""` {
		t.Errorf("%s, error %v", b, err)
	}
	if p, err := decodePreferences([]byte(`{"version":2,"name":"Ann"}`)); !errors.Is(err, covey.Unavailable) || p != defaultPreferences() {
		t.Errorf("of another version: %+v, error %v", p, err)
	}
}

func TestPreferencesAreBounded(t *testing.T) {
	for _, tt := range []struct {
		given Preferences
		ok    bool
	}{
		{Preferences{Name: " Ann\nBcc: x ", Signature: "Ann\r\n\r\n", Zone: " Europe/Berlin", Language: "pt-BR", Undo: 60}, true},
		{Preferences{Signature: strings.Repeat("x", maxSignature+1)}, false},
		{Preferences{Undo: 61}, false},
		{Preferences{Undo: -1}, false},
		{Preferences{Zone: "Europe/Nowhere"}, false},
		{Preferences{Zone: "../../etc/passwd"}, false},
		{Preferences{Zone: "Local"}, false},
		{Preferences{Language: "xx"}, false},
	} {
		p := tt.given
		if err := p.sanitize(); err == nil != tt.ok {
			t.Errorf("%+v: error %v", tt.given, err)
		}
		if tt.ok && (p.Name != "Ann Bcc: x" || p.Signature != "Ann" || p.Zone != "Europe/Berlin") {
			t.Errorf("%+v", p)
		}
	}
}

func TestTimeZonesAsTyped(t *testing.T) {
	for typed, want := range map[string]string{
		"": "", " berlin ": "Europe/Berlin", "europe/berlin": "Europe/Berlin", "New york": "America/New_York", "utc": "UTC", "Asia/Kolkata": "Asia/Kolkata",
		"nowhere": "nowhere", "local": "local", "../berlin": "../berlin",
	} {
		if got := resolveZone(typed); got != want {
			t.Errorf("%q: %q, want %q", typed, got, want)
		}
	}
}

func FuzzPreferences(f *testing.F) {
	f.Add([]byte(`{"version":1,"name":"Ann","undo":5,"later":null}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := decodePreferences(b)
		if err != nil {
			return
		}
		again, err := p.encode(b)
		if err != nil {
			t.Fatal(err)
		}
		if q, err := decodePreferences(again); err != nil || q != p {
			t.Errorf("%+v came back as %+v, error %v", p, q, err)
		}
	})
}

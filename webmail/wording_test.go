package webmail

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/logon/history"
)

func TestStoredLoginFailuresAreShown(t *testing.T) {
	for stored, want := range map[string]string{"wrong SCRAM proof": "wrong password", "wrong password": "wrong password", "wrong code": "wrong code"} {
		if got := loginOf(nil, &history.Logon{Reason: stored}).Reason; got != want {
			t.Errorf("%q is shown as %q, want %q", stored, got, want)
		}
	}
}

func TestTemplatesDoNotDependOnLabels(t *testing.T) {
	rd, err := newRenderer(time.UTC, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	ended := endedPage{Fields: []formField{{"subject", "Hi"}, {"text", "Hello"}}}
	for _, tt := range []struct {
		template string
		data     pageData
		want     string
	}{
		{"page", pageData{name: "ended", Page: ended}, `<label>Subject<input value="Hi"`},
		{"page", pageData{name: "ended", Page: ended}, `<label>Message<textarea`},
		{"folders", pageData{name: "scheduled", Title: "Later", Later: 1}, `href="/scheduled" aria-current="page"`},
		{"folders", pageData{name: "list", Title: "Scheduled", Later: 1}, `href="/scheduled">`},
	} {
		var b strings.Builder
		if err := rd.execute(&b, tt.template, tt.data); err != nil || !strings.Contains(b.String(), tt.want) {
			t.Errorf("page %s lacks %s: %v\n%s", tt.data.name, tt.want, err, &b)
		}
	}
}

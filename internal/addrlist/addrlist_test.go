package addrlist

import (
	"strings"
	"testing"
)

func TestSplitAtWideSeparators(t *testing.T) {
	for text, want := range map[string]string{
		"a@x.org、b@x.org，c@x.org；":    "a@x.org|b@x.org|c@x.org",
		"A <a@x.org>、営業、田中 <b@x.org>": "A <a@x.org>|営業、田中 <b@x.org>",
		`"a@x、b" <a@x.org>`:           `"a@x、b" <a@x.org>`,
		"a@x.org (営業、東京)、b@x.org":     "a@x.org (営業、東京)|b@x.org",
	} {
		if got := strings.Join(Split(text), "|"); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

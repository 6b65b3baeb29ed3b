package main

import (
	"strings"
	"testing"
)

func TestCommandsPrintNotices(t *testing.T) {
	f := newTableFixture(t)
	f.run("user set bob@x.test --on-old-server")
	for _, tt := range []struct{ line, out, err string }{
		{"route add journal x.test --to bob@x.test", "added", "reports stay queued"},
		{"user set bob@x.test --forward cy@x.test --json", "once it has moved", "has no effect"},
		{"user leave bob@x.test --disable --reply Gone", "archive of a journal", "has no effect"},
		{"user leave bob@x.test", "no effect until the account has moved", ""},
		{"user remove bob@x.test", "covey undelete bob@x.test", "archive of a journal"},
		{"undelete bob@x.test", "bob@x.test", "still on the old server"},
		{"user show bob@x.test", "serves as the archive", ""},
	} {
		r := covey(t, "", append(strings.Fields(tt.line), "--data", f.data)...)
		if r.code != 0 || !strings.Contains(r.out, tt.out) || !strings.Contains(r.err, tt.err) {
			t.Errorf("%s: got %+v, want %q and the notice %q", tt.line, r, tt.out, tt.err)
		}
	}
}

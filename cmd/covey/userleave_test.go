package main

import (
	"regexp"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestUserLeave(t *testing.T) {
	const ann, bob = "ann@example.org", "bob@example.org"
	t.Setenv("COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	ok(t, "", "user", "add", ann, "--no-password")
	ok(t, "", "user", "add", bob, "--no-password")
	ok(t, "", "alias", "add", "staff@example.org", ann, bob)
	leave := func(want string, flags ...string) {
		t.Helper()
		if got := ok(t, "", append([]string{"user", "leave", ann}, flags...)...); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%q: no %q in:\n%s", flags, want, got)
		}
	}
	leave(`(?s)is enabled.*list +staff@example.org\n`)
	leave(`(?s)is disabled.*forwarding +to bob@example.org.*reply +Ann has left\.`, "--disable", "--forward", bob, "--reply", "Ann has\nleft.")
	if l := decoded[admin.Leaving](t, "", "user", "leave", ann, "--no-forward", "--reply", ""); l.Reply != "" || l.Account.Forward != nil {
		t.Errorf("after turning both off: %+v", l)
	}
	leave(`^copied and verified 0 messages .* of bob@example.org\n$`, "--copy-to", bob)
	leave(`account ann@example.org removed`, "--copy-to", bob, "--remove")
	leave(`account ann@example.org removed`)
}

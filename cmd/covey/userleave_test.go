package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestUserLeave(t *testing.T) {
	t.Parallel()
	const ann, bob = "ann@example.org", "bob@example.org"
	setenv(t, "COVEY_NODE_DATA", serve(t))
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

func TestUserLeaveWarnings(t *testing.T) {
	t.Parallel()
	const ann, bob, sales, news = "ann@example.org", "bob@example.org", "sales@example.org", "news@example.org"
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	ok(t, "", "user", "add", ann, "--no-password")
	ok(t, "", "user", "add", bob, "--no-password")
	ok(t, "", "alias", "add", sales, ann)
	ok(t, "", "alias", "add", news, ann, bob)
	ok(t, "", "alias", "senders", "add", news, ann)
	ok(t, "", "user", "set", bob, "--disable")
	r := covey(t, "", "user", "leave", ann, "--forward", "bob@exmaple.org", "--copy-to", bob, "--remove")
	handOver := []string{"alias set " + sales + " " + bob, "alias senders add " + news + " " + bob}
	for _, want := range append(handOver, "you may have meant "+bob, bob+" is disabled") {
		if r.code != 0 || !strings.Contains(r.err, want) {
			t.Errorf("no %q in %+v", want, r)
		}
	}
	for _, command := range handOver {
		if r := covey(t, "", strings.Fields(command)...); r.code != 0 {
			t.Errorf("%s: %+v", command, r)
		}
	}
}

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestUserSecure(t *testing.T) {
	t.Parallel()
	const ann = "ann@example.org"
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	ok(t, "secret\n", "user", "add", ann)
	ok(t, "", "user", "add", "bob@example.org", "--no-password")
	ok(t, "", "user", "set", ann, "--forward", "thief@example.net")
	ok(t, "", "user", "share", ann, "bob@example.org")
	for range 2 { // the first changes nothing
		if got := ok(t, "", "user", "secure", ann, "--dry-run"); !strings.Contains(got, "to thief@example.net") || strings.Contains(got, "STEP") {
			t.Errorf("dry run:\n%s", got)
		}
	}
	got := ok(t, "", "user", "secure", ann, "--remove-shares")
	for _, want := range []string{
		`forwarding +on +to thief@example.net`, `forwarding +done +turned off`, `shares +done +removed 1 share`,
		`new password, which is not shown again: [a-z2-7-]{24}\n`, "covey sending release " + ann,
	} {
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
	if r := decoded[admin.Review](t, "", "user", "secure", ann, "--dry-run"); len(r.Settings) > 0 {
		t.Errorf("afterwards: %+v", r)
	}
	if r := decoded[admin.Secured](t, "", "user", "secure", "bob@example.org"); !r.Complete || r.Password != "" {
		t.Errorf("an account for single sign-on only: %+v", r)
	}
	if got := ok(t, "", "user", "unblock", ann); !strings.Contains(got, "was not blocked") || !strings.Contains(got, "still on hold") {
		t.Errorf("unblock of an account that is only on hold: %q", got)
	}
	if got := secureEffects(admin.Review{External: true}); strings.Contains(got, "replaces") {
		t.Errorf("the prompt for an SQL account: %s", got)
	}
	if got := fails(t, "", "user", "unblock", "nobody@example.org"); !strings.Contains(got, "unknown account") {
		t.Errorf("unblock of an unknown account: %q", got)
	}
}

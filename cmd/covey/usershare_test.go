package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestUserShare(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serveWith(t, func(*node.Config) {}))
	ok(t, "", "domain", "add", "example.org")
	ok(t, "", "user", "add", "support@example.org", "--no-password")
	ok(t, "", "user", "add", "ann@example.org", "--no-password")
	if got := ok(t, "", "user", "share", "Support@example.org", "ann@example.org", "--read-only", "--send-as"); !strings.Contains(got, "support@example.org*ann@example.org") {
		t.Errorf("share: %q", got)
	}
	if got := ok(t, "", "user", "shares"); !regexp.MustCompile(`\nsupport@example.org +ann@example.org +read-only +on\n$`).MatchString(got) {
		t.Errorf("shares:\n%s", got)
	}
	ok(t, "", "user", "unshare", "support@example.org", "ann@example.org")
	if got := decoded[[]admin.Share](t, "", "user", "shares", "ann@example.org"); got == nil || len(got) > 0 {
		t.Errorf("after unshare: %v", got)
	}
}

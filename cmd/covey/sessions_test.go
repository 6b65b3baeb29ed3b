package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestSessionsOfAUser(t *testing.T) {
	t.Parallel()
	socket := t.TempDir() + "/pop3.sock"
	dir := serveWith(t, func(cfg *node.Config) { cfg.Listen.POP3 = []string{"unix:" + socket} })
	setenv(t, "COVEY_NODE_DATA", dir)
	ok(t, "", "domain", "add", "example.org")
	ok(t, "secret\n", "user", "add", "ann@example.org")
	if got := ok(t, "", "user", "sessions", "ann@example.org"); !strings.HasPrefix(got, "no recent logins or login attempts for ann@example.org") {
		t.Errorf("before any log-in: %q", got)
	}
	d, err := mailclient.Server{Network: "unix", Addr: socket}.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.Ask("USER ann", "PASS wrong"); err == nil {
		t.Fatal("let in")
	}
	if _, err := d.Ask("USER ann", "PASS secret"); err != nil {
		t.Fatal(err)
	}
	const when = `\d{4}-\d\d-\d\d \d\d:\d\d:\d\d`
	want := regexp.MustCompile(`^TYPE .* REASON\nopen +` + when + ` +now +1 +pop3 +local +no +mail.example.org *\n` +
		`failed +` + when + ` +` + when + ` +1 +pop3 +local +no +mail.example.org +wrong password\n$`)
	if got := ok(t, "", "user", "sessions", "ann@example.org"); !want.MatchString(got) {
		t.Errorf("with one open:\n%s", got)
	}
	if got := decoded[admin.Sessions](t, "", "user", "sessions", "ann@example.org"); len(got.Open) != 1 || len(got.Past) != 0 || len(got.Failed) != 1 {
		t.Errorf("got %+v", got)
	}
	says(t, "covey passwd ann@example.org", "user", "logout", "ann@example.org")
	if line, err := d.Line(); !strings.HasPrefix(line, "-ERR [AUTH]") {
		t.Errorf("the client is told %q, %v", line, err)
	}
	ok(t, "", "user", "set", "ann@example.org", "--no-second-factor", "--no-app-passwords") // she has none
	for _, command := range []string{"sessions", "logout"} {
		if got := fails(t, "", "user", command, "bob@example.org"); !strings.Contains(got, "unknown account bob@example.org") {
			t.Errorf("%s of somebody unknown: %q", command, got)
		}
	}
}

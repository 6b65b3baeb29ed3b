package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

func TestUserInvite(t *testing.T) {
	t.Parallel()
	const ann, list = "ann@example.org", "Display name,User principal name\nBob Ito,bob@example.org\n"
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	links := filepath.Join(t.TempDir(), "links.csv")
	if got := fails(t, list, "user", "import", "-", "--invite", links); !strings.Contains(got, "webmail_url") {
		t.Errorf("without webmail: %s", got)
	}
	ok(t, "", "cluster", "set", "--webmail-url", "https://mail.example.org")
	const link = `https://mail\.example\.org/invite\?token=\d+-[A-Z2-7]{26}`
	if got := covey(t, list, "user", "import", "-", "--invite", links); !strings.Contains(got.err, "1 invitation link written") || !strings.Contains(got.err, "earlier links") {
		t.Errorf("import: %+v", got)
	}
	if got := fails(t, list, "user", "import", "-", "--invite", links); !strings.Contains(got, "name another file") {
		t.Errorf("with an existing file: %s", got)
	}
	const proxies = "User principal name,Proxy addresses\nbob@example.org,SMTP:bob@example.org+smtp:bi@example.org\n"
	if got := covey(t, proxies, "user", "import", "-"); !strings.Contains(got.out, "secondary addresses: 1") {
		t.Errorf("with secondary addresses: %+v", got)
	}
	text, _ := os.ReadFile(links)
	if info, err := os.Stat(links); err != nil || info.Mode().Perm() != 0o600 || !regexp.MustCompile(`\r\nbob@example.org,Bob Ito,`+link+`,`).Match(text) {
		t.Errorf("the file is %v, %v:\n%s", info, err, text)
	}

	if got := covey(t, "", "user", "invite", ann, "--name", "Ann", "--expires", "2d").out; !regexp.MustCompile(`^` + link + `\n$`).MatchString(got) {
		t.Errorf("output %q", got)
	}
	if u := decoded[admin.User](t, "", "user", "show", ann); u.Info["name"] != "Ann" || time.Until(u.InvitationExpires).Round(24*time.Hour) != 48*time.Hour {
		t.Errorf("account %+v", u)
	}
	if got := ok(t, "", "user", "show", ann); !strings.Contains(got, "invitation: not used yet") {
		t.Errorf("before canceling:\n%s", got)
	}
	if got := ok(t, "", "user", "list", "--invited"); !regexp.MustCompile(ann + ` +invited +unused +\d{4}-`).MatchString(got) {
		t.Errorf("invited accounts:\n%s", got)
	}
	ok(t, "", "user", "invite", ann, "--cancel")
	if got := decoded[[]admin.User](t, "", "user", "list", "--invited"); len(got) != 1 || got[0].InvitationExpires.IsZero() {
		t.Errorf("got invited accounts %+v, want only bob", got)
	}
	if got := ok(t, "", "user", "show", ann); strings.Contains(got, "invitation") {
		t.Errorf("after canceling:\n%s", got)
	}
}

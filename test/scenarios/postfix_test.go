package scenarios

import (
	"errors"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"text/template"
	"time"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/test/process"
)

// TestPostfix writes to a real Postfix, which takes one message, refuses another at once, and
// sends a third back later.
func TestPostfix(t *testing.T) {
	prefix := postfix(t)
	dns := dnsstub.Start(t, time.Minute)
	_, port := hostPort(t, servertest.Address(t))
	dns.Set("outside.example", "MX", "10 mx.outside.example.")
	dns.Set("mx.outside.example", "A", "127.0.0.1")
	n := node(t, "COVEY_OUTBOUND_DISABLED=false", "COVEY_OUTBOUND_PORT="+port, "COVEY_OUTBOUND_RESOLVER="+dns.Addr(), "COVEY_OUTBOUND_ALLOW=127.0.0.0/8")
	keeper := mxstub.New(t, mxstub.Config{})
	keeper.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT TO:<carol@") {
			return mxstub.Step{Reply: "550 5.2.1 Carol has left"}
		}
		return mxstub.Step{}
	})
	_, covey := hostPort(t, n.Addr("smtp"))
	log := startPostfix(t, map[string]string{
		"Prefix": prefix, "Port": port, "Keeper": strconv.Itoa(int(keeper.Listen("127.0.0.1:0").Port())), "Covey": covey,
	})

	c, err := mailclient.Server{Addr: n.Addr("submission")}.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Ask("EHLO client.example.org", "AUTH PLAIN AGFsaWNlQGV4YW1wbGUub3JnAGFsaWNl", "MAIL FROM:<alice@example.org>",
		"RCPT TO:<bob@outside.example>", "RCPT TO:<nobody@outside.example>", "RCPT TO:<carol@outside.example>", "DATA",
		"From: alice@example.org\r\nSubject: Grüße\r\n\r\n..A dot, and an ü.\r\n."); err != nil {
		t.Fatal(err)
	}
	var reports string
	for by := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		reports = maildrop(t, n)
		if strings.Contains(reports, "User unknown") && strings.Contains(reports, "Carol has left") && keeper.Copies("bob@outside.example", "Subject: ") == 1 {
			break
		}
		if time.Now().After(by) {
			text, _ := os.ReadFile(log)
			t.Fatalf("bob has %d copies, and alice these reports:\n%s\nPostfix:\n%s\nCovey:\n%s", keeper.Copies("bob@outside.example", "Subject: "), reports, text, n.Log())
		}
	}
	if n := strings.Count(reports, "Content-Type: message/delivery-status"); n != 2 {
		t.Errorf("alice has %d reports, want ours and Postfix's:\n%s", n, reports)
	}
}

// maildrop returns all that alice has.
func maildrop(t *testing.T, n *process.Node) (all string) {
	t.Helper()
	c, err := mailclient.Server{Addr: n.Addr("pop3")}.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Ask("USER alice@example.org", "PASS alice"); err != nil {
		t.Fatal(err)
	}
	drops, err := c.Drops()
	for _, d := range drops {
		if _, err = c.Ask("RETR " + strconv.Itoa(d.Number)); err != nil {
			break
		}
		text, err := c.Text()
		if err != nil {
			t.Fatal(err)
		}
		all += text
	}
	if err == nil {
		_, err = c.Ask("QUIT") // frees the maildrop for the next call
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// postfix returns where Debian's package is unpacked. The test is skipped where it cannot be
// had, or not be run.
func postfix(t *testing.T) (prefix string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("Postfix is started by root alone")
	}
	if _, err := user.Lookup("news"); err != nil {
		t.Skip("Postfix is to run as news, which is not there")
	}
	prefix = thirdparty.Cache()
	if _, err := os.Stat(filepath.Join(prefix, "usr/lib/postfix/sbin/master")); err == nil {
		return prefix
	}
	if err := thirdparty.Unpack(t.Context(), "postfix", prefix); err != nil {
		t.Skip(err)
	}
	return prefix
}

// startPostfix runs Postfix until the test ends, and returns its log file.
func startPostfix(t *testing.T, settings map[string]string) (log string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "covey-postfix-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	settings["Dir"] = dir
	errs := []error{os.Chmod(dir, 0o755), os.WriteFile(filepath.Join(dir, "dynamicmaps.cf"), nil, 0o644), os.MkdirAll(filepath.Join(dir, "queue/pid"), 0o755)}
	for _, d := range strings.Fields("data queue/active queue/bounce queue/corrupt queue/defer queue/deferred queue/flush queue/hold queue/incoming queue/private queue/saved queue/trace queue/maildrop queue/public") {
		path := filepath.Join(dir, d)
		errs = append(errs, os.MkdirAll(path, 0o755), chown(path, "news", "uucp"), os.Chmod(path, 0o710))
	}
	for from, to := range map[string]string{"testdata/postfix.cf": "main.cf", "testdata/postfix.master": "master.cf"} {
		f, err := os.Create(filepath.Join(dir, to))
		if err != nil {
			t.Fatal(err)
		}
		errs = append(errs, template.Must(template.ParseFiles(from)).Execute(f, settings), f.Close())
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(filepath.Join(settings["Prefix"], "usr/lib/postfix/sbin/master"), "-c", dir, "-d")
	cmd.Env = append(os.Environ(), "MAIL_CONFIG="+dir, "LD_LIBRARY_PATH="+filepath.Join(settings["Prefix"], "usr/lib/postfix"))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait() // with an error, as a signal ended it
	})
	log = filepath.Join(dir, "log")
	for by := time.Now().Add(servertest.Timeout); ; <-time.After(50 * time.Millisecond) {
		c, err := mailclient.Server{Addr: "127.0.0.1:" + settings["Port"]}.Connect()
		if err == nil {
			c.Close()
			return log
		}
		if time.Now().After(by) {
			text, _ := os.ReadFile(log)
			t.Fatalf("Postfix does not listen: %v\n%s", err, text)
		}
	}
}

func chown(path, owner, group string) error {
	u, err := user.Lookup(owner)
	if err != nil {
		return err
	}
	g, err := user.LookupGroup(group)
	if err != nil {
		return err
	}
	uid, err1 := strconv.Atoi(u.Uid)
	gid, err2 := strconv.Atoi(g.Gid)
	return errors.Join(err1, err2, os.Chown(path, uid, gid))
}

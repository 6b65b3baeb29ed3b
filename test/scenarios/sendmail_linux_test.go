package scenarios

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/internal/thirdparty"
)

// A mailHost is the root of an overlay of this machine, in which Covey is sendmail.
type mailHost string

// sendmailPackages downloads the programs that call sendmail. They are only unpacked, because PHP is
// slow to install, and cron and bsd-mailx depend on an init system or an MTA.
func sendmailPackages(t *testing.T) (install, unpack []string) {
	install, err := thirdparty.Download(t.Context(), "liblockfile1", thirdparty.Cache())
	if err != nil {
		t.Skip(err)
	}
	for _, pkg := range []string{"php-cli", "php-symfony-mailer", "git-email", "libmailtools-perl"} {
		prefix, err := thirdparty.Prefix(t.Context(), pkg, thirdparty.Cache())
		if err != nil {
			t.Skip(err)
		}
		unpack = append(unpack, prefix)
	}
	for _, pkg := range []string{"cron", "bsd-mailx"} {
		prefix := filepath.Join(thirdparty.Cache(), pkg+".files")
		if debs, _ := filepath.Glob(prefix + "/*.deb"); len(debs) == 0 {
			if err := thirdparty.Unpack(t.Context(), pkg, prefix); err != nil {
				t.Skip(err)
			}
		}
		unpack = append(unpack, prefix)
	}
	return install, unpack
}

func newMailHost(t *testing.T, install, unpack []string) mailHost {
	if err := errors.Join(unix.Sethostname([]byte("mail.example.org")), unix.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755")); err != nil {
		t.Fatal(err)
	}
	command(t, "", "ip", "link", "set", "lo", "up")
	t.Setenv("TMPDIR", "/tmp")
	root, err := thirdparty.Install(t.Context(), "/run/host", "mail.example.org", install)
	if err != nil {
		t.Fatal(err)
	}
	for _, prefix := range unpack {
		command(t, "", "sh", "-c", `tar -C "$1" -c . | tar -C "$2" -x --keep-directory-symlink`, "sh", prefix, root)
	}
	command(t, "", "install", covey, root+"/usr/bin/covey")
	command(t, "", "install", "-D", "../../deploy/covey.toml", root+"/usr/share/covey/covey.toml")
	command(t, "", "install", "../../deploy/package/postinstall", "testdata/sendmail.sh", root)
	h := mailHost(root)
	h.must(t, "root", `
		chmod 1777 /tmp
		rm -rf /etc/cron.d/* /var/spool/cron /etc/covey /var/lib/covey /var/spool/covey
		mkdir -p /var/spool/cron/crontabs /var/spool/covey
		mount -t tmpfs -o size=1m tmpfs /var/spool/covey
		/postinstall configure
		ln -sf /usr/bin/covey /usr/sbin/sendmail
		ln -sf /usr/bin/covey /usr/bin/mailq
		ln -sf /usr/bin/php.default /usr/bin/php
		for dir in /etc/php/*/cli; do printf 'extension=%s\n' ctype iconv intl mbstring >$dir/php.ini; done
		useradd -m -c 'Ann Lee' ann`)
	return h
}

// exits runs a script as a user, checks its exit code, and returns its output.
func (h mailHost) exits(t *testing.T, code int, user, script string) string {
	t.Helper()
	cmd := in(t.Context(), string(h), `exec setpriv --reuid "$1" --regid "$(id -g "$1")" --clear-groups --reset-env sh -ec "$2"`, user, script)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		t.Fatalf("as %s: %s: got %v, want exit code %d\n%s", user, script, err, code, out)
	}
	return string(out)
}

func (h mailHost) must(t *testing.T, user, script string) string {
	t.Helper()
	return h.exits(t, 0, user, script)
}

// serve starts a node with the user, umask and capability of the systemd unit.
func (h mailHost) serve(t *testing.T) (kill func()) {
	cmd := in(t.Context(), string(h), `umask 007; exec setpriv --reuid covey --regid covey --clear-groups --no-new-privs --reset-env \
		--inh-caps +net_bind_service --ambient-caps +net_bind_service covey serve >>/node.log 2>&1`)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	t.Cleanup(kill)
	waitFor(t, "the node", func() string { return h.must(t, "root", "covey health >/dev/null || tail /node.log") })
	return kill
}

// waitForMail waits until a script, run as the node's user, prints n messages from each program.
func (h mailHost) waitForMail(t *testing.T, n int, script string) (text string) {
	t.Helper()
	waitFor(t, "each program's mail", func() string {
		text = h.must(t, "covey", script)
		for _, program := range []string{"cron", "mailx", "mutt", "php", "symfony -bs", "symfony -t", "git"} {
			if got := strings.Count(text, "\r\n.\r\nsent by "+program+"\r\n"); got != n {
				return fmt.Sprintf("%d messages from %s, want %d:\n%s", got, program, n, text)
			}
		}
		return ""
	})
	return text
}

// checkDropped checks the messages that wait for the node, and who can access them.
func (h mailHost) checkDropped(t *testing.T) {
	text := h.waitForMail(t, 1, "cat /var/spool/covey/*.msg")
	if strings.Contains(text, "Bcc:") || !strings.Contains(text, `From: "Ann Lee" <host@example.org>`) {
		t.Errorf("want no Bcc, and the user's name in an added From:\n%s", text)
	}
	files := h.must(t, "covey", "ls /var/spool/covey/*.*")
	file := strings.Fields(files)[0]
	for _, attempt := range []string{"ls /var/spool/covey", "cat " + file, "rm -f " + file, "cp -f /etc/hosts " + file, "rm -f /var/spool/covey/settings"} {
		h.must(t, "nobody", "! "+attempt)
	}
	h.exits(t, 77, "ann", "mailq")
	h.exits(t, 73, "ann", "yes | head -c 2000000 | /usr/sbin/sendmail alice") // more than the disk holds
	h.exits(t, 1, "ann", `php -r 'exit(mail("alice", "test", str_repeat("y\n", 1000000)) ? 0 : 1);'`)
	if got := h.must(t, "covey", "ls /var/spool/covey/*.*"); got != files {
		t.Errorf("got files\n%swant\n%s", got, files)
	}
}

// TestSendmail has Debian's programs send mail as an unprivileged user, with the node down and up.
func TestSendmail(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create the namespaces")
	}
	install, unpack := sendmailPackages(t)
	if !alone(t) {
		return
	}
	h := newMailHost(t, install, unpack)
	h.exits(t, 78, "ann", "/usr/sbin/sendmail alice")
	kill := h.serve(t)
	h.must(t, "root", `covey domain add example.org
		for name in alice bob; do echo secret | covey user add $name@example.org; done
		covey hostmail enable host@example.org
		mailq`)
	waitFor(t, "host mail to be enabled", func() string {
		return h.must(t, "ann", "/usr/sbin/sendmail -bs 2>&1 >/dev/null || true")
	})

	kill()
	h.must(t, "root", "sh -e /sendmail.sh")
	h.checkDropped(t)

	h.serve(t)
	h.must(t, "root", "sh -e /sendmail.sh")
	inbox := h.waitForMail(t, 2, `pop() { curl -sk -u alice@example.org:secret "$@" || true; }
		pop "pop3s://127.0.0.1/[1-$(pop pop3s://127.0.0.1/ | wc -l)]"`)
	for _, name := range []string{"Cron Daemon", "Ann Lee", "Shop"} {
		if !regexp.MustCompile(`\nFrom: .*` + name + `.* <host@example.org>`).MatchString(inbox) {
			t.Errorf("no message is from %s at the host's address:\n%s", name, inbox)
		}
	}
	waitFor(t, "the drop directory to be empty", func() string {
		return h.must(t, "covey", "find /var/spool/covey -name '*.msg'")
	})
}

package scenarios

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/test/process"
)

// write is a command that delivers a letter to alice.
func write(n *process.Node, subject string) string {
	return fmt.Sprintf(`printf 'From: Bob <bob@example.org>\r\nTo: alice@example.org\r\nSubject: %[1]s\r\nMessage-ID: <%[2]s@example.org>\r\n\r\nHello.\r\n' |`+
		" curl -sS --url smtp://%[3]s --mail-from bob@example.org --mail-rcpt alice@example.org --upload-file -", subject, strings.ReplaceAll(subject, " ", "."), n.Addr("smtp"))
}

// imapAs logs in.
func imapAs(t *testing.T, n *process.Node, user string) *mailclient.Conn {
	t.Helper()
	c, err := mailclient.Server{Addr: n.Addr("imaps"), TLS: true}.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if _, err := c.IMAP("LOGIN " + user + "@example.org " + user); err != nil {
		t.Fatal(err)
	}
	return c
}

// offlineimaprc does without TLS: the program reads and writes such a connection at once, from
// two threads, which OpenSSL does not allow, and breaks one in four.
const offlineimaprc = `[general]
metadata = %[1]s/state
accounts = alice
ui = quiet
[Account alice]
localrepository = near
remoterepository = far
[Repository near]
type = Maildir
localfolders = %[1]s/mail
[Repository far]
type = IMAP
remotehost = %[2]s
remoteport = %[3]s
remoteuser = alice@example.org
remotepass = alice
ssl = no
starttls = no
usecompression = yes
folderfilter = lambda name: name == 'INBOX'
`

// TestTwoWay has programs that keep a Maildir like INBOX carry changes in both directions.
func TestTwoWay(t *testing.T) {
	for _, program := range []struct {
		name, config string
		args         []string
	}{
		{"mbsync", mbsyncrc, []string{"-c", "CONFIG", "all"}},
		{"offlineimap", offlineimaprc, []string{"-c", "CONFIG", "-o"}},
	} {
		t.Run(program.name, func(t *testing.T) {
			if _, err := exec.LookPath(program.name); err != nil {
				t.Skip(program.name + " is not installed")
			}
			n := node(t)
			dir := t.TempDir()
			config := filepath.Join(dir, "config")
			host, port := hostPort(t, n.Addr("imap"))
			text := fmt.Sprintf(program.config, dir, host, port, filepath.Join(n.Data, "tls", "cert.pem"))
			if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.MkdirAll(filepath.Join(dir, "mail"), 0o700); err != nil {
				t.Fatal(err)
			}
			args := slices.Clone(program.args)
			args[1] = config
			twoWay(t, n, dir, func() { command(t, "", program.name, args...) })
		})
	}
}

// twoWay changes INBOX and its copy in dir, and holds them against each other after each
// round.
func twoWay(t *testing.T, n *process.Node, dir string, sync func()) {
	t.Helper()
	for i := range 6 {
		command(t, "", "sh", "-c", write(n, fmt.Sprint("letter ", i)))
	}
	sync()
	c := imapAs(t, n, "alice")
	for _, line := range []string{"SELECT INBOX", `UID STORE 1 +FLAGS (\Seen \Flagged)`, `UID STORE 2 +FLAGS (\Deleted)`, "EXPUNGE"} {
		if _, err := c.IMAP(line); err != nil {
			t.Fatal(err)
		}
	}
	command(t, "", "sh", "-c", write(n, "from outside"))
	files := copies(t, dir)
	flag := func(subject, flags string) {
		name := files[subject]
		base, _, _ := strings.Cut(filepath.Base(name), ":2,")
		if err := os.Rename(name, filepath.Join(dir, "mail", "INBOX", "cur", base+":2,"+flags)); err != nil {
			t.Fatal(err)
		}
	}
	flag("letter 3", "RS")
	if err := os.Remove(files["letter 4"]); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "mail", "INBOX", "cur", "1700000000.1.host:2,S"), []byte("Subject: from here\nMessage-ID: <here@example.org>\n\nbody\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	sync()
	sync() // what one side has from the other is not news

	want := map[string]string{"letter 0": "FS", "letter 2": "", "letter 3": "RS", "letter 5": "", "from outside": "", "from here": "S"}
	near := make(map[string]string)
	for subject, name := range copies(t, dir) {
		_, near[subject], _ = strings.Cut(name, ":2,")
	}
	if d := cmp.Diff(want, near); d != "" {
		t.Errorf("the Maildir (-want +got):\n%s", d)
	}
	v, err := c.View("SELECT", "INBOX", mailclient.Subjects)
	if err != nil {
		t.Fatal(err)
	}
	far := make(map[string]string)
	for _, m := range v.List {
		letters := ""
		for _, f := range []string{`\Flagged`, `\Answered`, `\Seen`, `\Deleted`} {
			if strings.Contains(m.Flags, f) {
				letters += map[string]string{`\Flagged`: "F", `\Answered`: "R", `\Seen`: "S", `\Deleted`: "T"}[f]
			}
		}
		far[m.Subject()] = letters
	}
	if d := cmp.Diff(want, far); d != "" {
		t.Errorf("INBOX (-want +got):\n%s", d)
	}
}

// copies returns the files of the Maildir's INBOX by their subjects.
func copies(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	for _, name := range maildir(t, dir, "INBOX") {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		_, subject, _ := strings.Cut("\n"+string(text), "\nSubject: ")
		subject, _, _ = strings.Cut(subject, "\n")
		if files[strings.TrimSpace(subject)] != "" {
			t.Errorf("%q is there twice", subject)
		}
		files[strings.TrimSpace(subject)] = name
	}
	return files
}

package scenarios

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// A reader is mutt or neomutt with its header cache: it resynchronises by QRESYNC and compresses.
type reader struct {
	t       *testing.T
	program string
	dir     string // its home
}

const muttrc = `set folder="imap://alice%%40example.org@%[1]s/" spoolfile="imap://alice%%40example.org@%[1]s/INBOX" imap_pass=alice
set certificate_file=%[2]s ssl_starttls=yes ssl_force_tls=yes ssl_verify_host=no
set header_cache=%[3]s/headers/ message_cachedir=%[3]s/bodies/ imap_condstore imap_qresync %[4]s
set mail_check=0 delete=yes quit=yes wait_key=no mark_old=no confirmappend=no confirmcreate=no record= charset=utf-8
`

// run opens INBOX, presses the keys and returns what mutt told the server and was told.
func (r reader) run(keys string) (log string) {
	r.t.Helper()
	rc, err := os.ReadFile(filepath.Join(r.dir, "muttrc"))
	if err != nil {
		r.t.Fatal(err)
	}
	now := filepath.Join(r.dir, "now")
	if err := os.WriteFile(now, fmt.Appendf(rc, "push \"%s<quit>\"\n", keys), 0o600); err != nil {
		r.t.Fatal(err)
	}
	// It wants a terminal. Each start moves the log of the one before away.
	command(r.t, "", "env", "HOME="+r.dir, "TERM=vt100", "timeout", "30", "script", "-qec", r.program+" -n -d 2 -F "+now, "/dev/null")
	text, err := os.ReadFile(filepath.Join(r.dir, "."+r.program+"debug0"))
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

// messages returns what mutt believes to be in INBOX: of each subject its flags, N for
// new and F for flagged.
func (r reader) messages(keys string) map[string]string {
	r.t.Helper()
	box := filepath.Join(r.dir, "copy")
	if err := os.RemoveAll(box); err != nil {
		r.t.Fatal(err)
	}
	r.run(keys + "<tag-pattern>~A<enter><tag-prefix><copy-message>" + box + "<enter>")
	text, err := os.ReadFile(box)
	if err != nil {
		r.t.Fatal(err)
	}
	list := make(map[string]string)
	for _, m := range strings.Split("\n"+string(text), "\nFrom ")[1:] {
		var subject, flags string
		for line := range strings.Lines(m) {
			switch name, value, _ := strings.Cut(strings.TrimSpace(line), ": "); name {
			case "Subject":
				subject = value
			case "Status", "X-Status":
				flags += value
			}
		}
		list[subject] = flags
	}
	return list
}

// TestMutt reads, flags and deletes with mutt and neomutt, whose caches must be right after
// changes by others.
func TestMutt(t *testing.T) {
	for _, program := range []string{"mutt", "neomutt"} {
		t.Run(program, func(t *testing.T) { tryMutt(t, program) })
	}
}

func tryMutt(t *testing.T, program string) {
	if _, err := exec.LookPath(program); err != nil {
		t.Skip(program + " is not installed")
	}
	n := node(t)
	r := reader{t: t, program: program, dir: t.TempDir()}
	told, deflate := []string{"OK DEFLATE active", "* ENABLED QRESYNC", "* VANISHED 3"}, "imap_deflate"
	if program == "neomutt" { // it does not compress, and keeps what it is told to itself
		told, deflate = nil, ""
	}
	rc := fmt.Sprintf(muttrc, n.Addr("imap"), filepath.Join(n.Data, "tls", "cert.pem"), r.dir, deflate)
	for name, text := range map[string]string{"muttrc": rc, "write.sh": write(n, "while open")} {
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range []string{"headers", "bodies"} {
		if err := os.Mkdir(filepath.Join(r.dir, d), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 6 {
		command(t, "", "sh", "-c", write(n, fmt.Sprint("letter ", i)))
	}
	log := r.run("<tag-pattern>~s [01]$<enter><tag-prefix><flag-message><delete-pattern>~s 2$<enter><sync-mailbox>")
	for _, want := range told {
		if !strings.Contains(log, want) {
			t.Errorf("mutt was not told %q:\n%s", want, log)
		}
	}

	other := imapAs(t, n, "alice")
	for _, c := range []string{"SELECT INBOX", `UID STORE 1 -FLAGS (\Flagged)`, `UID STORE 4 +FLAGS (\Seen)`, `UID STORE 5 +FLAGS (\Deleted)`, "EXPUNGE"} {
		if _, err := other.IMAP(c); err != nil {
			t.Fatal(err)
		}
	}
	command(t, "", "sh", "-c", write(n, "while away"))
	got := r.messages("<shell-escape>sh " + filepath.Join(r.dir, "write.sh") + "<enter><imap-fetch-mail>")
	want := map[string]string{"letter 0": "", "letter 1": "F", "letter 3": "RO", "letter 5": "", "while away": "", "while open": ""}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("mutt has (-want +got):\n%s", d)
	}
	v, err := other.View("SELECT", "INBOX", mailclient.Subjects)
	if err != nil || len(v.List) != len(want) {
		t.Errorf("INBOX has %d messages (%v), want %d", len(v.List), err, len(want))
	}
}

package scenarios

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

const pinerc = `inbox-path={%s/novalidate-cert/user=alice@example.org}INBOX
user-domain=example.org
sort-key=thread
threading-display-style=show-thread-structure
feature-list=quit-without-confirm,expunge-without-confirm
`

// answerBelow is the line of the third message, where the answer to the first is the second.
var answerBelow = regexp.MustCompile(` 2 +bob@example\.org +\(\d+\) letter 2`)

// TestAlpine has the server put messages into their threads, and deletes one.
func TestAlpine(t *testing.T) {
	n, home := node(t), t.TempDir()
	if err := os.WriteFile(filepath.Join(home, "pinerc"), fmt.Appendf(nil, pinerc, n.Addr("imap")), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, answers := range []string{"", "", "In-Reply-To: <0@example.org>\r\nReferences: <0@example.org>\r\n"} {
		message := fmt.Sprintf("From: bob@example.org\r\nTo: alice@example.org\r\nSubject: letter %d\r\nMessage-ID: <%[1]d@example.org>\r\n%s\r\nHello.\r\n", i, answers)
		command(t, message, "curl", "-sS", "--url", "smtp://"+n.Addr("smtp"), "--mail-from", "bob@example.org", "--mail-rcpt", "alice@example.org", "--upload-file", "-")
	}
	out := command(t, "", "python3", "testdata/alpine.py", home, "letter 2", "dq")
	if !answerBelow.MatchString(out) {
		t.Errorf("alpine does not show the answer below its letter:\n%s", out)
	}
	resp, err := http.Get("http://" + n.Addr("metrics") + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if counts, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(counts), `covey_imap_commands_total{command="THREAD"} 1`) {
		t.Errorf("alpine did not ask for threads: %v", err)
	}
	v, err := imapAs(t, n, "alice").View("SELECT", "INBOX", mailclient.Subjects)
	if err != nil || len(v.List) != 2 {
		t.Errorf("INBOX has %d messages (%v), want 2", len(v.List), err)
	}
}

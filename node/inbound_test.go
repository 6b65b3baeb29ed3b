package node

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
)

// sendChecked sends a message to alice over SMTP and expects a reply code.
func sendChecked(t *testing.T, n *Node, text, code string) {
	t.Helper()
	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<dave@example.net>", "550",
		"RCPT TO:<alice@example.org>", "250", "DATA", "354", text+"\r\n\r\nhello\r\n.", code, "QUIT", "221")
}

// wantFolder checks the text of all messages in one of alice's folders.
func wantFolder(t *testing.T, n *Node, folder string, counts map[string]int) {
	t.Helper()
	got := imap(t, n, "imap").say("a3 EXAMINE "+folder, "a3 OK", "a4 FETCH 1:* BODY[]", "a4 OK")
	for text, want := range counts {
		if strings.Count(got, text) != want {
			t.Errorf("%s should have %q %d times:\n%s", folder, text, want, got)
		}
	}
}

func TestUntrustedMail(t *testing.T) {
	t.Parallel()
	scanner := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case strings.Contains(string(body), "Subject: crash"):
			w.WriteHeader(http.StatusInternalServerError)
		case strings.Contains(string(body), "Subject: pills"):
			io.WriteString(w, `{"action":"reject","score":20}`)
		default:
			io.WriteString(w, `{"action":"no action"}`)
		}
	}))
	defer scanner.Close()
	cfg := config(t.TempDir())
	cfg.Node.Hostname, cfg.Outbound.Resolver = "mx.example.org", []string{dnsstub.Start(t, time.Minute).Addr()}
	cfg.Inbound.Trusted, cfg.Inbound.Rspamd = []string{}, scanner.URL
	n := withUsers(t, cfg)

	sendChecked(t, n, "X-Spam-Flag: YES\r\nAuthentication-Results: MX.example.org; dmarc=pass\r\nFrom: bob@example.org\r\nX-Covey-Spam: no; reason=allowed", "250")
	sendChecked(t, n, "From: carol@example.net\r\nSubject: pills", "250")
	sendChecked(t, n, "From: carol@example.net\r\nSubject: crash", "451 4.7.1")
	call(t, n, ops.ClusterSet, admin.Settings{JunkFiling: new(false)})
	sendChecked(t, n, "From: carol@example.net\r\nSubject: pills again", "250")
	wantFolder(t, n, "INBOX", map[string]int{
		"Authentication-Results:": 2, "auth=none": 1, "dmarc=pass": 0, "allowed": 0, "X-Covey-Spam: no;": 1, "X-Covey-Spam: yes; reason=rspamd; score": 1, "crash": 0,
	})
	wantFolder(t, n, "Junk", map[string]int{"Subject: ": 1, "X-Covey-Spam: yes; reason=rspamd; action=junk; score=20.00": 1})

	var decisions []string
	for _, e := range call(t, n, ops.Trace, admin.TraceRequest{Name: "alice@example.org"}).Entries {
		if e.Event == "spam decision" {
			decisions = append(decisions, e.Outcome+" "+e.Verdict)
		}
	}
	if got := strings.Join(decisions, "; "); got != "junk spam (rspamd: reject, score 20.00); mark spam (rspamd: reject, score 20.00)" {
		t.Errorf("trace: %s", got)
	}
}

func TestTrustedMail(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	status := func() admin.Status { return call(t, n, ops.NodeStatus, admin.Empty{}) }
	if got := *status().Junk; got != (admin.JunkStatus{Filing: true, Expiry: true}) {
		t.Errorf("a new cluster has %+v", got)
	}
	sendChecked(t, n, "From: carol@example.net\r\nX-Spam-Status: No", "250")
	sendChecked(t, n, "From: bob@example.org\r\nX-Spam-Flag: YES", "250")
	wantFolder(t, n, "INBOX", map[string]int{"From: ": 1, "X-Covey-Spam": 0, "Authentication-Results": 0})
	wantFolder(t, n, "Junk", map[string]int{"X-Covey-Spam: yes; reason=upstream; action=junk": 1, "Authentication-Results": 1, "auth=none": 1})

	problems := len(status().Problems)
	for _, name := range []string{"junk-filing", "junk-expiry"} { // as in an upgraded cluster
		if err := n.engine.directory.SetText(t.Context(), name, ""); err != nil {
			t.Fatal(err)
		}
	}
	if s := status(); s.Junk.Filing || s.Junk.Expiry || !strings.Contains(s.Junk.Advice, "--junk-filing on --junk-expiry on") || len(s.Problems) != problems {
		t.Errorf("an upgraded cluster has %+v and the problems %q", s.Junk, s.Problems)
	}
}

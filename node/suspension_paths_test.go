package node

import (
	"database/sql"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/sso"
	"github.com/covey-mail/covey/sso/ssotest"
)

// activateScript makes a Sieve script Alice's active one. Its quotes must be escaped.
func activateScript(t *testing.T, n *Node, script string) {
	t.Helper()
	replies := converseRaw(t, n, "managesieve", `AUTHENTICATE "PLAIN" "`+plainResponse(aliceAddr, "secret")+`"`,
		`PUTSCRIPT "s" "`+script+`"`, `SETACTIVE "s"`, "LOGOUT")
	if strings.Contains(replies, "\nNO") {
		t.Fatal(replies)
	}
}

// The administrator's reply replaces the script of a user who has left, also while it cannot be sent.
func TestLeaverInASuspendedOrPendingDomain(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}
	remote := outside(t, &cfg)
	n := withUsers(t, cfg)
	activateScript(t, n, "discard;")
	call(t, n, ops.UserLeave, admin.LeaveRequest{Address: aliceAddr, Disable: true, Reply: new("Gone.")})
	write := func(from string) {
		t.Helper()
		dial(t, n, "lmtp").say("LHLO client.example.net", "250 ", "MAIL FROM:<"+from+">", "250", "RCPT TO:<alice@example.org>", "250",
			"DATA", "354", "From: "+from+"\r\nTo: alice@example.org\r\nSubject: order\r\n\r\nbody\r\n.", "250", "QUIT", "221")
	}
	decided := func() bool {
		r, err := n.engine.shards.Read(t.Context(), accountOf(t, n, aliceAddr).Shard)
		if err != nil {
			t.Fatal(err)
		}
		owed, err := r.Owed(0, "", 1)
		return err == nil && len(owed) == 0
	}
	for i, state := range []string{option.Suspended, option.Pending} {
		switchDomain(t, n, "example.org", state, option.On)
		write(state + "@outside.example")
		if got := messages(t, n); got != int64(i+1) {
			t.Fatalf("%s: the mailbox has %d messages, want %d", state, got, i+1)
		}
		waitFor(t, "the reply has been decided", decided)
		switchDomain(t, n, "example.org", state, "")
	}

	write("later@outside.example")
	waitFor(t, "replies resume", func() bool { return remote.Copies("later@outside.example", "Gone.") == 1 })
	waitFor(t, "the queue is empty", func() bool { return len(leaving(t, n, admin.OutgoingRequest{})) == 0 })
	if got := remote.Mails(); len(got) != 1 {
		t.Errorf("%d replies were sent, want only the last", len(got))
	}

	setSuspended(t, n, "example.org", "on")
	copied := awaitMailCopy(t, n, call(t, n, ops.UserLeave, admin.LeaveRequest{Address: aliceAddr, CopyTo: bobAddr}))
	if copied.State != admin.CopyVerified || copied.Messages != 3 {
		t.Errorf("an operator's copy during a suspension: %+v", copied)
	}
}

func TestSuspensionEndsIdleConnections(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}
	n := withUsers(t, cfg)
	send(t, n, "kept")
	pop3 := pop(t, n)
	pop3.say("DELE 1", "+OK")
	smtp := dial(t, n, "submission")
	smtp.say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainResponse(aliceAddr, "secret"), "235")
	network, address := addr(t, n, "managesieve")
	sieve, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	defer sieve.Close()
	_ = sieve.SetDeadline(time.Now().Add(time.Minute)) // the next use of sieve reports any error
	_, _ = io.WriteString(sieve, `AUTHENTICATE "PLAIN" "`+plainResponse(aliceAddr, "secret")+"\"\r\n")
	for replies := ""; strings.Count(replies, "\nOK") < 2; { // for the greeting and the login
		buf := make([]byte, 4096)
		size, err := sieve.Read(buf)
		if err != nil {
			t.Fatalf("%v after %s", err, replies)
		}
		replies += string(buf[:size])
	}

	setSuspended(t, n, "example.org", "on")
	if _, err := io.ReadAll(sieve); err != nil {
		t.Errorf("ManageSieve stays open: %v", err)
	}
	for protocol, d := range map[string]*dialogue{"POP3": pop3, "SMTP": smtp} {
		_, err := d.Line()
		for err == nil {
			_, err = d.Line()
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s stays open", protocol)
		}
	}
	if got := messages(t, n); got != 1 {
		t.Errorf("ending the POP3 session left %d messages", got)
	}
}

func TestSuspensionDeniesExternalLogins(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	path := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	const hashOfSecret = "{PLAIN-MD5}5ebe2294ecd0e0f08eab7690d2a6ee69"
	if _, err := db.ExecContext(t.Context(), "CREATE TABLE u (password); INSERT INTO u VALUES ('"+hashOfSecret+"')"); err != nil {
		t.Fatal(err)
	}
	setting := "url = \"sqlite:" + path + "\"\naccount = \"SELECT * FROM u WHERE :local IN ('known', 'new')\"\n"
	call(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: setting})
	(&sqlSource{t: t, n: n}).await("known@example.org", directory.FromOutside)
	dial(t, n, "imap").say("a1 LOGIN known@example.org secret", "a1 OK")

	addProvider(t, n).SetUser(ssotest.Claims{"sub": "1", "email": aliceAddr, "email_verified": true})
	b := browse(t, n, "http")
	link := b.get(sso.StartPath).form(t, "link")
	link.Set("password", "secret")
	b.post("/login", link).expect(t, "Your inbox is empty.")

	setSuspended(t, n, "example.org", "on")
	for _, user := range []string{"known@example.org", "new@example.org"} {
		if reply := dial(t, n, "imap").say("a1 LOGIN "+user+" secret", "a1 NO"); !strings.Contains(reply, "domain is suspended") {
			t.Errorf("%s: %s", user, reply)
		}
		sendBy(t, n, "smtp", user, "Still arrives")
	}
	browse(t, n, "http").get(sso.StartPath).expect(t, "domain is suspended")

	setSuspended(t, n, "example.org", "off")
	dial(t, n, "imap").say("a1 LOGIN new@example.org secret", "a1 OK", "a2 SELECT INBOX", "* 1 EXISTS")
	browse(t, n, "http").get(sso.StartPath).expect(t, "Your inbox is empty.")
}

func TestSuspendedAccountMailsNoInvitation(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	outside(t, &cfg)
	n := withUsers(t, cfg)
	setSuspended(t, n, "example.org", "on")
	_, err := try(t, n, ops.UserInvite, admin.InviteRequest{Address: bobAddr, To: "bob@outside.example"})
	if err == nil || !strings.Contains(err.Error(), "suspended") {
		t.Errorf("got %v, although the link would expire in the queue", err)
	}
}

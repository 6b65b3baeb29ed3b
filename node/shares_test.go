package node

import (
	"database/sql"
	"encoding/base64"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// In these tests, alice's mailbox is shared with bob.
const bobForAlice = aliceAddr + "*" + bobAddr

func shareWithBob(t *testing.T, n *Node, readOnly, sendAs bool) {
	t.Helper()
	call(t, n, ops.UserShare, admin.Share{Address: aliceAddr, Delegate: bobAddr, ReadOnly: readOnly, SendAs: sendAs})
}

func TestReadOnlyDelegateChangesNothing(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	send(t, n, "one")
	owner := dial(t, n, "imap")
	owner.say("a LOGIN "+aliceAddr+" secret", "a OK", "a CREATE Work", "a OK", "a APPEND INBOX (\\Deleted) {7+}\r\nA: b\r\n\n", "a OK")
	state := func() string {
		return owner.say(`a LIST "" * RETURN (SUBSCRIBED)`, "a OK") + owner.say("a STATUS INBOX (MESSAGES UNSEEN RECENT HIGHESTMODSEQ)", "a OK")
	}
	state() // HIGHESTMODSEQ enables CONDSTORE, which changes the next response
	before := state()
	shareWithBob(t, n, true, false)

	d := dial(t, n, "imap")
	d.say("a AUTHENTICATE PLAIN "+base64.StdEncoding.EncodeToString([]byte(aliceAddr+"\x00"+bobAddr+"\x00secret")), "a OK", "a SELECT Drafts", "a OK [READ-ONLY]")
	if got := d.say("a SELECT INBOX", "a OK [READ-ONLY]"); !strings.Contains(got, "[PERMANENTFLAGS ()]") || !strings.Contains(got, "* 2 RECENT") {
		t.Errorf("SELECT:\n%s", got)
	}
	if got := d.say("a FETCH 1 BODY[]", "a OK"); !strings.Contains(got, "body of one") {
		t.Errorf("FETCH:\n%s", got)
	}
	for _, command := range []string{
		`STORE 1 +FLAGS (\Seen)`, "COPY 1 Work", "MOVE 1 Work", "EXPUNGE", "UID EXPUNGE 1:*", "CREATE New", "DELETE Work", "RENAME Work New", "RENAME INBOX New",
		"SUBSCRIBE Work", "UNSUBSCRIBE Drafts", "APPEND INBOX {1+}\r\nx", "APPEND INBOX {1}", "REPLACE 1 INBOX {1+}\r\nx",
	} {
		d.say("a "+command, "a NO [NOPERM]")
	}
	d.say("a CLOSE", "a OK")
	p := dial(t, n, "pop3")
	p.say("USER "+bobForAlice, "+OK", "PASS secret", "+OK 2", "RETR 1", ".", "DELE 1", "-ERR [SYS/PERM]", "QUIT", "+OK")
	if after := state(); after != before {
		t.Errorf("before:\n%safter:\n%s", before, after)
	}

	shareWithBob(t, n, false, false)
	dial(t, n, "imap").say("a LOGIN "+bobForAlice+" secret", "a OK", "a SELECT INBOX", "a OK [READ-WRITE]", "a EXPUNGE", "* 2 EXPUNGE")
	open := func(address string) []admin.Logon {
		return call(t, n, ops.UserSessions, admin.SessionsRequest{Address: address}).Open
	}
	if list := open(aliceAddr); !slices.ContainsFunc(list, func(l admin.Logon) bool { return l.Delegate == bobAddr }) {
		t.Errorf("the mailbox's sessions do not name bob: %+v", list)
	}
	if list := open(bobAddr); len(list) == 0 || list[0].Mailbox != aliceAddr {
		t.Errorf("bob's sessions do not name the mailbox: %+v", list)
	}
}

func TestSendAsSharedMailbox(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	outside(t, &cfg)
	cfg.Limits.OutboundRecipients = 2
	n := withUsers(t, cfg)
	logIn := func(user string) *dialogue {
		d := dial(t, n, "submission")
		d.say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainAuth(user), "235")
		return d
	}
	message := func(id string) string {
		return "From: " + aliceAddr + "\r\nMessage-ID: <" + id + "@example.org>\r\n\r\nbody\r\n."
	}
	dial(t, n, "submission").say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainAuth(bobForAlice), "535")

	shareWithBob(t, n, false, false)
	for _, user := range []string{bobAddr, bobForAlice} {
		logIn(user).say("MAIL FROM:<"+aliceAddr+">", "55", "MAIL FROM:<"+bobAddr+">", "250", "RCPT TO:<"+bobAddr+">", "250", "DATA", "354", message("forged"), "550")
	}
	logIn(bobForAlice).say("MAIL FROM:<>", "250", "RCPT TO:<"+aliceAddr+">", "250", "DATA", "354", "Subject: no From\r\n\r\nbody\r\n.", "250")
	if got := pop(t, n).say("RETR 1", "."); !strings.Contains(got, "From: "+bobAddr) {
		t.Errorf("a message without From is not from the delegate:\n%s", got)
	}

	shareWithBob(t, n, true, true)
	for id, user := range map[string]string{"own": bobAddr, "delegated": bobForAlice} {
		logIn(user).say("MAIL FROM:<"+aliceAddr+">", "250", "RCPT TO:<x@outside.example>", "250", "DATA", "354", message(id), "250", "NOOP", "250")
		trace := call(t, n, ops.Trace, admin.TraceRequest{Name: id + "@example.org"})
		if !slices.ContainsFunc(trace.Entries, func(e admin.Traced) bool { return e.From == aliceAddr && e.User == bobAddr }) {
			t.Errorf("%s login: the trace does not name bob: %+v", id, trace.Entries)
		}
	}
	for _, user := range []string{bobAddr, bobForAlice} { // a held message would outlast the share
		logIn(user).say("MAIL FROM:<"+aliceAddr+"> HOLDFOR=3600", "550 5.7.1 Delegates",
			"MAIL FROM:<"+bobAddr+"> HOLDFOR=3600", "250", "RCPT TO:<"+bobAddr+">", "250", "DATA", "354", message("held"), "550 5.7.1 Delegates")
	}
	// Both messages counted toward bob's limit, and none toward alice's.
	for user, reply := range map[string]string{bobAddr: "4", bobForAlice: "4", aliceAddr: "250"} {
		logIn(user).say("MAIL FROM:<"+aliceAddr+">", "250", "RCPT TO:<x@outside.example>", reply)
	}
}

// A domain admin who could log in as a delegate would get the mailboxes that are shared with them.
func TestDomainAdminCannotTakeOverDelegate(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	f := newTenants(t)
	ctx := f.as(admin.DomainAdmin, "example.org")
	set := func(r admin.UserRequest) error {
		r.Address = bobAddr
		_, err := control.Run(ctx, f.n.control, ops.UserSet, r)
		return err
	}
	for _, owner := range []string{rivalUser, boss} {
		call(t, f.n, ops.UserShare, admin.Share{Address: owner, Delegate: bobAddr, ReadOnly: true})
		_, imported := control.Run(ctx, f.n.control, ops.UserImport, admin.ImportRequest{Lines: []string{bobAddr + ":" + cheapPassword}})
		_, renamed := control.Run(ctx, f.n.control, ops.UserRename, admin.RenameRequest{Address: bobAddr, To: "robert@example.org"})
		_, unlinked := control.Run(ctx, f.n.control, ops.UserUnlink, admin.LinkRequest{Address: bobAddr})
		for name, err := range map[string]error{
			"password": set(admin.UserRequest{Password: new("another secret")}), "hash": set(admin.UserRequest{Hash: new(cheapPassword)}),
			"second factor": set(admin.UserRequest{NoSecondFactor: true}), "import": imported, "rename": renamed, "unlink": unlinked,
		} {
			if !errors.Is(err, covey.Denied) || strings.Contains(err.Error(), owner) {
				t.Errorf("delegate of %s, %s: %v", owner, name, err)
			}
		}
		if err := errors.Join(set(admin.UserRequest{Disabled: new(true)}), set(admin.UserRequest{Disabled: new(false)})); err != nil {
			t.Errorf("disable the delegate of %s: %v", owner, err)
		}
		call(t, f.n, ops.UserUnshare, admin.UnshareRequest{Address: owner, Delegate: bobAddr})
	}
	shareWithBob(t, f.n, false, true)
	if err := set(admin.UserRequest{Hash: new(cheapPassword)}); err != nil {
		t.Errorf("delegate within the domain: %v", err)
	}
}

func TestDelegatesDoNotLockOutOwner(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Limits.SessionsPerUser = 1
	n := withUsers(t, cfg)
	shareWithBob(t, n, true, false)
	for _, user := range []string{bobForAlice, aliceAddr, bobAddr} {
		dial(t, n, "imap").say("a LOGIN "+user+" secret", "a OK")
		dial(t, n, "pop3").say("USER "+user, "+OK", "PASS secret", "+OK")
	}
	dial(t, n, "imap").say("a LOGIN "+bobForAlice+" secret", "a NO [LIMIT]")
}

// Neither account has logged in or received mail when the mailbox is shared.
func TestSharingBetweenSQLAccounts(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	n := run(t, config(t.TempDir()))
	path := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	setting := "schema = \"dovecot\"\nurl = \"sqlite:" + path + "\"\n"
	change := func(query string) {
		t.Helper()
		if _, err := db.ExecContext(t.Context(), query); err != nil {
			t.Fatal(err)
		}
		setting += "#\n" // a new setting empties the cache
		call(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: setting})
	}
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	change(`CREATE TABLE users (userid TEXT, domain TEXT, password TEXT);
		INSERT INTO users VALUES ('alice', 'example.org', '{PLAIN}private'), ('bob', 'example.org', '{PLAIN}secret')`)
	call(t, n, ops.UserShare, admin.Share{Address: aliceAddr, Delegate: bobAddr})
	send(t, n, "one")
	dial(t, n, "imap").say("a LOGIN "+aliceAddr+" private", "a OK") // a cached password must not open the delegated login
	dial(t, n, "imap").say("a LOGIN "+bobForAlice+" private", "a NO")
	d := dial(t, n, "imap")
	d.say("a LOGIN "+bobForAlice+" secret", "a OK", "a SELECT INBOX", "* 1 EXISTS")
	dial(t, n, "imap").say("a LOGIN "+aliceAddr+" secret", "a NO")

	change("DELETE FROM users WHERE userid = 'bob'")
	waitFor(t, "the share is removed", func() bool {
		_, _ = try(t, n, ops.UserShares, admin.Name{Name: bobAddr}) // looks bob up
		return len(n.engine.directory.Shares()) == 0
	})
	var last string
	for line, err := d.Line(); err == nil; line, err = d.Line() {
		last = line
	}
	if !strings.HasPrefix(last, "* BYE Session ended") {
		t.Errorf("the session ended with %q", last)
	}
}

func TestSharingInConsoleAndByOwner(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	const page = "?address=" + aliceAddr
	shareWithBob(t, n, true, false)
	u.post("/login", "user", bobForAlice, "password", "secret").expect(403, "Incorrect")
	u.logIn("alice").get("/accounts/show"+page).expect(200, "Remove access for "+bobAddr, `"Access">Read-only`)
	u.post("/accounts/share"+page, "delegate", "nobody@example.org").expect(404, "nobody@example.org")
	u.post("/accounts/share"+page, "delegate", bobAddr, "access", "full", "send_as", "on").expect(200, `"Access">Full`, `as">Yes`)
	u.get("/accounts/show?address="+bobAddr).expect(200, "Has access to")
	u.post("/accounts/unshare"+page, "delegate", bobAddr).expect(200, "not shared with anyone")

	ctx, remote := t.Context(), netip.MustParseAddr("192.0.2.1")
	alice, _ := n.engine.directory.Lookup(ctx, covey.Address{Local: "alice", Domain: "example.org"})
	if err := n.control.ShareOwnMailbox(ctx, alice, remote, bobAddr, directory.Rights{SendAs: true}); err != nil {
		t.Fatal(err)
	}
	e := call(t, n, ops.AuditList, admin.AuditRequest{Operation: admin.UserShare}).Entries[0]
	if e.Who != aliceAddr || e.Via != "webmail" || e.Role != admin.MailboxOwner || e.Request["delegate"] != bobAddr || e.Request["send_as"] != "true" {
		t.Errorf("audit entry: %+v", e)
	}
	alice.Delegate = new(directory.Delegate)
	if err := n.control.UnshareOwnMailbox(ctx, alice, remote, bobAddr); !errors.Is(err, covey.Denied) {
		t.Errorf("a delegate changed a share: %v", err)
	}
}

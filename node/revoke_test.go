package node

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/rules"
)

// A sqlSource is an account database in which alice and bob have the password "secret".
type sqlSource struct {
	t       *testing.T
	n       *Node
	db      *sql.DB
	setting string
}

const (
	insertAlice = "INSERT INTO users VALUES ('alice', 'example.org', '{PLAIN-MD5}5ebe2294ecd0e0f08eab7690d2a6ee69')"
	deleteAlice = "DELETE FROM users WHERE userid = 'alice'"
)

func withSQLUsers(t *testing.T, cfg Config) (*Node, *sqlSource) {
	path := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path+"?_busy_timeout=10000")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	s := &sqlSource{t: t, n: run(t, cfg), db: db, setting: "schema = \"dovecot\"\nurl = \"sqlite:" + path + "\"\n"}
	call(t, s.n, ops.DomainAdd, admin.Name{Name: "example.org"})
	s.change("CREATE TABLE users (userid, domain, password); " + insertAlice + "; " + strings.Replace(insertAlice, "alice", "bob", 1))
	s.await(aliceAddr, directory.FromOutside)
	s.await(bobAddr, directory.FromOutside)
	return s.n, s
}

// change runs a statement and empties the node's cache, but looks up no account.
func (s *sqlSource) change(query string) {
	s.t.Helper()
	if _, err := s.db.ExecContext(s.t.Context(), query); err != nil {
		s.t.Fatal(err)
	}
	s.setting += "#\n"
	call(s.t, s.n, ops.AccountsSet, admin.AccountsRequest{Setting: s.setting})
}

func (s *sqlSource) await(address string, origin directory.Origin) (a directory.Account) {
	s.t.Helper()
	waitFor(s.t, address+" is "+origin.String(), func() bool {
		c, err := s.n.engine.directory.Credentials(s.t.Context(), directorytest.Address(s.t, address))
		a = c.Account
		return err == nil && c.Origin == origin
	})
	return a
}

func settingsOf(t *testing.T, n *Node, address string) *account.User {
	a, err := n.engine.directory.Lookup(t.Context(), directorytest.Address(t, address))
	if err != nil {
		t.Fatal(err)
	}
	return account.New(account.Config{Directory: n.engine.directory, Logger: n.log}, a, n.engine.mailboxes.Account(a.ID, a.Shard, 0))
}

// scheduleForBob has alice submit a message with FUTURERELEASE.
func scheduleForBob(t *testing.T, n *Node, delay time.Duration) {
	t.Helper()
	dial(t, n, "submission").say("EHLO client.example.net", "250 ", "AUTH PLAIN AGFsaWNlQGV4YW1wbGUub3JnAHNlY3JldA==", "235",
		fmt.Sprintf("MAIL FROM:<alice@example.org> HOLDFOR=%d", int(delay.Seconds())), "250", "RCPT TO:<bob@example.org>", "250",
		"DATA", "354", "From: alice@example.org\r\nSubject: in "+delay.String()+"\r\n\r\nhello\r\n.", "250", "QUIT", "221")
}

func expectQueue(t *testing.T, n *Node, when string, states ...string) {
	t.Helper()
	if got := queueStates(t, n); !slices.Equal(got, states) {
		t.Fatalf("%s, the queue has %q, want %q", when, got, states)
	}
}

func queueStates(t *testing.T, n *Node) (states []string) {
	for _, m := range leaving(t, n, admin.OutgoingRequest{}) {
		states = append(states, m.Recipients[0].State)
	}
	return states
}

func setDisabled(t *testing.T, n *Node, disabled bool) {
	t.Helper()
	call(t, n, ops.UserSet, admin.UserRequest{Address: aliceAddr, Disabled: &disabled})
}

func TestScheduledMailOfDisabledAccountIsHeld(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	scheduleForBob(t, n, time.Hour)
	leaving(t, n, admin.OutgoingRequest{Change: admin.HoldOutgoing})
	scheduleForBob(t, n, 2*time.Hour)
	scheduleForBob(t, n, 3*time.Hour)

	setDisabled(t, n, true)
	expectQueue(t, n, "after disabling", "held", "held", "held")
	list := leaving(t, n, admin.OutgoingRequest{})
	if own, reason := list[0].Recipients[0].Reply, list[1].Recipients[0].Reply; own != "" || !strings.Contains(reason, "disabled") {
		t.Errorf("the operator's hold is explained as %q, and the other as %q", own, reason)
	}
	leaving(t, n, admin.OutgoingRequest{Change: admin.HoldOutgoing, Deliveries: []string{list[2].Delivery}})
	setDisabled(t, n, false)
	expectQueue(t, n, "after enabling", "held", "waiting", "held")
}

// The queue itself checks the sender, whoever has disabled the account.
func TestScheduledMailIsCheckedWhenDue(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	for _, next := range []string{admin.UserSet, admin.UserRemove, admin.UserPurge} {
		t.Run(next, func(t *testing.T) {
			t.Parallel()
			n := withUsers(t, config(t.TempDir()))
			received := func(address string) int64 {
				return call(t, n, ops.UserShow, admin.Name{Name: address}).Messages
			}
			scheduleForBob(t, n, 3*time.Second)
			if err := n.engine.directory.SetAccount(t.Context(), directorytest.Address(t, aliceAddr), nil, new(true)); err != nil {
				t.Fatal(err)
			}
			waitFor(t, "the message is held", func() bool { return slices.Equal(queueStates(t, n), []string{"held"}) })
			due := time.Now().Add(4 * time.Second)
			waitFor(t, "its time has passed", func() bool { return time.Now().After(due) })
			leaving(t, n, admin.OutgoingRequest{Change: admin.ReleaseOutgoing})
			waitFor(t, "the message is held again", func() bool { return slices.Equal(queueStates(t, n), []string{"held"}) })
			if next == admin.UserSet {
				setDisabled(t, n, false)
				waitFor(t, "bob has the message", func() bool { return received(bobAddr) == 1 })
				return
			}
			call(t, n, ops.Op[admin.Name, admin.Removed](next), admin.Name{Name: aliceAddr})
			expectQueue(t, n, "after "+next)
			if received(bobAddr) != 0 {
				t.Error("the message was sent")
			}
		})
	}
}

func TestScheduledMailThatWasDueIsStillSent(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	scheduleForBob(t, n, 3*time.Second)
	leaving(t, n, admin.OutgoingRequest{Change: admin.HoldOutgoing})
	due := time.Now().Add(5 * time.Second)
	waitFor(t, "its time has passed", func() bool { return time.Now().After(due) })
	setDisabled(t, n, true)
	leaving(t, n, admin.OutgoingRequest{Change: admin.ReleaseOutgoing})
	waitFor(t, "bob has the message", func() bool { return call(t, n, ops.UserShow, admin.Name{Name: bobAddr}).Messages == 1 })
}

func TestDisabledAccountSendsNoVacationReply(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	var log logBuffer
	cfg := config(t.TempDir())
	cfg.Logger = log.logger()
	n := withUsers(t, cfg)
	if err := settingsOf(t, n, aliceAddr).SetVacation(t.Context(), rules.Vacation{On: true, Text: "away"}); err != nil {
		t.Fatal(err)
	}
	write := func(subject string) {
		dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<bob@example.org>", "250", "RCPT TO:<alice@example.org>", "250",
			"DATA", "354", "To: alice@example.org\r\nSubject: "+subject+"\r\n\r\nhello\r\n.", "250", "QUIT", "221")
	}
	replies := func() int64 { return call(t, n, ops.UserShow, admin.Name{Name: bobAddr}).Messages }
	setDisabled(t, n, true)
	write("first")
	waitFor(t, "the reply is refused", func() bool { return strings.Contains(log.String(), "no vacation reply") })
	if replies() != 0 {
		t.Fatal("the disabled account has replied")
	}
	setDisabled(t, n, false)
	attempt := 0
	waitFor(t, "the same sender gets a reply", func() bool {
		attempt++
		write(fmt.Sprint(attempt))
		return replies() == 1
	})
}

func TestRenameEndsWebmailSessions(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	alice, bob := browse(t, n, "http"), browse(t, n, "http")
	alice.logIn(aliceAddr, "secret")
	call(t, n, ops.UserRename, admin.RenameRequest{Address: aliceAddr, To: "ann@example.org"})
	call(t, n, ops.UserRename, admin.RenameRequest{Address: "ann@example.org", To: aliceAddr})
	if alice.get("/").at.Path != "/login" {
		t.Error("the session has survived a rename and its reversal")
	}

	// Without node/control, as if the shard had been unreachable.
	bob.logIn(bobAddr, "secret")
	events := bob.listen()
	events.hear("news")
	if _, err := n.engine.directory.RenameAccount(t.Context(), directorytest.Address(t, bobAddr), directorytest.Address(t, "rob@example.org")); err != nil {
		t.Fatal(err)
	}
	events.hear("over")
	if bob.get("/").at.Path != "/login" {
		t.Error("the session has survived a rename")
	}
}

func TestConsoleSessionEndsWithItsSource(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Listen.Console = []string{"127.0.0.1:0"}
	n, source := withSQLUsers(t, cfg)
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: aliceAddr, Role: admin.Operator})
	u := newConsoleUser(t, n)
	u.get("/login").logIn("alice").get("/tokens").expect(200, "API tokens")
	source.change(deleteAlice)
	waitFor(t, "the console is closed", func() bool { return u.get("/tokens").path == "/login" })
}

// Whatever keeps a session open must have the account polled at its source.
func TestOpenSessionsArePolled(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	shareWithBob(t, n, true, false)
	b := browse(t, n, "http")
	b.logIn(aliceAddr, "secret")
	b.listen().hear("news")
	if got := n.online(); len(got) != 1 {
		t.Errorf("with an event stream, %v are online", got)
	}
	d := dial(t, n, "imap")
	d.say("a LOGIN "+bobForAlice+" secret", "a OK")
	// The session is registered after the reply to LOGIN.
	waitFor(t, "the delegate is online", func() bool { return len(n.online()) == 2 })
	d.say("b LOGOUT", "b OK")
	waitFor(t, "the delegate is offline", func() bool { return len(n.online()) == 1 })
}

func TestNextUserInheritsNothingThatActs(t *testing.T) {
	t.Parallel()
	for name, reuse := range map[string]func(*testing.T, *sqlSource){
		"row": func(_ *testing.T, s *sqlSource) {
			s.change(insertAlice)
			s.await(aliceAddr, directory.FromOutside)
		},
		"add": func(t *testing.T, s *sqlSource) {
			call(t, s.n, ops.UserAdd, admin.UserRequest{Address: aliceAddr, Hash: new(cheapPassword)})
		},
		"import": func(t *testing.T, s *sqlSource) {
			call(t, s.n, ops.UserImport, admin.ImportRequest{Lines: []string{aliceAddr + ":" + cheapPassword}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "row" {
				servertest.TakesLong(t)
			}
			t.Parallel()
			n, source := withSQLUsers(t, config(t.TempDir()))
			alice := settingsOf(t, n, aliceAddr)
			err := errors.Join(
				alice.PutScript(t.Context(), "mine", []byte(`redirect "bob@example.org";`)), alice.ActivateScript(t.Context(), "mine", func([]byte) error { return nil }),
				alice.SetVacation(t.Context(), rules.Vacation{On: true, Text: "away"}))
			if err != nil {
				t.Fatal(err)
			}
			scheduleForBob(t, n, time.Hour)
			source.change(deleteAlice)
			source.await(aliceAddr, directory.Withdrawn)
			reuse(t, source)

			expectQueue(t, n, "for the next user")
			before := messages(t, n)
			send(t, n, "for the next user")
			if messages(t, n) != before+1 {
				t.Error("the former user's script has redirected the message")
			}
			if v, err := alice.Vacation(t.Context()); v.On || err != nil {
				t.Errorf("the vacation reply is %+v, %v", v, err)
			}
		})
	}
}

func TestDomainAdminCannotDetachDelegate(t *testing.T) {
	t.Parallel()
	n, source := withSQLUsers(t, config(t.TempDir()))
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: aliceAddr, Role: admin.Operator})
	shareWithBob(t, n, true, false)
	token := call(t, n, ops.TokenCreate, admin.TokenRequest{Name: "shop", Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	caller, err := n.control.TokenCaller(t.Context(), logon.Conn{Protocol: "api", Secure: true}, token.Secret)
	if err != nil {
		t.Fatal(err)
	}
	_, err = control.Run(control.WithCaller(t.Context(), caller), n.control, ops.UserAdd, admin.UserRequest{Address: bobAddr, NoPassword: true})
	if !errors.Is(err, covey.Denied) {
		t.Fatalf("adding the delegate without a password: %v", err)
	}
	source.await(bobAddr, directory.FromOutside)
}

func TestRevocationReachesTheShardsLeader(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Cluster.Shards, cfg.Cluster.Replicas = 1, 1
	leader := withUsers(t, cfg)
	other := run(t, joining(t, leader))
	awaitSettled(t, 1, leader, other)
	waitFor(t, "the other node has the accounts", func() bool {
		_, err := try(t, other, ops.UserShow, admin.Name{Name: aliceAddr})
		return err == nil
	})
	alice := settingsOf(t, leader, aliceAddr)
	if err := alice.SetVacation(t.Context(), rules.Vacation{On: true, Text: "away"}); err != nil {
		t.Fatal(err)
	}
	scheduleForBob(t, leader, time.Hour)
	setDisabled(t, other, true)
	expectQueue(t, leader, "after disabling", "held")

	a, err := other.engine.directory.Lookup(t.Context(), directorytest.Address(t, aliceAddr))
	if err == nil {
		err = other.control.HandOver(t.Context(), a)
	}
	if v, _ := alice.Vacation(t.Context()); err != nil || v.On || v.Text == "" {
		t.Errorf("the vacation reply is %+v, %v", v, err)
	}
	expectQueue(t, leader, "after the handover")
}

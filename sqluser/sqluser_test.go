package sqluser

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func TestMain(m *testing.M) {
	servertest.CheapCrypto()
	goleak.VerifyTestMain(m)
}

// Of the password "secret".
const hash = "{SSHA256}+E+iFJ27Yu1ODPH1UNKUmzOmUT06dwfghQJRHHnMsO5zYWx0"

// A site is a directory with a database beside it.
type site struct {
	t       *testing.T
	db      *sql.DB
	path    string
	dir     *directory.Service
	sql     *Service
	secrets atomic.Pointer[[]peer.Secret]
	later   atomic.Int64 // by which the clock is ahead
	tick    chan time.Time
}

// newSite returns one of which the database has the tables of a schema.
func newSite(t *testing.T, tables string) *site {
	t.Helper()
	s := &site{t: t, path: filepath.Join(t.TempDir(), "users.db"), tick: make(chan time.Time)}
	s.secrets.Store(&[]peer.Secret{newSecret(t)})
	var err error
	if s.db, err = sql.Open("sqlite", s.path+"?_busy_timeout=10000"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.db.Close() })
	s.exec(tables)
	s.sql = New(Config{
		Secrets: func() []peer.Secret { return *s.secrets.Load() }, Leads: func() bool { return true },
		Logger: slog.New(slog.DiscardHandler), Now: func() time.Time { return time.Now().Add(time.Duration(s.later.Load())) },
	})
	s.dir = directorytest.WithOutside(t, s.sql)
	s.sql.Open(s.dir)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.sql.Run(ctx, s.tick)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return s
}

func newSecret(t *testing.T) peer.Secret {
	t.Helper()
	secret, err := peer.NewSecret(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return secret
}

func (s *site) exec(query string, args ...any) {
	s.t.Helper()
	if _, err := s.db.Exec(query, args...); err != nil {
		s.t.Fatal(err)
	}
}

// set has a setting hold, which has the database's URL in front.
func (s *site) set(text string) {
	s.t.Helper()
	if err := s.sql.Set(s.t.Context(), "url = \"sqlite:"+s.path+"\"\n"+text); err != nil {
		s.t.Fatal(err)
	}
	s.round()
}

// round returns when the domains have been looked for.
func (s *site) round() {
	s.tick <- time.Time{} // the one that this begins may be under way when
	s.tick <- time.Time{} // the next is taken, after it
}

func (s *site) wait(until func() bool) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); !until(); {
		if time.Now().After(end) {
			s.t.Fatal("it does not happen")
		}
		<-time.After(time.Millisecond)
	}
}

// pass lets time pass for the answers that are remembered.
func (s *site) pass(d time.Duration) { s.later.Add(int64(d)) }

// mail returns where mail for an address goes: addresses of accounts, or the kind of the error.
func (s *site) mail(to string) string {
	s.t.Helper()
	list, err := s.dir.Resolve(s.t.Context(), directorytest.Address(s.t, to))
	if err != nil {
		return covey.KindOf(err).String()
	}
	var names []string
	for _, a := range list {
		names = append(names, a.Address.String())
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func (s *site) expect(to, want string) {
	s.t.Helper()
	if got := s.mail(to); got != want {
		s.t.Errorf("mail for %s: %s, want %s", to, got, want)
	}
}

// answered has the database asked for an address, if that is due, and waits for it longer than a look-up would.
func (s *site) answered(addr string) {
	s.t.Helper()
	if q, _ := s.sql.resolver.Load().begin(directorytest.Address(s.t, addr), true); q != nil {
		<-q.done
	}
}

// logsIn reports whether a password is right.
func (s *site) logsIn(addr, pass string) bool {
	s.t.Helper()
	c, err := s.dir.Credentials(s.t.Context(), directorytest.Address(s.t, addr))
	if err != nil || c.Disabled || c.Hash == "" {
		return false
	}
	ok, err := password.NewHasher(0).Verify(s.t.Context(), c.Hash, pass)
	return ok && err == nil
}

const postfixadmin = `
CREATE TABLE domain (domain TEXT PRIMARY KEY, backupmx BOOL NOT NULL DEFAULT 0, active BOOL NOT NULL DEFAULT 1);
CREATE TABLE mailbox (username TEXT PRIMARY KEY, password TEXT, quota BIGINT, domain TEXT, active BOOL NOT NULL DEFAULT 1);
CREATE TABLE alias (address TEXT PRIMARY KEY, goto TEXT, domain TEXT, active BOOL NOT NULL DEFAULT 1);
CREATE TABLE alias_domain (alias_domain TEXT PRIMARY KEY, target_domain TEXT, active BOOL NOT NULL DEFAULT 1);
INSERT INTO domain (domain) VALUES ('ALL'), ('example.org'), ('example.com'), ('Other.example');
INSERT INTO domain VALUES ('backup.example', 1, 1), ('off.example', 0, 0);
INSERT INTO mailbox VALUES ('alice@example.org', '` + hash + `', 1000, 'example.org', 1), ('off@example.org', '` + hash + `', 0, 'example.org', 0),
 ('bob@example.org', '$1$c9809462$M0zeLuOvixH61C2csGN.U0', -1, 'example.org', 1);
INSERT INTO alias VALUES ('alice@example.org', 'alice@example.org', 'example.org', 1), ('@other.example', 'alice@example.org', 'Other.example', 1),
 ('list@example.org', 'Bob@Example.ORG, alice@example.org,x@elsewhere.example', 'example.org', 1), ('away@example.org', 'x@elsewhere.example', 'example.org', 1);
INSERT INTO alias_domain VALUES ('example.com', 'example.org', 1);
`

func TestPostfixadmin(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	for to, want := range map[string]string{
		"alice@example.org": "alice@example.org", "alice+x@example.org": "alice@example.org", "nobody@example.org": "not found", "off@example.org": "not found",
		"list@example.org": "alice@example.org bob@example.org", "any@other.example": "alice@example.org", "alice@example.com": "alice@example.org",
		"list@example.com": "alice@example.org bob@example.org", "nobody@example.com": "not found", "away@example.org": "not found",
		"x@backup.example": "denied", "x@off.example": "denied", "x@elsewhere.example": "denied",
	} {
		s.expect(to, want)
	}
	if !s.logsIn("alice@example.org", "secret") || s.logsIn("alice@example.org", "wrong") || s.logsIn("off@example.org", "secret") {
		t.Error("log-ins are not as the database has them")
	}
	for addr, quota := range map[string]int64{"alice@example.org": 1000, "bob@example.org": 0} {
		if a, err := s.dir.Lookup(t.Context(), directorytest.Address(t, addr)); err != nil || a.Quota != quota || a.Origin != directory.FromOutside {
			t.Errorf("%s: %+v, %v", addr, a, err)
		}
	}
}

// A row changes, goes and comes back.
func TestRowsAreFollowed(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	s.expect("alice@example.org", "alice@example.org")
	before, err := s.dir.Lookup(t.Context(), directorytest.Address(t, "alice@example.org"))
	if err != nil {
		t.Fatal(err)
	}
	s.exec("DELETE FROM mailbox WHERE username = 'alice@example.org'")
	s.exec("INSERT INTO mailbox VALUES ('new@example.org', 'x', 0, 'example.org', 1)")
	s.expect("alice@example.org", "alice@example.org") // within the minute
	s.pass(cacheTTL + time.Second)
	s.expect("alice@example.org", "not found")
	if s.logsIn("alice@example.org", "secret") {
		t.Error("who is gone logs in")
	}
	s.exec("INSERT INTO mailbox VALUES ('alice@example.org', '{SSHA256}azdLE81dqBIFP+cvaL56txSIxt5VFtk5m0JTYguLyglzYWx0', 5, 'example.org', 1)")
	s.pass(negativeCacheTTL + time.Second)
	s.expect("alice@example.org", "alice@example.org")
	if !s.logsIn("alice@example.org", "other") || s.logsIn("alice@example.org", "secret") {
		t.Error("the password is not the new one")
	}
	after, err := s.dir.Lookup(t.Context(), before.Address)
	if err != nil || after.ID != before.ID || after.Shard != before.Shard || after.Quota != 5 {
		t.Errorf("is back as %+v, %v; was %+v", after, err, before)
	}
	applied := s.dir.Applied()
	for range 3 {
		s.pass(cacheTTL + time.Second)
		s.expect("alice@example.org", "alice@example.org")
	}
	if now := s.dir.Applied(); now != applied {
		t.Errorf("%d commands though nothing has changed", now-applied)
	}
}

// TestSettingHasJustCome: nobody is refused because a node does not know yet whom to ask.
func TestSettingHasJustCome(t *testing.T) {
	s := &site{t: t, sql: New(Config{Logger: slog.New(slog.DiscardHandler)})}
	s.dir = directorytest.WithOutside(t, s.sql)
	if err := s.dir.AddDomain(t.Context(), "example.org"); err != nil {
		t.Fatal(err)
	}
	s.expect("bob@example.org", "unavailable")
	s.sql.Open(s.dir)
	s.expect("bob@example.org", "not found")
	if err := s.dir.SetText(t.Context(), Name, "url = \"sqlite:/users.db\"\nschema = \"postfixadmin\"\n"); err != nil {
		t.Fatal(err)
	}
	s.expect("bob@example.org", "unavailable")
}

// Somebody leaves, and another gets their mail.
func TestAccountBecomesAnAlias(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	s.expect("list@example.org", "alice@example.org bob@example.org")
	s.exec("DELETE FROM mailbox WHERE username = 'alice@example.org'")
	s.exec("UPDATE alias SET goto = 'bob@example.org' WHERE address = 'alice@example.org'")
	s.pass(cacheTTL + time.Second)
	s.answered("alice@example.org")
	for range 2 {
		s.expect("alice@example.org", "unavailable")
		s.expect("list@example.org", "unavailable") // or the list would go on without her
		bob, _ := s.dir.Lookup(t.Context(), directorytest.Address(t, "bob@example.org"))
		if owns, err := s.dir.Owns(t.Context(), bob.ID, directorytest.Address(t, "list@example.org")); !owns || err != nil {
			t.Errorf("bob may send as the list: %v, %v", owns, err)
		}
		if s.logsIn("alice@example.org", "secret") {
			t.Error("who is gone logs in")
		}
		s.pass(retryInterval + time.Second)
	}
	if _, err := s.dir.RemoveAccount(t.Context(), directorytest.Address(t, "alice@example.org")); err != nil {
		t.Fatal(err)
	}
	s.pass(retryInterval + time.Second)
	s.expect("alice@example.org", "bob@example.org")
	s.expect("list@example.org", "bob@example.org")
}

// A node whose copy of the database is behind withdraws an account that the others' copies have.
func TestWithdrawnByAnotherNode(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	s.expect("alice@example.org", "alice@example.org")
	if err := s.dir.Withdraw(t.Context(), directorytest.Address(t, "alice@example.org")); err != nil {
		t.Fatal(err)
	}
	s.expect("alice@example.org", "alice@example.org")
	if !s.logsIn("alice@example.org", "secret") {
		t.Error("alice cannot log in")
	}
}

// Sessions end with their rows, whatever is wrong with those of others.
func TestSessionsBesideUselessRows(t *testing.T) {
	s := newSite(t, postfixadmin)
	var sessions atomic.Value
	sessions.Store([]covey.AccountID(nil))
	s.sql.cfg.Online = func() []covey.AccountID { return sessions.Load().([]covey.AccountID) } // before a tick reads it
	s.set(`schema = "postfixadmin"`)
	s.expect("list@example.org", "alice@example.org bob@example.org")
	var online []covey.AccountID
	for _, name := range []string{"alice@example.org", "bob@example.org"} {
		a, err := s.dir.Lookup(t.Context(), directorytest.Address(t, name))
		if err != nil {
			t.Fatal(err)
		}
		online = append(online, a.ID)
	}
	s.exec("UPDATE mailbox SET quota = 'much' WHERE username = 'alice@example.org'")
	s.exec("DELETE FROM mailbox WHERE username = 'bob@example.org'")
	s.pass(cacheTTL + time.Second)
	s.answered("alice@example.org") // an answer that is late ends the round
	sessions.Store(online)
	s.sql.refreshOnline(t.Context())
	s.wait(func() bool {
		a, err := s.dir.Lookup(t.Context(), directorytest.Address(t, "bob@example.org"))
		return err == nil && a.Origin == directory.Withdrawn
	})
}

// What the database still has comes back at once, with an empty mailbox.
func TestRemovedButStillThere(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	s.expect("alice@example.org", "alice@example.org")
	s.expect("list@example.org", "alice@example.org bob@example.org")
	alice, list := directorytest.Address(t, "alice@example.org"), directorytest.Address(t, "list@example.org")
	was, err := s.dir.Lookup(t.Context(), alice)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.dir.RemoveAccount(t.Context(), alice); err != nil {
		t.Fatal(err)
	}
	if err := s.dir.RemoveAlias(t.Context(), list); err != nil {
		t.Fatal(err)
	}
	s.expect("list@example.org", "alice@example.org bob@example.org")
	s.expect("alice@example.org", "alice@example.org")
	if now, err := s.dir.Lookup(t.Context(), alice); err != nil || now.ID == was.ID {
		t.Errorf("account %v, %v; want another than %v", now.ID, err, was.ID)
	}
}

// Without the database, who is known goes on, and who is not is put off.
func TestDatabaseAway(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	s.expect("alice@example.org", "alice@example.org")
	s.exec("ALTER TABLE mailbox RENAME TO hidden")
	s.pass(cacheTTL + time.Second)
	for range 2 {
		s.expect("alice@example.org", "alice@example.org")
		s.expect("bob@example.org", "unavailable")
		s.expect("nobody@example.org", "unavailable")
	}
	if !s.logsIn("alice@example.org", "secret") {
		t.Error("who is known cannot log in")
	}
	if got := s.sql.Problem(); !strings.Contains(got, "query account") || !strings.Contains(got, "mailbox") {
		t.Errorf("the problem is told as %q", got)
	}
	s.exec("ALTER TABLE hidden RENAME TO mailbox")
	s.pass(retryInterval + time.Second)
	s.expect("bob@example.org", "bob@example.org")
	s.wait(func() bool { return s.mail("nobody@example.org") == "not found" }) // bob is there a moment before his question is over
	if got := s.sql.Problem(); got != "" {
		t.Errorf("the problem is still %q", got)
	}
}

// A new file is moved to the place of the old one, as who exports users does it.
func TestFileIsReplaced(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	s.expect("alice@example.org", "alice@example.org")
	next := newSite(t, postfixadmin+"INSERT INTO mailbox VALUES ('new@example.org', '', 0, 'example.org', 1)")
	if err := next.db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(s.path); err != nil {
		t.Fatal(err)
	}
	s.expect("new@example.org", "unavailable")
	if err := os.Rename(next.path, s.path); err != nil {
		t.Fatal(err)
	}
	s.pass(retryInterval + time.Second)
	s.expect("new@example.org", "new@example.org")
}

// A file in WAL mode needs two more beside it, which systemd does not let a service make.
func TestFileInWALMode(t *testing.T) {
	s := newSite(t, postfixadmin+"PRAGMA journal_mode = WAL")
	if err := errors.Join(s.db.Close(), os.Mkdir(s.path+"-wal", 0o700)); err != nil {
		t.Fatal(err)
	}
	s.set(`schema = "postfixadmin"`)
	s.expect("alice@example.org", "unavailable")
	if got := s.sql.Problem(); !strings.Contains(got, "PRAGMA journal_mode = DELETE") {
		t.Errorf("the problem is told as %q", got)
	}
}

// Rows as people and other programs write them.
func TestBlanksAndQuotes(t *testing.T) {
	s := newSite(t, `CREATE TABLE u (name TEXT, mail TEXT, pw TEXT, quota TEXT, active TEXT);
INSERT INTO u VALUES ('padded@example.org', 'padded@example.org   ', '`+hash+`  ', ' 1024 ', '1 '), ('line@example.org', 'line@example.org', '`+hash+`' || char(13, 10), '', 'yes' || char(13));
CREATE TABLE a (name TEXT, goto TEXT);
INSERT INTO a VALUES ('list@example.org', '"Padded@example.org";<line@example.org>'), ('slip@example.org', 'line@@example.org'), ('part@example.org', 'line@@example.org, line@example.org');`)
	s.set("account = \"SELECT mail AS address, pw AS password, quota, active FROM u WHERE name = :address\"\nalias = \"SELECT goto FROM a WHERE name = :address\"")
	if err := s.dir.AddDomain(t.Context(), "example.org"); err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]string{
		"list@example.org": "line@example.org padded@example.org", "part@example.org": "line@example.org",
		"slip@example.org": "unavailable", // and not unknown, for that is for good
	} {
		s.expect(to, want)
	}
	for addr, quota := range map[string]int64{"padded@example.org": 1024, "line@example.org": directory.DefaultQuota} {
		if a, err := s.dir.Lookup(t.Context(), directorytest.Address(t, addr)); err != nil || a.Quota != quota && quota >= 0 || !s.logsIn(addr, "secret") {
			t.Errorf("%s: %+v, %v; or no log-in", addr, a, err)
		}
	}
	for value, want := range map[string]string{"{PLAIN} a b \r\n": "{PLAIN} a b ", " $1$a$b\n": "{CRYPT}$1$a$b"} {
		if got, err := secret(value, ""); err != nil || got != want {
			t.Errorf("password %q is taken as %q, %v", value, got, err)
		}
	}
}

// A guess is asked for once.
func TestGuessesAreRemembered(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	s.expect("guess@example.org", "not found")
	s.exec("INSERT INTO mailbox VALUES ('guess@example.org', '', 0, 'example.org', 1)")
	s.expect("guess@example.org", "not found")
	s.pass(negativeCacheTTL + time.Second)
	s.expect("guess@example.org", "guess@example.org")
}

func TestNonsense(t *testing.T) {
	s := newSite(t, `CREATE TABLE u (mail TEXT, pw, quota, active, off);
INSERT INTO u VALUES ('null@example.org', NULL, NULL, NULL, NULL), ('odd@example.org', '{PLAIN-MD5}0123', '1e3', 'Y', 'no'), ('bare@example.org', 'abc', 7, 't', 0),
 ('twice@example.org', '', 1, 1, 0), ('twice@example.org', '', 2, 1, 0), ('quota@example.org', '', 'much', 1, 0), ('truth@example.org', '', 1, 'perhaps', 0),
 ('Upper@Example.ORG', '`+hash+`', -5, 1, 1), ('clear@example.org', '{PLAIN}{braces}', 1, 1, 0);`)
	s.set("account = \"SELECT mail AS address, pw AS Password, quota, active, off AS disabled FROM u WHERE mail = :address COLLATE NOCASE OR :address = 'loose@example.org'\"")
	if err := s.dir.AddDomain(t.Context(), "example.org"); err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]string{
		"null@example.org": "null@example.org", "odd@example.org": "odd@example.org", "bare@example.org": "bare@example.org", "upper@example.org": "upper@example.org",
		"twice@example.org": "unavailable", "quota@example.org": "unavailable", "truth@example.org": "unavailable", "loose@example.org": "not found",
	} {
		s.expect(to, want)
	}
	if got := s.sql.Problem(); got != "" {
		t.Errorf("rows are taken for a fault of the database: %s", got)
	}
	s.wait(func() bool { // it takes a hash
		s.pass(retryInterval + time.Second)
		return s.logsIn("clear@example.org", "{braces}")
	})
	if s.logsIn("odd@example.org", "0123") || s.logsIn("upper@example.org", "secret") {
		t.Error("log-ins are not as the rows have them")
	}
	for addr, want := range map[string]string{"odd@example.org": "PLAIN-MD5", "bare@example.org": "set scheme = ", "twice@example.org": "more than one"} {
		got, err := s.sql.Try(t.Context(), "", directorytest.Address(t, addr))
		if text := strings.Join(got.Notes, " "); !strings.Contains(text, want) && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("try %s: %+v, %v; want %s", addr, got, err, want)
		}
	}
}

// Try reports when an account or alias created with covey overrides the database's row.
func TestTryNamesWhatComesFirst(t *testing.T) {
	s := newSite(t, postfixadmin)
	s.set(`schema = "postfixadmin"`)
	alice, list := directorytest.Address(t, "alice@example.org"), directorytest.Address(t, "list@example.org")
	for want := range 2 {
		for _, addr := range []covey.Address{alice, list} {
			got, err := s.sql.Try(t.Context(), "", addr)
			if text := strings.Join(got.Notes, " "); err != nil || strings.Contains(text, "takes precedence") != (want == 1) {
				t.Errorf("try %s: %q, %v", addr, text, err)
			}
		}
		if want == 0 {
			if _, err := s.dir.AddAccount(t.Context(), alice, hash, 0); err != nil {
				t.Fatal(err)
			}
			if err := s.dir.AddAlias(t.Context(), list, alice); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// The database's password is in no text of the directory, and outlives the cluster's secret.
func TestPasswordIsSealed(t *testing.T) {
	s := newSite(t, "")
	ctx := t.Context()
	text := "url = \"postgres://covey:s3same@/mail?host=" + t.TempDir() + "\"\nschema = \"postfixadmin\"\n"
	if err := s.sql.Set(ctx, text); err != nil {
		t.Fatal(err)
	}
	stored := func() (password, fingerprint string) {
		t.Helper()
		if strings.Contains(s.dir.Text(Name), "s3same") || strings.Contains(s.sql.Text(), "s3same") {
			t.Error("the password can be read")
		}
		_, password, fingerprint, err := unseal(s.dir.Text(Name), *s.secrets.Load())
		if err != nil {
			t.Fatal(err)
		}
		return password, fingerprint
	}
	if err := s.sql.Set(ctx, s.sql.Text()+"# as it was shown\n"); err != nil {
		t.Fatal(err)
	}
	if password, fingerprint := stored(); password != "s3same" || fingerprint != (*s.secrets.Load())[0].Fingerprint() {
		t.Errorf("the password is %q, sealed with %s", password, fingerprint)
	}
	_, err := s.sql.Try(ctx, "", covey.Address{})
	if err == nil || strings.Contains(err.Error(), "s3same") {
		t.Errorf("a database that is not there: %v", err)
	}
	old, next := (*s.secrets.Load())[0], newSecret(t)
	s.secrets.Store(&[]peer.Secret{next, old})
	if err := s.sql.Reseal(ctx); err != nil {
		t.Fatal(err)
	}
	if password, fingerprint := stored(); password != "s3same" || fingerprint != next.Fingerprint() {
		t.Errorf("after another secret the password is %q, sealed with %s", password, fingerprint)
	}
	if _, _, _, err := unseal(s.dir.Text(Name), []peer.Secret{old}); !errors.Is(err, covey.Denied) {
		t.Errorf("opened with the old secret: %v", err)
	}
}

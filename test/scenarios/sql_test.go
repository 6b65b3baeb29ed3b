package scenarios

import (
	"database/sql"
	"errors"
	"net/smtp"
	"net/textproto"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql" // the drivers
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/test/process"
)

// A server of SQL, of which a node takes its accounts.
type sqlServer struct {
	url     string  // as the node has it
	db      *sql.DB // as whoever looks after the accounts has it
	process *os.Process
	start   func() // again, after it was killed
}

// What postfixadmin's tables have of interest here, for either database: BOOLEAN is TINYINT in
// MariaDB, as there.
var postfixadmin = []string{
	"CREATE TABLE domain (domain VARCHAR(255) PRIMARY KEY, backupmx BOOLEAN NOT NULL DEFAULT false, active BOOLEAN NOT NULL DEFAULT true)",
	"CREATE TABLE mailbox (username VARCHAR(255) PRIMARY KEY, password VARCHAR(255) NOT NULL, quota BIGINT NOT NULL DEFAULT 0, domain VARCHAR(255) NOT NULL, active BOOLEAN NOT NULL DEFAULT true)",
	"CREATE TABLE alias (address VARCHAR(255) PRIMARY KEY, goto TEXT NOT NULL, domain VARCHAR(255) NOT NULL, active BOOLEAN NOT NULL DEFAULT true)",
	"CREATE TABLE alias_domain (alias_domain VARCHAR(255) PRIMARY KEY, target_domain VARCHAR(255) NOT NULL, active BOOLEAN NOT NULL DEFAULT true)",
	"INSERT INTO domain (domain) VALUES ('ALL'), ('example.org'), ('example.com')",
	"INSERT INTO mailbox (username, password, domain) VALUES ('carol@example.org', '{PLAIN}carol', 'example.org')",
	"INSERT INTO alias (address, goto, domain) VALUES ('sales@example.org', 'carol@example.org', 'example.org')",
	"INSERT INTO alias_domain (alias_domain, target_domain) VALUES ('example.com', 'example.org')",
}

func TestAccountsFromPostgreSQL(t *testing.T) { accountsFrom(t, startPostgreSQL(t)) }

func TestAccountsFromMariaDB(t *testing.T) { accountsFrom(t, startMariaDB(t)) }

// TestMailcow: the queries for mailcow's tables, also those of an older version.
func TestMailcow(t *testing.T) {
	s := startMariaDB(t)
	for _, q := range []string{
		"CREATE TABLE domain (domain VARCHAR(255) PRIMARY KEY, backupmx TINYINT(1) NOT NULL DEFAULT 0, active TINYINT(1) NOT NULL DEFAULT 1)",
		"CREATE TABLE mailbox (username VARCHAR(255) PRIMARY KEY, password VARCHAR(255) NOT NULL, quota BIGINT(20) NOT NULL DEFAULT 0, domain VARCHAR(255) NOT NULL, kind VARCHAR(100) NOT NULL DEFAULT '', active TINYINT(1) NOT NULL DEFAULT 1)",
		"CREATE TABLE alias (id INT PRIMARY KEY AUTO_INCREMENT, address VARCHAR(255) UNIQUE, goto TEXT NOT NULL, domain VARCHAR(255) NOT NULL, active TINYINT(1) NOT NULL DEFAULT 1)",
		"CREATE TABLE alias_domain (alias_domain VARCHAR(255) PRIMARY KEY, target_domain VARCHAR(255) NOT NULL, active TINYINT(1) NOT NULL DEFAULT 1)",
		"CREATE TABLE spamalias (address VARCHAR(255) PRIMARY KEY, goto TEXT NOT NULL, validity INT(11))",
		"INSERT INTO domain (domain) VALUES ('example.org')",
		"INSERT INTO mailbox (username, password, domain, kind, active) VALUES ('carol@example.org', '{PLAIN}carol', 'example.org', '', 1), ('dora@example.org', '{PLAIN}dora', 'example.org', '', 2), ('room@example.org', '', 'example.org', 'location', 1)",
		"INSERT INTO alias (address, goto, domain) VALUES ('carol@example.org', 'carol@example.org', 'example.org'), ('sales@example.org', 'carol@example.org,dora@example.org', 'example.org')",
		"INSERT INTO alias_domain (alias_domain, target_domain) VALUES ('example.com', 'example.org')",
		"INSERT INTO spamalias VALUES ('new@example.org', 'carol@example.org', UNIX_TIMESTAMP() + 3600), ('old@example.org', 'carol@example.org', UNIX_TIMESTAMP() - 3600)",
	} {
		s.do(t, q)
	}
	n := node(t)
	set := func(more string) {
		t.Helper()
		if out, err := n.Covey(t.Context(), "url = \""+s.url+"\"\npassword = \"s3cret\"\nschema = \"mailcow\"\n"+more, "cluster", "accounts", "set", "-"); err != nil {
			t.Fatalf("%v, %s", err, out)
		}
	}
	set("")
	await(t, "example.com is local", func() bool { return rcpt(t, n, "carol@example.com") == 250 })
	for to, want := range map[string]int{"carol": 250, "dora": 250, "room": 550, "sales": 250, "new": 250, "n\u00ebw": 550, "old": 550, "nobody": 550} {
		if got := rcpt(t, n, to+"@example.org"); got != want {
			t.Errorf("RCPT of %s: %d, want %d", to, got, want)
		}
	}
	if !logsIn(n, "carol") || logsIn(n, "dora") {
		t.Error("log-ins are not as the database has them")
	}
	s.do(t, "ALTER TABLE mailbox ADD attributes JSON, ADD authsource VARCHAR(100) DEFAULT 'mailcow'")
	s.do(t, "INSERT INTO mailbox (username, password, domain, attributes, authsource) VALUES ('eve@example.org', '{PLAIN}eve', 'example.org', '{\"shared\": \"0\"}', 'mailcow'), ('shop@example.org', '{PLAIN}shop', 'example.org', '{\"shared\": \"1\"}', 'mailcow'), ('kim@example.org', '{PLAIN}kim', 'example.org', '{}', 'ldap')")
	s.do(t, "ALTER TABLE spamalias ADD permanent TINYINT(1) NOT NULL DEFAULT 0")
	s.do(t, "INSERT INTO spamalias VALUES ('ever@example.org', 'carol@example.org', 0, 1)")
	set("#\n")
	await(t, "a permanent one is there", func() bool { return rcpt(t, n, "ever@example.org") == 250 })
	for user, want := range map[string]bool{"eve": true, "shop": false, "kim": false} {
		if to := rcpt(t, n, user+"@example.org"); logsIn(n, user) != want || to != 250 {
			t.Errorf("%s: RCPT %d; want 250, and that it logs in: %v", user, to, want)
		}
	}
	if new, old := rcpt(t, n, "new@example.org"), rcpt(t, n, "old@example.org"); new != 250 || old != 550 {
		t.Errorf("RCPT of new and old: %d and %d", new, old)
	}
}

// accountsFrom has a node take its accounts from a database, which then stands still, goes and
// comes back.
func accountsFrom(t *testing.T, s *sqlServer) {
	for _, q := range postfixadmin {
		s.do(t, q)
	}
	n := node(t)
	setting := "url = \"" + s.url + "\"\npassword = \"s3cret\"\nschema = \"postfixadmin\"\n"
	for _, step := range []struct {
		in, want string
		args     []string
	}{
		{setting, "carol@example.org is an account", []string{"try", "carol@example.org", "--from", "-"}},
		{setting, "all nodes now look up accounts", []string{"set", "-"}},
		{"", "HIDDEN", []string{"show"}},
	} {
		out, err := n.Covey(t.Context(), step.in, append([]string{"cluster", "accounts"}, step.args...)...)
		if err != nil || !strings.Contains(out, step.want) || strings.Contains(out, "s3cret") {
			t.Fatalf("accounts %s: %v, %s", step.args, err, out)
		}
	}
	// What is remembered of carol serves for a minute; another setting asks anew.
	anew := func() {
		t.Helper()
		setting += "#\n"
		if _, err := n.Covey(t.Context(), setting, "cluster", "accounts", "set", "--untried", "-"); err != nil {
			t.Fatal(err)
		}
	}
	await(t, "example.com is local", func() bool { return rcpt(t, n, "carol@example.com") == 250 })
	for to, want := range map[string]int{"carol@example.org": 250, "sales@example.org": 250, "alice@example.org": 250, "nobody@example.org": 550, "nobody@example.com": 550} {
		if got := rcpt(t, n, to); got != want {
			t.Errorf("RCPT of %s: %d, want %d", to, got, want)
		}
	}
	if !logsIn(n, "carol") || logsIn(n, "alice", "carol") {
		t.Error("log-ins are not as the database has them")
	}
	s.do(t, "DELETE FROM mailbox")
	anew()
	await(t, "carol is gone", func() bool { return rcpt(t, n, "carol@example.org") == 550 && !logsIn(n, "carol") })
	s.do(t, postfixadmin[len(postfixadmin)-3])
	anew()
	await(t, "carol is back", func() bool { return rcpt(t, n, "carol@example.org") == 250 && logsIn(n, "carol") })

	for _, sig := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		if err := s.process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		anew()
		await(t, "strangers are put off", func() bool { return rcpt(t, n, "dave@example.org") == 451 })
		quickest := servertest.Timeout
		for range 5 { // the machine is not always busy
			began := time.Now()
			if got := rcpt(t, n, "carol@example.org"); got != 250 || !logsIn(n, "carol") {
				t.Errorf("%v: RCPT of who is known: %d, or no log-in", sig, got)
			}
			quickest = min(quickest, time.Since(began))
		}
		if quickest > 3*time.Second {
			t.Errorf("%v: RCPT and log-in of who is known took %v", sig, quickest)
		}
		await(t, "status tells of it", func() bool { // once a question has waited in vain
			out, err := n.Covey(t.Context(), "", "status")
			return err == nil && strings.Contains(out, "continue to work with their cached data")
		})
	}
	s.start()
	await(t, "the database is back", func() bool { return rcpt(t, n, "dave@example.org") == 550 })
}

// do changes the database.
func (s *sqlServer) do(t *testing.T, query string) {
	t.Helper()
	if _, err := s.db.ExecContext(t.Context(), query); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

func await(t *testing.T, what string, until func() bool) {
	t.Helper()
	for by := time.Now().Add(servertest.Timeout); !until(); <-time.After(50 * time.Millisecond) {
		if time.Now().After(by) {
			t.Fatalf("waited in vain: %s", what)
		}
	}
}

// rcpt returns the code that a recipient gets.
func rcpt(t *testing.T, n *process.Node, to string) int {
	t.Helper()
	c, err := smtp.Dial(n.Addr("smtp"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Mail("x@example.net"); err != nil {
		t.Fatal(err)
	}
	var refused *textproto.Error
	if err := c.Rcpt(to); errors.As(err, &refused) {
		return refused.Code
	} else if err != nil {
		t.Fatal(err)
	}
	return 250
}

// logsIn reports whether a user of example.org can log in, whose password is the name or that
// which is given.
func logsIn(n *process.Node, name string, password ...string) bool {
	c, err := mailclient.Server{Addr: n.Addr("pop3")}.Connect()
	if err != nil {
		return false
	}
	defer c.Close()
	// Only the answer to QUIT says that the maildrop is free for the next log-in.
	_, err = c.Ask("USER "+name+"@example.org", "PASS "+append(password, name)[0], "QUIT")
	return err == nil
}

// unpacked returns where a program is that Debian has in the last of the packages; the others are
// what it needs.
func unpacked(t *testing.T, program string, packages ...string) (prefix string) {
	t.Helper()
	for _, prefix := range []string{"/", thirdparty.Cache()} {
		if thirdparty.Executable(filepath.Join(prefix, program)) {
			return prefix
		}
	}
	for _, p := range packages {
		if err := thirdparty.Unpack(t.Context(), p, thirdparty.Cache()); err != nil {
			t.Skip(err)
		}
	}
	return thirdparty.Cache()
}

// run starts the server, and says how it is started again.
func (s *sqlServer) run(t *testing.T, command func() *exec.Cmd) {
	t.Helper()
	var log strings.Builder
	if !s.tryStart(t, command(), &log) {
		t.Skipf("it does not run here:\n%s", log.String())
	}
	s.start = func() {
		t.Helper()
		await(t, "the database's server runs again", func() bool { return s.tryStart(t, command(), new(strings.Builder)) }) // processes of the old one may be there yet
	}
}

// tryStart reports whether a server answers that is started now.
func (s *sqlServer) tryStart(t *testing.T, cmd *exec.Cmd, log *strings.Builder) bool {
	t.Helper()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Skip(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // it is killed
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
	})
	s.process = cmd.Process
	for by := time.Now().Add(servertest.Timeout); time.Now().Before(by); {
		if s.db.PingContext(t.Context()) == nil {
			return true
		}
		select {
		case <-ended:
			return false
		case <-time.After(20 * time.Millisecond):
		}
	}
	return false
}

// startMariaDB runs MariaDB with an empty database.
func startMariaDB(t *testing.T) *sqlServer {
	prefix := unpacked(t, "usr/sbin/mariadbd", "liburing2", "libaio1", "mariadb-server-core")
	if os.Geteuid() != 0 {
		t.Skip("MariaDB is started as root")
	}
	dir := t.TempDir()
	socket, share := filepath.Join(dir, "s"), filepath.Join(prefix, "usr/share/mysql")
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(prefix, "usr/sbin/mariadbd"), append([]string{"--no-defaults", "--user=root", "--datadir=" + dir + "/data",
			"--lc-messages-dir=" + share + "/english", "--innodb-log-file-size=8M"}, args...)...)
		lib := filepath.Join(prefix, "usr/lib/x86_64-linux-gnu")
		cmd.Env = append(os.Environ(), "LD_LIBRARY_PATH="+lib+":"+filepath.Join(prefix, "lib/x86_64-linux-gnu"))
		return cmd
	}
	script := "CREATE DATABASE mysql;\nUSE mysql;\nSET @auth_root_socket=NULL;\n"
	for _, name := range []string{"mysql_system_tables.sql", "mysql_system_tables_data.sql"} {
		text, err := os.ReadFile(filepath.Join(share, name))
		if err != nil {
			t.Skip(err)
		}
		script += string(text) + "\n"
	}
	script += "FLUSH PRIVILEGES;\nCREATE USER covey@localhost IDENTIFIED BY 's3cret';\nGRANT ALL ON *.* TO covey@localhost;\nCREATE DATABASE mail;\n"
	if err := os.Mkdir(filepath.Join(dir, "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	first := command("--bootstrap")
	first.Stdin = strings.NewReader(script)
	if out, err := first.CombinedOutput(); err != nil {
		t.Skipf("MariaDB does not run here: %v\n%s", err, out)
	}
	s := &sqlServer{url: "mysql://covey@localhost/mail?socket=" + socket, db: openSQL(t, "mysql", "covey:s3cret@unix("+socket+")/mail")}
	s.run(t, func() *exec.Cmd { return command("--skip-networking", "--socket="+socket) })
	return s
}

// startPostgreSQL runs PostgreSQL with an empty database.
func startPostgreSQL(t *testing.T) *sqlServer {
	if os.Geteuid() != 0 {
		t.Skip("PostgreSQL is to run as another user")
	}
	owner, err := user.Lookup("news")
	if err != nil {
		t.Skip(err)
	}
	uid, gid := number(t, owner.Uid), number(t, owner.Gid)
	bin := postgresBin(t)
	dir, err := os.MkdirTemp("", "covey-pg-") // where the user may enter
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chown(dir, int(uid), int(gid)); err != nil {
		t.Fatal(err)
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(bin, name), args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir, "LC_ALL=C")
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: gid}}
		return cmd
	}
	if err := os.WriteFile(filepath.Join(dir, "password"), []byte("s3cret\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(dir, "data")
	if out, err := command("initdb", "-D", data, "-U", "covey", "-A", "scram-sha-256", "--pwfile", filepath.Join(dir, "password"), "--no-sync").CombinedOutput(); err != nil {
		t.Skipf("PostgreSQL does not run here: %v\n%s", err, out)
	}
	s := &sqlServer{url: "postgres://covey@/postgres?host=" + dir, db: openSQL(t, "pgx", "postgres://covey:s3cret@/postgres?host="+dir)}
	s.run(t, func() *exec.Cmd {
		_ = os.Remove(filepath.Join(data, "postmaster.pid")) // of one that was killed
		return command("postgres", "-D", data, "-k", dir, "-c", "listen_addresses=")
	})
	return s
}

// postgresBin returns the folder of PostgreSQL's programs: those that are installed, or else of
// the package that this Debian has.
func postgresBin(t *testing.T) string {
	t.Helper()
	const programs = "usr/lib/postgresql/*/bin/postgres"
	for _, prefix := range []string{"/", thirdparty.Cache()} {
		if found, _ := filepath.Glob(filepath.Join(prefix, programs)); len(found) > 0 {
			return filepath.Dir(found[len(found)-1])
		}
	}
	for _, version := range []string{"17", "15"} {
		if thirdparty.Unpack(t.Context(), "postgresql-"+version, thirdparty.Cache()) == nil {
			return filepath.Join(thirdparty.Cache(), "usr/lib/postgresql", version, "bin")
		}
	}
	t.Skip("there is no package of PostgreSQL")
	return ""
}

func number(t *testing.T, s string) uint32 {
	t.Helper()
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil {
		t.Fatal(err)
	}
	return uint32(n)
}

func openSQL(t *testing.T, driver, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

package node

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "modernc.org/sqlite" // the driver

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// Somebody who is in a database only has a mailbox, which outlives the row.
func TestAccountsFromSQL(t *testing.T) {
	cfg := config(t.TempDir())
	n := run(t, cfg)
	path := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	do := func(query string) {
		t.Helper()
		if _, err := db.ExecContext(t.Context(), query); err != nil {
			t.Fatal(err)
		}
	}
	const row = "INSERT INTO users VALUES ('alice', 'example.org', '{PLAIN}secret')"
	do("CREATE TABLE users (userid TEXT, domain TEXT, password TEXT)")
	do(row)
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	if found, err := try(t, n, ops.AccountsTry, admin.AccountsRequest{Address: "alice@example.org"}); err == nil {
		t.Errorf("without a database there is %+v", found)
	}
	setting := "schema = \"dovecot\"\nurl = \"sqlite:" + path + "\"\n"
	anew := func() { // what is remembered of alice serves for a minute, but for another setting
		t.Helper()
		setting += "#\n"
		call(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: setting})
	}
	anew()
	rcpt := func(to, code string) func() bool {
		return func() bool {
			d := dial(t, n, "smtp")
			defer d.Close()
			d.say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250")
			if err := d.Write("RCPT TO:<" + to + "@example.org>"); err != nil {
				t.Fatal(err)
			}
			line, err := d.Line()
			return err == nil && strings.HasPrefix(line, code)
		}
	}
	waitFor(t, "the database is asked", rcpt("alice", "250"))
	send(t, n, "one")
	session := pop(t, n)
	session.say("STAT", "+OK 1 ")

	do("DELETE FROM users")
	anew()
	waitFor(t, "alice is gone", rcpt("alice", "550 5.1.1"))
	waitFor(t, "her session has ended", func() bool {
		if session.Write("STAT") != nil {
			return true
		}
		line, err := session.Line()
		return err != nil || strings.HasPrefix(line, "-ERR")
	})
	dial(t, n, "pop3").say("USER alice@example.org", "+OK", "PASS secret", "-ERR")

	do(row)
	anew()
	waitFor(t, "alice is back", rcpt("alice", "250"))
	pop(t, n).say("STAT", "+OK 1 ", "QUIT", "+OK")

	_, err = try(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: strings.Replace(setting, "dovecot", "postfixadmin", 1)})
	if err == nil || !strings.Contains(err.Error(), "mailbox") {
		t.Errorf("a schema that is not there: %v", err)
	}
	do("DROP TABLE users")
	call(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: setting + "#", Untried: true})
	waitFor(t, "strangers are put off", rcpt("dave", "451"))
	pop(t, n).say("QUIT", "+OK")
	waitFor(t, "status says why", func() bool { // it was told of the setting before, if that put them off
		return rcpt("dave", "451")() && strings.Contains(call(t, n, ops.NodeStatus, admin.Empty{}).AccountsProblem, "users")
	})
	call(t, n, ops.AccountsSet, admin.AccountsRequest{})
	if is := call(t, n, ops.AccountsShow, admin.Empty{}); is.Setting != "" {
		t.Errorf("after the end there is %+v", is)
	}
	pop(t, n).say("QUIT", "+OK")
}

// Who removes what the database still has is told that it comes back; but not who makes room for an alias.
func TestRemovedBesideSQL(t *testing.T) {
	t.Parallel()
	n := run(t, config(t.TempDir()))
	path := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), `CREATE TABLE domain (domain TEXT, backupmx BOOL, active BOOL); CREATE TABLE alias_domain (alias_domain TEXT, target_domain TEXT, active BOOL);
		CREATE TABLE mailbox (username TEXT, password TEXT, quota BIGINT, domain TEXT, active BOOL); CREATE TABLE alias (address TEXT, goto TEXT, domain TEXT, active BOOL);
		INSERT INTO domain VALUES ('example.org', 0, 1); INSERT INTO mailbox VALUES ('bob@example.org', '{PLAIN}secret', 0, 'example.org', 1);
		INSERT INTO alias VALUES ('alice@example.org', 'bob@example.org', 'example.org', 1), ('info@example.org', 'bob@example.org', 'example.org', 1);`); err != nil {
		t.Fatal(err)
	}
	addUsers(t, n)
	password := "secret"
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "carol@example.org", Password: &password})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "info@example.org", Targets: []string{"bob@example.org"}})
	call(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: "schema = \"postfixadmin\"\nurl = \"sqlite:" + path + "\"\n"})
	for _, tt := range []struct {
		op      ops.Op[admin.Name, admin.Removed]
		address string
		outside bool
	}{
		{ops.AliasRemove, "info@example.org", true}, {ops.UserRemove, "alice@example.org", false}, {ops.UserRemove, "bob@example.org", true}, {ops.UserRemove, "carol@example.org", false},
	} {
		for {
			began := time.Now()
			got := call(t, n, tt.op, admin.Name{Name: tt.address})
			if got.Outside || time.Since(began) < time.Second { // else the node may not have waited for the database
				if got.Outside != tt.outside {
					t.Errorf("%s %s: %+v, want %v", tt.op, tt.address, got, tt.outside)
				}
				break
			}
			if tt.op == ops.AliasRemove {
				call(t, n, ops.AliasAdd, admin.Alias{Address: tt.address, Targets: []string{"bob@example.org"}})
			} else {
				call(t, n, ops.UserAdd, admin.UserRequest{Address: tt.address, Password: &password})
			}
		}
	}
}

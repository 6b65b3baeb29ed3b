package node

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A browser session stays ended when the change that ended it is undone.
func TestEndedWebSessionsStayEnded(t *testing.T) {
	t.Parallel()
	const hash, other = "{PLAIN-MD5}5ebe2294ecd0e0f08eab7690d2a6ee69", "{PLAIN-MD5}00000000000000000000000000000000" // the first is of "secret"
	n := run(t, onTheWeb(config(t.TempDir())))
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	staysEnded := func(user, what string, endAndUndo func()) {
		t.Helper()
		b := browse(t, n, "http")
		if p := b.logIn(user, "secret"); p.at.Path == "/login" {
			t.Fatalf("before %s: login answers %d", what, p.status)
		}
		endAndUndo()
		if p := b.get("/"); p.at.Path != "/login" {
			t.Errorf("the session is valid again after %s", what)
		}
	}

	path := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path+"?_busy_timeout=10000")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	setting := "url = \"sqlite:" + path + "\"\naccount = \"SELECT * FROM u WHERE :local = 'alice'\"\n"
	change := func(query string) { // returns when the directory has followed it
		t.Helper()
		dir := n.engine.directory
		before, _ := dir.Credentials(t.Context(), directorytest.Address(t, "alice@example.org"))
		if _, err := db.ExecContext(t.Context(), query); err != nil {
			t.Fatal(err)
		}
		setting += "#\n" // a new setting empties the cache
		call(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: setting})
		waitFor(t, query, func() bool {
			now, err := dir.Credentials(t.Context(), directorytest.Address(t, "alice@example.org"))
			return err == nil && (now.Hash != before.Hash || now.Disabled != before.Disabled || now.Policy().Denied != before.Policy().Denied)
		})
	}
	const restore = "DELETE FROM u; INSERT INTO u VALUES ('" + hash + "', 0, 1)"
	change("CREATE TABLE u (password, disabled, webmail_access); " + restore)
	for _, end := range []string{"UPDATE u SET disabled = 1", "DELETE FROM u", "UPDATE u SET password = '" + other + "'", "UPDATE u SET webmail_access = 0"} {
		staysEnded("alice@example.org", end, func() {
			change(end)
			change(restore)
		})
	}

	call(t, n, ops.UserAdd, admin.UserRequest{Address: "bob@example.org", Hash: new(hash)})
	staysEnded("bob@example.org", "passwd --hash", func() {
		call(t, n, ops.UserSet, admin.UserRequest{Address: "bob@example.org", Hash: new(other)})
		call(t, n, ops.UserSet, admin.UserRequest{Address: "bob@example.org", Hash: new(hash)})
	})
}

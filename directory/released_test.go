package directory

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/storage/seglog"
)

// released is what a node of the first release may have in its database.
const released = `
UPDATE meta SET applied = 9, hash = 5, shards = 3, next_account = 3, next_domain = 2, accounts = 2;
INSERT INTO domain VALUES (1, 'a.example', 1700000000, 2, 1);
INSERT INTO account VALUES (1, 1, 'alice', 1, '{SSHA}TUAWaBXvNE7O36NutGSJo/XIE0HMC7+c', 'v', 1000, 0, 1700000000);
INSERT INTO account VALUES (2, 1, 'bob', 2, '', '', 0, 1, 1700000001);
INSERT INTO alias VALUES (1, '', 0, 'alice', 'a.example');
INSERT INTO alias VALUES (1, '', 1, 'bob', 'a.example');
PRAGMA user_version = 5`

// A directory of the first release has all that it had, and goes on, whether it is opened or
// comes as a copy from a node that has not been upgraded yet.
func TestReleasedDirectory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "released")
	conn, err := sqlite.OpenConn(path, sqlite.OpenReadWrite, sqlite.OpenCreate)
	if err == nil {
		err = errors.Join(sqlitex.ExecuteScript(conn, schema+released, nil), conn.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	copied := openState(t, filepath.Join(t.TempDir(), "copied"))
	r, _, err := stage(t, copied, forge(t, path, snapshot.Header{Index: 9, Hash: 5}))
	if err == nil {
		err = copied.Install(r, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	addr := func(local string) covey.Address { return covey.Address{Local: local, Domain: "a.example"} }
	alice := Account{ID: 1, Shard: 1, Address: addr("alice"), Quota: 1000, Created: unixTime(1_700_000_000)}
	bob := Account{ID: 2, Shard: 2, Address: addr("bob"), Disabled: true, Created: unixTime(1_700_000_001)}
	for name, s := range map[string]*State{"opened": openState(t, path), "copied": copied} {
		list, err := s.accounts("a.example", "", "", 10)
		if d := cmp.Diff([]Account{alice, bob}, list); err != nil || d != "" {
			t.Errorf("%s: accounts: %v (-want +got):\n%s", name, err, d)
		}
		if _, targets, err := s.lookup(addr("")); err != nil || !cmp.Equal(targets, []covey.Address{alice.Address, bob.Address}) {
			t.Errorf("%s: the catch-all leads to %v, %v", name, targets, err)
		}
		for i, c := range []Command{
			SetInfo{Address: alice.Address, Fields: []Field{{InfoName, "Alice"}}},
			SyncAccount{NewAccount: NewAccount{Address: addr("carol")}}, SyncAlias{Address: addr("info"), Targets: []covey.Address{addr("carol")}},
		} {
			if result := s.Apply([]seglog.Command{{Index: uint64(10 + i), Data: Encode(c)}})[0]; result != nil {
				t.Errorf("%s: %T: %v", name, c, result)
			}
		}
		if carol, _, err := s.lookup(addr("carol")); err != nil || carol.account.ID != 3 || carol.account.Origin != FromOutside {
			t.Errorf("%s: the next account is %+v, %v", name, carol, err)
		}
		if err := (Inspector{s}).AddChecksums(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, err := range s.Check(t.Context()) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

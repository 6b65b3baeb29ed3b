package directory

import (
	"os"
	"path/filepath"
	"testing"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/storage/seglog"
)

// stateWithDamage returns a directory with an uncommitted command and a bad page in a table, and counts
// its reports. Account 1 is user0@a.example.
func stateWithDamage(t *testing.T, table string) (s *State, reports *int) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := OpenState(Config{Path: filepath.Join(t.TempDir(), "directory"), Checksums: true})
	must(err)
	t.Cleanup(func() { s.Close() })
	reports = new(int)
	Inspector{s}.OnDamage(func(error) { *reports++ })
	s.Apply(history(4))
	team := SetAlias{Address: covey.Address{Local: "team", Domain: "a.example"}, Targets: []covey.Address{{Local: "user0", Domain: "a.example"}}}
	s.Apply([]seglog.Command{{Index: 99, Data: Encode(team)}})
	must(s.db.exec("REPLACE INTO installed VALUES (1, x'07')"))
	_, err = s.Checkpoint()
	must(err)
	must(s.reload())
	s.Apply([]seglog.Command{{Index: 100, Data: Encode(AddDomain{Name: "new.example"})}})
	f, err := os.OpenFile(s.cfg.Path, os.O_WRONLY, 0)
	must(err)
	defer f.Close()
	must(s.db.query("SELECT rootpage FROM sqlite_schema WHERE tbl_name = ?", []any{table}, func(q *sqlite.Stmt) error {
		_, err := f.WriteAt([]byte{0xff}, (q.ColumnInt64(0)-1)*4096)
		return err
	}))
	must(s.db.exec("PRAGMA shrink_memory"))
	return s, reports
}

func TestDamageFailsOnlyItsLookups(t *testing.T) {
	t.Parallel()
	for _, table := range []string{"account", "authenticator"} {
		s, reports := stateWithDamage(t, table)
		user := covey.Address{Local: "user0", Domain: "a.example"}
		for i := range 2 {
			if c, err := s.credentials(user); !damage.Is(err) || *reports != i+1 {
				t.Errorf("%s: got %v, error %v and %d reports, want damage", table, c, err, *reports)
			}
		}
		if e, _, err := s.lookup(user); e.kind != kindAccount {
			t.Errorf("%s: the cached address is lost; error %v", table, err)
		}
		s.Apply([]seglog.Command{{Index: 101, Data: Encode(SetSettings{Quota: ptr(int64(5))})}})
		if _, err := s.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		if domains, err := s.db.loadDomains(); len(domains) != 3 {
			t.Errorf("%s: got %d domains and error %v, want 3", table, len(domains), err)
		}
		err := panicked(func() { s.Apply([]seglog.Command{{Index: 102, Data: Encode(RemoveAccount{Address: user})}}) })
		if !damage.Is(err) {
			t.Errorf("%s: the command got %v, want damage", table, err)
		}
		s.Close()
		if _, err := OpenState(s.cfg); !damage.Is(err) {
			t.Errorf("%s: opening got %v, want damage", table, err)
		}
	}
}

func TestDamageIsNotAnUnknownRecipient(t *testing.T) {
	t.Parallel()
	for table, local := range map[string]string{"account": "user0+detail", "alias": "team"} {
		s, _ := stateWithDamage(t, table)
		s.addresses.discardAll()
		for range 2 {
			if list, err := (&Service{state: s}).Known(covey.Address{Local: local, Domain: "a.example"}); !damage.Is(err) {
				t.Errorf("%s: got %v and error %v, want damage", table, list, err)
			}
		}
	}
}

// A carelessCommand takes a failed read for a rejection.
type carelessCommand struct{ Command }

func (carelessCommand) apply(s *State) (any, error) {
	_, err := s.readID(1)
	return err, nil
}

func TestCommandCannotIgnoreDamage(t *testing.T) {
	t.Parallel()
	s, _ := stateWithDamage(t, "account")
	if result, err := applyChecked(s, carelessCommand{}); !damage.Is(err) {
		t.Errorf("got %v and error %v, want damage", result, err)
	}
}

func TestInstalledSurvivesDamage(t *testing.T) {
	t.Parallel()
	s, _ := stateWithDamage(t, "installed")
	if got := s.Installed(); string(got) != "\x07" {
		t.Errorf("got %q", got)
	}
}

func TestNoLookupAfterRollback(t *testing.T) {
	t.Parallel()
	s, _ := stateWithDamage(t, "audit")
	if err := s.db.exec("ROLLBACK"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.byID(1); covey.KindOf(err) != covey.Unavailable {
		t.Errorf("got %v, want Unavailable", err)
	}
}

func TestOpenStateMarksOnlyDamage(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]bool{
		"PRAGMA user_version = 99":             false,
		"UPDATE meta SET level = 9999":         false,
		"DELETE FROM meta":                     true,
		"ALTER TABLE node RENAME zone TO zond": true,
		"INSERT INTO shard VALUES (1, 1, '?')": true,
	} {
		s := openState(t, filepath.Join(t.TempDir(), "directory"))
		if err := s.db.exec(sql); err != nil {
			t.Fatal(err)
		}
		s.Close()
		if _, err := open(s.cfg.staged(s.cfg.Path)); err == nil || damage.Is(err) {
			t.Errorf("%s: a snapshot got %v, want another error", sql, err)
		}
		if _, err := OpenState(s.cfg); err == nil || damage.Is(err) != want {
			t.Errorf("%s: got %v, want damage: %v", sql, err, want)
		}
	}
}

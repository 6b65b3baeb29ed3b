package directory

import (
	"slices"
	"strings"
	"sync/atomic"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// OnDamage sets the function that is called whenever a use of the State's database finds it damaged.
// Locks may be held, so f must not block or use the State.
func (i Inspector) OnDamage(f func(error)) { i.State.cfg.monitor.report.Store(&f) }

// A damageMonitor watches the errors of a live database. It is nil for a copy or a received snapshot,
// whose errors prove nothing about this node's replica.
type damageMonitor struct {
	report atomic.Pointer[func(error)]
}

// check marks and reports err if it means that a page or a stored row is corrupt.
func (m *damageMonitor) check(err error) error {
	if m == nil || err == nil {
		return err
	}
	err = sqlitefile.Classify(err)
	if covey.KindOf(err) != covey.Corrupt {
		return err
	}
	err = damage.Mark(err)
	if report := m.report.Load(); report != nil {
		(*report)(err)
	}
	return err
}

// staged returns the configuration for a database that was received from another node.
func (c Config) staged(path string) Config {
	c.Path = path
	c.monitor = nil
	return c
}

// blameSchema returns covey.Corrupt if a statement was rejected because the stored definition of a
// table has changed, and otherwise err. Opening does not compare the definitions, because a flipped
// bit in one of their comments should not keep a node from starting.
func (db *database) blameSchema(err error) error {
	if db.monitor == nil || sqlite.ErrCode(err) != sqlite.ResultError {
		return err
	}
	want, wantErr := tablesOf(schema + strings.Join(migrations[:], ""))
	got, gotErr := (&database{conn: db.conn}).tables()
	if wantErr != nil || gotErr != nil || slices.Equal(got, want) {
		return err
	}
	return covey.Errorf(covey.Corrupt, "tables do not match format %d: %w", format, err)
}

// noteDamage checks and returns an error of SQLite.
func (db *database) noteDamage(err error) error {
	err = db.monitor.check(err)
	if damage.Is(err) {
		db.damaged = err
	}
	return err
}

// applyChecked applies a command, and fails if any of its statements has met damage. A command that
// ignored the error or took it for a rejection would have another effect here than on other replicas.
func applyChecked(s *State, cmd Command) (any, error) {
	s.db.damaged = nil
	result, err := cmd.apply(s)
	if s.db.damaged != nil {
		return nil, s.db.damaged
	}
	return result, err
}

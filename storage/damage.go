package storage

import (
	"cmp"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/sqlitefile"
	"github.com/covey-mail/covey/storage/seglog"
)

// A damageMonitor is the Config.Damaged of a live database. It is nil for a copy or a received
// snapshot, whose errors prove nothing about this node's replica.
type damageMonitor func(error)

// check marks and reports err if it means that a page or a stored row is corrupt.
func (report damageMonitor) check(err error) error {
	found := sqlitefile.Classify(err)
	if covey.KindOf(found) != covey.Corrupt {
		return err
	}
	if report == nil {
		return covey.Errorf(covey.Corrupt, "%w", err)
	}
	found = damage.Mark(found)
	report(found)
	return found
}

// staged returns the configuration for a database that was received from another node.
func (c Config) staged(path string) Config {
	c.Path = path
	c.Damaged = nil
	return c
}

// applyChecked is machine.apply, but also fails if the command has read a corrupt pack. After a failed
// read, rows seem to be missing, so the command may panic. The failed read is then the error.
func applyChecked(m *machine, c seglog.Command) (r *Result, err error) {
	defer func() {
		cause := cmp.Or(m.t.firstError(), takePackError(m.t))
		if damage.Is(cause) {
			_ = recover()
			err = fmt.Errorf("command %d: %w", c.Index, cause)
		}
	}()
	return m.apply(c)
}

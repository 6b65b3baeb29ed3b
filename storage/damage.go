package storage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/message"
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

// A damageGuard runs a shard's commands and reads, and decides whether the shard outlives the damage that
// they meet. The caller of its methods must hold mu.
type damageGuard struct{ s *shard }

// apply is machine.apply, but also fails if the command has read a corrupt pack. After a failed
// read, rows seem to be missing, so the command may panic. The failed read is then the error.
func (g damageGuard) apply(c seglog.Command) (r *Result, err error) {
	m := g.s.m
	defer func() {
		cause := cmp.Or(m.t.firstError(), takePackError(m.t))
		if damage.Is(cause) {
			_ = recover()
			err = fmt.Errorf("command %d: %w", c.Index, cause)
		}
	}()
	return m.apply(c)
}

// read calls fn, which may panic after a failed read, like a command. It
// reports whether fn has tried to change the database.
func (g damageGuard) read(fn func() error) (wrote bool, err error) {
	d, ok := g.s.m.t.(*database)
	if !ok {
		return false, fn()
	}
	d.wrote = d.err != nil // what an earlier error has interrupted is unknown
	defer func() {
		if damage.Is(d.err) {
			_ = recover()
		}
		d.trim()
		wrote = d.wrote
	}()
	return false, fn()
}

// resume makes the shard usable again after a read that changed nothing has met damage, and
// reports whether it could.
//
// A malformed page that SQLite itself finds leaves the open transaction readable, but unable to write
// or commit. The next command then stops the shard.
func (g damageGuard) resume() bool {
	s := g.s
	d := s.m.t.(*database)
	if !damage.Is(d.err) || d.ioFailed || s.broken != nil {
		return false
	}
	rolledBack := d.writing && d.conn.AutocommitEnabled()
	if rolledBack {
		return false
	}
	// A statement that was left in the middle of its rows would block checkpoints.
	for sql := d.conn.CheckReset(); sql != ""; sql = d.conn.CheckReset() {
		if _, err := d.conn.Prepare(sql); err != nil { // resets it
			return false
		}
	}
	d.err = nil
	d.packs.err = nil
	s.damagedReads.Add(1)
	return true
}

// DamagedReads counts the reads of r that have failed on a damaged page or row without stopping the
// shard. A caller that ignores read errors must discard its result if the count has changed meanwhile.
func DamagedReads(r Reader) uint64 {
	s, ok := r.(*shard)
	if !ok {
		return 0
	}
	return s.damagedReads.Load()
}

// checkSummary marks and reports the error of a reader that could not decode a message's summary, and
// returns any other error unchanged. Nothing else notices such a row in a database without checksums.
func (report damageMonitor) checkSummary(m *Message, err error) error {
	if m.Summary == nil || !errors.Is(err, covey.Corrupt) {
		return err
	}
	if _, decodeErr := message.Decode(m.Summary); decodeErr == nil {
		return err
	}
	return report.check(fmt.Errorf("summary of body %d: %w", m.Body, err))
}

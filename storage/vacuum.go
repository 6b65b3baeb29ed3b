package storage

import (
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// Vacuum rewrites the database of a State from Open, so that no trace of deleted rows is left in
// its files. It needs free space for a copy of the database. Reads continue, while Apply and Move
// wait until it returns.
//
// Vacuum returns covey.InUse if a snapshot is being copied or has been installed meanwhile. It
// starts with a checkpoint, so after covey.DiskFull the State may need Recover, which the next
// Checkpoint reports.
func Vacuum(ctx context.Context, st State) error {
	s, ok := st.(*shard)
	if !ok || s.reopen == nil {
		return covey.Errorf(covey.Invalid, "vacuum: the shard has no database file")
	}
	if err := s.vacuum(ctx); err != nil {
		return fmt.Errorf("vacuum shard %d: %w", s.cfg.Shard, err)
	}
	return nil
}

func (s *shard) vacuum(ctx context.Context) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	before, err := s.beginVacuum()
	if err != nil {
		return err
	}
	v := sqlitefile.Vacuum{FS: s.cfg.FS, Path: s.cfg.Path, VFS: s.cfg.VFS}
	if err := v.Copy(ctx); err != nil {
		return err
	}
	return s.finishVacuum(v, before)
}

// A revision identifies the contents of an open database.
type revision struct {
	d       *database
	changes int64 // rows changed since it was opened
}

func (s *shard) revision() revision {
	d := s.m.t.(*database)
	return revision{d, d.query("SELECT total_changes()").scalar()}
}

// beginVacuum moves the complete state into the database file.
func (s *shard) beginVacuum() (revision, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.m.t.(*database).source.Copying() { // a checkpoint would leave the file as it is
		return revision{}, covey.Errorf(covey.InUse, "a snapshot is being copied")
	}
	if _, err := s.checkpoint(); err != nil {
		return revision{}, err
	}
	return s.revision(), nil
}

// finishVacuum switches to the new file. The machine and its caches stay, since no row has changed.
func (s *shard) finishVacuum(v sqlitefile.Vacuum, before revision) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return errors.Join(s.broken, v.Discard())
	}
	if s.revision() != before {
		return errors.Join(covey.Errorf(covey.InUse, "the database changed while it was being copied"), v.Discard())
	}
	d := before.d
	d.close() // everything has been checkpointed, so errors do not matter
	err := v.Replace()
	if err != nil && !errors.Is(err, covey.DiskFull) {
		s.broken = err
		return err
	}
	d.reconnect(s.cfg)
	s.applySizes()
	if d.err != nil {
		s.broken = fmt.Errorf("reopen shard %d: %w", s.cfg.Shard, d.err)
		return s.broken
	}
	return err
}

// reconnect opens the file of a closed database again. The rows must be the same as before.
func (d *database) reconnect(cfg Config) {
	if d.conn, d.err = sqlitefile.Open(d.path, cfg.VFS); d.err == nil {
		d.source, d.frames = snapshot.NewSource(cfg.FS, d.path), 0
		d.setUp(cfg)
	}
}

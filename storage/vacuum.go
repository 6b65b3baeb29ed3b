package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// Vacuum rewrites the database of a State from Open, so that no trace of deleted rows is left in
// its files. It first rewrites the packs that have lost a message. It then needs free space for a
// copy of the database. Reads continue, while Apply and Move wait for the copy.
//
// Vacuum returns covey.InUse if a snapshot is being copied or has been installed meanwhile. It
// starts with a checkpoint, so after covey.DiskFull the State may need Recover, which the next
// Checkpoint reports.
func Vacuum(ctx context.Context, st State) error {
	s, ok := st.(*shard)
	if !ok || s.reopen == nil {
		return noDatabaseError(st)
	}
	v := vacuum{s: s, file: sqlitefile.Vacuum{FS: s.cfg.FS, Path: s.cfg.Path, VFS: s.cfg.VFS}}
	if err := v.run(ctx); err != nil {
		return fmt.Errorf("vacuum shard %d: %w", s.cfg.Shard, err)
	}
	return nil
}

// A vacuum is one rewrite of a shard's database.
type vacuum struct {
	s      *shard
	file   sqlitefile.Vacuum
	before revision // what is being copied
}

func (v *vacuum) run(ctx context.Context) error {
	err := v.rewritePacks(ctx)
	if err != nil && !errors.Is(err, ErrCorruptPack) { // one such pack must not keep all other rows from being erased
		return err
	}
	return cmp.Or(v.rewriteFile(ctx), err)
}

func (v *vacuum) rewriteFile(ctx context.Context) error {
	v.s.writeMu.Lock()
	defer v.s.writeMu.Unlock()
	if err := v.s.inspection.Discard(); err != nil { // the copy has the deleted rows too
		return err
	}
	if err := v.begin(); err != nil {
		return err
	}
	if err := v.file.Copy(ctx); err != nil {
		return inspector{v.s}.report(err)
	}
	return v.finish()
}

// rewritePacks rewrites every pack that still has the details of a deleted message.
func (v *vacuum) rewritePacks(ctx context.Context) error {
	if err := v.s.inspection.Discard(); err != nil { // a Packer does not write during a copy
		return err
	}
	err := upkeep{v.s}.read(func(d *database) { v.before.d = d })
	p := &Packer{state: v.s, stage: rewritingPacks, rewrite: anyDeadSlot}
	for done := false; !done && err == nil; {
		done, err = p.Step()
		err = cmp.Or(err, ctx.Err())
	}
	return err
}

// A revision identifies the contents of an open database.
type revision struct {
	d       *database
	changes int64 // rows changed since it was opened
}

func (v *vacuum) current() revision {
	d := v.s.m.t.(*database)
	return revision{d, d.query("SELECT total_changes()").scalar()}
}

// begin moves the complete state into the database file.
func (v *vacuum) begin() error {
	s := v.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.m.t.(*database).source.Copying() { // a checkpoint would leave the file as it is
		return covey.Errorf(covey.InUse, "a snapshot is being copied")
	}
	if s.m.t.(*database) != v.before.d {
		return covey.Errorf(covey.InUse, "the database was replaced while its packs were being rewritten")
	}
	if _, err := s.checkpoint(); err != nil {
		return err
	}
	v.before = v.current()
	return nil
}

// finish switches to the new file. The machine and its caches stay, since no row has changed.
func (v *vacuum) finish() error {
	s := v.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return errors.Join(s.broken, v.file.Discard())
	}
	if v.current() != v.before {
		return errors.Join(covey.Errorf(covey.InUse, "the database changed while it was being copied"), v.file.Discard())
	}
	d := v.before.d
	d.close() // everything has been checkpointed, so errors do not matter
	err := v.file.Replace()
	if err != nil && !errors.Is(err, covey.DiskFull) {
		s.broken = err
		return err
	}
	v.reconnect()
	s.applySizes()
	if d.err != nil {
		s.broken = fmt.Errorf("reopen shard %d: %w", s.cfg.Shard, d.err)
		return s.broken
	}
	return err
}

// reconnect opens the file of the closed database again.
func (v *vacuum) reconnect() {
	d, cfg := v.before.d, v.s.cfg
	if d.conn, d.err = sqlitefile.Open(d.path, cfg.VFS); d.err == nil {
		d.source, d.frames = snapshot.NewSource(cfg.FS, d.path), 0
		d.setUp(cfg)
	}
}

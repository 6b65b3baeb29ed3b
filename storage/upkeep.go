package storage

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/snapshot"
)

// An upkeep gives Convert and the Packer access to a shard's database, between two commands.
type upkeep struct{ s *shard }

func newUpkeep(st State) (upkeep, error) {
	s, ok := st.(*shard)
	if !ok || s.reopen == nil {
		return upkeep{}, noDatabaseError(st)
	}
	return upkeep{s}, nil
}

func (u upkeep) read(fn func(*database)) error {
	return u.s.read(func() error {
		fn(u.s.m.t.(*database))
		return nil
	})
}

// write runs fn in the shard's open transaction, so a crash keeps all of its changes or none. fn
// returns the number of commands that would change about as many pages.
func (u upkeep) write(fn func(*database) (weight int)) error {
	committed, err := u.writeExclusively(fn)
	if committed != nil && err == nil {
		// Otherwise the pages of all shards pile up, and delay the log's fsyncs when the kernel writes
		// them in one burst. The next checkpoint syncs them again, and reports any error.
		_ = committed.SyncLog()
	}
	return err
}

// writeExclusively is the part of write that blocks the shard. It returns the database's files if
// it has committed.
func (u upkeep) writeExclusively(fn func(*database) (weight int)) (committed *snapshot.Source, err error) {
	s := u.s
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	err = s.read(func() error {
		d := s.m.t.(*database)
		switch {
		case d.source.Copying(): // the WAL would grow until the copy is aborted
			return covey.Errorf(covey.InUse, "the database of shard %d is being copied", s.cfg.Shard)
		case s.cfg.Clock().Before(s.noCommitBefore):
			return covey.Errorf(covey.DiskFull, "shard %d has just run out of disk space", s.cfg.Shard)
		}
		if s.commands == 0 {
			s.firstUncommitted = s.cfg.Clock()
		}
		// If fn panics, this error prevents its partial changes from being committed.
		s.broken = covey.Errorf(covey.Unavailable, "shard %d: conversion or packing did not complete", s.cfg.Shard)
		s.commands += fn(d)
		s.broken = nil
		if s.commitDue() {
			s.commit()
			committed = d.source
		}
		return nil
	})
	return committed, err
}

// commit commits the open transaction, which an idle shard would keep in memory.
func (u upkeep) commit() error {
	return u.write(func(*database) int {
		u.s.commit()
		return 0
	})
}

package directory

import (
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// Vacuum rewrites the database, so that no trace of deleted rows is left in its files. It needs
// free space for a copy of the database. Commands, and lookups that miss the caches, wait until it
// returns.
//
// Vacuum returns covey.InUse if a snapshot is being copied. It starts with a checkpoint, so after
// covey.DiskFull the State may need Recover, which the next Checkpoint reports.
func (s *State) Vacuum(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := sqlitefile.Vacuum{FS: s.cfg.FS, Path: s.cfg.Path, VFS: s.cfg.VFS}
	if err := s.vacuumLocked(ctx, v); err != nil {
		return fmt.Errorf("vacuum directory: %w", err)
	}
	return nil
}

func (s *State) vacuumLocked(ctx context.Context, v sqlitefile.Vacuum) error {
	if err := s.inspection.Discard(); err != nil { // the copy has the deleted rows too
		return err
	}
	if s.db.source.Copying() { // a checkpoint would leave the file as it is
		return covey.Errorf(covey.InUse, "a snapshot is being copied")
	}
	if _, err := s.checkpointLocked(); err != nil {
		return err
	}
	if err := v.Copy(ctx); err != nil {
		return Inspector{s}.report(err)
	}
	s.db.close() // everything has been checkpointed, so errors do not matter
	err := v.Replace()
	if err != nil && !errors.Is(err, covey.DiskFull) {
		s.failed = err
		return err
	}
	cfg := s.cfg
	cfg.CacheBytes = s.db.cacheBytes
	db, openErr := openDatabase(cfg)
	if openErr != nil {
		s.failed = openErr
		return openErr
	}
	s.db = db
	return err
}

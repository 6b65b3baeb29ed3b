package directory

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// report passes err to the function given to OnDamage if it is a finding, and returns it.
func (i Inspector) report(err error) error {
	if damage.Is(err) {
		return i.State.cfg.monitor.check(err)
	}
	return err
}

// WithFile implements inspect.Verifiable.
func (i Inspector) WithFile(fn func(inspect.Original) error) error {
	s := i.State
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return err
	}
	return i.report(fn(i.original()))
}

// Verify implements inspect.Verifiable.
func (i Inspector) Verify(ctx context.Context) error { return inspect.VerifyPages(ctx, i) }

// AddChecksums implements inspect.Verifiable. It blocks the State as Vacuum does.
func (i Inspector) AddChecksums(ctx context.Context) error {
	s := i.State
	s.mu.Lock()
	defer s.mu.Unlock()
	v := sqlitefile.Vacuum{FS: s.cfg.FS, Path: s.cfg.Path, VFS: s.cfg.VFS, AddChecksums: true}
	if err := s.vacuumLocked(ctx, v); err != nil {
		return fmt.Errorf("add checksums to the directory: %w", err)
	}
	return nil
}

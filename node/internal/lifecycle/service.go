// Package lifecycle renames, disables, enables, hands over and removes accounts, and runs the Steps
// that must accompany each of these changes. It knows none of the steps: node/control/lifecycle.go
// lists them. It checks no permissions, which is the job of package control.
package lifecycle

import (
	"context"
	"log/slog"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/internal/undelete"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service
	Steps     *Steps // may be filled in after New, but before the first use

	Undelete *undelete.Service

	LeadsDirectory func() bool // whether this node is the directory's leader

	Logger *slog.Logger
}

// A Service changes the state of accounts. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// sweepInterval is how often Run looks for work.
const sweepInterval = 5 * time.Second

// Run runs Steps.Periodic, and purges the removed accounts whose time has passed, until ctx is canceled.
func (s *Service) Run(ctx context.Context) {
	for range job.NowAndEvery(ctx, sweepInterval) {
		for _, step := range s.cfg.Steps.Periodic {
			step(ctx)
		}
		if !s.cfg.LeadsDirectory() { // only one node needs to purge
			continue
		}
		if err := s.cfg.Undelete.Sweep(ctx); err != nil && ctx.Err() == nil {
			job.Fail(ctx, err)
			s.cfg.Logger.Warn("cannot delete the mail of removed accounts; will retry", "err", err)
		}
	}
}

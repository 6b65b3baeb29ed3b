package directory

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
)

const (
	// confirmTTL is how long a confirmation remains valid.
	confirmTTL = 5 * time.Second
	// confirmTimeout limits how long a recipient check or login waits for a confirmation.
	confirmTimeout = 2 * time.Second
)

// freshness records when the local replica was last known to be up to date.
type freshness struct {
	slot chan struct{} // a semaphore, so that only one caller at a time queries group 0

	at atomic.Pointer[time.Time] // everything committed before this time is applied; nil if never confirmed
}

// Confirm returns nil if group 0 has confirmed within the last five seconds that the local replica
// is up to date, so that a negative lookup result can be trusted. Otherwise it requests a
// confirmation, and returns Unavailable if it gets none within two seconds. Concurrent callers
// share one request.
func (s *Service) Confirm(ctx context.Context) error {
	if s.isFresh() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	select {
	case s.fresh.slot <- struct{}{}:
		defer func() { <-s.fresh.slot }()
	case <-ctx.Done():
		return covey.Errorf(covey.Unavailable, "cannot confirm that the directory is up to date: %w", ctx.Err())
	}
	if s.isFresh() {
		return nil
	}
	start := s.now()
	if err := s.proposer.ReadIndex(ctx, covey.DirectoryShard); err != nil {
		s.metrics.unconfirmed.Inc()
		return covey.Errorf(covey.Unavailable, "cannot confirm that the directory is up to date: %w", err)
	}
	s.fresh.at.Store(&start)
	return nil
}

func (s *Service) isFresh() bool {
	at := s.fresh.at.Load()
	if at == nil {
		return false
	}
	age := s.now().Sub(*at)
	return age >= 0 && age < confirmTTL
}

package backups

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

// A request asks the schedule for an extra run. It is pending until a run that started after it has
// completed. Runs name it by ID and not by time, because the nodes' clocks can differ.
type request struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
}

// Request makes a run due now, and returns without waiting for it. The run is made, retried and
// reported like a scheduled one, by whichever node can reach the repository.
func (s *Service) Request(ctx context.Context) (admin.BackupStatus, error) {
	if err := feature.BackupRequests.Require(s.cfg.Directory.Level()); err != nil { // the node that has the repository might ignore it
		return admin.BackupStatus{}, err
	}
	if err := s.cfg.Directory.Confirm(ctx); err != nil {
		return admin.BackupStatus{}, err
	}
	set, err := s.setting()
	switch {
	case err != nil:
	case set == nil:
		err = errNoSetting
	case !s.active(set):
		err = covey.Errorf(covey.Conflict, "automatic backups are paused: resume them with `covey backup set --resume`")
	default:
		err = requested.store(ctx, s, &request{rand.Text(), s.cfg.Now()})
	}
	if err != nil {
		return admin.BackupStatus{}, err
	}
	return s.Status(), nil
}

// lastRequest returns the zero request if there has been none.
func (s *Service) lastRequest() request {
	if r := requested.load(s); r != nil {
		return *r
	}
	return request{}
}

// pendingRequest returns the time of the request that no run has fulfilled yet, or nil.
func (s *Service) pendingRequest() *time.Time {
	r := s.lastRequest()
	if last := lastScheduled.load(s); r.ID == "" || last != nil && last.Request == r.ID {
		return nil
	}
	return &r.Time
}

package spamadmin

import (
	"context"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

// AddStatus reports the spam settings and the state of the filter.
func (s *Service) AddStatus(_ context.Context, status *admin.Status) {
	status.Junk = s.junkStatus()
	status.FilterNotices = s.filterNotices()
}

// junkStatus describes the spam settings. That they are off is not a problem with the cluster.
func (s *Service) junkStatus() *admin.JunkStatus {
	j := s.cfg.Directory.JunkSettings()
	status := &admin.JunkStatus{
		Filing:           j.Filing,
		Expiry:           !j.ExpirySince.IsZero(),
		SignalsUndecided: s.cfg.Directory.SpamSignalsUndecided(),
	}
	if !j.Undecided {
		return status
	}
	status.Advice = "this cluster was upgraded, so run `covey cluster set"
	if !status.Filing {
		status.Advice += " --junk-filing on"
	}
	if !status.Expiry {
		status.Advice += " --junk-expiry on"
	}
	if !feature.SpamFilter.On(s.cfg.Directory.Level()) {
		status.Advice += "` once all nodes run this version"
	} else {
		status.Advice += "` when you are ready"
	}
	return status
}

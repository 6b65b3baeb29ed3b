package status

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/stats"
)

// History adds up the recent statistics of all nodes that respond.
func (s *Service) History(ctx context.Context, r admin.HistoryRequest) (admin.History, error) {
	if err := stats.CheckPeriod(r.Period); err != nil {
		return admin.History{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	points, silent := peers.QueryAll(s.cfg.Peers, func(m directory.Node) ([]admin.Point, error) {
		if m.ID == s.cfg.Self {
			return s.serveStats(ctx, r)
		}
		if !feature.MetricsHistory.On(m.Level) || s.cfg.Links.KnownDead(m.ID) {
			return nil, peers.ErrSkipped
		}
		return statsMethod.Call(ctx, s.cfg.Peers, m.ID, r)
	})
	h := stats.Merge(r.Period, time.Now(), slices.Collect(maps.Values(points))...)
	h.Missing = len(silent)
	return h, nil
}

func (s *Service) serveStats(_ context.Context, r admin.HistoryRequest) ([]admin.Point, error) {
	return s.cfg.Stats.Points(r.Period), nil
}

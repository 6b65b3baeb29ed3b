package status

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

const (
	// clockInterval is how often the nodes' clocks are compared. In a large cluster it is
	// multiplied, so that a node makes only about clockQueries queries per interval.
	clockInterval = time.Minute
	clockQueries  = 4

	// maxClockSkew is the difference at which the operator is warned. It equals the time step of
	// two-factor (TOTP) codes, which are the first thing that skew breaks.
	maxClockSkew = 30 * time.Second
)

// clocks holds the warnings from the last comparison.
type clocks struct {
	mu    sync.Mutex // guards notes
	notes []string
}

// Clocks returns one warning for each node whose clock differs from this node's.
func (s *Service) Clocks() []string {
	s.clocks.mu.Lock()
	defer s.clocks.mu.Unlock()
	return s.clocks.notes
}

// WatchClocks compares the nodes' clocks periodically until ctx is canceled.
func (s *Service) WatchClocks(ctx context.Context) {
	s.jobs.Store(job.SetOf(ctx))
	for {
		job.Do(ctx, func() { s.compareClocks(ctx) })
		if !ctxtime.Sleep(ctx, time.Duration(max(1, len(s.cfg.Directory.Nodes())/clockQueries))*clockInterval) {
			return
		}
	}
}

// serveClock returns this node's time to another node.
func (s *Service) serveClock(context.Context, covey.NodeID, []byte) ([]byte, error) {
	return binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixNano())), nil
}

// compareClocks queries the connected nodes for their time and updates the warnings.
func (s *Service) compareClocks(ctx context.Context) {
	ahead := peers.QueryOthers(ctx, s.cfg.Peers, func(ctx context.Context, m directory.Node) (time.Duration, error) {
		if !s.cfg.Links.Connected(m.ID) {
			return 0, peers.ErrSkipped
		}
		began := time.Now()
		b, err := s.cfg.Links.Call(ctx, m.ID, cluster.MethodClock)
		if err != nil || len(b) != 8 {
			return 0, peers.ErrSkipped // older versions do not support this request
		}
		return time.Unix(0, int64(binary.BigEndian.Uint64(b))).Sub(began.Add(time.Since(began) / 2)), nil
	})
	notes := clockNotes(ahead)
	s.clocks.mu.Lock()
	defer s.clocks.mu.Unlock()
	if len(notes) > 0 && len(s.clocks.notes) == 0 {
		s.cfg.Logger.Warn("node clocks differ: mail may get wrong dates and one-time codes may be rejected", "notes", notes)
	}
	s.clocks.notes = notes
}

// clockNotes returns the warnings, given how far each other node's clock is ahead of this one's.
func clockNotes(ahead map[covey.NodeID]time.Duration) (notes []string) {
	for _, node := range slices.Sorted(maps.Keys(ahead)) {
		skew := ahead[node].Round(time.Second)
		direction := "ahead of"
		if skew.Abs() < maxClockSkew {
			continue
		}
		if skew < 0 {
			direction = "behind"
		}
		notes = append(notes, fmt.Sprintf("the clock of node %s is %v %s this node's: synchronize both with NTP",
			node, skew.Abs(), direction))
	}
	if len(notes) > 1 && len(notes) == len(ahead) {
		return []string{fmt.Sprintf("the clock of this node differs from all others by %v: synchronize it with NTP",
			ahead[slices.Min(slices.Collect(maps.Keys(ahead)))].Round(time.Second).Abs())}
	}
	return notes
}

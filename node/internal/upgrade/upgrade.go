// Package upgrade decides when an upgrade is finalized, which raises the cluster level. That happens by
// itself once all nodes are upgraded, unless a node with [cluster] finalize = "manual" holds it for the
// operator.
//
// A manual node stores its hold in the directory before it reports its new level there. Any leader that
// sees all nodes upgraded therefore sees the hold too, even if that node is down.
package upgrade

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/node/admin"
)

// A Mode is a value of [cluster] finalize.
type Mode string

// The modes. Default is like Automatic, but keeps a hold that the node has placed for this upgrade.
// Otherwise one start by hand, outside the service and its variables, would end the way back.
const (
	Default   Mode = ""
	Automatic Mode = "automatic"
	Manual    Mode = "manual"
)

// A Service is one node's part in upgrades. All fields are required. It is safe for concurrent use.
type Service struct {
	Self      covey.NodeID
	Supported uint32 // the highest level that this node supports
	Mode      Mode
	Directory *directory.Service
	Logger    *slog.Logger

	// SupportedBy returns the level that another node had when it last linked with this one.
	SupportedBy func(covey.NodeID) (level uint32, known bool)
}

// RecordHold stores or removes this node's hold. The node must not report its level until it has succeeded.
func (s *Service) RecordHold(ctx context.Context) error {
	if !feature.ClusterSettings.On(s.Directory.Level()) { // there is no way back to such a version anyway
		return nil
	}
	return textedit.Update(ctx, s.Directory, holdsText, func(text string) (string, error) {
		level := s.Directory.Level()
		wanted := s.holdsIn(text, level)
		if wanted[s.Self] == parseHolds(text, level)[s.Self] {
			return text, nil
		}
		return wanted.String(), nil
	})
}

// holdsIn returns the holds in text, with this node's as its mode requires.
func (s *Service) holdsIn(text string, level uint32) holds {
	h := parseHolds(text, level)
	me, _ := s.Directory.Node(s.Self)
	upgradedNow := me.Level <= level // any hold is from before the node went back
	switch {
	case s.Mode == Manual && s.Supported > level:
		h[s.Self] = s.Supported
	case s.Mode == Automatic, upgradedNow && s.Supported > level:
		delete(h, s.Self)
	}
	return h
}

// progress is the state of an upgrade, as the local directory has it.
type progress struct {
	current uint32   // the cluster level
	common  uint32   // the highest level that all members support
	newest  uint32   // the highest level that any member supports
	older   []string // the members that are below newest
	holds   holds

	downgraded bool // a member runs an older version than its entry says
}

func (s *Service) progress() progress {
	members := s.Directory.Nodes() // before the holds, which are written in the opposite order
	p := progress{current: s.Directory.Level(), common: s.Supported, newest: s.Supported}
	p.holds = s.holdsIn(s.Directory.Text(holdsText), p.current)
	for _, m := range members {
		p.newest = max(p.newest, m.Level)
	}
	for _, m := range members {
		level := s.levelOf(m)
		p.common = min(p.common, level)
		if level != m.Level {
			p.downgraded = true
		}
		if level < p.newest {
			p.older = append(p.older, m.ID.String())
		}
	}
	return p
}

// levelOf returns the level of a member's entry, unless the member is known to have been downgraded since.
func (s *Service) levelOf(m directory.Node) uint32 {
	if m.ID == s.Self {
		return min(m.Level, s.Supported)
	}
	if running, known := s.SupportedBy(m.ID); known {
		return min(m.Level, running)
	}
	return m.Level
}

// FinalizeUnlessHeld raises the cluster level as far as all members support it, unless there is a hold.
// The directory's leader calls it regularly.
func (s *Service) FinalizeUnlessHeld(ctx context.Context) error {
	if s.Directory.Level() >= s.Supported {
		return nil
	}
	p := s.progress()
	if len(p.holds) > 0 || p.downgraded || p.common <= p.current {
		return nil
	}
	return s.raise(ctx, p)
}

// Finalize implements admin.ClusterFinalize. Members that are down count with the version that they last ran.
func (s *Service) Finalize(ctx context.Context) (admin.Finalized, error) {
	p, err := s.awaitReports(ctx)
	if err != nil {
		return admin.Finalized{}, fmt.Errorf("nothing was changed, because finalizing needs a quorum (see `covey status`): %w", err)
	}
	if p.newest <= p.current {
		return admin.Finalized{Level: p.current, PreviousLevel: p.current}, nil
	}
	if len(p.older) > 0 {
		return admin.Finalized{}, covey.Errorf(covey.Conflict,
			"cannot finalize the upgrade while some nodes run an older version of Covey: upgrade or remove %s first (see `covey node list`)", strings.Join(p.older, ", "))
	}
	if err := s.raise(ctx, p); err != nil {
		return admin.Finalized{}, fmt.Errorf("%w; `covey status` shows whether the upgrade is finalized, and the command is safe to repeat", err)
	}
	return admin.Finalized{Level: s.Directory.Level(), PreviousLevel: p.current}, nil
}

// awaitReports returns the current progress. It waits briefly for older members, because a node reports
// its level just after its start, when a script may already be finalizing.
func (s *Service) awaitReports(ctx context.Context) (progress, error) {
	const reportTimeout, pollInterval = 3 * time.Second, 100 * time.Millisecond
	deadline := time.Now().Add(reportTimeout)
	for {
		if err := s.Directory.CatchUp(ctx); err != nil {
			return progress{}, err
		}
		p := s.progress()
		if len(p.older) == 0 || time.Now().After(deadline) {
			return p, nil
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return p, ctx.Err()
		}
	}
}

func (s *Service) raise(ctx context.Context, p progress) error {
	if err := s.Directory.RaiseLevel(ctx); err != nil {
		return err
	}
	level := s.Directory.Level()
	if level == p.current {
		return covey.Errorf(covey.Conflict, "a node was downgraded while the upgrade was being finalized")
	}
	s.Logger.Info("upgrade finalized", "cluster_level", level, "previous_level", p.current)
	return nil
}

// Pending returns the upgrade that is not finalized yet, or nil.
func (s *Service) Pending() *admin.Upgrade {
	p := s.progress()
	if p.newest <= p.current {
		return nil
	}
	u := &admin.Upgrade{Level: p.newest, ManualNodes: []string{}, Waiting: len(p.holds) > 0 && len(p.older) == 0}
	for _, id := range p.holds.nodes() {
		u.ManualNodes = append(u.ManualNodes, id.String())
	}
	return u
}

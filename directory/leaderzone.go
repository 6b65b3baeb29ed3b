package directory

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

// textLeaderZone is the named text that holds the leader zone. It refers to this cluster's nodes, so
// its prefix keeps it out of backups.
const textLeaderZone = "standby.leader-zone"

// LeaderZone returns the zone whose nodes should lead all groups, or "" if any node may.
func (s *Service) LeaderZone() string { return s.Text(textLeaderZone) }

// SetLeaderZone sets the LeaderZone. It rejects a new zone unless CanLeadIn is true for it.
func (s *Service) SetLeaderZone(ctx context.Context, zone string) error {
	if err := CheckZone(zone); err != nil {
		return err
	}
	if err := feature.LeaderZone.Require(s.Level()); err != nil {
		return err
	}
	if zone != "" && zone != s.LeaderZone() && !s.CanLeadIn(zone) {
		return covey.Errorf(covey.Invalid, "no node that can lead is in zone %q; set [node] zone on the nodes first", zone)
	}
	return s.SetText(ctx, textLeaderZone, zone)
}

// CanLeadIn reports whether a zone has a member that is not a permanent standby.
func (s *Service) CanLeadIn(zone string) bool {
	nodes, permanent := s.Nodes(), s.Standbys().Permanent
	return slices.ContainsFunc(nodes, func(n Node) bool { return n.Zone == zone && !slices.Contains(permanent, n.ID) })
}

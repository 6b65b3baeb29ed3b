package status

import (
	"cmp"
	"context"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/forecast"
	"github.com/covey-mail/covey/node/internal/peers"
)

// diskUsages returns the disk usage of the nodes that report it. Older releases reject the request.
func (s *Service) diskUsages(ctx context.Context) map[covey.NodeID]*admin.DiskUsage {
	usages := peers.QueryOthers(ctx, s.cfg.Peers, func(ctx context.Context, m directory.Node) (*admin.DiskUsage, error) {
		if s.cfg.Links.KnownDead(m.ID) {
			return nil, peers.ErrSkipped
		}
		return diskUsageMethod.Call(ctx, s.cfg.Peers, m.ID, admin.Empty{})
	})
	usages[s.cfg.Self] = new(s.cfg.DiskUsage())
	return usages
}

func (s *Service) serveDiskUsage(context.Context, admin.Empty) (*admin.DiskUsage, error) {
	return new(s.cfg.DiskUsage()), nil
}

// diskWarningDays is how long before a disk is full the operator is warned.
const diskWarningDays = 14

// addDiskWarnings warns of disks that will soon be full. It waits for a week of history, because the
// first days of a node are often spent importing or copying mail.
func addDiskWarnings(status *admin.Status) {
	for _, p := range status.Peers {
		u := p.Disk
		if u == nil || p.DiskFull || u.HistoryDays < forecast.Week || u.DaysUntilFull == nil || *u.DaysUntilFull >= diskWarningDays {
			continue
		}
		f := admin.Finding{
			Check:  "disk",
			Status: admin.FindingWarning,
			Fix:    "enlarge the file system, or free space on it",
			Message: fmt.Sprintf("the disk of node %s will be %s if it keeps filling at %s per day",
				cmp.Or(p.Hostname, p.Node), u.Forecast(), bytesize.Format(u.Growth)),
		}
		addProblem(status, f)
	}
}

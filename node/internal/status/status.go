package status

import (
	"context"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// Health reports whether the node is ready, as /readyz does.
func (s *Service) Health(context.Context) admin.Health {
	if err := s.cfg.Ready(); err != nil {
		return admin.Health{Reason: err.Error()}
	}
	return admin.Health{}
}

// Status describes this node and the cluster. Nodes that do not respond are described from what
// this node knows about them.
func (s *Service) Status(ctx context.Context, _ admin.Empty) (admin.Status, error) {
	return s.status(ctx, sizeOf(s.cfg.Directory)), nil
}

func (s *Service) status(ctx context.Context, size directorySize) admin.Status {
	status := admin.Status{
		Node:            s.cfg.Self.String(),
		Version:         s.cfg.Version,
		Hostname:        s.cfg.Hostname,
		Started:         s.cfg.Started,
		Ready:           true,
		Data:            s.cfg.Folder.Dir,
		DiskFree:        int64(s.cfg.Load().DiskFree),
		Cluster:         s.cfg.Folder.Self.Cluster,
		Listen:          s.cfg.Listening(),
		AccountsProblem: s.cfg.Accounts.Problem(),
	}
	since, full := s.cfg.Full()
	status.DiskFull = full
	if !since.IsZero() {
		status.DiskFullSince = &since
	}
	log := s.cfg.Log.Totals()
	status.LogBytes = log.Disk
	status.Segments = log.Segments
	status.Domains = size.domains
	status.Accounts = int64(size.accounts)
	if err := s.cfg.Ready(); err != nil {
		status.Ready = false
		status.Reason = err.Error()
	}
	var pair pairView
	var querying sync.WaitGroup
	querying.Go(func() { pair = s.queryPair(ctx) })
	reports := s.cfg.View.Fetch(ctx)
	querying.Wait()
	status.Shards = s.cfg.View.Merge(reports)
	var failingJobs []admin.Finding
	status.Peers, failingJobs = s.describePeers(ctx, status.Shards, reports)
	addLevels(&status, s.cfg.Directory)
	status.Upgrade = s.cfg.Member.Upgrade.Pending()
	status.Problems = s.problems(status.Shards)
	status.Migrating = s.migrating()
	status.TimeZone = s.cfg.Directory.TimeZone()
	status.CompressionAdvice = s.compressionAdvice()
	addRepairs(&status)
	s.addRecoveryStatus(&status)
	status.OutboundHold = s.cfg.OutboundHold()
	if status.OutboundHold != nil {
		status.Problems = append(status.Problems, status.OutboundHold.Advice())
	}
	status.Backup = new(s.cfg.Backups.Status())
	status.Problems = append(status.Problems, status.Backup.Problems...)
	s.addStandbyStatus(&status, pair)
	addJoinWarnings(&status, pair.Pair)
	s.addWarnings(&status, pair)
	for _, add := range s.cfg.Subjects {
		add(ctx, &status)
	}
	s.addConflictStatus(&status)
	addPostmasterWarning(&status)
	addJournalWarnings(&status)
	for _, f := range failingJobs {
		addProblem(&status, f)
	}
	if s.cfg.Warnings != nil {
		for _, f := range s.cfg.Warnings() {
			addProblem(&status, f)
		}
	}
	certificates, warnings := s.cfg.Certificates()
	status.Certificates = certificates
	status.Problems = append(status.Problems, warnings...)
	for _, text := range s.Clocks() {
		status.Warnings = append(status.Warnings, admin.Finding{Check: "clock", Status: admin.FindingProblem, Message: text})
	}
	for _, text := range warnings {
		status.Warnings = append(status.Warnings, admin.Finding{
			Check:   "certificate",
			Status:  admin.FindingProblem,
			Message: text,
		})
	}
	return status
}

// migrating describes the migrating accounts, or returns nil if there are none.
func (s *Service) migrating() *admin.Migrating {
	const shown = 5
	total, first, _ := s.cfg.Directory.MigratingAccounts(shown) // the shard list reports a failed directory
	if total == 0 {
		return nil
	}
	m := &admin.Migrating{Accounts: total}
	for _, r := range s.cfg.Directory.Routes().Of(routing.Split) {
		n, _ := s.cfg.Directory.RouteEditor().CountOnOldServer(r.Match)
		m.OnOldServer += n
	}
	for _, addr := range first {
		m.First = append(m.First, addr.String())
	}
	return m
}

// problems returns warnings about restores, full disks, clock skew and lagging
// nodes. Lagging nodes are listed in the order of their first shard.
func (s *Service) problems(shards []admin.Shard) (lines []string) {
	lines = s.restoreProblems(shards)
	if full := s.cfg.Member.Full(); full != "" {
		lines = append(lines, full)
	}
	if growing := s.cfg.Member.Growing(); growing != "" {
		lines = append(lines, growing)
	}
	lines = append(lines, s.Clocks()...)
	var lags []cluster.Lag
	for _, sh := range shards {
		for _, r := range sh.Replicas {
			id, err := covey.ParseNodeID(r.Node)
			if r.Behind == nil || err != nil || r.Standby || r.Damaged { // see addStandbyStatus and addRepairs
				continue
			}
			i := slices.IndexFunc(lags, func(l cluster.Lag) bool { return l.Node == id })
			if i < 0 {
				i = len(lags)
				lags = append(lags, cluster.Lag{Node: id})
			}
			lags[i].Add(sh.ID, *r.Behind)
		}
	}
	for _, l := range lags {
		lines = append(lines, s.cfg.Member.Explain(l))
	}
	return lines
}

// Check verifies the checksums and invariants of this node's data.
func (s *Service) Check(ctx context.Context) admin.CheckResult { return s.cfg.Check(ctx) }

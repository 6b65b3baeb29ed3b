package status

import (
	"fmt"
	"time"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/retention"
)

// addProblem adds a finding that counts against the cluster's health.
func addProblem(status *admin.Status, f admin.Finding) {
	status.Warnings = append(status.Warnings, f)
	status.Problems = append(status.Problems, f.Line())
}

// compressionAdvice suggests compression to the operator of an upgraded cluster. That it is off is
// not a problem with the cluster.
func (s *Service) compressionAdvice() string {
	if !s.cfg.Directory.CompressionUndecided() {
		return ""
	}
	return "Compression is off; to save disk space, run `covey cluster set --compression on` (older releases cannot read the result)"
}

// addLeaderZoneWarning reports a leader zone whose nodes were all removed or given another zone.
func (s *Service) addLeaderZoneWarning(status *admin.Status) {
	zone := s.cfg.Directory.LeaderZone()
	if zone == "" || s.cfg.Directory.CanLeadIn(zone) {
		return
	}
	f := admin.Finding{
		Check:   "node",
		Status:  admin.FindingWarning,
		Message: fmt.Sprintf("the leader zone %q has no node that can lead, so leaders are spread over all zones", zone),
		Fix:     "set [node] zone on the nodes of the main site, or run covey cluster set --leader-zone with another zone or \"\"",
	}
	addProblem(status, f)
}

// purgeAttention is how long an early purge counts against the cluster's health. The purge itself
// frees the disk, so it would otherwise be visible only for seconds.
const purgeAttention = time.Hour

// addWarnings adds what is known about the safety of the mail: its copies, early purges and backups.
func (s *Service) addWarnings(status *admin.Status, pair pairView) {
	s.addLeaderZoneWarning(status)
	addDiskWarnings(status)
	status.Redundancy = s.redundancy(status.Shards, pair)
	if status.Redundancy != nil && len(status.Redundancy.Short) > 0 && !status.Redundancy.Pair {
		f := s.explainShort(status.Redundancy)
		if f.Code == admin.CodeCopiesMissing && hasDamage(status) {
			f.Fix = damageAdvice
		}
		noteStoppedQuorum(&f, status.Shards)
		addProblem(status, f)
	}
	status.EarlyPurge = retention.RecentEarlyPurge(s.cfg.Directory, time.Now())
	if status.EarlyPurge != nil {
		f := status.EarlyPurge.Warning()
		status.Warnings = append(status.Warnings, f)
		if time.Since(status.EarlyPurge.Time) < purgeAttention {
			status.Problems = append(status.Problems, f.Line())
		}
	}
	if v := status.Backup.Verification; v != nil && v.Damaged > 0 { // Backup.Problems has the line
		status.Warnings = append(status.Warnings, v.Warning())
	}
	if good := status.Backup.LastGood; good != nil && good.Versioning != "" { // no mail is at risk, so it is not a problem
		status.Warnings = append(status.Warnings, admin.Finding{
			Check:   "backup",
			Status:  admin.FindingWarning,
			Message: good.Versioning,
		})
	}
}

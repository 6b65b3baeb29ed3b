package backups

import (
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// A run counts as missed once it is late by its interval, limited to this range.
const (
	minGrace = 10 * time.Second
	maxGrace = 15 * time.Minute
)

// Status describes the setting and the recent runs. It does not block.
func (s *Service) Status() admin.BackupStatus {
	status := admin.BackupStatus{State: admin.BackupOff, LastGood: lastGood.load(s), LastFailure: lastFailure.load(s)}
	if status.LastGood != nil {
		status.Age = new(int64(max(s.cfg.Now().Sub(status.LastGood.Finished), 0) / time.Second))
	}
	set, err := s.setting()
	if err != nil {
		status.Problems = []string{err.Error()}
	}
	if status.Verification = s.lastVerification(set, status.LastGood); isDamaged(status) {
		status.Problems = append(status.Problems, status.Verification.Warning().Line())
	}
	if good := status.LastGood; good != nil && good.Split != nil && !s.mayHaveRejoined(good.Split) {
		status.Problems = append(status.Problems, good.Split.Advice())
	}
	if set == nil {
		return status
	}
	status.State, status.Setting, status.Inherited = admin.BackupPaused, &set.BackupSetting, set.Cluster != s.clusterID()
	if !s.active(set) {
		return status
	}
	status.State, status.Next = admin.BackupOn, new(s.nextRun(set))
	status.Requested = s.pendingRequest()
	f, last := status.LastFailure, s.previousRun(set)
	status.Failing = f != nil && f.Scheduled && f.Finished.After(set.Since) && (last == nil || !f.Finished.Before(last.Finished))
	c := s.liveClaim()
	if c != nil {
		status.RunningOn = c.Hostname
	}
	// A long run is not a missed one, but retries must not keep resetting the count.
	if c == nil || status.Failing {
		status.Missed = s.missedRuns(set)
	}
	if status.Missed > 0 {
		status.Problems = append(status.Problems, s.explainMissed(set, status.Missed))
	}
	if status.Failing {
		status.Problems = append(status.Problems, fmt.Sprintf("the last scheduled backup failed on %s: %s", f.Node, f.Error))
	}
	return status
}

// mayHaveRejoined reports whether a node has joined since a replaced cluster's last run. The former
// main node rejoins under a new ID. If it was another node, a later run reveals the split again.
func (s *Service) mayHaveRejoined(split *admin.BackupSplit) bool {
	joinedSince := func(n directory.Node) bool { return n.Joined.After(split.Started) }
	return !split.Successor && slices.ContainsFunc(s.cfg.Directory.Nodes(), joinedSince)
}

func isDamaged(b admin.BackupStatus) bool { return b.Verification != nil && b.Verification.Damaged > 0 }

func (s *setting) grace() time.Duration { return min(max(s.interval(), minGrace), maxGrace) }

// missedRuns returns the number of scheduled times that have passed without a completed run.
func (s *Service) missedRuns(set *setting) int64 {
	late := s.cfg.Now().Sub(s.nextRun(set)) - set.grace()
	if late < 0 {
		return 0
	}
	return 1 + int64(late/set.interval())
}

func (s *Service) explainMissed(set *setting, n int64) string {
	text := fmt.Sprintf("%d scheduled backups were missed", n)
	if n == 1 {
		text = "1 scheduled backup was missed"
	}
	text += " since " + s.nextRun(set).UTC().Format(time.RFC3339)
	home, hostname := s.homeNode(set)
	if IsS3(set.Destination) || !s.cfg.Dead(home) {
		return text
	}
	return fmt.Sprintf("%s: node %s is down, and no other has written to %s; bring it back, or choose another destination with `covey backup set`", text, hostname, set.Destination)
}

// Collectors returns the metrics. They describe the cluster, and are the same on every node.
func (s *Service) Collectors() []prometheus.Collector {
	gauge := func(name, help string, value func(admin.BackupStatus) int64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value(s.Status())) })
	}
	flag := func(name, help string, isSet func(admin.BackupStatus) bool) prometheus.Collector {
		return gauge(name, help, func(b admin.BackupStatus) int64 {
			if isSet(b) {
				return 1
			}
			return 0
		})
	}
	finished := func(o *admin.BackupOutcome) int64 {
		if o == nil {
			return 0
		}
		return o.Finished.Unix()
	}
	return []prometheus.Collector{
		gauge("covey_backup_last_success_timestamp_seconds", "When the last successful backup finished, scheduled or manual; 0 if there is none.",
			func(b admin.BackupStatus) int64 { return finished(b.LastGood) }),
		gauge("covey_backup_last_failure_timestamp_seconds", "When a backup last failed; 0 if none has.",
			func(b admin.BackupStatus) int64 { return finished(b.LastFailure) }),
		gauge("covey_backup_missed_runs", "Scheduled backups that were missed since the last one that completed.",
			func(b admin.BackupStatus) int64 { return b.Missed }),
		flag("covey_backup_paused", "1 if scheduled backups are paused, as they are after a restore.",
			func(b admin.BackupStatus) bool { return b.State == admin.BackupPaused }),
		flag("covey_backup_failing", "1 if the last scheduled backup failed or stalled, or could not verify or prune the repository.",
			func(b admin.BackupStatus) bool { return b.Failing }),
		flag("covey_backup_damaged", "1 if the last verification of the backup repository found corrupt or missing files.", isDamaged),
		gauge("covey_backup_last_verification_timestamp_seconds", "When the backup repository was last verified, in whole or in part; 0 if it never was.", func(b admin.BackupStatus) int64 {
			if b.Verification == nil {
				return 0
			}
			return b.Verification.Finished.Unix()
		}),
	}
}

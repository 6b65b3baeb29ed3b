// Package doctor judges the health of a node and its cluster, and says how to fix each problem. It
// has the checks of covey doctor and the verdict of covey status, which the admin console also shows.
// It changes nothing, and most checks also work while the node is down.
package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/mx"
)

// A Host is the part of a node's configuration that the checks need.
type Host struct {
	Name, Data  string // the host name and the data directory
	Listeners   []admin.Listen
	Cert, Key   string // file names; may be empty
	ACME        bool
	Smarthost   string
	NoOutbound  bool
	DiskReserve int64          // bytes
	Allow       []netip.Prefix // private networks that count as public
	Clamd       string         // the address of the virus scanner; may be empty
	MessageSize int64          // the largest message, in bytes
	LacksJoin   bool           // with an empty data directory, the node would create a new cluster

	// Files has the paths of the other files that every start reads, by setting. A path may be empty.
	Files map[string]string

	Resolver func() (*mx.Resolver, error)
	Runs     func() bool // whether a process has the data directory open
}

// A Doctor examines one node. Each check adds to Report. It is not safe for concurrent use.
type Doctor struct {
	Host   Host
	Now    time.Time
	Status *admin.Status // set by CheckNode; nil if the node does not respond
	Report admin.Report
}

// Add records a finding, unless it repeats an earlier one.
func (d *Doctor) Add(check string, s admin.Severity, message, fix string) {
	d.record(admin.Finding{Check: check, Status: s, Message: message, Fix: fix})
}

// addCoded is like Add, for a finding whose fix is different in the console.
func (d *Doctor) addCoded(check string, s admin.Severity, code admin.Code, message, fix string) {
	d.record(admin.Finding{Check: check, Status: s, Code: code, Message: message, Fix: fix})
}

func (d *Doctor) record(f admin.Finding) {
	if slices.Contains(d.Report.Findings, f) {
		return
	}
	d.Report.Findings = append(d.Report.Findings, f)
	switch f.Status {
	case admin.FindingProblem:
		d.Report.Problems++
	case admin.FindingWarning:
		d.Report.Warnings++
	}
}

// passUnlessReported records a success if the check has found nothing else.
func (d *Doctor) passUnlessReported(check, message string) {
	if !slices.ContainsFunc(d.Report.Findings, func(f admin.Finding) bool { return f.Check == check }) {
		d.Add(check, admin.FindingOK, message, "")
	}
}

// Older nodes send no Status.Warnings, so their problems are classified by these texts.
const oldClockPrefix, oldCertificateWord = "the clock of", "certificate"

// CheckNode reports the problems that a running node knows of. It must precede the other checks.
func (d *Doctor) CheckNode(s admin.Status) {
	d.Status, d.Host.Name = &s, s.Hostname
	if !s.Ready {
		d.addCoded("node", admin.FindingProblem, admin.CodeNotReady, "the node is not ready: "+s.Reason, "see `covey status` and the node's log")
	}
	if s.AccountsProblem != "" {
		d.Add("node", admin.FindingProblem, "the account database cannot be used: "+s.AccountsProblem, "restore access to the database")
	}
	mainDown := slices.ContainsFunc(s.Warnings, func(f admin.Finding) bool { return f.Code == admin.CodeMainDown })
	for _, p := range s.Peers {
		inConflict := slices.ContainsFunc(s.Warnings, func(f admin.Finding) bool { return f.Code == admin.CodeHistoryConflict && p.State == "refused" })
		if p.State != "alive" && (!p.Main || !mainDown) && !inConflict { // those warnings have better advice
			d.addCoded("node", admin.FindingProblem, admin.CodeNodeDown, fmt.Sprintf("node %s is %s", cmp.Or(p.Hostname, p.Node), p.State), "start it, or if it is permanently lost, see `covey help node remove`")
		}
	}
	for _, sh := range s.Shards {
		if sh.Leader == "" || sh.Stopped != "" || len(sh.Differ) > 0 {
			d.addCoded("node", admin.FindingProblem, admin.CodeShardsFailing, "some shards are unavailable or have replicas that differ", "see `covey status`")
		}
	}
	for _, text := range s.Problems {
		check := "node"
		switch {
		case s.Backup != nil && slices.Contains(s.Backup.Problems, text):
			continue // see CheckBackup
		case d.isWarning(text):
			continue
		case s.OutboundHold != nil && text == s.OutboundHold.Advice():
			d.addCoded(check, admin.FindingProblem, admin.CodeOutboundHold, text, "")
			continue
		case strings.HasPrefix(text, oldClockPrefix):
			check = "clock"
		case strings.Contains(text, oldCertificateWord):
			check = "certificate"
		}
		d.Add(check, admin.FindingProblem, text, "")
	}
	d.passUnlessReported("node", fmt.Sprintf("%s is ready, with %s up", s.Hostname, textclean.Plural(len(s.Peers), "node")))
	for _, f := range s.Warnings {
		d.record(f)
	}
	for _, p := range s.Peers {
		if p.Standby != nil && p.Standby.Current() {
			d.Add("standby", admin.FindingOK, cmp.Or(p.Hostname, p.Node)+" is in sync", "")
		}
	}
	if s.Redundancy != nil && s.Redundancy.Copies > 0 { // otherwise the cause has been reported
		d.passUnlessReported("replicas", s.Redundancy.Summary())
	}
	if s.Upgrade != nil && s.Upgrade.Waiting {
		d.Add("node", admin.FindingWarning, "the upgrade is not finalized, so newer features are off", "run `covey cluster finalize` when you no longer need to be able to go back")
	}
	if s.ShardAdvice != "" {
		d.Add("node", admin.FindingWarning, s.ShardAdvice, "")
	}
}

// isWarning reports whether a line of the status's problems is also one of its typed warnings.
func (d *Doctor) isWarning(text string) bool {
	return slices.ContainsFunc(d.Status.Warnings, func(f admin.Finding) bool { return f.Line() == text })
}

// CheckBackup checks that backups are scheduled and succeed.
func (d *Doctor) CheckBackup() {
	const maxManualAge = 7 * 24 * time.Hour
	const schedule = "schedule backups: covey backup set --to DIRECTORY --key-file FILE"
	if d.Status == nil || d.Status.Backup == nil {
		d.Add("backup", admin.FindingSkipped, "backups can be checked only while the node is running", "")
		return
	}
	b := d.Status.Backup
	for _, text := range b.Problems {
		if !d.isWarning(text) {
			d.addCoded("backup", admin.FindingProblem, admin.CodeBackupFailing, text, "correct the cause, and check the result with `covey backup set`")
		}
	}
	last, recent := "there is no successful backup yet", false
	if b.LastGood != nil {
		age := d.Now.Sub(b.LastGood.Finished)
		last, recent = fmt.Sprintf("the last successful backup finished %v ago", age.Round(time.Second)), age < maxManualAge
	}
	switch {
	case b.State == admin.BackupPaused:
		d.addCoded("backup", admin.FindingProblem, admin.CodeBackupPaused, "scheduled backups are paused; "+last, "covey backup set --resume")
	case b.State == admin.BackupOff && recent:
		d.Add("backup", admin.FindingWarning, "no backups are scheduled; "+last, schedule)
	case b.State == admin.BackupOff:
		d.Add("backup", admin.FindingProblem, "no backups are scheduled; "+last, schedule)
	case b.LastGood == nil:
		d.addCoded("backup", admin.FindingWarning, admin.CodeBackupPending, "backups are scheduled, but "+last, "wait for the first run, and check it with `covey backup set`")
	}
	d.passUnlessReported("backup", last)
}

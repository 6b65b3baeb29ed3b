package retention

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

const (
	// earlyPurgeText is the directory text that holds the last admin.EarlyPurge, as JSON.
	earlyPurgeText = "purge.early"
	// reportPeriod is how long an early purge is shown. The audit log keeps it.
	reportPeriod = 24 * time.Hour

	maxListedBytes = 700 // of each list in an audit entry
)

// A Journal is the part of *directory.Service in which early purges are recorded.
type Journal interface {
	Level() uint32
	Text(name string) string
	SetText(ctx context.Context, name, value string) error
	RecordAudit(ctx context.Context, e directory.AuditEntry, rolesVersion uint64) error
}

// RecentEarlyPurge returns the cluster's last early purge, or nil if there was none in the last day.
func RecentEarlyPurge(j Journal, now time.Time) *admin.EarlyPurge {
	if p := lastEarlyPurge(j); p != nil && now.Sub(p.Time).Abs() < reportPeriod {
		return p
	}
	return nil
}

func lastEarlyPurge(j Journal) (p *admin.EarlyPurge) {
	if json.Unmarshal([]byte(j.Text(earlyPurgeText)), &p) != nil {
		return nil
	}
	return p
}

func (p *Purger) earlyPurgeGauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_early_purge_timestamp_seconds", Help: "When any node last purged deleted mail before the end of its grace period, for lack of disk space; 0 if none has.",
	}, func() float64 {
		if p.cfg.Journal != nil {
			if last := lastEarlyPurge(p.cfg.Journal); last != nil {
				return float64(last.Time.Unix())
			}
		}
		return 0
	})
}

// A loss is what has been purged early and is not recorded yet.
type loss struct {
	admin.EarlyPurge
	call               int64 // of the audit entry, so that a retry does not add a second one
	shards             map[covey.ShardID]bool
	messages, accounts int
	bytes              int64
	addresses          string // of the first accounts
}

// noteLoss adds a purged candidate to what report records.
func (p *Purger) noteLoss(c candidate) {
	if p.unreported == nil {
		p.unreported = &loss{shards: map[covey.ShardID]bool{}}
	}
	l := p.unreported
	l.call, l.Time, l.Node, l.shards[c.shard] = rand.Int64(), p.cfg.Now(), p.cfg.Hostname, true
	if l.bytes += c.size - entryOverhead; c.deleted.After(l.DeletedBy) {
		l.DeletedBy = c.deleted
	}
	if c.account == nil {
		l.messages++
	} else if l.accounts++; len(l.addresses) < maxListedBytes {
		l.addresses += c.account.Address.String() + " "
	}
}

// report records the early purges in the directory. A purge does not wait for that, because mail is
// being deferred, so a failure is retried on the next pass.
func (p *Purger) report(ctx context.Context) error {
	l, j := p.unreported, p.cfg.Journal
	if l == nil || j == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout) // a shutdown must not lose the record
	defer cancel()
	latest := l.EarlyPurge
	if old := RecentEarlyPurge(j, l.Time); old != nil && old.DeletedBy.After(latest.DeletedBy) {
		latest.DeletedBy = old.DeletedBy
	}
	text, err := json.Marshal(latest)
	if err == nil {
		err = j.SetText(ctx, earlyPurgeText, string(text))
	}
	if err == nil && feature.AuditLog.On(j.Level()) {
		err = j.RecordAudit(ctx, l.auditEntry(), 0)
	}
	if err != nil {
		return fmt.Errorf("record an early purge: %w", err)
	}
	p.unreported = nil
	return nil
}

func (l *loss) auditEntry() directory.AuditEntry {
	shards := strings.Trim(fmt.Sprint(slices.Sorted(maps.Keys(l.shards))), "[]")
	fields := map[string]string{
		"reason": "disk full", "shards": shards[:min(len(shards), maxListedBytes)], "deleted_by": l.DeletedBy.UTC().Format(time.RFC3339),
		"messages": strconv.Itoa(l.messages), "accounts": strconv.Itoa(l.accounts), "bytes": strconv.FormatInt(l.bytes, 10),
	}
	if l.accounts > 0 {
		fields["addresses"] = strings.TrimSpace(l.addresses)
	}
	request, _ := json.Marshal(fields)            // strings cannot fail
	if len(request) > directory.MaxAuditRequest { // addresses can grow when they are escaped
		delete(fields, "addresses")
		request, _ = json.Marshal(fields)
	}
	return directory.AuditEntry{
		Call: l.call, Time: l.Time, Who: "covey", Role: string(admin.Operator), Via: "system", Node: l.Node,
		Operation: admin.AuditEarlyPurge, Request: string(request), Outcome: directory.AuditOK,
	}
}

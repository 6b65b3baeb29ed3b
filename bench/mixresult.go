package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/machine"
)

// A MixResult holds the results of Mix and the conditions under which they were measured.
type MixResult struct {
	Label string   `json:"label"`           // title of the result
	Notes []string `json:"notes,omitempty"` // caveats for interpreting the result
	MixSettings
	Addresses   map[string]string `json:"addresses"` // server addresses by service
	Began       time.Time         `json:"began"`
	Filled      int64             `json:"filled"`           // messages sent to fill the mailboxes
	ColdStart   bool              `json:"cold_start"`       // the server was restarted after the fill
	FirstLogins Latency           `json:"first_log_ins_ms"` // measured before the loads, because servers cache verified passwords
	Loads       []MixLoad         `json:"loads"`
	Searched    bool              `json:"capacity_searched,omitempty"`           // the loads were chosen by a capacity search (MixConfig.Capacity)
	Capacity    float64           `json:"capacity_messages_per_minute,omitzero"` // result of a capacity search: the highest passing load, in messages per minute
	Interrupted bool              `json:"interrupted,omitempty"`                 // the last load was interrupted
	Broken      string            `json:"broken_off_by,omitempty"`               // the error that aborted the run, if any
}

// MixSettings are the settings of a run. Two results are comparable if their settings match, apart
// from About.
type MixSettings struct {
	Profile     string  `json:"profile"`
	About       string  `json:"about"`   // describes the server
	Machine     string  `json:"machine"` // the generator's machine
	Version     string  `json:"version"` // the generator's version
	Users       int     `json:"users"`
	Compression float64 `json:"time_compression"`
	Warmup      float64 `json:"warmup_seconds"`
	Measure     float64 `json:"measure_seconds"`
	Cooldown    float64 `json:"cooldown_seconds"`
	Probes      float64 `json:"probes"`
	Seed        uint64  `json:"seed"`
	Auth        bool    `json:"auth"`
	TLS         string  `json:"tls"`
	Sessions    int     `json:"sessions_at_most"`

	ServerSettings string `json:"server_settings"` // see MixConfig.Settings
	KillNode       bool   `json:"kill_node"`       // a node is killed in every load step
}

// A MixLoad is the result of one load step.
type MixLoad struct {
	Load      float64        `json:"load"`                      // multiple of the profile's traffic
	Faster    float64        `json:"time_compression"`          // effective speed-up: time compression multiplied by Load
	Messages  float64        `json:"messages_per_minute"`       // load as the profile defines it: 200 users count as one message per minute
	PerSecond float64        `json:"sessions_per_second"`       // scheduled rate
	Pass      bool           `json:"pass"`                      // every row passed and the measurement was completed
	Own       bool           `json:"generator_limit,omitempty"` // the step failed only because of the generator's own limits: it could not start sessions or ran out of CPU
	Rows      []MixRow       `json:"rows"`
	Sessions  int64          `json:"sessions"` // measured sessions that finished
	Failed    int64          `json:"failed"`
	Unsure    int64          `json:"unsure,omitempty"` // deliveries and deletions that the server did not confirm; each can mask a lost message
	Cut       int64          `json:"cut"`              // sessions ended by an interrupt; only their late replies are counted
	Failures  []FailureClass `json:"failures,omitempty"`
	LostOf    []string       `json:"mailboxes_with_lost_mail,omitempty"` // addresses of up to ten mailboxes that lost mail

	FailedAt    map[string]int64 `json:"failed_at,omitempty"`             // failed sessions by server address
	Missed      map[string]int64 `json:"connections_not_taken,omitempty"` // failed connection attempts by address; they were retried at another address
	Interrupted bool             `json:"interrupted,omitempty"`           // the measurement was not completed

	Timeline  []MixMoment `json:"timeline,omitempty"`
	Generator float64     `json:"generator_cpu_share"`               // fraction of the machine's CPU time that the load generator used
	Server    *ServerUse  `json:"server,omitempty"`                  // the server's resource usage per session
	Flushes   float64     `json:"disk_flushes_per_message,omitzero"` // disk flushes per message, on all disks of the machine; 0 if Server is nil

	Nodes       []MixNode       `json:"nodes,omitempty"`  // in the order of MixConfig.Metrics
	Outage      *MixOutage      `json:"outage,omitempty"` // nil if no node was killed
	CacheMisses *MixCacheMisses `json:"hidden_password_cache_misses,omitempty"`
}

// A MixMoment is one interval in the timeline of a load.
type MixMoment struct {
	Seconds float64 `json:"seconds"` // length of the interval
	Done    int64   `json:"done"`    // successful sessions, measured or not
	Failed  int64   `json:"failed"`
	Late    int64   `json:"late"` // replies that exceeded their limit
}

// A MixRow is one quality-of-service requirement. A row with no samples passes, because a short run
// may not probe any message. However, a load in which no session finished always fails.
type MixRow struct {
	Name    string  `json:"name"`
	Limit   string  `json:"limit,omitempty"`
	Needed  float64 `json:"needed_percent"`      // threshold: the error rate must be below it, delivery rates must reach it, and other rows must exceed it
	Count   int64   `json:"count"`               // number of samples
	Percent float64 `json:"percent"`             // percentage of samples within the limit; in the errors row, percentage of failed sessions
	Pass    bool    `json:"pass"`                //
	Latency Latency `json:"latency_ms,omitzero"` // excludes requests that failed within the limit
}

func (m *mix) result() *MixResult {
	c := &m.cfg
	at := map[string]string{"smtp": c.SMTP, "submission": c.Submission, string(m.profile.protocol): m.reading.Addr}
	r := &MixResult{Label: m.profile.label, Addresses: at, Began: time.Now(), Searched: c.Capacity, ColdStart: c.Restart != nil, MixSettings: MixSettings{
		Profile: m.profile.name, About: c.About, Version: c.Version, Machine: machine.Describe(procFS()),
		Users: c.Users, Compression: c.Compression, Warmup: c.Warmup.Truncate(time.Microsecond).Seconds(), Measure: c.Measure.Seconds(), Cooldown: c.Cooldown.Truncate(time.Microsecond).Seconds(),
		Probes: c.Probes, Seed: c.Seed, Auth: c.Auth, TLS: string(m.reading.TLS), Sessions: c.Sessions,
		ServerSettings: c.Settings, KillNode: c.Kill != nil,
	}}
	r.Notes = r.notes()
	return r
}

// resume copies the completed loads from c.Earlier.
func (r *MixResult) resume(c *MixConfig) error {
	if c.Earlier == nil {
		return nil
	}
	done := c.Earlier.Loads
	if c.Earlier.Interrupted && len(done) > 0 {
		done = done[:len(done)-1]
	}
	if c.Earlier.MixSettings != r.MixSettings {
		return covey.Errorf(covey.Invalid, "the earlier run had different settings: %s", differences(c.Earlier.MixSettings, r.MixSettings))
	}
	if !c.Fresh && !maps.Equal(c.Earlier.Addresses, r.Addresses) {
		return covey.Errorf(covey.Invalid, "the earlier run used a different server: %v, now %v", c.Earlier.Addresses, r.Addresses)
	}
	for i, l := range done {
		if load, more := c.next(done[:i]); !more || load != l.Load {
			return covey.Errorf(covey.Invalid, "the earlier run had a load of %g %%, which is not part of this run", l.Load*100)
		}
	}
	r.Began, r.Loads = c.Earlier.Began, slices.Clone(done)
	r.Filled, r.FirstLogins = c.Earlier.Filled, c.Earlier.FirstLogins
	return nil
}

// Quality-of-service thresholds, in percent.
const (
	requiredPercent = 95
	maxErrorPercent = 1
)

// Names of the rows that are not listed in requestRows.
const (
	errorsRow = "errors"
	remoteRow = "remote delivery"
	localRow  = "local delivery"
)

// usersPerMessage is the number of users who together generate one message per minute.
const usersPerMessage = 200

// uncounted is used as the number of lost messages if the mailboxes could not be read.
const uncounted = -1

// result summarizes the load, given the number of lost messages. All sessions must have ended.
func (p *period) result(lost int64) *MixLoad {
	r := p.rec
	factor := p.load * p.cfg.Compression
	l := &MixLoad{
		Load: p.load, Faster: factor, Messages: float64(p.cfg.Users) * factor / usersPerMessage, PerSecond: p.profile.rate(p.cfg.Users, factor),
		Sessions: r.done + r.failed, Failed: r.failed, Unsure: p.mail.unconfirmed.Load(), Cut: r.interrupted, Failures: r.classes.list(), LostOf: p.lostFrom, FailedAt: r.failedAt, Missed: r.connectFailures, Timeline: r.intervals,
	}
	for f := range numRequestKinds {
		o, got := &r.seen[f], requestRows[f]
		if got.reads != "" && got.reads != p.profile.protocol || f == smtpLogin && !p.cfg.Auth {
			continue
		}
		row := MixRow{Name: got.name, Limit: got.limit, Needed: got.needed, Count: o.n, Latency: o.took.latency()}
		row.evaluate(o.within)
		l.Rows = append(l.Rows, row)
	}
	accepted, arrived := p.remote.counts()
	remote := MixRow{Name: remoteRow, Limit: "before the end", Needed: requiredPercent, Count: accepted}
	remote.evaluate(arrived)
	local := MixRow{Name: localRow, Limit: "60 s after the last delivery", Needed: 100}
	if lost != uncounted {
		local.Count = p.mail.recipients.Load()
	}
	local.evaluate(local.Count - lost)
	bad := MixRow{Name: errorsRow, Needed: maxErrorPercent, Count: l.Sessions}
	bad.evaluate(l.Failed)
	bad.Pass = bad.Count > 0 && bad.Percent < maxErrorPercent
	withinLimits := remote.Pass && local.Pass
	for _, row := range l.Rows {
		withinLimits = withinLimits && row.Pass
	}
	l.Rows = append(l.Rows, remote, local, bad)
	l.Pass = withinLimits && bad.Pass
	l.Own = withinLimits && !bad.Pass && 100*float64(r.failed-r.notStarted) < maxErrorPercent*float64(l.Sessions-r.notStarted)
	return l
}

// saturatedCPU is the share of the machine's CPU above which the generator is the bottleneck.
const saturatedCPU = 0.9

// setGeneratorCPU records the fraction of the machine's CPU time that the generator used.
func (l *MixLoad) setGeneratorCPU(share float64) {
	l.Generator = share
	l.Own = l.Own || !l.Pass && share > saturatedCPU
}

func (r *MixRow) evaluate(within int64) {
	if r.Count > 0 {
		r.Percent = 100 * float64(within) / float64(r.Count)
	}
	r.Pass = r.Count == 0 || r.Percent > r.Needed || r.Percent == r.Needed && r.passesAtThreshold()
}

// passesAtThreshold reports whether a result exactly at the threshold passes. For response times and delivery
// time, SPECmail2001 requires a result above the threshold.
func (r *MixRow) passesAtThreshold() bool {
	return r.Needed == 0 || r.Needed == 100 || r.Name == remoteRow || r.Name == localRow
}

// Err returns an error if the run was interrupted or no session succeeded. A slow server is a valid
// result, not an error.
func (r *MixResult) Err() error {
	if r.Interrupted {
		return errors.New("interrupted: the last load was not completed")
	}
	for _, l := range r.Loads {
		if l.Sessions > l.Failed {
			return nil
		}
		if len(l.Failures) > 0 {
			f := l.Failures[0]
			return fmt.Errorf("no operation succeeded: %s", strings.TrimSuffix(f.What+": "+f.Hint, ": "))
		}
	}
	return errors.New("no operation succeeded")
}

// mailCounts tracks how a load changes the number of messages in the mailboxes. It is safe for
// concurrent use.
type mailCounts struct {
	messages    atomic.Int64   // messages accepted by the server
	recipients  atomic.Int64   // local recipients of those messages
	unconfirmed atomic.Int64   // deliveries and deletions that the server did not confirm
	growth      []atomic.Int64 // minimum net growth of each mailbox if no mail is lost
	subtracted  sync.Map       // set of messageKey: messages whose deletion was not confirmed
}

// endOfData is the SMTP step after which a message may have been stored even without a reply, or
// with a 4xx reply.
const endOfData = "end of DATA"

// addSent records a message sent to the given users. err is the result of the transaction.
func (b *mailCounts) addSent(users []int, err error) {
	if err != nil {
		if f, ok := errors.AsType[*failure](err); ok && !strings.HasPrefix(f.reply, "5") && f.step == endOfData {
			b.unconfirmed.Add(int64(len(users)))
		}
		return
	}
	b.messages.Add(1)
	b.recipients.Add(int64(len(users)))
	for _, user := range users {
		b.growth[user].Add(1)
	}
}

// addDeleted records messages deleted by a session. err is the result of the deletion.
func (b *mailCounts) addDeleted(user, messages int, err error) {
	b.growth[user].Add(-int64(messages))
	if err != nil {
		b.unconfirmed.Add(int64(messages))
	}
}

// A messageKey identifies a message in a user's mailbox.
type messageKey struct {
	user int
	id   string
}

// addDeletedOnce is like addDeleted, but skips messages that a failed deletion has already
// subtracted. Subtracting them again would hide as many lost messages. An empty ID means unknown.
func (b *mailCounts) addDeletedOnce(user int, ids []string, err error) {
	messages := 0
	for _, id := range ids {
		if _, again := b.subtracted.LoadAndDelete(messageKey{user, id}); !again {
			messages++
		}
	}
	b.addDeleted(user, messages, err)
	for _, id := range ids {
		if err != nil && id != "" {
			b.subtracted.Store(messageKey{user, id}, true)
		}
	}
}

// countLost waits for pending deliveries and returns the number of accepted messages that are
// missing from their mailboxes. All sessions must have ended. A loss can go unnoticed if the same
// mailbox receives unrelated mail or has an unconfirmed delivery or deletion.
func (p *period) countLost(ctx context.Context) (lost int64, err error) {
	want := make([]int, len(p.mailboxCounts))
	for user := range want {
		want[user] = p.mailboxCounts[user] + int(p.mail.growth[user].Load())
	}
	counts, err := p.waitQuiet(ctx, want)
	if err != nil {
		return uncounted, fmt.Errorf("after a load: %w", err)
	}
	p.mailboxCounts = counts
	for user := range want {
		if counts[user] < want[user] && len(p.lostFrom) < 10 {
			p.lostFrom = append(p.lostFrom, p.names.address(user))
		}
	}
	return missing(want, counts), nil
}

// missing returns the total number of messages by which the mailboxes fall short of their expected
// counts. Extra messages in one mailbox cannot hide missing ones in another.
func missing(want, counts []int) (n int64) {
	for user := range want {
		n += int64(max(want[user]-counts[user], 0))
	}
	return n
}

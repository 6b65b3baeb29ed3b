package bench

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// MixConfig describes a mixed workload: the server's addresses, the number of users and the
// duration of each phase. A profile defines how users behave. A run consists of load steps ("loads"
// for short), each at a constant multiple of the profile's traffic. Sink, Users and the addresses
// that the profile uses are required.
type MixConfig struct {
	Profile    string // sm01 (default), imap or today
	SMTP       string // host:port for inbound mail; this and the next three may be comma-separated lists, used round-robin
	Submission string // host:port for mail submission
	POP3       string // host:port for POP3, used by sm01
	IMAP       string // host:port for IMAP, used by the other profiles
	Auth       bool   // users authenticate before sending
	TLS        Security

	Sink   net.Listener // receives the mail that the server relays to Remote; Mix closes it
	Remote string       // domain of all remote addresses; default elsewhere.invalid

	Users       int
	UserPattern string // as in Config
	Password    string // as in Config
	Empty       bool   // delete all of these users' mail first

	Compression float64       // time compression: the speed-up relative to real time; default 1
	Loads       []float64     // traffic of each load step, in order, as a multiple of the profile's; default 0.8, 1, 1.2
	Capacity    bool          // search for the highest load that passes, to within 10%, starting at Loads[0] (default 1)
	Warmup      time.Duration // unmeasured time at the start of each load; default 10m
	Measure     time.Duration // default 1h
	Cooldown    time.Duration // the load continues this long after Measure, so that measured sessions can finish; default 10m
	Probes      float64       // fraction of messages whose delivery time is measured; default 0.01
	Sessions    int           // maximum concurrent sessions; default 10,000
	Seed        uint64

	About   string // description of the server for the report, such as its name and version
	Version string // version of the calling program

	Earlier *MixResult // if set, an interrupted run to resume; the settings must match, and completed loads are skipped
	Fresh   bool       // the server was started for this run, so its addresses may differ from those in Earlier
	// Restart, if set, is called after the mailboxes are filled. It restarts the server with its
	// existing data and returns the new process IDs, so that the first load starts with cold
	// caches.
	Restart func(context.Context) (pids []int, err error)
	Done    func(*MixResult) error // if set, called after each load step with the results so far, which can be saved to resume the run; an error ends the run

	PID      int            // as in Config
	MorePIDs []int          // additional processes, if the server consists of several
	Progress func(Progress) // as in Config

	Settings string   // the server's settings, for the report; empty if unknown
	Metrics  []string // host:port of each node's metrics listener, to report its hardware and CPU use
	// CacheMissCost is the CPU time of a login whose password the server has not cached. It is 0 if
	// unknown, and negative if the server hashes the password at every login anyway.
	CacheMissCost time.Duration
	// Sign, if set, returns the DKIM-Signature field for a message from Remote. It is called
	// concurrently. Remote servers then also use STARTTLS, and the server must sign outbound mail.
	Sign func(message []byte) ([]byte, error)
	// Kill, if set, kills the first node. It is called in every load step, after a third of the
	// measurement, and clients then retry after errors. Mail is counted while the node is down.
	// Before another step, revive is called, and returns when the cluster is healthy. Leave PID and
	// MorePIDs unset.
	Kill func() (revive func(context.Context) error)
}

func (c MixConfig) withDefaults() (MixConfig, error) {
	c.Profile = cmp.Or(c.Profile, sm01.name)
	c.Remote = cmp.Or(c.Remote, "elsewhere.invalid")
	c.Compression = cmp.Or(c.Compression, 1)
	c.Warmup = cmp.Or(c.Warmup, 10*time.Minute)
	c.Measure = cmp.Or(c.Measure, time.Hour)
	c.Cooldown = cmp.Or(c.Cooldown, 10*time.Minute)
	c.Probes = cmp.Or(c.Probes, 0.01)
	c.Sessions = cmp.Or(c.Sessions, 10_000)
	if len(c.Loads) == 0 {
		c.Loads = []float64{0.8, 1, 1.2}
		if c.Capacity {
			c.Loads = []float64{1}
		}
	}
	return c, c.validate()
}

const (
	minMixUsers = 20 // a message can have up to 20 recipients
	maxLoads    = 100
	maxLoad     = 1000
)

// profile returns the configured profile, or nil if the name is unknown.
func (c *MixConfig) profile() *profile {
	for _, p := range profiles {
		if p.name == c.Profile {
			return p
		}
	}
	return nil
}

func (c *MixConfig) validate() error {
	for _, check := range []struct {
		bad  bool
		text string
	}{
		{c.profile() == nil, "the profile must be sm01, imap or today"},
		{c.Sink == nil, "a sink for outbound mail is required"},
		{c.Users < minMixUsers, "at least 20 users are required"},
		{!(c.Compression > 0 && c.Compression <= maxRate), "time compression must be greater than 0 and at most 1,000,000"},
		{c.Warmup < 0 || c.Measure < 0 || c.Cooldown < 0, "durations cannot be negative"},
		{!(c.Probes >= 0 && c.Probes <= 1), "probes must be a fraction between 0 and 1"},
		{c.Sessions < 1 || c.Sessions > maxConns, "sessions must be between 1 and 100,000"},
		{len(c.Loads) > maxLoads, "at most 100 loads are allowed"},
		{!patternOK("x@"+c.Remote, false) || verb.MatchString(c.Remote), "the remote domain must be a single domain name"},
	} {
		if check.bad {
			return covey.Errorf(covey.Invalid, "%s", check.text)
		}
	}
	if count := int(float64(c.Users) * c.profile().idleShare); count > c.Sessions {
		return covey.Errorf(covey.Invalid, "%d users stay in IDLE: --sessions must allow for them in addition to the other sessions", count)
	}
	for _, load := range c.Loads {
		if !(load > 0 && load <= maxLoad) {
			return covey.Errorf(covey.Invalid, "a load must be greater than 0 and at most 1,000 times the profile's load")
		}
		if rate := c.profile().rate(c.Users, load*c.Compression); rate > maxRate {
			return covey.Errorf(covey.Invalid, "too many sessions per second: %.0f (the maximum is 1,000,000)", rate)
		}
	}
	return nil
}

// service returns the Config for sessions with one of the server's services.
func (c *MixConfig) service(p Protocol, addr string) (Config, error) {
	return Config{
		Protocol: p, Addr: addr, TLS: c.TLS, Count: 1, Users: c.Users, UserPattern: c.UserPattern, Password: c.Password,
		From: "somebody@" + c.Remote, Seed: c.Seed, PID: c.PID, Progress: c.Progress,
	}.withDefaults()
}

// A mix holds the state of one call to Mix.
type mix struct {
	cfg           MixConfig
	profile       *profile
	incoming      Config // for mail from remote servers
	outgoing      Config // for mail from users
	reading       Config
	names         *users
	remote        *remoteSink
	mailboxCounts []int  // messages in each mailbox at the last count
	text          []byte // template for message bodies
	id            string // run ID, included in every message
	number        atomic.Int64
	settleTimeout time.Duration // how long to wait for accepted mail to be delivered
	logins        mixRecorder   // logins made while counting mail
	firstLogins   Latency       // latency of each user's first login
	started       bool          // the first load has started

	reviveNode func(context.Context) error // the result of the last call to cfg.Kill
}

func newMix(cfg MixConfig) (*mix, error) {
	m := &mix{cfg: cfg, profile: cfg.profile(), text: newTemplate(cfg.Seed), id: newRunID(), settleTimeout: settleTimeout}
	var err error
	if m.incoming, err = cfg.service(SMTP, cfg.SMTP); err != nil {
		return nil, fmt.Errorf("mail from other servers: %w", err)
	}
	m.incoming.TLS = None // like most inbound mail
	if cfg.Sign != nil {
		m.incoming.TLS = StartTLS
	}
	if m.outgoing, err = cfg.service(SMTP, cfg.Submission); err != nil {
		return nil, fmt.Errorf("mail from users: %w", err)
	}
	m.outgoing.Auth = cfg.Auth
	addr := cfg.POP3
	if m.profile.protocol == IMAP {
		addr = cfg.IMAP
	}
	if m.reading, err = cfg.service(m.profile.protocol, addr); err != nil {
		return nil, fmt.Errorf("%s: %w", m.profile.protocol, err)
	}
	m.names = newNames(m.reading)
	return m, nil
}

// checkReachable checks that every configured server address accepts connections. Otherwise
// failover would silently turn a three-node test into a two-node test.
func (m *mix) checkReachable(ctx context.Context) error {
	for _, addr := range m.cfg.Metrics {
		if _, err := scrape(ctx, addr); err != nil {
			return fmt.Errorf("metrics at %s: %w: in Covey, check [listen] metrics", addr, err)
		}
	}
	for _, cfg := range []Config{m.incoming, m.outgoing, m.reading} {
		addrs := cfg.addrs()
		if len(addrs) == 1 {
			continue // a single address is used soon anyway, and fails with a clearer error then
		}
		for _, cfg.Addr = range addrs {
			c, err := dial(ctx, &cfg, newTarget(cfg, 0))
			if err != nil {
				return fmt.Errorf("%s at %s: %w", cfg.Protocol, cfg.Addr, withHint(err))
			}
			c.close()
		}
	}
	return nil
}

// Mix simulates a server's peak hour: users send mail, exchange mail with remote servers, and read
// it. The sm01 profile models the ISP customers of SPECmail2001, who download and delete mail via
// POP3. Sessions start on schedule however slow the server is. Mix first fills the mailboxes to
// their steady state (the message counts that the workload would produce in the long run). After
// each load step, it waits for the server to deliver all mail, counts the messages, and refills the
// mailboxes if they have drifted from the steady state.
//
// Sessions in progress when a load step ends run to completion without the modem speed limit. Those
// that have not finished a minute later count as failed.
//
// When ctx ends, sessions get two seconds to finish, and the result covers what was measured. Mix
// returns an error if cfg is invalid (Kind Invalid) or the server cannot run the workload. If the
// error occurs during a load step, a partial result is returned with it.
func Mix(ctx context.Context, cfg MixConfig) (*MixResult, error) {
	if cfg.Sink != nil {
		defer cfg.Sink.Close()
	}
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	m, err := newMix(cfg)
	if err != nil {
		return nil, err
	}
	m.remote = newRemoteSink(cfg.Sink, cfg.Remote)
	defer m.remote.close()
	res := m.result()
	if err := res.resume(&cfg); err != nil {
		return nil, err
	}
	if _, more := cfg.next(res.Loads); more {
		filled, err := m.prepare(ctx)
		if err != nil {
			return nil, err
		}
		if filled > 0 {
			res.Filled = filled
		}
		if cfg.Earlier == nil { // in a resumed run, the users have logged in before
			res.FirstLogins = m.firstLogins
		}
		if cfg.Restart != nil {
			m.cfg.PID = 0
			if m.cfg.MorePIDs, err = cfg.Restart(ctx); err != nil {
				return nil, fmt.Errorf("restart the server: %w", err)
			}
		} else if err := m.warmPasswords(ctx); err != nil {
			return nil, err
		}
	}
	err = m.runLoads(ctx, res)
	if err != nil {
		res.Broken = err.Error()
	}
	return res, err
}

// runLoads runs the remaining loads in order, until they are done or ctx ends.
func (m *mix) runLoads(ctx context.Context, res *MixResult) error {
	m.started = true
	for first := true; ; first = false {
		load, more := m.cfg.next(res.Loads)
		if !more {
			break
		}
		if !first {
			if err := m.reset(ctx); err != nil && ctx.Err() == nil {
				return fmt.Errorf("after a load: %w", err)
			}
		}
		r := rand.New(rand.NewPCG(m.cfg.Seed, uint64(len(res.Loads))))
		p := &period{
			mix: m, load: load,
			mailboxes: newMailboxPool(m.cfg.Users, m.profile, m.recheckInterval(load), r), mail: mailCounts{growth: make([]atomic.Int64, m.cfg.Users)},
		}
		done, err := p.run(ctx, r)
		if done == nil {
			return err
		}
		if err != nil || ctx.Err() != nil {
			done.Pass, done.Interrupted, res.Interrupted = false, true, true
		}
		if res.Loads = append(res.Loads, *done); res.Interrupted {
			return err
		}
		if m.cfg.Done != nil {
			if err := m.cfg.Done(res); err != nil {
				return err
			}
		}
	}
	if m.cfg.Capacity {
		if best := capacity(res.Loads); best != nil {
			res.Capacity = best.Messages
		}
	}
	return nil
}

// reset undoes the effects of a load step.
func (m *mix) reset(ctx context.Context) error {
	if m.reviveNode != nil {
		if err := m.reviveNode(ctx); err != nil {
			return fmt.Errorf("restart the killed node: %w", err)
		}
		if err := m.warmPasswords(ctx); err != nil {
			return err
		}
	}
	return m.resetMailboxes(ctx)
}

// specMaxLoad is the highest load that SPECmail2001 runs. It sizes mailboxes for a load of 1.
const specMaxLoad = 1.2

// recheckInterval returns the minimum time between checks of a frequently polled mailbox (see
// mailboxPool). Above specMaxLoad, the interval shrinks as the load grows. Otherwise too few of
// those mailboxes would be due, and repeat checks would go to other mailboxes and find mail there.
func (m *mix) recheckInterval(load float64) time.Duration {
	return m.compressed(m.profile.recheckSeconds / max(load/specMaxLoad, 1))
}

// compressed converts seconds of real time to a duration in compressed time.
func (m *mix) compressed(seconds float64) time.Duration {
	return time.Duration(seconds / m.cfg.Compression * float64(time.Second))
}

// rate returns the number of sessions started per second.
func (p *profile) rate(users int, load float64) (sum float64) {
	for _, r := range p.rates {
		sum += r * float64(users) * load
	}
	return sum
}

// A period is one load step, from its first session to its last.
type period struct {
	*mix
	load      float64
	begin     time.Time
	runCtx    context.Context // ends with the whole run; used by delivery probes, which outlast the step
	loadCtx   context.Context // ends with the step; no session starts afterwards
	mailboxes *mailboxPool
	mail      mailCounts
	lostFrom  []string // the first ten mailboxes with missing messages
	rec       *mixRecorder
	open      atomic.Int64 // number of open sessions
	work      sync.WaitGroup
	meters    []*nodeMeter
	outage    outage
}

// target returns a target that records failed connection attempts.
func (p *period) target(cfg Config, worker int) *target {
	t := newTarget(cfg, worker)
	if worker/len(t.addrs)%2 == 1 {
		slices.Reverse(t.addrs) // so that the clients of a dead node do not all move to the same one
	}
	t.onFailure = p.rec.addConnectFailure
	return t
}

// run runs the load step. If the server process exits during the step, run returns both the
// measurements and an error. If the run was interrupted (ctx has ended), the error is nil.
func (p *period) run(ctx context.Context, r *rand.Rand) (*MixLoad, error) {
	p.remote.begin()
	for _, addr := range p.cfg.Metrics {
		p.meters = append(p.meters, startMeter(ctx, addr))
	}
	before, err := p.cfg.serverUsage()
	if err != nil && ctx.Err() == nil {
		return nil, err
	}
	flushes := diskFlushes(procFS())
	self, begin := ownCPU(), time.Now()
	p.begin, p.runCtx = begin, ctx
	duration := p.cfg.Warmup + p.cfg.Measure + p.cfg.Cooldown
	p.rec = newMixRecorder(begin, duration)
	progressCfg := p.reading
	progressCfg.Duration = duration
	progress := startProgressReporter(progressCfg, fmt.Sprintf("load %.0f %%", p.load*100), p.rec.counts)
	var cancelLoad context.CancelFunc
	p.loadCtx, cancelLoad = context.WithDeadline(ctx, begin.Add(duration))
	defer cancelLoad()
	sessions, cancelSessions := context.WithCancelCause(ctx)
	defer cancelSessions(nil)
	for s := range numStreams {
		rng := rand.New(rand.NewPCG(r.Uint64(), uint64(s)))
		p.work.Go(func() { p.arrivals(sessions, s, rng) })
	}
	if p.profile.idleShare > 0 {
		p.startIdleSessions(p.loadCtx, r)
	}
	if p.cfg.Kill != nil {
		p.work.Go(p.killNode)
	}
	<-p.loadCtx.Done()
	p.remote.end()
	elapsed, used := time.Since(begin), ownCPU()-self // the cleanup below is not measured
	after, usageErr := p.cfg.serverUsage()
	flushes = diskFlushes(procFS()) - flushes
	var nodes []MixNode
	for _, m := range p.meters {
		nodes = append(nodes, m.stop(ctx))
	}
	timer := time.AfterFunc(p.reading.Timeout, func() { cancelSessions(errNotDone) })
	defer timer.Stop()
	p.work.Wait()
	progress.stop()
	lost := int64(uncounted)
	if usageErr == nil && ctx.Err() == nil {
		lost, err = p.countLost(ctx)
	}
	done := p.result(lost)
	done.Nodes = nodes
	done.CacheMisses = p.cacheMisses(done)
	if !p.outage.began().IsZero() {
		p.awaitOutbound(ctx)
		p.judgeOutage(done, lost)
	}
	done.setGeneratorCPU(float64(used) / float64(elapsed) / float64(runtime.NumCPU()))
	switch {
	case len(p.cfg.pids()) == 0 || usageErr != nil && ctx.Err() != nil: // Ctrl-C also stops the server
	case usageErr != nil:
		return done, fmt.Errorf("the server exited during the load: %w", usageErr)
	default:
		done.Server = serverUse(before, after, p.rec.all, elapsed)
		done.Flushes = float64(flushes) / float64(max(p.mail.messages.Load(), 1))
	}
	if ctx.Err() != nil {
		err = nil // an interrupt is not a failure
	}
	return done, err
}

func (c *MixConfig) pids() []int {
	if c.PID == 0 {
		return c.MorePIDs
	}
	return append([]int{c.PID}, c.MorePIDs...)
}

// serverUsage returns the total resource usage of the server's known processes.
func (c *MixConfig) serverUsage() (all usage, err error) {
	for _, pid := range c.pids() {
		u, err := readUsage(procFS(), pid)
		if err != nil {
			return usage{}, err
		}
		all.add(u)
	}
	return all, nil
}

// measured reports whether at is within the measurement window.
func (p *period) measured(at time.Time) bool {
	since := at.Sub(p.begin) - p.cfg.Warmup
	return since >= 0 && since < p.cfg.Measure
}

// arrivals starts sessions of kind s at random times (a Poisson process) until the load step ends.
// The sessions run under ctx.
func (p *period) arrivals(ctx context.Context, s stream, r *rand.Rand) {
	rate := p.profile.rates[s] * float64(p.cfg.Users) * p.load * p.cfg.Compression
	if rate == 0 {
		return
	}
	for at := p.begin; ; {
		at = at.Add(time.Duration(r.ExpFloat64() / rate * float64(time.Second)))
		if !ctxtime.Sleep(p.loadCtx, time.Until(at)) {
			return
		}
		v := &mixSession{period: p, stream: s, planned: at, inWindow: p.measured(at), rng: rand.New(rand.NewPCG(r.Uint64(), r.Uint64()))}
		if p.open.Add(1) > int64(p.cfg.Sessions) {
			p.open.Add(-1)
			p.rec.session(v.inWindow, 0, errSessionLimit)
			continue
		}
		p.work.Go(func() {
			defer p.open.Add(-1)
			v.run(ctx)
		})
	}
}

// Package bench is a load generator for any mail server. It speaks SMTP, LMTP, POP3 and IMAP, and
// measures throughput and latency.
//
// An operation is one message (SMTP, LMTP) or one session (POP3, IMAP; see Keep for partial IMAP
// sessions). In a closed loop, a fixed number of workers, each with at most one connection, run
// operations back to back. In an open loop, operations start on a fixed schedule however slow the
// server is. Latency is measured from the scheduled time, so a stall affects every operation that
// should have run during it. If all workers are busy, operations wait in a bounded queue, and any
// that do not fit are counted as overflows.
//
// A cluster has several addresses. Workers are assigned to them round-robin, and each new
// connection goes to the next address that accepts it, so a worker whose connection breaks fails
// over to another node and stays there. Users can be divided into groups, for example by shard.
// Each group then gets its own per-second results and its longest gap between successes. Measure
// gaps in an open loop with spare connections: in a closed loop, one stalled group ties up all the
// workers and so causes gaps in the other groups too.
//
// Mix runs a different workload: it simulates all users of a server during the peak hour and checks
// the response times against limits.
//
// The clients are deliberately minimal, because they compete with the server for CPU time. Run can
// first measure their maximum rate (the ceiling) against an in-process sink that discards
// everything, and reports when the generator was the bottleneck. Certificates are not verified.
// Each operation has one deadline for all its reads and writes, and every line, reply and literal
// has a size limit.
package bench

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// A Protocol is the protocol to test.
type Protocol string

// The supported protocols.
const (
	SMTP Protocol = "smtp"
	LMTP Protocol = "lmtp"
	POP3 Protocol = "pop3"
	IMAP Protocol = "imap"
)

// Security is the TLS mode of a connection.
type Security string

// The TLS modes. The zero value means None.
const (
	None     Security = "none"
	StartTLS Security = "starttls"
	Implicit Security = "implicit"
)

// Keep specifies how much of an IMAP session is reused between operations. Each operation repeats
// the rest of the session, as the user who first logged in on that connection. With KeepLogin or
// KeepMailbox, messages are not marked as seen, because the same ones are read repeatedly.
type Keep string

// The values of Keep. The zero value means KeepNothing.
const (
	KeepNothing Keep = "nothing" // an operation is a whole session, from connect to LOGOUT
	KeepLogin   Keep = "login"   // stay logged in; an operation starts with SELECT
	KeepMailbox Keep = "mailbox" // the mailbox stays selected
)

// Config describes a run. Only Protocol, Addr and either Duration or Count are required.
type Config struct {
	Protocol Protocol
	Addr     string   // host:port or unix:/path; a comma-separated list is used round-robin
	TLS      Security // default None

	Conns    int           // maximum connections; default 64, or 1,000 in an open loop
	Rate     float64       // operations started per second; 0 means a closed loop
	Duration time.Duration // no operation starts after this much time; 0 means no limit
	Count    int64         // maximum number of operations; 0 means no limit
	Timeout  time.Duration // per operation, including connecting; default 60s
	Seed     uint64        // determines the order of users and the message bodies

	Users       int    // default 1
	UserPattern string // contains one %d; default user%05d@example.org
	Password    string // may contain one %d; default is the user's local part

	From       string // sender; default bench@example.net; with Auth, the user's address
	Auth       bool   // SMTP: each connection logs in and sends as the user of its first message
	Size       int    // message size in bytes, including the header; default 8 KiB
	PerSession int    // messages per connection; 0 means no limit
	Pipeline   bool   // send MAIL, RCPT and DATA in one write (RFC 2920)

	Retrieve  int  // bodies read per POP3 or IMAP session; default 4, negative for none
	Envelopes int  // envelopes read per IMAP session; default 20, negative for none
	Delete    bool // POP3: delete messages after reading them
	Discard   int  // POP3: additional messages to delete without reading them
	Keep      Keep // IMAP: default KeepNothing

	Groups   map[string]string // group label by user address; gaps and the timeline are also reported per group
	Only     []string          // restricts the run to users with these group labels; nil means all users
	Timeline func(Moment)      // if set, called from one goroutine with each second's results; also enables Result.Timeline

	PID     int           // if set, the server process whose resource usage is measured, including its children
	Verify  string        // if set, the pop3, pop3s, imap or imaps://host:port URL at which to check that the messages arrived
	Wait    time.Duration // how long Verify waits for messages still in the server's queue
	Ceiling time.Duration // if set, how long to measure the generator's maximum rate before the run

	Pace func(context.Context) error // if set, called before each closed-loop operation; may block until ctx ends; an error stops the worker

	Progress      func(Progress) // if set, called periodically from one goroutine
	ProgressEvery time.Duration  // default 1s
}

// Progress is a progress report for a run.
type Progress struct {
	Phase   string // "ceiling", "load" or "verify"
	Elapsed time.Duration
	Whole   time.Duration // expected duration of the phase; 0 if unknown
	Done    int64
	Failed  int64
	Rate    float64 // operations completed per second since the last report
}

const (
	maxConns   = 100_000
	maxUsers   = 10_000_000
	maxSize    = 1 << 30
	maxRate    = 1_000_000
	queueLimit = 1 << 16 // operations waiting for a worker
)

// verb matches the printf verb in a pattern, such as %05d. Padding with spaces is not allowed.
var verb = regexp.MustCompile(`%(0[1-9])?d`)

// withDefaults returns a copy of c with defaults applied, or an error of Kind Invalid.
func (c Config) withDefaults() (Config, error) {
	c.TLS = cmp.Or(c.TLS, None)
	c.Keep = cmp.Or(c.Keep, KeepNothing)
	if c.Rate > 0 {
		c.Conns = cmp.Or(c.Conns, 1000)
	}
	c.Conns = cmp.Or(c.Conns, 64)
	c.Timeout = cmp.Or(c.Timeout, time.Minute)
	c.Users = cmp.Or(c.Users, 1)
	c.UserPattern = cmp.Or(c.UserPattern, "user%05d@example.org")
	c.From = cmp.Or(c.From, "bench@example.net")
	c.Size = cmp.Or(c.Size, 8<<10)
	c.Retrieve = cmp.Or(c.Retrieve, 4)
	c.Envelopes = cmp.Or(c.Envelopes, 20)
	c.ProgressEvery = cmp.Or(c.ProgressEvery, time.Second)
	if c.Progress == nil {
		c.Progress = func(Progress) {}
	}
	return c, c.validate()
}

func (c *Config) validate() error {
	for _, check := range []struct {
		bad  bool
		text string
	}{
		{c.Protocol != SMTP && c.Protocol != LMTP && c.Protocol != POP3 && c.Protocol != IMAP, "the protocol must be smtp, lmtp, pop3 or imap"},
		{c.TLS != None && c.TLS != StartTLS && c.TLS != Implicit, "TLS must be none, starttls or implicit"},
		{c.Keep != KeepNothing && c.Keep != KeepLogin && c.Keep != KeepMailbox, "keep must be nothing, login or mailbox"},
		{c.Addr == "", "a server address is required: host:port or unix:/path"},
		{slices.Contains(c.addrs(), ""), "an address in the list is empty"},
		{c.Duration <= 0 && c.Count <= 0, "a duration or a count is required"},
		{c.Duration < 0 || c.Count < 0 || c.Timeout < 0 || c.Wait < 0, "durations and counts cannot be negative"},
		{c.Conns < 1 || c.Conns > maxConns, "connections must be between 1 and 100,000"},
		{!(c.Rate >= 0 && c.Rate <= maxRate), "rate must be between 0 and 1,000,000 per second"},
		{c.Users < 1 || c.Users > maxUsers, "users must be between 1 and 10,000,000"},
		{c.Size < 1 || c.Size > maxSize, "size must be between 1 byte and 1 GiB"},
		{c.Auth && c.Protocol != SMTP, "--auth is only supported for smtp"},
		{c.PerSession < 0, "messages per connection cannot be negative"},
		{c.Verify != "" && c.Protocol != SMTP && c.Protocol != LMTP, "--verify is only supported for smtp and lmtp"},
		{!patternOK(c.UserPattern, c.Users > 1), "the user pattern needs one %d, such as user%05d@example.org, and no spaces"},
		{!patternOK(c.Password, false), "the password must be plain text, with at most one %d"},
		{!patternOK(c.From, false) || verb.MatchString(c.From), "the sender must be a single address"},
	} {
		if check.bad {
			return covey.Errorf(covey.Invalid, "%s", check.text)
		}
	}
	if c.Verify != "" {
		if _, err := parseVerifyURL(c.Verify); err != nil {
			return err
		}
	}
	return c.checkGroups()
}

func (c *Config) addrs() []string { return strings.Split(c.Addr, ",") }

// patternOK reports whether s is safe to use in a protocol command after its %d is expanded. If the
// numbered argument is true, s must contain a %d.
func patternOK(s string, numbered bool) bool {
	n := len(verb.FindAllString(s, -1))
	return n == strings.Count(s, "%") && n <= 1 && (n == 1 || !numbered) &&
		!strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '<' || r == '>' })
}

// Run runs the benchmark and blocks until the last operation has ended. When ctx ends, no new
// operations start, those in flight get two seconds to finish, and the Result covers what was
// completed. Run returns an error if cfg is invalid (Kind Invalid) or the process cfg.PID cannot be
// read. Server failures are reported in the Result.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	res := &Result{Protocol: cfg.Protocol, Addr: cfg.Addr, Conns: cfg.Conns, OpenRate: cfg.Rate}
	if cfg.Ceiling > 0 {
		if res.Ceiling, err = measureCeiling(ctx, cfg); err != nil {
			return nil, err
		}
	}
	var sent *ledger
	if cfg.Verify != "" {
		sent = newLedger(cfg.Users)
	}
	run := newRunID()
	t := trial{cfg: cfg, phase: "load", rec: newRecorder(sent, newTimeline(cfg)), open: sessionFactory(cfg, run)}
	if err := t.measure(ctx, res); err != nil {
		return nil, err
	}
	if sent != nil {
		// Verify even if the run was interrupted.
		res.Verify = verify(context.WithoutCancel(ctx), cfg, run, sent)
	}
	return res, nil
}

// sessionFactory returns a function that creates a worker's session.
func sessionFactory(cfg Config, run string) func(worker int) session {
	users := newUsers(cfg)
	switch cfg.Protocol {
	case POP3:
		return func(worker int) session { return &pop3Session{cfg: cfg, users: users, to: newTarget(cfg, worker)} }
	case IMAP:
		return func(worker int) session { return &imapSession{cfg: cfg, users: users, to: newTarget(cfg, worker)} }
	}
	text := newTemplate(cfg.Seed)
	return func(worker int) session {
		return &smtpSession{cfg: cfg, users: users, to: newTarget(cfg, worker), compose: newComposer(cfg, text, run, worker)}
	}
}

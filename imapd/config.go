package imapd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/relay"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
)

// Logons authenticates clients. *logon.Service implements it. Its methods must be safe for
// concurrent use, and are responsible for delaying failed attempts.
type Logons interface {
	// Mechanisms returns the names of the SASL mechanisms to offer.
	Mechanisms(c logon.Conn) []string

	// SASL returns the server side of a mechanism. On success, done is called once, before the last
	// call to Next returns.
	SASL(ctx context.Context, c logon.Conn, mech string, done func(directory.Account)) (sasl.Server, error)

	// Password verifies a username and password. It returns covey.Denied for any wrong credentials,
	// and covey.Limit after too many failures, in which case the connection is closed.
	Password(ctx context.Context, c logon.Conn, user, password string) (directory.Account, error)

	// Allowed returns covey.Denied once a logged-in account has been removed or disabled. It is
	// called before each command and must not block.
	Allowed(ctx context.Context, a directory.Account) error
}

// Mailboxes opens accounts. *mailbox.Service implements it.
type Mailboxes interface {
	Account(id covey.AccountID, shard covey.ShardID, quota int64) *mailbox.Account
}

// Config configures a Server. Logons and Mailboxes are required.
type Config struct {
	Logons    Logons
	Mailboxes Mailboxes
	Homes     relay.Router   // finds the node that runs a session; nil runs all sessions locally
	Register  logon.Register // records the sessions that log in through this Server; may be nil

	// Alike reports whether all nodes offer the same capabilities, which is false during some
	// upgrades. A nil function is treated as true.
	Alike func() bool

	// Latest reports whether all nodes support the capabilities that are new in this release. Those
	// are advertised only once it returns true. A nil function is treated as true.
	Latest func() bool

	// Era returns a number that changes whenever the shards' counters go back, as in a restore. It is
	// part of every object ID (RFC 8474), unless it is 0. A nil function is treated as 0.
	Era func() uint64

	// NearLimit is called for each login to an account that has used three quarters of PerUser. It
	// should have Probe called on every node, and must not block. If nil, only this Server probes.
	NearLimit func(covey.AccountID)

	// Zone is the time zone for SEARCH dates and INTERNALDATE. The default is the host's zone.
	Zone *time.Location

	Hostname string      // shown in the greeting, if set
	TLS      *tls.Config // for STARTTLS, which is not offered if this is nil

	// ClearText specifies which clients may log in without TLS.
	ClearText logon.ClearText

	AppendLimit int64 // message size limit in bytes; default 50 MiB, at most 4 GiB
	PerUser     int   // concurrent sessions per account; default 50

	LoginTime  time.Duration // timeout from greeting to login; default 3 minutes
	IdleTime   time.Duration // timeout between commands and in IDLE; default 31 minutes (RFC 3501 section 5.4 requires 30)
	ReadTime   time.Duration // timeout for the rest of a command, and for each read of a message; default 1 minute
	WriteTime  time.Duration // timeout for writing each 16 KiB; default 5 minutes
	SearchTime time.Duration // time limit for one SEARCH, or 4 times this if waits are included; default 10 minutes

	// ProgressTime is the interval between progress reports during a SEARCH. The default is 10
	// seconds.
	ProgressTime time.Duration

	// Memory is the budget for commands that read large messages, search or sort. Nil means no
	// limit.
	Memory *memory.Budget

	// Searches is the node's search limiter, shared with webmail. If nil, the server creates its own.
	Searches *search.Limiter

	Logger  *slog.Logger // nil discards logs
	Metrics *Metrics     // nil uses unregistered metrics
}

func (cfg Config) withDefaults() (Config, error) {
	if cfg.Logons == nil || cfg.Mailboxes == nil {
		return cfg, errors.New("imapd: Logons and Mailboxes are required")
	}
	if cfg.AppendLimit < 0 || cfg.AppendLimit > math.MaxUint32 || cfg.PerUser < 0 {
		return cfg, errors.New("imapd: AppendLimit or PerUser out of range")
	}
	cfg.AppendLimit = cmp.Or(cfg.AppendLimit, 50<<20)
	cfg.PerUser = cmp.Or(cfg.PerUser, 50)
	for _, t := range []struct {
		value    *time.Duration
		fallback time.Duration
	}{
		{&cfg.LoginTime, 3 * time.Minute}, {&cfg.IdleTime, 31 * time.Minute}, {&cfg.ReadTime, time.Minute},
		{&cfg.WriteTime, 5 * time.Minute}, {&cfg.SearchTime, 10 * time.Minute}, {&cfg.ProgressTime, 10 * time.Second},
	} {
		if *t.value < 0 {
			return cfg, errors.New("imapd: negative timeout")
		}
		*t.value = cmp.Or(*t.value, t.fallback)
	}
	if cfg.Register == nil {
		cfg.Register = logon.NoRegister{}
	}
	if cfg.Alike == nil {
		cfg.Alike = func() bool { return true }
	}
	if cfg.Latest == nil {
		cfg.Latest = func() bool { return true }
	}
	if cfg.Era == nil {
		cfg.Era = func() uint64 { return 0 }
	}
	if cfg.Searches == nil {
		cfg.Searches = search.NewLimiter(0)
	}
	cfg.Zone = cmp.Or(cfg.Zone, time.Local)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Metrics = cmp.Or(cfg.Metrics, NewMetrics())
	return cfg, nil
}

// Metrics holds a Server's Prometheus metrics.
type Metrics struct {
	Sessions prometheus.Gauge       // currently logged in
	Logins   *prometheus.CounterVec // by result
	Commands *prometheus.CounterVec // by name
	Refused  *prometheus.CounterVec // rejected commands and sessions, by reason
}

// NewMetrics returns new, unregistered metrics.
func NewMetrics() *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "covey", Subsystem: "imap", Name: name, Help: help}, labels)
	}
	return &Metrics{
		Sessions: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "covey", Subsystem: "imap", Name: "sessions", Help: "Authenticated IMAP sessions.",
		}),
		Logins:   counter("logins_total", "Login attempts, by result.", "result"),
		Commands: counter("commands_total", "Commands after login, by name.", "command"),
		Refused:  counter("refused_total", "Rejected commands and sessions, by reason.", "reason"),
	}
}

// Collectors returns the metrics for registration.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.Sessions, m.Logins, m.Commands, m.Refused}
}

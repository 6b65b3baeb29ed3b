// Package history records the login history of one node: each account's open sessions, past logins
// and failed attempts.
//
// Open sessions are kept in memory. Past logins and failures are stored in a separate database,
// logons.db, rather than in the mail log (node/maillog). Some mail clients log in every minute, and
// their entries would push out both mail records and the one unusual login that an administrator is
// looking for. Instead, logins with the same protocol and IP address (or IPv6 /64) share one row
// with a first time, a last time and a count. An append-only log could not do that, and would have
// to be read in full to find one account.
//
// Logins never wait for the disk. Changes are merged in memory and written once a minute, so a
// crash loses up to a minute of history. The database holds at most 100 login rows and 100 failure
// rows per account, and 1,000,000 rows in total. The oldest rows are evicted first, and rows expire
// after 30 days. The database may be deleted while the node is stopped.
package history

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/job"
)

const (
	maxPending    = 32_768 // rows waiting to be written
	flushInterval = time.Minute
	retention     = 30 * 24 * time.Hour
	sweepInterval = 24 * time.Hour
	maxDetail     = 200 // bytes
)

// A Client describes how and from where a user logs in.
type Client struct {
	Protocol    string     `json:"protocol"` // imap, pop3, managesieve, submission, dav or web
	Remote      netip.Addr `json:"remote"`   // invalid for a Unix socket
	TLS         bool       `json:"tls"`
	AppPassword string     `json:"appPassword,omitempty"` // name of the app password; empty for the main password

	// A login to a shared mailbox is recorded for both accounts.
	Delegate string `json:"delegate,omitempty"` // in the mailbox's history: who logged in
	Mailbox  string `json:"mailbox,omitempty"`  // in the delegate's history: the mailbox
}

// A Logon describes one open session, or summarizes similar logins or failures from one network.
type Logon struct {
	Client            // Remote is the latest address
	First   time.Time `json:"first"`         // start of the session, or time of the first login or failure
	Last    time.Time `json:"last,omitzero"` // last activity; zero for an open session
	Times   int       `json:"times"`
	Reason  string    `json:"reason,omitempty"`  // set for failures
	Session uint64    `json:"session,omitempty"` // an open session's number on its node
}

// Logons is an account's login history. Each list is sorted newest first. Nodes exchange it as
// JSON.
type Logons struct {
	Open   []Logon `json:"open"`
	Past   []Logon `json:"past"`
	Failed []Logon `json:"failed"`
	More   bool    `json:"more"` // a list was truncated at the limit
}

// Config configures a Log.
type Config struct {
	Path    string       // database file; its directory must exist
	FS      durable.FS   // the file system that holds Path
	VFS     string       // SQLite's name for FS; empty for the operating system's
	Room    func() error // optional disk space check; nothing is written while it returns an error
	Logger  *slog.Logger // nil discards logs
	Now     func() time.Time
	PerKind int // maximum rows per account, for logins and for failures separately; default 100
	Rows    int // maximum rows in total; default 1,000,000
}

func (c *Config) setDefaults() {
	if c.Room == nil {
		c.Room = func() error { return nil }
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Now == nil {
		c.Now = time.Now
	}
	c.PerKind = cmp.Or(c.PerKind, 100)
	c.Rows = cmp.Or(c.Rows, 1_000_000)
}

// A Log is a node's login history. It is safe for concurrent use. A nil Log records nothing.
type Log struct {
	cfg     Config
	full    chan struct{} // requests an early flush
	dropped prometheus.Counter

	// dbMu guards db, swept and failing. Lock order: dbMu, then mu.
	dbMu    sync.Mutex
	db      *database // nil until opened
	swept   time.Time // when old rows were last removed
	failing bool      // the last write failed

	mu      sync.Mutex // guards the fields below; never held during disk I/O
	pending map[row]*change
	open    map[covey.AccountID][]*session
}

// A row is the key under which logins are merged.
type row struct {
	account  covey.AccountID
	failed   bool
	protocol string
	tls      bool
	place    netip.Prefix
	detail   string // the reason for a failure, or the result of Client.detail for a login
}

// A change holds the values of a row, or an update to be merged into them. Times are in Unix
// milliseconds.
type change struct {
	remote      netip.Addr
	first, last int64
	ended       int64 // when the latest session ended; 0 if no session has ended
	times       int64
}

func (c *change) add(d change) {
	c.first, c.last, c.ended = min(c.first, d.first), max(c.last, d.last), max(c.ended, d.ended)
	c.times += d.times
	c.remote = d.remote
}

type session struct {
	number uint64
	row    row
	remote netip.Addr
	since  time.Time
}

// New returns a Log. It does no I/O.
func New(cfg Config) *Log {
	cfg.setDefaults()
	return &Log{
		cfg: cfg, full: make(chan struct{}, 1), pending: make(map[row]*change), open: make(map[covey.AccountID][]*session),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_logon_forgotten_total", Help: "Logins and failed attempts dropped from the login history because the disk was full or slow.",
		}),
	}
}

// Collectors returns the Log's metrics for the caller to register.
func (l *Log) Collectors() []prometheus.Collector { return []prometheus.Collector{l.dropped} }

// Place returns the network by which logins from an IP address are grouped: the address itself for
// IPv4, or its /64 (one site or phone) for IPv6. The result is invalid if the address is invalid.
func Place(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	bits := a.BitLen()
	if a.Is6() {
		bits = 64
	}
	p, err := a.Prefix(bits)
	if err != nil {
		return netip.Prefix{}
	}
	return p
}

// LoggedIn records a successful login. If the login opens a session, call Begin next.
func (l *Log) LoggedIn(id covey.AccountID, c Client) {
	if l != nil {
		now := l.cfg.Now().UnixMilli()
		l.record(rowOf(id, c), change{remote: c.Remote, first: now, last: now, times: 1})
	}
}

// Failed records a rejected login attempt and the reason.
func (l *Log) Failed(id covey.AccountID, c Client, reason string) {
	if l != nil {
		now := l.cfg.Now().UnixMilli()
		r := rowOf(id, c)
		r.failed, r.detail = true, reason[:min(len(reason), maxDetail)]
		l.record(r, change{remote: c.Remote, first: now, last: now, times: 1})
	}
}

// Begin records an open session, after LoggedIn. The number identifies the session on this node.
// The caller must call the returned function once when the session ends.
func (l *Log) Begin(id covey.AccountID, c Client, number uint64) (ended func()) {
	if l == nil {
		return func() {}
	}
	s := &session{number, rowOf(id, c), c.Remote, l.cfg.Now()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[id] = append(l.open[id], s)
	return func() { l.end(s) }
}

// IsOpen reports whether a session of an account is open.
func (l *Log) IsOpen(id covey.AccountID, number uint64) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.open[id], func(s *session) bool { return s.number == number })
}

// Online returns the accounts that have sessions on this node, in no particular order.
func (l *Log) Online() []covey.AccountID {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.open))
}

func (l *Log) end(s *session) {
	since, now := s.since.UnixMilli(), l.cfg.Now().UnixMilli()
	l.record(s.row, change{remote: s.remote, first: since, last: since, ended: now})
	l.mu.Lock()
	defer l.mu.Unlock()
	id := s.row.account
	left := slices.DeleteFunc(l.open[id], func(o *session) bool { return o == s })
	if l.open[id] = left; len(left) == 0 {
		delete(l.open, id)
	}
}

func rowOf(id covey.AccountID, c Client) row {
	return row{account: id, protocol: c.Protocol, tls: c.TLS, place: Place(c.Remote), detail: c.detail()}
}

// detailSeparator is a control character, so it occurs neither in addresses nor in the names of app
// passwords.
const detailSeparator = "\x1f"

// detail returns the app password's name, followed by Delegate and Mailbox if either is set.
func (c Client) detail() string {
	if c.Delegate == "" && c.Mailbox == "" {
		return c.AppPassword
	}
	return c.AppPassword + detailSeparator + c.Delegate + detailSeparator + c.Mailbox
}

// record queues a change for the next flush.
func (l *Log) record(r row, c change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if w := l.pending[r]; w != nil {
		w.add(c)
		return
	}
	if len(l.pending) >= maxPending {
		l.dropped.Inc()
		return
	}
	l.pending[r] = &c
	if len(l.pending) == maxPending/2 {
		select {
		case l.full <- struct{}{}:
		default:
		}
	}
}

// Run periodically flushes changes to disk until ctx is done.
func (l *Log) Run(ctx context.Context) {
	tick := time.NewTicker(flushInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-l.full:
		}
		job.Do(ctx, func() { job.Fail(ctx, l.flush()) })
	}
}

// Close flushes pending changes and closes the database.
func (l *Log) Close() {
	if l == nil {
		return
	}
	l.flush()
	l.dbMu.Lock()
	defer l.dbMu.Unlock()
	if l.db != nil {
		_ = l.db.close() // the history is best effort
		l.db = nil
	}
}

// flush writes the pending changes, unless the disk is full.
func (l *Log) flush() error {
	l.dbMu.Lock()
	defer l.dbMu.Unlock()
	if l.cfg.Room() != nil {
		return nil
	}
	l.mu.Lock()
	changes := l.pending
	if len(changes) > 0 {
		l.pending = make(map[row]*change)
	}
	l.mu.Unlock()
	if len(changes) == 0 {
		return nil
	}
	err := l.withDB(func(db *database) error {
		if err := db.write(changes); err != nil {
			return err
		}
		return l.sweep(db)
	})
	if err != nil {
		l.dropped.Add(float64(len(changes)))
	}
	if err != nil && !l.failing {
		l.cfg.Logger.Warn("cannot write login history; entries are being dropped", "path", l.cfg.Path, "err", err)
	}
	l.failing = err != nil
	return err
}

// withDB calls f with the database, opening it if necessary. After an error it closes the database,
// and the next call reopens it. The caller must hold dbMu.
func (l *Log) withDB(f func(*database) error) (err error) {
	if l.db == nil {
		if l.db, err = openDatabase(&l.cfg); err != nil {
			l.db = nil
			return err
		}
		l.swept = time.Time{}
	}
	if err = f(l.db); err != nil {
		err = errors.Join(err, l.db.abandon())
		l.db = nil
	}
	return err
}

// sweep deletes expired rows once a day, and the oldest rows whenever the database exceeds its size
// limit.
func (l *Log) sweep(db *database) error {
	now := l.cfg.Now()
	if now.Sub(l.swept) >= sweepInterval {
		if err := db.removeBefore(now.Add(-retention).UnixMilli()); err != nil {
			return err
		}
		l.swept = now
	}
	if db.rows <= l.cfg.Rows {
		return nil
	}
	return db.removeOldest(db.rows - l.cfg.Rows*9/10)
}

// Of returns an account's login history, truncating each list to the given limit.
func (l *Log) Of(id covey.AccountID, limit int) (all Logons, err error) {
	l.dbMu.Lock()
	defer l.dbMu.Unlock()
	rows := make(map[row]change)
	err = l.withDB(func(db *database) error { return db.read(id, rows) })
	if err != nil {
		return all, err
	}
	sessions := l.mergePending(id, rows)
	open := make(map[row]int64)
	for _, s := range sessions {
		open[s.row]++
		all.Open = append(all.Open, Logon{Client: s.row.client(s.remote), First: s.since, Times: 1, Session: s.number})
	}
	for r, c := range rows {
		c.times -= open[r]
		switch logon := r.logon(c, open[r] > 0); {
		case r.failed:
			all.Failed = append(all.Failed, logon)
		case c.times > 0:
			all.Past = append(all.Past, logon)
		}
	}
	for _, list := range []*[]Logon{&all.Open, &all.Past, &all.Failed} {
		slices.SortFunc(*list, newestFirst)
		if len(*list) > limit {
			*list, all.More = (*list)[:limit], true
		}
	}
	return all, nil
}

// Knows reports whether this node has recorded a login to the account from this IP address or /64.
// Logins by delegates do not count.
func (l *Log) Knows(id covey.AccountID, remote netip.Addr) bool {
	if l == nil {
		return false
	}
	l.dbMu.Lock()
	defer l.dbMu.Unlock()
	rows := make(map[row]change)
	if err := l.withDB(func(db *database) error { return db.read(id, rows) }); err != nil {
		return false
	}
	l.mergePending(id, rows)
	place := Place(remote)
	for r := range rows {
		if !r.failed && r.place == place && r.client(remote).Delegate == "" {
			return true
		}
	}
	return false
}

// mergePending merges the account's unwritten changes into rows and returns its open sessions.
func (l *Log) mergePending(id covey.AccountID, rows map[row]change) []*session {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r, w := range l.pending {
		if r.account != id {
			continue
		}
		if c, ok := rows[r]; ok {
			c.add(*w)
			rows[r] = c
		} else {
			rows[r] = w.asNewRow()
		}
	}
	return slices.Clone(l.open[id])
}

// asNewRow returns c as the values of a new row. A change that records only the end of a session
// implies one login.
func (c change) asNewRow() change {
	c.times = max(c.times, 1)
	return c
}

func newestFirst(a, b Logon) int { return cmp.Or(b.Last.Compare(a.Last), b.First.Compare(a.First)) }

func (r row) client(remote netip.Addr) Client {
	c := Client{Protocol: r.protocol, Remote: remote, TLS: r.tls}
	if !r.failed {
		var shared string
		c.AppPassword, shared, _ = strings.Cut(r.detail, detailSeparator)
		c.Delegate, c.Mailbox, _ = strings.Cut(shared, detailSeparator)
	}
	return c
}

// logon converts a row to a Logon. If one of the row's sessions is still open, the latest login may
// belong to that session, so it is not used for Last.
func (r row) logon(c change, open bool) Logon {
	last := max(c.first, c.ended)
	if !open {
		last = max(last, c.last)
	}
	logon := Logon{Client: r.client(c.remote), First: time.UnixMilli(c.first), Last: time.UnixMilli(last), Times: int(c.times)}
	if r.failed {
		logon.Reason = r.detail
	}
	return logon
}

// Package spam is the built-in spam filter.
//
// What users do with their mail is stored as lessons in their accounts' records. Every node builds
// the same model from those lessons, and uses it to score incoming mail. See DESIGN.md.
package spam

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/mailbox"
)

// Directory is the part of *directory.Service that the filter uses.
type Directory interface {
	Cluster() (id covey.ClusterID, shards uint32)
	ByID(context.Context, covey.AccountID) (directory.Account, error)
	InShard(shard covey.ShardID, after covey.AccountID, limit int) ([]directory.Account, error)
}

// Config holds the dependencies of a Service. Those up to Call are required.
type Config struct {
	Directory Directory
	Shards    mailbox.Shards
	Mailboxes *mailbox.Service

	// Supported reports whether all nodes support storage.LessonRecord.
	Supported func() bool

	// Replicas returns the other nodes that have a replica of a shard, in the order in which to try
	// them. Call sends a request to the Serve method of one.
	Replicas func(covey.ShardID) []covey.NodeID
	Call     func(ctx context.Context, node covey.NodeID, request []byte) ([]byte, error)

	// Announce tells the other nodes that lessons have changed here, which makes them call Announced.
	// Announces reports whether all nodes do that. If it is nil or false, they are polled instead.
	Announce  func()
	Announces func() bool

	// Protects reports whether the cluster has directory.LevelProtection, which implicit lessons,
	// reputations and Seed need. If it is nil, they are not used and the next three are not needed.
	Protects  func() bool
	Autolearn func() bool            // whether read mail may be learned without being asked for
	Led       func() []covey.ShardID // the shards that this node leads

	// Correspondents records that an account has written to addresses.
	Correspondents func(context.Context, covey.AccountID, []covey.Address) error

	// Replaced is true if another filter scores mail. Seed then only records correspondents.
	Replaced bool

	Logger *slog.Logger
}

// A Service learns from users and scores mail. It implements inbound.Check.
type Service struct {
	cfg     Config
	log     *slog.Logger
	metrics metrics

	queueMu  sync.Mutex // guards backlogs and queued
	backlogs map[covey.AccountID]*backlog
	queued   int
	acted    chan struct{}

	seeding atomic.Int32 // calls of seed in progress, with which collect would compete

	catalogMu sync.Mutex // guards catalogs
	catalogs  map[covey.ShardID]*catalog
	changed   chan struct{}
	announced atomic.Bool // lessons have changed on another node since the last poll

	buildMu    sync.Mutex // serializes refresh, and guards complete
	complete   time.Time  // when all shards were last listed
	state      atomic.Pointer[state]
	built      chan struct{} // wakes runCollector after a build
	loaded     chan struct{} // closed after the first build, or after startupWait
	markLoaded func()
}

// startupWait limits how long after a start mail waits for the first model.
const startupWait = 3 * time.Second

// New returns a Service. The caller must run RunLearner and RunBuilder.
func New(cfg Config) *Service {
	s := &Service{
		cfg: cfg, log: cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("component", "spam"), metrics: newMetrics(),
		backlogs: make(map[covey.AccountID]*backlog), catalogs: make(map[covey.ShardID]*catalog),
		acted: make(chan struct{}, 1), changed: make(chan struct{}, 1), built: make(chan struct{}, 1), loaded: make(chan struct{}),
	}
	s.markLoaded = sync.OnceFunc(func() { close(s.loaded) })
	s.state.Store(new(state))
	return s
}

func (s *Service) protects() bool  { return s.cfg.Protects != nil && s.cfg.Protects() }
func (s *Service) automatic() bool { return s.protects() && s.cfg.Autolearn() }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Begin implements inbound.Check.
func (s *Service) Begin(_ context.Context, e *inbound.Envelope) inbound.Scan {
	select {
	case <-s.loaded:
		if !s.state.Load().Active {
			return nil
		}
	default:
	}
	return &scan{s: s, envelope: e}
}

type scan struct {
	s        *Service
	envelope *inbound.Envelope
	sample   Sample
	reserved int
	failed   bool // no memory; the message will be deferred
}

func (c *scan) Write(p []byte) {
	if need := min(len(c.sample.data)+len(p), maxSample); need > c.reserved && !c.failed {
		need = min(max(need, 2*c.reserved), maxSample)
		if c.failed = c.envelope.Reserve(int64(need-c.reserved)) != nil; !c.failed {
			c.sample.data, c.reserved = append(make([]byte, 0, need), c.sample.data...), need
		}
	}
	if !c.failed {
		c.sample.Write(p)
	}
}

func (c *scan) Finish(ctx context.Context, v *inbound.Verdict) error {
	select {
	case <-c.s.loaded:
	case <-ctx.Done():
	}
	st := c.s.state.Load()
	if st.model == nil || c.failed {
		return nil
	}
	sum := c.sample.parse()
	features := c.sample.features(sum, forScoring)
	score := st.model.Score(features)
	v.Content = inbound.Content{Source: inbound.ReasonFilter, Spam: score >= Threshold, Score: score}
	if !v.Content.Spam || !v.Authenticated {
		return nil
	}
	sender := senderOf(sum, v.DMARC.Domain)
	v.Content.Spam, v.Content.Detail = st.senders.judge(sender, score)
	if v.Content.Spam && !st.senders.reported(sender) && !st.model.hasEvidence(features, score) {
		v.Content.Spam = false
		v.Content.Detail = "authenticated sender, too little evidence"
	}
	return nil
}

package upkeep

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/node/internal/differing"
	"github.com/covey-mail/covey/replica"
)

const (
	period      = time.Hour
	checkTime   = time.Second
	rewriteTime = 10 * time.Second
)

// A testCluster has one shard, with a replica on every node. The test holds mu except while it lets time
// pass, so it can use all fields.
type testCluster struct {
	t     *testing.T
	mu    sync.Mutex
	nodes []*testNode

	shard            covey.ShardID
	leader           covey.NodeID
	voters, learners []covey.NodeID
	level            uint32
	size             int64
	marks            differing.Marks

	comparisons, transfers, calls int
}

// A testNode implements the dependencies of its Service.
type testNode struct {
	c       *testCluster
	id      covey.NodeID
	path    string
	service *Service
	stop    func()

	down, full, empty, oldLayout, differs, noDigest bool
	pageErr, checkErr, notReady                     error
	violations                                      []error
	generation                                      int
	onCheck                                         func()

	verified                            []time.Time
	finding                             error
	levelStored, rewriting, checksummed bool
	ledRewrite                          bool
}

func withCluster(t *testing.T, voters, learners int, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, shard: 1, leader: 1, level: feature.LevelRepair, size: maxSmall + 1, marks: differing.Marks{}}
		defer c.lock()()
		for i := range voters + learners {
			n := &testNode{c: c, id: covey.NodeID(i + 1), path: filepath.Join(t.TempDir(), "checks.json"), onCheck: func() {}}
			c.nodes = append(c.nodes, n)
			if i < voters {
				c.voters = append(c.voters, n.id)
			} else {
				c.learners = append(c.learners, n.id)
			}
			n.start(func(*Service, context.Context) {})
			defer func() { n.stop() }()
		}
		test(t, c)
	})
}

func (c *testCluster) lock() (unlock func()) {
	c.mu.Lock()
	return c.mu.Unlock
}

func (c *testCluster) unlocked(f func()) {
	c.mu.Unlock()
	defer c.mu.Lock()
	f()
}

func (c *testCluster) pass(d time.Duration) {
	c.unlocked(func() {
		<-time.After(d)
		synctest.Wait()
	})
}

func (c *testCluster) waitFor(what string, cond func() bool) {
	c.t.Helper()
	for began := time.Now(); !cond(); c.pass(checkTime / 2) {
		if time.Since(began) > 10*time.Minute {
			c.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (c *testCluster) start(job func(*Service, context.Context)) {
	for _, n := range c.nodes {
		n.start(job)
	}
}

func (n *testNode) start(job func(*Service, context.Context)) {
	c := n.c
	s := New(Config{
		Self: n.id, Databases: n, Host: n, Findings: n, Directory: c, Logger: slog.New(slog.DiscardHandler),
		FS: durable.OS(), Path: n.path, Period: period, Drain: 3 * time.Second,
		Ready:     func() error { return read(c, &n.notReady) },
		Connected: func(id covey.NodeID) bool { return !read(c, &c.nodes[id-1].down) },
		Fits:      func(int64) bool { return !read(c, &n.full) },
	})
	s.call = c.call
	s.compare = c.compare
	c.unlocked(s.load)
	n.service = s
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() { job(s, ctx) })
	n.stop = func() {
		cancel()
		c.unlocked(running.Wait)
	}
}

func read[T any](c *testCluster, field *T) T {
	defer c.lock()()
	return *field
}

func (n *testNode) report() (r Report) {
	n.c.unlocked(func() { r = n.service.Report() })
	return r
}

// wantWarning expects no warning if text is empty.
func (n *testNode) wantWarning(text string) {
	n.c.t.Helper()
	got := strings.Join(n.report().Warnings, "\n")
	if !strings.Contains(got, text) || text == "" && got != "" {
		n.c.t.Errorf("node %d warns %q, want %q", n.id, got, text)
	}
}

func (c *testCluster) call(ctx context.Context, node covey.NodeID, req request) (reply, error) {
	c.mu.Lock()
	c.calls++
	s := c.nodes[node-1].service
	c.mu.Unlock()
	ctxtime.Sleep(ctx, 20*time.Millisecond)
	return s.serve(ctx, req)
}

func (c *testCluster) compare(_ context.Context, id covey.ShardID) (admin.Comparison, error) {
	defer c.lock()()
	c.comparisons++
	result := admin.Comparison{Shard: id}
	for _, n := range c.nodes {
		r := admin.ComparedReplica{Node: n.id.String(), State: admin.ContentsOK}
		if n.down || n.noDigest {
			r.State = admin.ContentsNotCompared
		} else if n.differs {
			r.State, r.Differs, result.Differ = admin.ContentsDiffer, true, true
		}
		result.Replicas = append(result.Replicas, r)
	}
	c.marks.Update(result)
	return result, nil
}

func (c *testCluster) Level() uint32 { return read(c, &c.level) }

func (c *testCluster) Text(string) string {
	defer c.lock()()
	return c.marks.String()
}

func (n *testNode) Status() []replica.Status {
	defer n.c.lock()()
	g := replica.Status{Group: n.c.shard, Leader: n.c.leader, Voters: n.c.voters, Learners: n.c.learners}
	if !n.empty {
		g.Applied = 1
	}
	return []replica.Status{g}
}

func (n *testNode) TransferLeader(_ context.Context, _ covey.ShardID, to covey.NodeID) error {
	defer n.c.lock()()
	n.c.leader = to
	n.c.transfers++
	return nil
}

func (n *testNode) Checkpoint(_ context.Context, id covey.ShardID) error {
	defer n.c.lock()()
	n.levelStored = id == covey.DirectoryShard
	return nil
}

func (n *testNode) ReadIndex(context.Context, covey.ShardID) error { return nil }
func (n *testNode) Size(covey.ShardID) (int64, error)              { return read(n.c, &n.c.size), nil }
func (n *testNode) HasOldLayout(covey.ShardID) bool                { return read(n.c, &n.oldLayout) }
func (n *testNode) Checksummed(covey.ShardID) (bool, error)        { return read(n.c, &n.checksummed), nil }
func (n *testNode) Damaged(covey.ShardID) bool                     { return read(n.c, &n.finding) != nil }
func (n *testNode) Passed(id covey.ShardID, _ time.Time)           { n.Report(id, nil) }

func (n *testNode) Report(_ covey.ShardID, err error) {
	defer n.c.lock()()
	n.finding = err
}

func (n *testNode) Generation(covey.ShardID) contents.Generation {
	return contents.Generation{State: read(n.c, &n.generation)}
}

func (n *testNode) Verify(context.Context, covey.ShardID) error {
	defer n.c.lock()()
	n.verified = append(n.verified, time.Now())
	n.onCheck()
	return n.pageErr
}

func (n *testNode) Check(ctx context.Context, _ covey.ShardID) ([]error, error) {
	ctxtime.Sleep(ctx, checkTime)
	defer n.c.lock()()
	n.onCheck()
	return n.violations, n.checkErr
}

func (n *testNode) CheckThrottled(ctx context.Context, id covey.ShardID) ([]error, error) {
	return n.Check(ctx, id)
}

func (n *testNode) AddChecksums(ctx context.Context, _ covey.ShardID) error {
	c := n.c
	defer c.lock()()
	if slices.ContainsFunc(c.nodes, func(n *testNode) bool { return n.rewriting }) {
		c.t.Error("two replicas are rewritten concurrently")
	}
	if !n.levelStored {
		c.t.Error("the cluster level is not durable")
	}
	n.ledRewrite = n.ledRewrite || c.leader == n.id
	n.rewriting = true
	c.unlocked(func() { ctxtime.Sleep(ctx, rewriteTime) })
	n.rewriting = false
	n.checksummed = ctx.Err() == nil
	return ctx.Err()
}

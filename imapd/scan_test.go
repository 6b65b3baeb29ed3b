package imapd

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func TestScansTakeTurns(t *testing.T) {
	s := newScans()
	s.node = make(chan struct{}, 3)
	var inShard [2]atomic.Int32
	var inNode, turns atomic.Int32
	var wg sync.WaitGroup
	for i := range 20 {
		wg.Go(func() {
			shard := i % 2
			c := s.of(t.Context(), covey.ShardID(shard), time.Minute)
			if err := c.enter(); err != nil {
				t.Error(err)
			}
			for range 5 {
				if n, all := inShard[shard].Add(1), inNode.Add(1); n > shardScans || all > 3 {
					t.Errorf("%d scans of a shard at once, %d in all", n, all)
				}
				inShard[shard].Add(-1)
				inNode.Add(-1)
				turns.Add(1)
				c.since = c.since.Add(-scanTurn) // it was a long one
				if err := c.step(); err != nil {
					t.Error(err)
				}
			}
			c.end()
		})
	}
	wg.Wait()
	if turns.Load() != 100 || len(s.node)+len(s.shard(0))+len(s.shard(1)) != 0 {
		t.Errorf("%d turns; %d, %d and %d not given back", turns.Load(), len(s.node), len(s.shard(0)), len(s.shard(1)))
	}
}

func TestScanEnds(t *testing.T) {
	s := newScans()
	s.node = make(chan struct{}, 1)
	first := s.of(t.Context(), 1, time.Minute)
	if err := first.enter(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	waiting := make(chan error)
	go func() {
		c := s.of(ctx, 1, time.Minute)
		err := c.enter()
		c.end()
		waiting <- err
	}()
	cancel()
	if err := <-waiting; !errors.Is(err, context.Canceled) {
		t.Errorf("while it waited: %v", err)
	}
	first.limit = time.Nanosecond
	if err := first.step(); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("too much work: %v", err)
	}
	first.end()
	first.end()
	if len(s.node)+len(s.shard(1)) != 0 {
		t.Error("a turn was not given back")
	}
}

// While others search, a search waits and all else goes on.
func TestSearchWaitsAndFetchDoesNot(t *testing.T) {
	t.Parallel()
	r := start(t, nil)
	for range 3 {
		r.deliver(t, "alice", "INBOX", testMessage)
	}
	var others []*scan
	for range cap(r.server.scans.node) {
		c := r.server.scans.of(t.Context(), 99, time.Minute)
		if err := c.enter(); err != nil {
			t.Fatal(err)
		}
		others = append(others, c)
	}
	searching, gone, c := r.selected(t, "alice"), r.selected(t, "alice"), r.selected(t, "alice")
	searching.send("a SEARCH TEXT fox\r\n")
	gone.send("a SEARCH TEXT fox\r\n")
	waitFor(t, "two searches", func() bool { return len(r.server.scans.shard(1)) == 2 })
	if got := c.ok("FETCH 1:3 (FLAGS BODY.PEEK[TEXT])"); len(got) != 3 {
		t.Errorf("got %q", got)
	}
	if got := c.ok("SEARCH UID 1:2"); !contained(got, "* SEARCH 1 2") { // reads nothing
		t.Errorf("got %q", got)
	}
	if err := gone.conn.Close(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the end of one", func() bool { return len(r.server.scans.shard(1)) == 1 })
	for _, o := range others {
		o.end()
	}
	if got, _ := searching.until("a"); strings.Join(got, "\n") != "* SEARCH 1 2 3" {
		t.Errorf("got %q", got)
	}
}

// A client whose search takes long is told that it goes on.
func TestProgress(t *testing.T) {
	r := start(t, func(_ *rig, cfg *Config) { cfg.ProgressTime = time.Millisecond })
	r.deliver(t, "alice", "INBOX", testMessage)
	var others []*scan
	for range cap(r.server.scans.node) {
		c := r.server.scans.of(t.Context(), 99, time.Minute)
		if err := c.enter(); err != nil {
			t.Fatal(err)
		}
		others = append(others, c)
	}
	c := r.selected(t, "alice")
	c.send("a]b SEARCH TEXT fox\r\n")
	if got, want := c.line(), "* OK [INPROGRESS (NIL NIL NIL)] Still searching"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, o := range others {
		o.end()
	}
	if got, _ := c.until("a]b"); got[len(got)-1] != "* SEARCH 1" {
		t.Errorf("got %q", got)
	}

	conn := new(script)
	s := &session{server: r.server, tag: "a", output: output{w: conn, buffers: new(sync.Pool), patience: time.Minute}}
	s.ctx, s.cancel = context.WithCancel(t.Context())
	some := &scan{ctx: s.ctx, all: 10, left: 4}
	if err := s.tellProgress(some); err != nil {
		t.Error(err)
	}
	if got, want := conn.out.String(), "* OK [INPROGRESS (\"a\" 6 10)] Still searching\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s.broken = true
	if err := s.tellProgress(some); !errors.Is(err, context.Canceled) {
		t.Errorf("a client that has gone: %v", err)
	}
}

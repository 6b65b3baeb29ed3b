package imapd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
)

const (
	// shardScans is how many searches read one shard at a time. Each keeps
	// everybody else's commands waiting for the shard while it reads rows.
	shardScans = 2
	// scanTurn is how long a search goes on while others wait.
	scanTurn = 10 * time.Millisecond
	// scanWait is how many times Config.SearchTime a search takes at most, with the
	// time that others had.
	scanWait = 4
	// hangUpTime is what a search has to end when the peer has closed its side: it
	// may still want the answer, but mostly it is gone.
	hangUpTime = 2 * time.Second
)

// Scans are the searches that read messages. They take turns, so that they leave
// room for commands that are over at once: in each shard, and half the processors.
// The search that has waited longest is next.
type scans struct {
	node chan struct{} // as in shards, of all of them

	mu     sync.Mutex                      // guards shards
	shards map[covey.ShardID]chan struct{} // a token in it for each turn
}

func newScans() *scans {
	return &scans{
		node:   make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		shards: make(map[covey.ShardID]chan struct{}),
	}
}

func (s *scans) shard(id covey.ShardID) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shards[id] == nil {
		s.shards[id] = make(chan struct{}, shardScans)
	}
	return s.shards[id]
}

// A scan is one of them. It is for one goroutine.
type scan struct {
	ctx   context.Context
	turns [2]chan struct{} // always taken in this order, so that none waits in a circle
	limit time.Duration    // for all turns together
	spent time.Duration    // in the turns before
	since time.Time        // of this turn; zero: it is others' turn

	due     <-chan time.Time  // when report is to be called; nil: never
	report  func(*scan) error // tells the client that the scan goes on, or why it does not
	reports int               // how often it was called
	all     uint32            // messages to be looked at
	left    uint32            // of these; 0: how many they are is not known
}

// of returns a scan of a shard, which waits for its first turn in enter. It must be ended,
// also after an error.
func (s *scans) of(ctx context.Context, id covey.ShardID, limit time.Duration) *scan {
	return &scan{ctx: ctx, turns: [2]chan struct{}{s.shard(id), s.node}, limit: limit}
}

// enter waits for a turn. Reports are made before it, as the client may take its time to read
// them.
func (c *scan) enter() error {
	for {
		if due, err := c.take(); !due {
			return err
		}
		c.reports++
		if err := c.report(c); err != nil {
			return err
		}
	}
}

// take waits for a turn, or until a report is due.
func (c *scan) take() (due bool, err error) {
	select {
	case <-c.due:
		return true, nil
	default:
	}
	for i, turn := range c.turns {
		select {
		case turn <- struct{}{}:
			continue
		case <-c.due:
			due = true
		case <-c.ctx.Done():
			err = c.ctx.Err()
		}
		for _, had := range c.turns[:i] {
			<-had
		}
		return due, err
	}
	c.since = time.Now()
	return false, nil
}

// end lets others go on.
func (c *scan) end() {
	if c.since.IsZero() {
		return
	}
	c.spent += time.Since(c.since)
	c.since = time.Time{}
	for _, turn := range c.turns {
		<-turn
	}
}

// pause lets other searches have the turn while wait blocks.
func (c *scan) pause(wait func() error) error {
	c.end()
	if err := wait(); err != nil {
		return err
	}
	return c.enter()
}

// step is called before each piece of work, and may wait for the next turn. A
// scan that takes too long ends with context.DeadlineExceeded.
func (c *scan) step() error {
	// Who was woken when the shard became free would else find it taken again.
	runtime.Gosched()
	took := time.Since(c.since)
	switch {
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	case c.spent+took > c.limit:
		return context.DeadlineExceeded
	case took < scanTurn:
		return nil
	}
	c.end()
	return c.enter()
}

// scan does what reads messages, in its turns and within Config.SearchTime, not counted
// what it waits for others.
func (s *session) scan(do func(*scan) error) error {
	if !s.watched {
		defer s.watch(s.hungUp)()
	}
	limit := s.server.cfg.SearchTime
	ctx, cancel := context.WithTimeout(s.ctx, scanWait*limit)
	defer cancel()
	due := time.NewTicker(s.server.cfg.ProgressTime)
	defer due.Stop()
	c := s.server.scans.of(ctx, s.login.Account.Shard, limit)
	c.due, c.report = due.C, s.tellProgress
	defer c.end()
	err := c.enter()
	if err == nil {
		err = do(c)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		s.server.cfg.Metrics.Refused.WithLabelValues("search").Inc()
		return no(imap.ResponseCodeLimit, "Search takes too long")
	}
	return err
}

// tellProgress tells the client how far a search is, so that it waits for the answer (RFC 9585
// section 4). An error says that the answer would come too late.
func (s *session) tellProgress(c *scan) error {
	tag, state := "NIL", "NIL NIL"
	if s.tag != "" && !strings.Contains(s.tag, "]") {
		tag = `"` + s.tag + `"`
	}
	if c.left > 0 {
		state = fmt.Sprintf("%d %d", c.all-c.left, c.all)
	}
	s.line("* OK [INPROGRESS (%s %s)] Still searching", tag, state)
	s.write()
	switch {
	case s.broken: // nobody waits
		s.cancel()
		return c.ctx.Err()
	case s.isStopping():
		return no(imap.ResponseCodeUnavailable, "The session ends before the search does")
	}
	return nil
}

// hungUp ends the session soon if the peer has closed its side while a search goes on.
func (s *session) hungUp(err error) {
	var timeout net.Error
	if err != nil && (!errors.As(err, &timeout) || !timeout.Timeout()) {
		time.AfterFunc(hangUpTime, s.cancel)
	}
}

// A scannedReader makes a search of a large message take turns, and end in time.
type scannedReader struct {
	scan *scan
	r    io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (s *scannedReader) ReadAt(p []byte, off int64) (int, error) {
	if err := s.scan.step(); err != nil {
		return 0, err
	}
	return s.r.ReadAt(p, off)
}

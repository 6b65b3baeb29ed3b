package imapd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey/mailbox/search"
)

const (
	// scanWait is how many times Config.SearchTime a search takes at most, with the
	// time that others had.
	scanWait = 4
	// hangUpTime is what a search has to end when the peer has closed its side: it
	// may still want the answer, but mostly it is gone.
	hangUpTime = 2 * time.Second
)

// A scan is a running SEARCH, SORT or THREAD: its slot in the node's search limiter, and its progress.
type scan struct {
	*search.Slot
	reports   int    // progress reports sent so far
	total     uint32 // messages to examine
	remaining uint32 // 0 if unknown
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
	c := &scan{Slot: s.server.cfg.Searches.Slot(ctx, s.login.Account.Shard)}
	c.Limit, c.Tick, c.Progress = limit, due.C, func() error { return s.tellProgress(c) }
	defer c.Release()
	err := c.Acquire()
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
	c.reports++
	tag, state := "NIL", "NIL NIL"
	if s.tag != "" && !strings.Contains(s.tag, "]") {
		tag = `"` + s.tag + `"`
	}
	if c.remaining > 0 {
		state = fmt.Sprintf("%d %d", c.total-c.remaining, c.total)
	}
	s.line("* OK [INPROGRESS (%s %s)] Still searching", tag, state)
	s.write()
	switch {
	case s.broken: // nobody waits
		s.cancel()
		return c.Context().Err()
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

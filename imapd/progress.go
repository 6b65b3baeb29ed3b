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
	// searchDeadlineFactor is the limit on a search's total duration, as a multiple of
	// Config.SearchTime. The total includes time spent waiting for other searches.
	searchDeadlineFactor = 4
	// hangUpTimeout is how long a search may continue after the client closes its side of the
	// connection. Such a client may still be waiting for the result, but usually it is gone.
	hangUpTimeout = 2 * time.Second
)

// A runningSearch is a running SEARCH, SORT or THREAD: its slot in the node's search limiter, and its progress.
type runningSearch struct {
	*search.Slot
	reports   int    // progress reports sent so far
	total     uint32 // messages to examine
	remaining uint32 // 0 if unknown
}

// withSearchSlot acquires a search slot and calls the given function. The search may run for at most
// Config.SearchTime, not counting time spent waiting.
func (s *session) withSearchSlot(do func(*runningSearch) error) error {
	if !s.watched {
		defer s.watch(s.onHangUp)()
	}
	limit := s.server.cfg.SearchTime
	ctx, cancel := context.WithTimeout(s.ctx, searchDeadlineFactor*limit)
	defer cancel()
	due := time.NewTicker(s.server.cfg.ProgressTime)
	defer due.Stop()
	c := &runningSearch{Slot: s.server.cfg.Searches.Slot(ctx, s.login.Account.Shard)}
	c.Limit, c.Tick, c.Progress = limit, due.C, func() error { return s.writeProgress(c) }
	defer c.Release()
	err := c.Acquire()
	if err == nil {
		err = do(c)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		s.server.cfg.Metrics.Refused.WithLabelValues("search").Inc()
		return no(imap.ResponseCodeLimit, "Search timed out")
	}
	return err
}

// writeProgress sends an INPROGRESS response so that the client keeps waiting (RFC 9585 section 4).
// It returns an error if the search should be abandoned.
func (s *session) writeProgress(c *runningSearch) error {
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
	case s.broken: // the client has disconnected
		s.cancel()
		return c.Context().Err()
	case s.isStopping():
		return no(imap.ResponseCodeUnavailable, "Search aborted: session is closing")
	}
	return nil
}

// onHangUp schedules the end of the session if the client closes its side of the connection during
// a search.
func (s *session) onHangUp(err error) {
	var timeout net.Error
	if err != nil && (!errors.As(err, &timeout) || !timeout.Timeout()) {
		time.AfterFunc(hangUpTimeout, s.cancel)
	}
}

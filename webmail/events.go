package webmail

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

const (
	streamLifetime      = 4 * time.Minute  // a stream's life. The browser opens the next before package serve ends a silent connection
	streamLifetimeHTTP2 = time.Hour        // the same over HTTP/2, where a browser answers to pings: each new stream has its page look at the mail
	heartbeatInterval   = 20 * time.Second // so often something is sent, for proxies to keep the connection
	streamWriteTimeout  = 10 * time.Second // for a browser to take that
	maxRetryDelay       = 2 * time.Second  // before the mail of a stream is looked for again

	maxStreams        = 5000 // of a node
	maxAccountStreams = 20   // of an account: one for each browser, if it can share one among its tabs
)

// An event is what a page is told. It has no content: the page asks for what has changed, so
// nothing queues up, and nothing is told twice.
type event byte

const (
	eventChanged      event = 'n' // look at the mail again
	eventHeartbeat    event = 'b' // nothing new
	eventSessionEnded event = 'o' // the session is over
	eventOverLimit    event = 'f' // there are too many streams: look at the mail, and ask again in a minute
)

// eventTexts are events as text/event-stream has them.
var eventTexts = map[event]string{eventChanged: "retry: 1000\ndata: news\n\n", eventHeartbeat: ":\n\n", eventSessionEnded: "data: over\n\n", eventOverLimit: "retry: 60000\ndata: news\n\n"}

// A stream is the answer to a page that wants to hear of changes.
type stream struct {
	w        http.ResponseWriter
	ctl      *http.ResponseController
	lastSent time.Time // when something was sent
	err      error     // the page is gone
}

func newStream(w http.ResponseWriter) *stream {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no") // nginx would keep events to itself
	return &stream{w: w, ctl: http.NewResponseController(w)}
}

// send sends an event.
func (s *stream) send(e event) error {
	s.lastSent = time.Now()
	s.err = s.ctl.SetWriteDeadline(s.lastSent.Add(streamWriteTimeout))
	if s.err == nil {
		_, s.err = io.WriteString(s.w, eventTexts[e])
	}
	if s.err == nil {
		s.err = s.ctl.Flush()
	}
	if s.err == nil { // HTTP/2 ends a stream at its deadline, also if nothing waits to be written
		s.err = s.ctl.SetWriteDeadline(time.Time{})
	}
	return s.err
}

// serveEvents tells a page when to look at the mail again. It holds no turn of the account. When the
// mail moves to another node, the stream stays, and what may have been missed is told.
func (s *Server) serveEvents(w http.ResponseWriter, r *http.Request) {
	t, ok := tokenOf(r)
	if ok && !s.streams.acquire(t.account) {
		s.metrics.Refused.Inc()
		_ = newStream(w).send(eventOverLimit) // with an error, the page would not look at all
		return
	}
	out := newStream(w)
	if !ok || s.streamEvents(r, t, out) {
		_ = out.send(eventSessionEnded) // or the page is gone
	}
}

// lifetimeOf returns how long the stream lasts that a request begins.
func lifetimeOf(r *http.Request) time.Duration {
	if r.ProtoMajor == 2 {
		return streamLifetimeHTTP2
	}
	return streamLifetime
}

// streamEvents tells a page of changes until its time is over or the page is gone, and reports whether the
// session has ended before. By then its place is free: anybody can name an account, and read slowly.
//
// Thousands of pages rest in it. With 3 KiB on the stack each has one of 8 KiB, with 4 one of 16: what is
// done now and then has functions of its own.
func (s *Server) streamEvents(r *http.Request, t token, out *stream) (over bool) {
	defer s.streams.release(t.account)
	s.metrics.Streams.Inc()
	defer s.metrics.Streams.Dec()
	ctx, cancel := context.WithTimeout(r.Context(), lifetimeOf(r))
	defer cancel()
	defer context.AfterFunc(s.streamCtx, cancel)()
	l, pause := subscriber{s.client(r), t}, retryDelay
	for {
		err := s.subscribe(ctx, l, func(e event) error {
			pause = retryDelay
			return out.send(e)
		})
		switch {
		case errors.Is(err, errSessionEnded):
			return true
		case ctx.Err() != nil, out.err != nil:
			return false
		}
		if !s.waitToRetry(ctx, t.account, out, err, pause) {
			return false
		}
		pause = min(2*pause, maxRetryDelay)
	}
}

// waitToRetry waits before the mail of a stream is looked for again, and reports whether the page is still there.
func (s *Server) waitToRetry(ctx context.Context, id covey.AccountID, out *stream, why error, pause time.Duration) bool {
	s.log.Debug("stream looks for the mail", "account", id, "err", why)
	if time.Since(out.lastSent) >= heartbeatInterval && out.send(fallbackEvent(why)) != nil {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}

// fallbackEvent returns what a page is told now and then while nobody tells of changes, for a reason. If the
// node that has the mail is there, but has too many streams, the page is to look by itself.
func fallbackEvent(err error) event {
	if errors.Is(err, errNotLeader) {
		return eventChanged
	}
	return eventHeartbeat
}

// subscribe follows an account on the node that leads its shard, and returns when that is over.
func (s *Server) subscribe(ctx context.Context, l subscriber, tell func(event) error) error {
	a, err := s.cfg.Directory.ByID(ctx, l.account)
	if errors.Is(err, covey.NotFound) {
		return errSessionEnded
	} else if err != nil {
		return err
	}
	node, err := s.cfg.Nodes.Leader(ctx, a.Shard)
	if err != nil {
		return err
	}
	if node == 0 {
		return s.watchLocal(ctx, a, l, tell)
	}
	t, err := s.relays.get(ctx, node)
	if err != nil {
		return err
	}
	return t.watch(ctx, l, tell)
}

// A streamLimiter bounds streams, of all accounts and of each.
type streamLimiter struct {
	mu         sync.Mutex // guards the following fields
	total      int
	perAccount map[covey.AccountID]int
}

func (c *streamLimiter) acquire(id covey.AccountID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.total >= maxStreams || c.perAccount[id] >= maxAccountStreams {
		return false
	}
	c.total++
	c.perAccount[id]++
	return true
}

func (c *streamLimiter) release(id covey.AccountID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total--
	if c.perAccount[id]--; c.perAccount[id] == 0 {
		delete(c.perAccount, id)
	}
}

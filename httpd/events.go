package httpd

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

const (
	streamLifetime      = 4 * time.Minute  // short enough that the browser reconnects before package serve's idle timeout
	streamLifetimeHTTP2 = time.Hour        // pings keep HTTP/2 alive, and each reconnect costs a page refresh
	heartbeatInterval   = 20 * time.Second // keeps proxies from closing an idle stream
	streamWriteTimeout  = 10 * time.Second // for writing one event
	maxRetryDelay       = 2 * time.Second  // longest backoff while looking for the leader node

	maxStreams        = 5000 // per node
	maxAccountStreams = 20   // per account; a browser shares one among its tabs if it can
)

// An event is a notification to a client. Events carry no data. The client fetches the current
// state instead, so events need no queue and can be merged or repeated safely.
type event byte

const (
	eventChanged      event = 'n' // the mailbox may have changed
	eventHeartbeat    event = 'b' // nothing has changed
	eventSessionEnded event = 'o' // the session has ended
	eventOverLimit    event = 'f' // too many streams: refresh now and reconnect in a minute
)

// eventTexts holds each event in text/event-stream format.
var eventTexts = map[event]string{eventChanged: "retry: 1000\ndata: news\n\n", eventHeartbeat: ":\n\n", eventSessionEnded: "data: over\n\n", eventOverLimit: "retry: 60000\ndata: news\n\n"}

// A stream is a server-sent events response.
type stream struct {
	unread *unreadFeed // nil unless the client has asked for unread counts

	mu       sync.Mutex // guards the following fields, because the feed writes from its own goroutine
	w        http.ResponseWriter
	ctl      *http.ResponseController
	lastSent time.Time
	err      error // the last write error; the client has disconnected
}

func newStream(w http.ResponseWriter) *stream {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no") // turns off response buffering in nginx
	return &stream{w: w, ctl: http.NewResponseController(w)}
}

// send writes and flushes an event.
func (s *stream) send(e event) error { return s.write(eventTexts[e]) }

func (s *stream) write(text string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastSent = time.Now()
	s.err = s.ctl.SetWriteDeadline(s.lastSent.Add(streamWriteTimeout))
	if s.err == nil {
		_, s.err = io.WriteString(s.w, text)
	}
	if s.err == nil {
		s.err = s.ctl.Flush()
	}
	if s.err == nil { // HTTP/2 resets a stream at its deadline even if no write is pending
		s.err = s.ctl.SetWriteDeadline(time.Time{})
	}
	return s.err
}

// state returns how long ago the last event was sent, and whether that failed.
func (s *stream) state() (idle time.Duration, failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.lastSent), s.err != nil
}

// serveEvents streams change notifications to a client. If the shard's leader changes, the stream
// stays open and sends eventChanged in case a change was missed.
func (s *Server) serveEvents(w http.ResponseWriter, r *http.Request) {
	t, ok := tokenOf(r)
	if ok && !s.streams.acquire(t.account) {
		s.cfg.Metrics.Refused.Inc()
		_ = newStream(w).send(eventOverLimit) // after an HTTP error, the page would not refresh at all
		return
	}
	out := newStream(w)
	out.unread = s.newUnreadFeed(r, t.account, out)
	defer out.unread.close()
	if _, shared := SharedMailbox(r); !ok || shared && s.streamShared(r, t, out) || !shared && s.streamEvents(r, subscriber{client: s.Client(r), token: t}, out) {
		out.unread.close()
		_ = out.send(eventSessionEnded) // an error means that the client has disconnected
	}
}

// lifetimeOf returns how long the event stream for r may stay open.
func lifetimeOf(r *http.Request) time.Duration {
	if r.ProtoMajor == 2 {
		return streamLifetimeHTTP2
	}
	return streamLifetime
}

// streamEvents sends events until the stream's lifetime expires or the client disconnects, and
// reports whether it stopped because the session ended. It frees the account's stream slot before
// the caller writes the final event. Otherwise anyone could tie up an account's slots by putting
// its ID in a cookie and reading slowly.
//
// Thousands of goroutines may be idle in this function, so its stack must stay small: 3 KiB of
// frames fit in an 8 KiB stack, but 4 KiB need 16 KiB. Put rarely used code in separate functions.
func (s *Server) streamEvents(r *http.Request, sub subscriber, out *stream) (ended bool) {
	defer s.streams.release(sub.account)
	s.cfg.Metrics.Streams.Inc()
	defer s.cfg.Metrics.Streams.Dec()
	ctx, cancel := context.WithTimeout(r.Context(), lifetimeOf(r))
	defer cancel()
	defer context.AfterFunc(s.streamCtx, cancel)()
	delay := retryDelay
	for {
		err := s.subscribe(ctx, sub, func(e event) error {
			delay = retryDelay
			if e == eventChanged { // the leader has just verified the session
				trustClient(r, sub.account)
			}
			if sub.mailbox == 0 {
				out.unread.sessionValid()
			}
			return out.send(e)
		})
		switch {
		case errors.Is(err, ErrNoSession):
			return true
		case ctx.Err() != nil:
			return false
		}
		if !s.waitToRetry(ctx, sub.account, out, err, delay) {
			return false
		}
		delay = min(2*delay, maxRetryDelay)
	}
}

// waitToRetry waits before the next attempt to subscribe, and reports whether the client is still
// connected.
func (s *Server) waitToRetry(ctx context.Context, id covey.AccountID, out *stream, cause error, delay time.Duration) bool {
	idle, failed := out.state()
	if failed {
		return false
	}
	s.log.Debug("event stream is resubscribing", "account", id, "err", cause)
	if idle >= heartbeatInterval && out.send(fallbackEvent(cause)) != nil {
		return false
	}
	return ctxtime.Sleep(ctx, delay)
}

// fallbackEvent returns the event to send periodically while subscribing fails with err. If the
// other node is reachable but declines, as when it has too many streams, the event is eventChanged,
// so that the client falls back to polling.
func fallbackEvent(err error) event {
	if errors.Is(err, errNotLeader) {
		return eventChanged
	}
	return eventHeartbeat
}

// subscribe watches an account on the node that leads its shard, and returns when the subscription
// ends.
func (s *Server) subscribe(ctx context.Context, sub subscriber, send func(event) error) error {
	a, err := s.watchedAccount(ctx, &sub)
	if err != nil {
		return err
	}
	node, err := s.cfg.Nodes.Leader(ctx, a.Shard)
	if err != nil {
		return err
	}
	if node == 0 {
		return s.watchLocal(ctx, a, sub, send)
	}
	t, err := s.relays.get(ctx, node)
	if err != nil {
		return err
	}
	return t.watch(ctx, sub, send)
}

// A streamLimiter limits the number of event streams, in total and per account.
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

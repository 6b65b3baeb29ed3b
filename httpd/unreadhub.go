package httpd

import (
	"context"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
)

const (
	maxUnreadCounters = 1000                   // mailboxes that one node follows
	unreadInterval    = 250 * time.Millisecond // shortest time between two counts of a mailbox
)

// An unreadHub follows the unread counts of Inboxes. All of a node's event streams share one
// subscription per mailbox, so a mailbox with many delegates costs its leader no more than one with
// few. The hub does not check access.
type unreadHub struct {
	s       *Server
	running sync.WaitGroup // one goroutine per counter

	mu       sync.Mutex // guards counters and their fields
	counters map[covey.AccountID]*unreadCounter
}

type unreadCounter struct {
	stop      context.CancelFunc
	unread    *uint32 // nil until the leader has reported; replaced, never changed
	listeners map[chan<- struct{}]struct{}
}

// follow returns a mailbox's latest count, or nil if it is not known. Until unfollow is called, every
// change is signaled on the channel, which must have a buffer. Repeated calls have no further effect.
func (h *unreadHub) follow(id covey.AccountID, changed chan<- struct{}) *uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := h.counters[id]
	if c == nil {
		if len(h.counters) >= maxUnreadCounters {
			h.s.cfg.Metrics.Refused.Inc()
			return nil
		}
		ctx, stop := context.WithCancel(h.s.streamCtx)
		c = &unreadCounter{stop: stop, listeners: make(map[chan<- struct{}]struct{})}
		h.counters[id] = c
		h.running.Go(func() { h.run(ctx, id, c) })
	}
	c.listeners[changed] = struct{}{}
	return c.unread
}

func (h *unreadHub) unfollow(id covey.AccountID, changed chan<- struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c := h.counters[id]; c != nil {
		if delete(c.listeners, changed); len(c.listeners) == 0 {
			c.stop()
			delete(h.counters, id)
		}
	}
}

// run keeps a counter up to date until ctx is done. While the mailbox's shard is unavailable, the
// counter keeps its last value.
func (h *unreadHub) run(ctx context.Context, id covey.AccountID, c *unreadCounter) {
	for delay := retryDelay; ; delay = min(2*delay, maxRetryDelay) {
		err := h.s.subscribeUnread(ctx, id, func(unread uint32) error {
			delay = retryDelay
			h.publish(c, unread)
			return nil
		})
		if !ctxtime.Sleep(ctx, delay) {
			return
		}
		h.s.log.Debug("unread counter is resubscribing", "account", id, "err", err)
	}
}

func (h *unreadHub) publish(c *unreadCounter, unread uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.unread != nil && *c.unread == unread {
		return
	}
	c.unread = &unread
	for changed := range c.listeners {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// subscribeUnread runs countLocal on the node that leads an account's shard.
func (s *Server) subscribeUnread(ctx context.Context, id covey.AccountID, send func(uint32) error) error {
	a, err := s.cfg.Directory.ByID(ctx, id)
	if err != nil {
		return err
	}
	node, err := s.cfg.Nodes.Leader(ctx, a.Shard)
	switch {
	case err != nil:
		return err
	case node == 0:
		return s.countLocal(ctx, a, send)
	case !feature.SharedUnreadCounts.On(s.cfg.Directory.Level()): // an older node would close the relay with all its streams
		return feature.SharedUnreadCounts.Err()
	}
	t, err := s.relays.get(ctx, node)
	if err != nil {
		return err
	}
	return t.count(ctx, id, send)
}

// countLocal reports the unread count of an account whose shard this node leads: immediately, after
// changes, and as a heartbeat. It returns when the shard or the account moves, or with an error from
// ctx or send.
func (s *Server) countLocal(ctx context.Context, a directory.Account, send func(uint32) error) error {
	session := s.newSession(a, Client{}, token{})
	watch := session.Mail.Watch()
	defer watch.Close()
	for {
		recheck := s.recheck.wait()
		if err := session.checkLeader(ctx); err != nil {
			return err
		}
		if err := session.Mail.CheckMoved(); err != nil {
			return err
		}
		unread, err := session.Mail.UnseenHere()
		if err == nil {
			err = send(unread)
		}
		if err != nil {
			return err
		}
		if !ctxtime.Sleep(ctx, unreadInterval) {
			return ctx.Err()
		}
		select {
		case <-watch.Changed():
		case <-recheck:
		case <-time.After(heartbeatInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

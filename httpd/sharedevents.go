package httpd

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// streamShared is streamEvents for a shared mailbox. The stream also ends with the delegate's own
// session, which only that account's leader notices, so it needs a second subscription.
func (s *Server) streamShared(r *http.Request, t token, out *stream) (ended bool) {
	a, err := s.accountFor(r, t)
	if err != nil || a.Delegate == nil {
		s.streams.release(t.account)
		return err == nil || errors.Is(err, covey.NotFound)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	var own sync.WaitGroup
	defer own.Wait()
	defer cancel(nil)
	sub := subscriber{client: s.Client(r), token: t}
	own.Go(func() { cancel(s.awaitEnd(ctx, sub, out.unread)) })
	return s.streamEvents(r.WithContext(ctx), subscriber{sub.client, t, a.ID}, out) || errors.Is(context.Cause(ctx), ErrNoSession)
}

// awaitEnd returns ErrNoSession when a session ends, or the error of ctx.
func (s *Server) awaitEnd(ctx context.Context, sub subscriber, feed *unreadFeed) error {
	valid := func(event) error {
		feed.sessionValid()
		return nil
	}
	for delay := retryDelay; ; delay = min(2*delay, maxRetryDelay) {
		if err := s.subscribe(ctx, sub, valid); errors.Is(err, ErrNoSession) {
			return err
		}
		if !ctxtime.Sleep(ctx, delay) {
			return ctx.Err()
		}
	}
}

// watchedAccount returns the account that a subscriber watches, or ErrNoSession.
func (s *Server) watchedAccount(ctx context.Context, sub *subscriber) (directory.Account, error) {
	a, err := s.cfg.Directory.ByID(ctx, sub.account)
	if err == nil && sub.mailbox != 0 {
		a, err = s.cfg.Directory.OpenShared(ctx, a, sub.mailbox)
	}
	if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) {
		err = ErrNoSession
	}
	return a, err
}

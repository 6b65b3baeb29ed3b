package webmail

import (
	"context"
	"sync"
	"time"

	"github.com/covey-mail/covey/directory"
)

// sessionCheckTimeout is how long it may take to find out whether a session stands.
const sessionCheckTimeout = 5 * time.Second

// A subscriber is a browser that wants to hear of changes.
type subscriber struct {
	client client
	token
}

// watchLocal tells a listener of changes to an account whose mail is here, of news first. It returns
// errSessionEnded when the session is over, errNotLeader when the mail is on another node, and errors of
// ctx and of tell.
func (s *Server) watchLocal(ctx context.Context, a directory.Account, l subscriber, tell func(event) error) error {
	v := &request{s: s, client: l.client, token: l.token, account: a, mail: s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)}
	watch := v.mail.Watch() // before the page looks, so that nothing falls between
	defer watch.Close()
	beat := time.NewTicker(heartbeatInterval)
	defer beat.Stop()
	doubt := s.recheck.wait()
	err := v.security().checkStream(ctx)
	for e := eventChanged; err == nil; {
		if err := tell(e); err != nil {
			return err
		}
		select {
		case <-watch.Changed(): // also by the end of a session
			e, err = eventChanged, v.security().checkStream(ctx)
		case <-doubt:
			doubt = s.recheck.wait()
			e, err = eventHeartbeat, v.security().checkStream(ctx)
		case <-beat.C: // thousands of pages that rest are not to cost the shards anything
			e, err = eventHeartbeat, v.security().checkLeader(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return err
}

// checkLeader returns nil if the mail is here.
func (v securityHandler) checkLeader(ctx context.Context) error {
	if node, err := v.s.cfg.Nodes.Leader(ctx, v.account.Shard); err != nil || node != 0 {
		return errNotLeader
	}
	return nil
}

// checkStream returns nil if the mail is here and the session counts. It does not renew that, as a
// stream cannot tell the browser to keep the cookie as long.
func (v securityHandler) checkStream(ctx context.Context) error {
	if err := v.checkLeader(ctx); err != nil {
		return err
	}
	return onFreshStack(func() error {
		ctx, cancel := context.WithTimeout(ctx, sessionCheckTimeout)
		defer cancel()
		_, _, err := v.loadSession(ctx)
		return err
	})
}

// onFreshStack calls a function in a goroutine of its own, and waits for it. A look into a database takes
// a deep stack, which a goroutine keeps for minutes; one for each open page would be most of what
// these take.
func onFreshStack(do func() error) (err error) {
	var broken any
	var done sync.WaitGroup
	done.Go(func() {
		defer func() { broken = recover() }()
		err = do()
	})
	done.Wait()
	if broken != nil {
		panic(broken) // where the request is, which catches it
	}
	return err
}

// Recheck has all streams look whether their sessions count and their mail is still here. It
// does not wait for them.
func (s *Server) Recheck() { s.recheck.notify() }

// A broadcast is heard by all who wait for it. The zero value is not ready.
type broadcast struct {
	mu sync.Mutex    // guards rung
	ch chan struct{} // closed when it rings
}

func newBroadcast() *broadcast { return &broadcast{ch: make(chan struct{})} }

// wait returns a channel that is closed when the bell rings.
func (b *broadcast) wait() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.ch
}

func (b *broadcast) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.ch)
	b.ch = make(chan struct{})
}

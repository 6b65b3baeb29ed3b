package serve

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

// A ClientLimiter limits the concurrent anonymous requests of each client behind a reverse proxy,
// where connections do not identify the client. As for Config.PerAddr, a client is an IPv4 address or
// an IPv6 /64. The zero value is ready for concurrent use.
type ClientLimiter struct {
	mu     sync.Mutex             // guards the fields below, client.users and client.moved
	active map[netip.Addr]*client // only clients with requests in progress, so the listener's limits bound its size
	users  int                    // the sum of client.users
}

type client struct {
	slots chan struct{}
	users int       // requests that hold a slot or wait for one
	moved time.Time // when a slot was last freed
}

// PerAddr returns Config.PerAddr of the listener that accepted c; negative means no limit.
func (c *Conn) PerAddr() int { return c.l.cfg.PerAddr }

// Enter waits until client a, whose request arrived over proxy, is below the listener's limit. It
// returns nil if the queue is full, the wait times out or ctx is done.
func (c *ClientLimiter) Enter(ctx context.Context, proxy *Conn, a netip.Addr) *Request {
	key := addrKey(a)
	cl, mayWait := c.join(key, &proxy.l.cfg)
	if !mayWait || !c.wait(ctx, cl) {
		c.drop(key, cl)
		return nil
	}
	return &Request{l: proxy.l, anonymous: true, release: func() {
		c.mu.Lock()
		cl.moved = time.Now()
		c.mu.Unlock()
		<-cl.slots
		c.drop(key, cl)
	}}
}

// join counts a request, which the caller must drop.
func (c *ClientLimiter) join(key netip.Addr, cfg *Config) (cl *client, mayWait bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active == nil {
		c.active = make(map[netip.Addr]*client)
	}
	cl = c.active[key]
	if cl == nil {
		cl = &client{slots: make(chan struct{}, cfg.PerAddr)}
		c.active[key] = cl
	}
	cl.users++
	c.users++
	maxWaiting := queueFactor * cfg.PerAddr
	if c.users > cfg.Conns/4*3 { // each request holds one of the proxy's connections, and other clients need some
		maxWaiting = cfg.PerAddr
	}
	return cl, cl.users-cfg.PerAddr <= maxWaiting
}

// wait reports whether it got one of the client's slots.
func (c *ClientLimiter) wait(ctx context.Context, cl *client) bool {
	arrived := time.Now()
	for {
		c.mu.Lock()
		left := time.Until(waitDeadline(arrived, cl.moved))
		c.mu.Unlock()
		if left <= 0 {
			return false
		}
		select {
		case cl.slots <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(left):
		}
	}
}

func (c *ClientLimiter) drop(key netip.Addr, cl *client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users--
	cl.users--
	if cl.users == 0 {
		delete(c.active, key)
	}
}

// A Request is a request that a ClientLimiter has admitted. It is safe for concurrent use.
type Request struct {
	l *Listener

	mu        sync.Mutex // guards the fields below; locked before the limiters' mutexes
	anonymous bool       // the request holds a slot of its address
	release   func()
}

// TrustAs is like Conn.TrustAs.
func (r *Request) TrustAs(id covey.AccountID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.anonymous {
		return
	}
	if release := r.l.acquireAccount(id); release != nil {
		r.release()
		r.release = release
		r.anonymous = false
	}
}

// Leave ends the request. It must be called exactly once.
func (r *Request) Leave() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.anonymous = false
	r.release()
}

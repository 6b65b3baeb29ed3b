package serve

import (
	"context"
	"net/netip"
	"sync"
)

// A ClientLimiter limits the concurrent requests of each client behind a reverse proxy, where
// connections do not identify the client. As for Config.PerAddr, a client is an IPv4 address or an
// IPv6 /64. The zero value is ready for concurrent use.
type ClientLimiter struct {
	mu     sync.Mutex             // guards active and client.users
	active map[netip.Addr]*client // only clients with requests, so the listener's limits bound it
}

type client struct {
	slots chan struct{}
	users int // requests that hold a slot or wait for one
}

// PerAddr returns Config.PerAddr of the listener that accepted c; negative means no limit.
func (c *Conn) PerAddr() int { return c.l.cfg.PerAddr }

// Enter waits for one of a client's limit slots and returns a function that frees it. It returns
// nil if ctx is done first, or if the client already has as many requests waiting as running.
func (c *ClientLimiter) Enter(ctx context.Context, a netip.Addr, limit int) (leave func()) {
	key := addrKey(a)
	c.mu.Lock()
	if c.active == nil {
		c.active = make(map[netip.Addr]*client)
	}
	cl := c.active[key]
	if cl == nil {
		cl = &client{slots: make(chan struct{}, limit)}
		c.active[key] = cl
	}
	cl.users++
	mayWait := cl.users <= 2*limit
	c.mu.Unlock()
	if mayWait {
		select {
		case cl.slots <- struct{}{}:
			return func() {
				<-cl.slots
				c.drop(key, cl)
			}
		case <-ctx.Done():
		}
	}
	c.drop(key, cl)
	return nil
}

func (c *ClientLimiter) drop(key netip.Addr, cl *client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cl.users--; cl.users == 0 {
		delete(c.active, key)
	}
}

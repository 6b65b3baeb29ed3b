package serve

import (
	"context"
	"net/netip"
	"sync"
)

// Clients limits the concurrent requests of each client behind a reverse proxy, whose connections
// do not show who the client is. As for Config.PerAddr, a client is an IPv4 address or an IPv6
// /64. The zero value is ready for use, by several goroutines.
type Clients struct {
	mu     sync.Mutex             // guards active and the users of its values
	active map[netip.Addr]*client // only clients with requests, so the listener's limits bound it
}

type client struct {
	slots chan struct{}
	users int // requests that hold a slot or wait for one
}

// PerAddr returns Config.PerAddr of the listener that accepted c; negative means no limit.
func (c *Conn) PerAddr() int { return c.l.cfg.PerAddr }

// Enter waits for one of a client's limit slots, and returns the function that frees it. It returns
// nil if ctx ends first, or if the client already has as many requests waiting as running.
func (c *Clients) Enter(ctx context.Context, a netip.Addr, limit int) (leave func()) {
	key := block(a)
	c.mu.Lock()
	if c.active == nil {
		c.active = make(map[netip.Addr]*client)
	}
	one := c.active[key]
	if one == nil {
		one = &client{slots: make(chan struct{}, limit)}
		c.active[key] = one
	}
	one.users++
	mayWait := one.users <= 2*limit
	c.mu.Unlock()
	if mayWait {
		select {
		case one.slots <- struct{}{}:
			return func() {
				<-one.slots
				c.drop(key, one)
			}
		case <-ctx.Done():
		}
	}
	c.drop(key, one)
	return nil
}

func (c *Clients) drop(key netip.Addr, one *client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if one.users--; one.users == 0 {
		delete(c.active, key)
	}
}

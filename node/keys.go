package node

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/keys"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/publish"
	"github.com/covey-mail/covey/outbound/sign"
)

// makeKeys makes what looks after the keys that sign mail.
func (n *Node) makeKeys() {
	n.keys = keys.New(keys.Config{
		Directory: n.engine.directory, Secrets: n.links.OwnSecrets, Published: n.published, Logger: n.cfg.Logger,
		Leads: func() bool {
			leader, _ := n.table.Known(covey.DirectoryShard)
			return leader == n.folder.ID
		},
	})
}

// runKeys looks after the keys until ctx ends.
func (n *Node) runKeys(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	n.keys.Run(ctx, tick.C)
}

// published is keys.Config.Published. A node that sends nothing does not ask.
func (n *Node) published(ctx context.Context, key *sign.Signer) (bool, error) {
	if n.cfg.Outbound.Disabled {
		return false, nil
	}
	r, err := n.newResolver()
	if err != nil {
		return false, err
	}
	return publish.Published(ctx, r, key)
}

// sources returns the addresses that mail leaves this node from, as others see them: those
// that are set, else those of its interfaces that lead to the world. Behind NAT these are
// nobody's, and the node's name has to tell.
func (n *Node) sources(ctx context.Context) (list []netip.Addr) {
	c := n.cfg.Outbound
	allow, err := c.allowed()
	if err != nil {
		return nil
	}
	add := func(a netip.Addr) {
		a = a.Unmap().WithZone("")
		seen := mx.Public(a) || slices.ContainsFunc(allow, func(p netip.Prefix) bool { return p.Contains(a) })
		if seen && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	for _, s := range c.Source {
		if a, err := netip.ParseAddr(s); err == nil {
			add(a)
		}
	}
	if len(c.Source) == 0 {
		for _, world := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} { // nothing is sent there
			if a, err := netip.ParseAddr(n.sys.Outbound(world)); err == nil {
				add(a)
			}
		}
	}
	if len(list) > 0 || c.Disabled {
		return list
	}
	r, err := n.newResolver()
	if err != nil {
		return nil
	}
	addrs, err := r.Addrs(ctx, n.cfg.Node.Hostname)
	if err != nil {
		return nil // they are not known, and whoever asks says so
	}
	for _, a := range addrs {
		add(a)
	}
	return list
}

// awaitKey is outbound.Config.AwaitKey.
func (n *Node) awaitKey(ctx context.Context, domain string) (string, error) {
	if n.cfg.Outbound.Unsigned {
		return "", nil
	}
	return n.keys.Await(ctx, domain)
}

// signingKey returns the name of the key that signs mail from a domain; empty: none does.
func (n *Node) signingKey(domain string) string {
	if n.cfg.Outbound.Unsigned {
		return ""
	}
	return n.keys.Current(domain)
}

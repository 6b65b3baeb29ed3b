package node

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/mta"
	"github.com/covey-mail/covey/node/cluster"
)

// makeMTA makes what answers an MTA in front.
func (n *Node) makeMTA(trusted []netip.Prefix, clear logon.ClearText) (err error) {
	outside := func() socketmap.LMTP { place, _ := n.lmtp.of(n.folder.ID); return place }
	n.fronts.mta, err = mta.New(mta.Config{
		Directory: n.engine.directory, Owner: n.lmtpOwner, Here: func() socketmap.LMTP { return lmtpHere(n.Listening(), outside()) }, Outside: outside, Trusted: trusted,
		Logon: n.logon, Register: n.logon, ClearText: clear, Conns: n.fronts.most, ServeMetrics: n.conns, Logger: n.cfg.Logger,
	})
	if err != nil {
		return err
	}
	n.metrics.MustRegister(n.fronts.mta.Collectors()...)
	n.links.Handle(cluster.MethodLMTP, func(ctx context.Context, from covey.NodeID, _ []byte) ([]byte, error) {
		// On a full disk it takes none, though its mailboxes do from who asks.
		if place := n.outside(); place != (socketmap.LMTP{}) && n.disk.room() == nil && n.admits(ctx, from, trusted) {
			return []byte(place.String()), nil
		}
		return nil, nil
	})
	return nil
}

// lmtpOwner is mta.Config.Owner.
func (n *Node) lmtpOwner(id covey.ShardID) (socketmap.LMTP, bool) {
	leader, _ := n.table.Known(id)
	if leader == 0 || leader == n.folder.ID || n.table.Leaderless(id) {
		return socketmap.LMTP{}, false
	}
	return n.lmtp.of(leader)
}

// lmtpHere returns where a node with these listeners takes LMTP from its own host: on TCP if
// that is there, for not every MTA can enter the folder of a socket.
func lmtpHere(listening []Listening, outside socketmap.LMTP) socketmap.LMTP {
	unix := socketmap.LMTP{}
	for _, l := range listening {
		if l.Service != "lmtp" {
			continue
		}
		if path, ok := strings.CutPrefix(l.Address, "unix:"); ok && unix.Network == "" {
			unix = socketmap.LMTP{Network: "unix", Address: path}
		}
		switch at, err := netip.ParseAddrPort(l.Address); {
		case err == nil && at.Addr().IsUnspecified():
			return tcpPlace("127.0.0.1", at)
		case err == nil && at.Addr().IsLoopback():
			return tcpPlace(at.Addr().String(), at)
		}
	}
	if unix.Network == "" {
		return outside
	}
	return unix
}

// lmtpOutside returns where other hosts bring LMTP to a node with these listeners, that they
// reach at host. If that is loopback all nodes are on one host, and loopback will do.
func lmtpOutside(listening []Listening, host string) socketmap.LMTP {
	ip, err := netip.ParseAddr(host)
	oneHost := err == nil && ip.IsLoopback()
	for _, l := range listening {
		at, err := netip.ParseAddrPort(l.Address)
		switch {
		case l.Service != "lmtp" || err != nil:
		case at.Addr().IsUnspecified():
			return tcpPlace(host, at)
		case oneHost || !at.Addr().IsLoopback():
			return tcpPlace(at.Addr().String(), at)
		}
	}
	return socketmap.LMTP{}
}

// outside is lmtpOutside of this node as it is now. It may look a name up.
func (n *Node) outside() socketmap.LMTP {
	host, _, _ := net.SplitHostPort(n.links.Info().Peer)
	if host == "" { // no other node reaches this one, but an MTA may
		host = n.cfg.Node.Advertise
	}
	if host == "" {
		host = n.sys.Outbound("")
	}
	return lmtpOutside(slices.DeleteFunc(n.Listening(), gone), host)
}

// gone reports whether a listener has an address that this host has no more: it goes on, and nobody reaches it.
func gone(l Listening) bool {
	at, err := netip.ParseAddrPort(l.Address)
	if err != nil || at.Addr().IsUnspecified() || at.Addr().IsLoopback() {
		return false
	}
	own, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(own, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr().Unmap() == at.Addr().Unmap().WithZone("")
	})
}

func tcpPlace(host string, at netip.AddrPort) socketmap.LMTP {
	_, port, _ := net.SplitHostPort(at.String())
	return socketmap.LMTP{Network: "tcp", Address: net.JoinHostPort(host, port)}
}

// admits reports whether another node's host may speak LMTP here, as far as can be told. Its
// MTA would be refused for good, where this node's own would take the message on.
func (n *Node) admits(ctx context.Context, id covey.NodeID, trusted []netip.Prefix) bool {
	if n.cfg.TLS.LMTPClients != "" {
		return true
	}
	m, _ := n.engine.directory.Node(id)
	host, _, _ := net.SplitHostPort(m.Peer)
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // an address is itself
	return err == nil && !slices.ContainsFunc(all, func(ip netip.Addr) bool { return !serve.Trusts(trusted, ip.Unmap()) })
}

// places are where nodes take LMTP from other hosts, this one too. What was heard of a node
// stays known while it does not answer. The zero value knows nothing.
type places struct {
	mu    sync.Mutex // guards known
	known map[covey.NodeID]socketmap.LMTP
}

func (p *places) of(id covey.NodeID) (socketmap.LMTP, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	place, ok := p.known[id]
	return place, ok
}

func (p *places) set(id covey.NodeID, place socketmap.LMTP) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.known == nil {
		p.known = make(map[covey.NodeID]socketmap.LMTP)
	}
	if place == (socketmap.LMTP{}) {
		delete(p.known, id)
		return
	}
	p.known[id] = place
}

const (
	placesEvery = 10 * time.Second // how often other nodes are asked where they take LMTP
	placesTime  = 2 * time.Second  // how long they have to answer
)

// keep asks the other nodes now and then, and when there are others, until ctx ends.
func (p *places) keep(ctx context.Context, n *Node) {
	soon := make(chan struct{}, 1)
	n.engine.directory.Watch(func(e directory.Event) {
		if e&directory.NodesChanged != 0 {
			select {
			case soon <- struct{}{}:
			default:
			}
		}
	})
	tick := time.NewTicker(placesEvery)
	defer tick.Stop()
	for {
		p.set(n.folder.ID, n.outside())
		p.ask(ctx, n)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-soon:
		}
	}
}

// ask asks the members that are there. A program of an earlier version does not answer, and
// takes LMTP from nobody then.
func (p *places) ask(ctx context.Context, n *Node) {
	ctx, cancel := context.WithTimeout(ctx, placesTime)
	defer cancel()
	var asked sync.WaitGroup
	for _, m := range n.engine.directory.Nodes() {
		if m.ID == n.folder.ID || n.links.KnownDead(m.ID) {
			continue
		}
		asked.Go(func() {
			b, err := n.links.Call(ctx, m.ID, cluster.MethodLMTP)
			if err != nil {
				return
			}
			place, _ := socketmap.ParseLMTP(string(b)) // empty is nowhere
			p.set(m.ID, place)
		})
	}
	asked.Wait()
}

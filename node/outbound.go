package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/receiver"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/scheduled"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mtasts"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

// outboundInterval is how often the outbound queue is checked for due messages. New messages are
// sent without waiting for it.
const outboundInterval = time.Second

// catchUpTimeout limits the wait for a queued message to reach this node's replica.
const catchUpTimeout = 5 * time.Second

func (n *Node) newOutbound() error {
	c, e := n.cfg.Outbound, &n.engine
	allow, err := c.allowed()
	if err != nil {
		return err
	}
	resolver, err := n.newResolver()
	if err != nil {
		return err
	}
	cl, err := client.New(client.Config{Hostname: n.cfg.Node.Hostname, Dial: c.dial})
	if err != nil {
		return err
	}
	smarthost, err := c.smarthost()
	if err != nil {
		return err
	}
	n.policies = mtasts.New(mtasts.Config{Resolver: resolver, Allow: allow, Logger: n.cfg.Logger})
	n.loadPolicies()
	hosting := directory.Hosting{Directory: e.directory}
	m := outbound.NewMetrics()
	n.registerCharted(m.Collectors()...)
	n.outbound = outbound.New(outbound.Config{
		Node: n.dataDir.ID, Hostname: n.cfg.Node.Hostname, Domain: n.cfg.Node.Hostname, Shards: e.shards, Propose: n.proposeOutgoing,
		Senders: n.senders, Nodes: e.directory.Ever, Leaving: n.nodeIs(directory.Draining), Removed: n.nodeIs(directory.Removed), Dead: n.deadSince,
		Mail: n.outgoingMail, Report: n.delivery.Report, Forwarder: n.delivery, Hold: n.outboundHold, Withdraw: n.newScheduleCheck().WithdrawUnauthorized,
		Stop:     scheduled.Guard{Directory: e.directory, Shards: e.shards, Mailboxes: e.mailboxes, Logger: n.cfg.Logger.With("component", "outbound")}.Stop,
		SendHold: e.directory.SendHold, Results: n.sendLimits.NoteResults, Suspension: hosting.Suspension,
		Signer: n.keys.Signer, AwaitKey: n.awaitKey, DomainCreated: e.directory.DomainCreated, Deliver: n.delivery.DeliverHere,
		Local: hosting.Delivers, PendingSince: hosting.PendingSince, Hostnames: n.hostnames,
		Archiver: delivery.Archiver{Service: n.delivery}, DelayWarning: directory.MailSettings{Directory: e.directory}.DelayWarning,
		Routes: &outbound.RouteConfig{
			Table: e.directory.Routes, Account: e.directory.ByID, AliasOf: e.directory.AliasOf, Password: n.keys.OpenRoutePassword, HostsFile: lookupHostsFile,
			LookupAlias: directory.AliasIndex{Directory: e.directory}.AliasOf,
		},
		Ask: func(ctx context.Context, node covey.NodeID, request []byte) ([]byte, error) {
			return n.links.Call(ctx, node, cluster.MethodOutgoing, request)
		},
		Resolver: resolver, Policies: n.policies, Client: cl, Replies: replies.NewBook(func() string { return e.directory.Text(replies.Name) }),
		Limits:    receiver.LimitLookup(func() string { return e.directory.Text(receiver.LimitsText) }),
		Smarthost: smarthost, Port: uint16(c.Port), Logger: n.cfg.Logger, Metrics: m, Memory: n.memory.outbound,
	})
	n.links.Handle(cluster.MethodOutgoing, func(ctx context.Context, _ covey.NodeID, request []byte) ([]byte, error) {
		return n.outbound.Serve(ctx, request)
	})
	return nil
}

// newScheduleCheck returns the service that checks delegates' scheduled messages. It sends nothing, so
// it needs no limits.
func (n *Node) newScheduleCheck() *submission.Service {
	return submission.New(n.work, submission.Config{
		Directory: n.engine.directory, Mailboxes: n.engine.mailboxes, Delivery: n.delivery, Zone: time.Local, Now: time.Now, Logger: n.cfg.Logger,
	})
}

// daneTrust maps [outbound] dane to the resolvers whose DNSSEC validation is believed.
var daneTrust = map[string]mx.Trust{"": mx.TrustLoopback, "auto": mx.TrustLoopback, "on": mx.TrustAll, "off": mx.TrustNone}

// newResolver returns a DNS resolver with an empty cache.
func (n *Node) newResolver() (*mx.Resolver, error) {
	c := n.cfg.Outbound
	allow, err := c.allowed()
	if err != nil {
		return nil, err
	}
	own := func() []string {
		return append(directory.MailSettings{Directory: n.engine.directory}.MXHostnames(), n.cfg.Node.Hostname)
	}
	r, err := mx.New(mx.Config{Servers: c.resolvers(), Own: own, Allow: allow, Trust: daneTrust[c.DANE]})
	if err != nil {
		return nil, fmt.Errorf("[outbound] resolver: %w", err)
	}
	return r, nil
}

// runOutbound delivers outbound mail until ctx is canceled.
func (n *Node) runOutbound(ctx context.Context, tick <-chan time.Time) {
	var checked sync.WaitGroup // loading the root certificates must not delay the first mail
	defer checked.Wait()
	checked.Go(func() {
		if err := mtasts.CheckRoots(); err != nil && !n.cfg.Outbound.Disabled {
			n.log.Error("TLS certificates cannot be verified: mail for domains with MTA-STS or for an authenticated smarthost is deferred", "err", err)
		}
	})
	n.outbound.Run(ctx, tick)
}

// outboundEnabled reports whether users can send outbound mail through this node.
func (n *Node) outboundEnabled() bool {
	return !n.cfg.Outbound.Disabled && feature.OutboundMail.On(n.engine.directory.Level())
}

// outboundHold implements outbound.Config.Hold.
func (n *Node) outboundHold() (held bool, since time.Time) {
	unanswered := n.unanswered.Load() // read first, because it is cleared after the directory has the hold
	h := n.engine.directory.OutboundHold()
	return h.Held || unanswered, h.Since
}

// nodeIs returns a function that reports whether a node is in the given state.
func (n *Node) nodeIs(state directory.NodeState) func(covey.NodeID) bool {
	return func(id covey.NodeID) bool {
		m, ok := n.engine.directory.Node(id)
		return ok && m.State == state
	}
}

// deadSince implements outbound.Config.Dead. A node that gossip has no record of is not reported as
// dead, because there is no way to tell how long it has been down.
func (n *Node) deadSince(id covey.NodeID) (since time.Time, dead bool) {
	m, ok := n.links.Gossiped(id)
	return m.Since, ok && m.State != membership.Alive
}

// senders implements outbound.Config.Senders.
func (n *Node) senders() (ids []covey.NodeID) {
	if !feature.OutboundMail.On(n.engine.directory.Level()) {
		return nil
	}
	for _, id := range n.engine.directory.Senders() {
		if id == n.dataDir.ID && !n.cfg.Outbound.Disabled || id != n.dataDir.ID && !n.links.KnownDead(id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// proposeOutgoing implements outbound.Config.Propose.
func (n *Node) proposeOutgoing(ctx context.Context, id covey.ShardID, term uint64, cmd storage.Command) (*storage.Result, error) {
	v, err := n.engine.host.ProposeIn(ctx, id, term, storage.Encode(cmd))
	if err != nil {
		return nil, err
	}
	res := v.(*storage.Result)
	return res, res.Err
}

// outgoingMail implements outbound.Config.Mail. It reads the message from the local replica if
// there is one, and otherwise from the shard's leader.
func (n *Node) outgoingMail(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) (io.ReaderAt, *message.Summary, error) {
	content, summary, err := n.engine.mailboxes.Stored(ctx, id, covey.BodyID(m.Number))
	if errors.Is(err, covey.NotFound) { // the local replica may not have the message yet
		catchUp, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		if _, err = n.engine.shards.Read(catchUp, id); err == nil {
			content, summary, err = n.engine.mailboxes.Stored(ctx, id, covey.BodyID(m.Number))
		}
	}
	if !errors.Is(err, covey.Unavailable) {
		return content, summary, err
	}
	leader, err := n.table.Leader(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	body := n.links.Body(ctx, leader, id, covey.BodyID(m.Number))
	summary, err = new(message.Parser).Parse(io.NewSectionReader(body, 0, math.MaxInt64))
	return body, summary, err
}

// dial implements client.Config.Dial. It connects from the configured source address of the
// matching family.
func (c OutboundConfig) dial(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	if len(c.Source) == 0 {
		return d.DialContext(ctx, network, address)
	}
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	for _, s := range c.Source {
		if from, err := netip.ParseAddr(s); err == nil && from.Unmap().Is4() == to.Addr().Unmap().Is4() {
			d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))
			return d.DialContext(ctx, network, address)
		}
	}
	return nil, covey.Errorf(covey.Unavailable, "[outbound] source has no address in the same family as %s: %w", to.Addr(), syscall.EADDRNOTAVAIL)
}

// smarthost returns the configured smarthost, or nil.
func (c OutboundConfig) smarthost() (*client.Server, error) {
	if c.Smarthost == "" {
		return nil, nil
	}
	host, port, _ := hostport.Split(c.Smarthost) // already validated
	addr, err := netip.ParseAddr(host)
	if err != nil {
		addr = lookupHostsFile(host)
	}
	s := &client.Server{Name: host, Addr: netip.AddrPortFrom(addr, uint16(port)), TLS: client.Opportunistic, FromStart: port == 465}
	if c.User == "" {
		return s, nil
	}
	password, err := os.ReadFile(c.PasswordFile)
	if err != nil {
		return nil, fmt.Errorf("[outbound] password_file: %w", err)
	}
	s.TLS, s.Login = client.Verified, &client.Login{User: c.User, Password: strings.TrimRight(string(listfile.Text(password)), "\n")}
	return s, nil
}

// lookupHostsFile returns the address of name in /etc/hosts, or the zero Addr. DNS may not know
// names such as localhost or a relay in the same rack.
func lookupHostsFile(name string) netip.Addr {
	addrs, _ := hostsOnly().LookupNetIP(context.Background(), "ip", name) // no DNS query, so it cannot block
	for _, a := range addrs {
		if a.Unmap().Is4() { // prefer IPv4, in case the server listens on only one family
			return a.Unmap()
		}
	}
	if len(addrs) > 0 {
		return addrs[0]
	}
	return netip.Addr{}
}

// hostsOnly returns a resolver that uses only /etc/hosts.
func hostsOnly() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("DNS lookups are disabled")
	}}
}

// validate checks the table as far as possible without side effects.
func (c OutboundConfig) validate() error {
	if c.Port < 1 || c.Port > 65535 {
		return covey.Errorf(covey.Invalid, "[outbound] port is %d: expected 1 to 65535", c.Port)
	}
	if c.Smarthost != "" {
		if host, port, ok := hostport.Split(c.Smarthost); !ok || port == 0 || !hostport.IsHost(host) {
			return covey.Errorf(covey.Invalid, "[outbound] smarthost %q: expected host:port", c.Smarthost)
		}
	}
	if _, ok := daneTrust[c.DANE]; !ok {
		return covey.Errorf(covey.Invalid, `[outbound] dane is %q: expected "auto", "on" or "off"`, c.DANE)
	}
	if (c.User == "") != (c.PasswordFile == "") {
		return covey.Errorf(covey.Invalid, "[outbound] user and password_file must both be set or both be empty")
	}
	if c.User != "" && c.Smarthost == "" {
		return covey.Errorf(covey.Invalid, "[outbound] user requires smarthost")
	}
	for _, s := range c.Source {
		if _, err := netip.ParseAddr(s); err != nil {
			return covey.Errorf(covey.Invalid, "[outbound] source: %q: expected an IP address of this host", s)
		}
	}
	for _, s := range c.Resolver {
		if host, port, ok := hostport.Split(withPort(s, dnsPort)); !ok || port == 0 || !hostport.IsHost(host) {
			return covey.Errorf(covey.Invalid, "[outbound] resolver: %q: expected the address of a DNS server", s)
		}
	}
	_, err := c.allowed()
	return err
}

// allowed returns the private networks that mail may be delivered to.
func (c OutboundConfig) allowed() ([]netip.Prefix, error) {
	return parsePrefixes("[outbound] allow", c.Allow)
}

const dnsPort = "53"

// resolvers returns the DNS servers as host:port. They are usually configured without a port, as in
// /etc/resolv.conf.
func (c OutboundConfig) resolvers() (list []string) {
	for _, s := range c.Resolver {
		list = append(list, withPort(s, dnsPort))
	}
	return list
}

// withPort adds a port to an address that has none.
func withPort(addr, port string) string {
	bare := strings.TrimSuffix(strings.TrimPrefix(addr, "["), "]")
	if _, err := netip.ParseAddr(bare); err == nil || !strings.Contains(addr, ":") {
		return net.JoinHostPort(bare, port)
	}
	return addr
}

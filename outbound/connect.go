package outbound

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/replies"
)

// brokenTLSTTL is how long a failed TLS handshake with a host is remembered.
const brokenTLSTTL = time.Hour

// A family is an IP address family.
type family uint8

const (
	anyFamily family = iota
	ipv4
	ipv6
)

func familyOf(a netip.Addr) family {
	if a.Unmap().Is4() {
		return ipv4
	}
	return ipv6
}

// dialFailures collects why a site's servers could not be used.
type dialFailures struct {
	pacer      *pacer        // of the first server
	err        error         // the most informative error
	noMail     error         // a server's reply that it never accepts mail
	mayRecover bool          // some server may accept the mail later
	crowded    bool          // a server has refused only an additional connection
	block      *client.Reply // of this node's IP address
}

// connect gets a connection to one of the site's servers, or returns the reason why it cannot.
func (w *worker) connect(j *job) *failure {
	servers, err := w.servers(w.s.stopping, anyFamily)
	if err == nil && w.mayReuse(servers) {
		w.connected()
		return nil
	}
	w.close()
	failures := dialFailures{err: err, pacer: w.pacer}
	for i, to := range servers {
		fail := w.moveTo(j, to.Name)
		if fail == &awaitsTurn && (failures.err == nil || j.requeues < maxRequeues) {
			w.relocate(w.s.cfg.pacerOf(w.site, to.Name))
			return fail
		}
		if fail != nil && failures.err == nil {
			return fail
		}
		if fail != nil { // the site must back off, or each message would dial the hosts that are down
			failures.mayRecover = true
			break
		}
		others, err := w.dial(w.s.stopping, to)
		if err == nil {
			w.relocate(w.s.cfg.pacerOf(w.site, to.Name))
			return nil
		}
		if fail := w.applyGreetingRules(j, err); fail != nil {
			return fail
		}
		failures.add(w.s.cfg.Replies, err, others, w.s.isConnected(w.site))
		if w.isAtLimit(failures, servers[i+1:]) && w.tighten(j, replies.Connections) {
			return &awaitsTurn
		}
	}
	return w.cannotConnect(j, failures)
}

// isAtLimit reports whether all servers of the first receiver have failed, but only because they accept no
// additional connection. That says nothing about a backup MX at another receiver.
func (w *worker) isAtLimit(f dialFailures, rest []client.Server) bool {
	if w.pacer != f.pacer || len(rest) > 0 && w.s.cfg.pacerOf(w.site, rest[0].Name) == w.pacer.id {
		return false
	}
	return f.block == nil && w.s.stopping.Err() == nil && f.crowded
}

// mayReuse reports whether the connection for another domain leads to the host that this one prefers, and
// satisfies this one's TLS policy.
func (w *worker) mayReuse(servers []client.Server) bool {
	if !w.isOpen() || !w.pacer.id.isShared() || w.server.Name != servers[0].Name || w.conn.Limit("RCPTDOMAINMAX") > 0 {
		return false
	}
	return slices.ContainsFunc(servers, func(to client.Server) bool {
		return to.Name == w.server.Name && to.Addr == w.server.Addr && to.TLS == w.server.TLS && to.DANE == nil
	})
}

// add records a failure. The others are this node's other connections to that server at the time. After
// the greeting, the cause may be one domain's TLS policy, unless that site is connected too.
func (f *dialFailures) add(rules *replies.Book, err error, others load, siteConnected bool) {
	reply := replyOf(err)
	class := replies.Class{}
	if reply.Code != 0 {
		class, _ = rules.Classify(reply)
	}
	switch {
	case (reply.Code == 521 || reply.Code == 556) && reply.Stage <= client.AtHello && class.Meaning == replies.AsItSays:
		f.noMail = err
	case !noRoute(err) || errors.Is(err, syscall.EHOSTUNREACH): // EHOSTUNREACH: the host is down, but its network is reachable
		f.mayRecover = true
	}
	if class.Scope == replies.Address {
		f.block = &reply
	}
	atGreeting := reply.Stage <= client.AtGreeting
	if others.open > 0 && (atGreeting || siteConnected) || others.dialing > 0 && atGreeting && reply.Code == 421 {
		f.crowded = true
	}
	if f.err == nil || replyOf(f.err).Code == 0 {
		f.err = err // a server's reply is more informative than a network error
	}
}

// cannotConnect returns the failure to report after all of a site's servers have failed.
func (w *worker) cannotConnect(j *job, f dialFailures) *failure {
	s := w.s
	switch dnsErr := (*mx.Error)(nil); {
	case s.stopping.Err() != nil:
		return &nodeStopping
	case f.block != nil:
		w.pauseAddress(*f.block, true)
		return &failure{text: formatReply(*f.block)}
	case f.crowded && w.pacer != f.pacer && j.requeues < maxRequeues: // the next turn is at the backup's pacer
		w.relocate(w.pacer.id)
		return &awaitsTurn
	case w.pacer == f.pacer && !errors.As(f.err, &dnsErr) && s.isConnected(w.site) && w.tighten(j, replies.Connections):
		return &awaitsTurn // the open connections lead to other addresses of a pool
	case isRouteKey(w.site.key):
		s.alert("route is not accepting our mail", routeKey(w.site.key).name(), f.err.Error())
	case s.cfg.Smarthost != nil: // a smarthost failure is never the message's fault
		s.alert("smarthost is not accepting our mail", s.cfg.Smarthost.Name, f.err.Error())
	case errors.As(f.err, &dnsErr) && !dnsErr.Temporary():
		return &failure{text: reason(f.err), permanent: true}
	case f.noMail != nil && !f.mayRecover:
		return &failure{text: reason(f.noMail), permanent: true}
	}
	text := s.cfg.reasonWithHint(routeKey(w.site.key), f.err)
	s.connectFailed(w.site, text)
	return &failure{text: text}
}

// replyOf returns the reply that an error carries. Its Code is 0 if there was none.
func replyOf(err error) client.Reply {
	var smtpErr *client.Error
	if errors.As(err, &smtpErr) {
		return smtpErr.Reply
	}
	return client.Reply{}
}

// dial connects to a server, and returns this node's other connections to it. Those that were being
// dialed at any time meanwhile count too, because the server may have refused them all.
func (w *worker) dial(ctx context.Context, to client.Server) (others load, err error) {
	s, p := w.s, w.pacer
	s.mu.Lock()
	p.countConns(to.Addr, 1, 0)
	before := *p.conns[to.Addr]
	s.mu.Unlock()
	conn, to, err := s.dial(ctx, to)
	if err == nil && s.cfg.isPending(w.site.key) && s.cfg.isNode(conn.ServerName()) { // its MX has another name for a node
		conn.Close()
		err = errNotActivated
	}
	s.mu.Lock()
	others = *p.conns[to.Addr]
	others.dialing = before.dialing - 1 + others.dials - before.dials
	if err == nil {
		p.countConns(to.Addr, 0, 1)
	}
	p.countConns(to.Addr, -1, 0)
	s.mu.Unlock()
	if err != nil {
		return others, err
	}
	w.conn, w.server, w.fresh = conn, to, true
	w.remaining = lowest(s.cfg.limitOf(p.id).PerConnection, conn.Limit("MAILMAX"))
	w.connected()
	return others, nil
}

// lowest applies a server's limit, which is 0 if it has none, to our own.
func lowest(own, server int) int {
	if server == 0 {
		return own
	}
	return min(own, server)
}

// dial connects to a server. If the TLS handshake fails, it falls back to plaintext unless a policy
// requires TLS. It returns the server with the kind of TLS that it used.
func (s *sender) dial(ctx context.Context, to client.Server) (*client.Conn, client.Server, error) {
	optionalTLS := to.TLS == client.Opportunistic && !to.FromStart
	if optionalTLS && s.hasBrokenTLS(to.Name) {
		to.TLS = client.Clear
	}
	c, err := s.cfg.Client.Connect(ctx, to)
	if optionalTLS && errors.Is(err, client.ErrHandshake) {
		handshake := err
		to.TLS = client.Clear
		if c, err = s.cfg.Client.Connect(ctx, to); err == nil {
			s.cfg.Logger.Warn("TLS failed and no policy requires it: sending mail to this server in plaintext", "server", to.Name, "for", brokenTLSTTL, "err", handshake)
			s.markBrokenTLS(to.Name)
		}
	}
	s.cfg.Metrics.countDANE(to, err)
	return c, to, err
}

// connected records that the worker has a connection for its site.
func (w *worker) connected() {
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	w.setConnectedLocked(w.site)
	w.site.failures, w.site.down.Until = 0, time.Time{}
	w.endDialingLocked()
	w.s.startTurnsLocked(w.pacer)
}

func (w *worker) setConnectedLocked(to *site) {
	if w.connectedTo != nil {
		w.connectedTo.open--
	}
	w.connectedTo = to
	if to != nil {
		to.open++
	}
}

// isConnected reports whether a site has an open connection. If so, it is up even if another one fails.
func (s *sender) isConnected(st *site) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return st.open > 0
}

// relocate sends the site's other mail to a pacer.
func (w *worker) relocate(id pacerID) {
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	w.s.relocateLocked(w.site, id)
}

// isOpen reports whether the worker has a connection that can take another message.
func (w *worker) isOpen() bool { return w.conn != nil && w.remaining > 0 && w.conn.Usable() }

// usable reports whether that message may be one for the worker's current site.
func (w *worker) usable() bool { return w.isOpen() && w.connectedTo == w.site }

func (w *worker) close() {
	if w.conn == nil {
		return
	}
	w.conn.Close()
	w.conn = nil
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	w.pacer.countConns(w.server.Addr, 0, -1)
	w.setConnectedLocked(nil)
}

func (s *sender) hasBrokenTLS(host string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	until, ok := s.brokenTLS.Load(host)
	return ok && s.cfg.Now().Before(until)
}

func (s *sender) markBrokenTLS(host string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokenTLS.Store(host, s.cfg.Now().Add(brokenTLSTTL))
}

// clearBrokenTLS makes the next connection to host try TLS again.
func (s *sender) clearBrokenTLS(host string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokenTLS.Delete(host)
}

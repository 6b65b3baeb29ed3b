package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/console"
	"github.com/covey-mail/covey/dnsd"
	"github.com/covey-mail/covey/imapd"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/managesieved"
	"github.com/covey-mail/covey/mta"
	"github.com/covey-mail/covey/pop3d"
	"github.com/covey-mail/covey/smtpd"
	"github.com/covey-mail/covey/webmail"
)

// Listening is one listener of a node.
type Listening struct {
	Service string
	Address string // host:port or unix:/path
}

// servers holds the node's protocol servers. The zero value has no listeners.
type servers struct {
	smtp     *smtpd.Server
	imap     *imapd.Server
	pop3     *pop3d.Server
	sieve    *managesieved.Server
	mta      *mta.Server
	dns      *dnsd.Server // nil without [listen] dns
	web      *webmail.Server
	console  *console.Server // nil without a listener
	consoles []*httpServer
	metrics  []*httpServer
	admin    *httpServer
	log      *slog.Logger    // counts panics
	maxConns int             // connection limit per listener
	files    filePool        // descriptors for client connections
	prober   *sessionProber  // created with the logon service
	proxies  []netip.Prefix  // trusted webmail proxies
	searches *search.Limiter // shared by IMAP, webmail and admins
	created  atomic.Bool     // the protocol servers exist
	serving  sync.WaitGroup  // the mail servers' Serve calls

	mu        sync.Mutex // guards listening, which the admin socket reads during startup
	listening []Listening
}

// localSenderPolicies maps the values of [limits] local_senders to smtpd's policies.
var localSenderPolicies = map[string]smtpd.StrangerPolicy{
	"mark": smtpd.MarkStrangers, "refuse": smtpd.RefuseStrangers, "take": smtpd.TakeStrangers,
}

// startServers opens all listeners before serving any of them, so that a port conflict fails the
// start before any client is accepted.
func (n *Node) startServers(context.Context) error {
	if err := n.newServers(); err != nil {
		return err
	}
	n.servers.created.Store(true)
	n.links.ServeSessions(imapd.Service, n.servers.imap.Resume)
	n.links.ServeSessions(pop3d.Service, n.servers.pop3.Resume)
	n.links.ServeSessions(managesieved.Service, n.servers.sieve.Resume)
	n.startJobs(afterServers)
	open, err := n.openListeners()
	if err != nil {
		return err
	}
	var list []Listening
	for _, o := range open {
		list = append(list, Listening{o.service, address(o.l)})
	}
	n.servers.mu.Lock()
	n.servers.listening = append(list, n.startup.listening...)
	n.servers.mu.Unlock()
	for _, o := range open {
		n.serve(o.service, o.l)
		if socket, ok := o.l.(*net.UnixListener); ok && o.service != "console" {
			n.background.Go(func() { n.keepSocket(n.work, o.service, socket) })
		}
	}
	n.serveHealth()
	n.startJobs(afterListeners)
	return nil
}

// An openListener is a listener that is not being served yet.
type openListener struct {
	service string
	l       net.Listener
}

// openListeners opens all listeners, or closes them again if one fails. A webmail port that is in
// use is not a failure; see awaitPort.
func (n *Node) openListeners() ([]openListener, error) {
	var open []openListener
	mode, err := n.cfg.Listen.mode()
	if err != nil {
		return nil, err
	}
	for _, s := range n.cfg.Listen.services() {
		listenAt := listen
		switch s.name {
		case "metrics": // see openStatusListeners
			continue
		case "lmtp":
			listenAt = listenLMTP
		case "dns":
			listenAt = listenDNS
		}
		for _, addr := range s.addrs {
			l, err := listenAt(addr, mode)
			if err == nil {
				open = append(open, openListener{s.name, l})
				continue
			}
			if strings.HasPrefix(s.name, "http") && errors.Is(err, syscall.EADDRINUSE) {
				n.log.Warn("webmail port is in use; will keep retrying, mail is not affected", "service", s.name, "address", addr, "err", err)
				n.background.Go(func() { n.awaitPort(n.work, s.name, addr, mode) })
				continue
			}
			err = fmt.Errorf("[listen] %s: %w%s", s.name, err, listenHint(err))
			for _, o := range open {
				err = errors.Join(err, o.l.Close())
			}
			return nil, err
		}
	}
	return open, nil
}

const portRetryInterval = time.Second

// awaitPort serves webmail on an address as soon as its port is free. Covey's OS packages enable
// webmail even where a web server already uses the port, and that conflict must not stop mail.
func (n *Node) awaitPort(ctx context.Context, service, addr string, mode os.FileMode) {
	for range ctxtime.Every(ctx, portRetryInterval) {
		l, err := listen(addr, mode)
		if err != nil {
			continue
		}
		n.log.Info("webmail is now listening", "service", service, "address", address(l))
		n.servers.mu.Lock()
		n.servers.listening = append(n.servers.listening, Listening{service, address(l)})
		n.servers.mu.Unlock()
		n.serveMail(service, l)
		return
	}
}

func (n *Node) newServers() (err error) {
	lim := n.cfg.Limits
	n.servers.files = newFilePool(n.cfg)
	n.servers.maxConns = n.cfg.connections()
	readerConns := n.servers.files.limit(serve.Config{Conns: lim.Connections}, relayedConnFiles).Conns
	if min(n.servers.maxConns, readerConns) < lim.Connections {
		n.log.Warn("connection limit reduced: raise the open file limit (ulimit -n, LimitNOFILE)",
			"configured", lim.Connections, "connections", n.servers.maxConns, "imap_pop3", readerConns, "files", n.cfg.Files)
	}
	clearText := logon.ClearTextLoopback
	if lim.ClearTextLogin == "never" {
		clearText = logon.ClearTextNever
	}
	trusted, err := parsePrefixes("[limits] lmtp_peers", lim.LMTPPeers)
	if err != nil {
		return err
	}
	checker, err := n.newInbound()
	if err != nil {
		return err
	}
	sm, im, pm, conns := smtpd.NewMetrics(), imapd.NewMetrics(), pop3d.NewMetrics(), n.conns
	listeners := make(map[smtpd.Kind]serve.Config)
	for _, k := range []smtpd.Kind{smtpd.MX, smtpd.Submission, smtpd.Submissions, smtpd.LMTP, smtpd.Devices} {
		cfg := n.servers.files.limit(serve.Config{Conns: n.servers.maxConns, PerAddr: lim.PerAddress}, 1)
		listeners[k] = n.memory.limitConnections(cfg, smtpConnBytes)
	}
	balancers, _ := n.cfg.Listen.proxies() // validated at startup
	n.servers.smtp, err = smtpd.New(smtpd.Config{
		Hostname: n.cfg.Node.Hostname, TLS: n.certs.config(), MaxMessageBytes: lim.MessageSize, MaxRecipients: lim.Recipients,
		Local: n.engine.directory.Local, Strangers: localSenderPolicies[lim.LocalSenders], PerUser: lim.SessionsPerUser, Proxies: balancers,
		ClearText: clearText, TrustedLMTP: trusted, LMTPClients: n.certs.lmtpClients(), Listeners: listeners, ServeMetrics: conns, Logger: n.servers.log, Metrics: sm,
	}, smtpd.Services{
		Delivery: n.delivery, Directory: n.engine.directory, Logon: n.logon, Register: n.logon, Admit: n.engine.mailboxes.Admit,
		Inbound: checker, Routes: n.engine.directory,
	})
	if err != nil {
		return err
	}
	n.servers.imap, err = imapd.New(imapd.Config{
		Logons: n.logon, Mailboxes: n.engine.mailboxes, Homes: n.links.Homes(), Register: n.logon, Hostname: n.cfg.Node.Hostname, TLS: n.certs.config(), ClearText: clearText,
		Alike:       func() bool { return feature.IMAPExtensions.On(n.engine.directory.Level()) },
		NearLimit:   n.servers.prober.request,
		Era:         n.engine.directory.EraID,
		Latest:      func() bool { return feature.Threading.On(n.engine.directory.Level()) },
		AppendLimit: lim.MessageSize, PerUser: lim.SessionsPerUser, Memory: n.memory.requests, Searches: n.servers.searches, Logger: n.servers.log, Metrics: im,
	})
	if err != nil {
		return err
	}
	n.servers.pop3, err = pop3d.New(pop3d.Config{
		Hostname: n.cfg.Node.Hostname, Logon: n.logon, Mail: n.engine.mailboxes, Homes: n.links.Homes(), Register: n.logon, TLS: n.certs.config(), ClearText: clearText, Logger: n.cfg.Logger, Metrics: pm,
		Memory: n.memory.requests, PerUser: lim.SessionsPerUser,
	})
	if err != nil {
		return err
	}
	if err := n.newManageSieve(clearText); err != nil {
		return err
	}
	if err := n.newMTA(trusted, clearText); err != nil {
		return err
	}
	if err := n.newDNS(); err != nil {
		return err
	}
	if err := n.newWebmail(clearText); err != nil {
		return err
	}
	if err := n.newConsole(); err != nil {
		return err
	}
	for _, m := range [][]prometheus.Collector{sm.Collectors(), im.Collectors(), pm.Collectors(), conns.Collectors()} {
		n.registerCharted(m...)
	}
	return nil
}

func parsePrefixes(key string, list []string) ([]netip.Prefix, error) {
	var all []netip.Prefix
	for _, s := range list {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return nil, covey.Errorf(covey.Invalid, "%s: %q: expected a network such as 10.1.2.0/24", key, s)
		}
		all = append(all, p)
	}
	return all, nil
}

// serve serves a listener in the background until shutdown.
func (n *Node) serve(name string, l net.Listener) {
	if name == "dns" {
		n.background.Go(func() { n.serveDNS(n.work, l) })
		return
	}
	if name == "console" {
		n.serveConsole(l)
		return
	}
	n.servers.serving.Go(func() { n.serveMail(name, l) })
}

// serveMail serves a listener until shutdown, or until it is closed.
func (n *Node) serveMail(name string, l net.Listener) {
	kinds := map[string]smtpd.Kind{
		"smtp": smtpd.MX, "submission": smtpd.Submission, "submissions": smtpd.Submissions, "lmtp": smtpd.LMTP, "devices": smtpd.Devices,
	}
	var err error
	kind, isSMTP := kinds[name]
	l = n.proxied(name, l)
	switch {
	case isSMTP:
		err = n.servers.smtp.Serve(kind, l)
	case name == "socketmap":
		err = n.servers.mta.ServeMaps(l)
	case name == "managesieve":
		err = n.servers.sieve.Serve(n.wrap(name, l))
	case name == "auth":
		err = n.servers.mta.ServeAuth(l)
	case strings.HasPrefix(name, "http"):
		err = n.servers.web.Serve(n.wrap(name, l))
	case strings.HasPrefix(name, "imap"):
		err = n.servers.imap.Serve(n.wrap(name, l))
	default:
		err = n.servers.pop3.Serve(n.wrap(name, l))
	}
	if err != nil && !errors.Is(err, net.ErrClosed) {
		n.log.Error("listener failed", "service", name, "address", address(l), "err", err)
	}
}

// wrap adds connection limits and implicit TLS to an IMAP, POP3, ManageSieve or HTTP listener.
// (smtpd wraps its own listeners.)
func (n *Node) wrap(name string, l net.Listener) net.Listener {
	cfg := serve.Config{
		Name: name, Conns: n.servers.maxConns, PerAddr: n.cfg.Limits.PerAddress, Logger: n.cfg.Logger, Metrics: n.conns,
		IdleKeepAlive: time.Duration(n.cfg.Limits.IMAPKeepAlive), Queue: true, PerUser: n.cfg.Limits.SessionsPerUser,
	}
	if strings.HasPrefix(name, "imap") || strings.HasPrefix(name, "pop3") {
		cfg.Conns = n.cfg.Limits.Connections // may use the whole pool
	}
	cfg = n.servers.files.limit(cfg, relayedConnFiles)
	connBytes := int64(readerConnBytes)
	if strings.HasPrefix(name, "http") {
		connBytes = httpConnBytes
	}
	cfg = n.memory.limitConnections(cfg, connBytes)
	switch name {
	case "imap":
		cfg.Refusal = imapd.Refusal
	case "pop3":
		cfg.Refusal = pop3d.Refusal
	case "managesieve":
		cfg.Refusal = managesieved.Refusal
	case "http":
		cfg.Refusal, cfg.Proxies = webmail.Refusal, n.servers.proxies
	case "https":
		cfg.Proxies = n.servers.proxies
		config := n.certs.httpsConfig()
		config.GetConfigForClient = n.acme.ConfigForClient
		return serve.TLS(serve.Wrap(l, cfg), config)
	default: // no rejection text: a TLS client could not read it
		return serve.TLS(serve.Wrap(l, cfg), n.certs.config())
	}
	return serve.Wrap(l, cfg)
}

// shutdown lets sessions finish their current work until ctx is done, and then closes them.
func (f *servers) shutdown(ctx context.Context) error {
	var wg sync.WaitGroup
	errs := make(chan error, 6+len(f.metrics)+len(f.consoles))
	if f.smtp != nil {
		wg.Go(func() { errs <- f.smtp.Shutdown(ctx) })
	}
	if f.imap != nil {
		wg.Go(func() { errs <- f.imap.Shutdown(ctx) })
	}
	if f.pop3 != nil {
		wg.Go(func() { errs <- f.pop3.Shutdown(ctx) })
	}
	if f.sieve != nil {
		wg.Go(func() { errs <- f.sieve.Shutdown(ctx) })
	}
	if f.mta != nil {
		wg.Go(func() { errs <- f.mta.Shutdown(ctx) })
	}
	if f.web != nil {
		wg.Go(func() { errs <- f.web.Shutdown(ctx) })
	}
	for _, h := range slices.Concat(f.metrics, f.consoles) {
		wg.Go(func() { errs <- h.stop() })
	}
	wg.Wait()
	close(errs)
	f.serving.Wait()
	var all error
	for err := range errs {
		// Closing sessions that outlast the grace period is not an error.
		if !errors.Is(err, context.DeadlineExceeded) {
			all = errors.Join(all, err)
		}
	}
	return all
}

// recheck ends sessions whose login is no longer valid.
func (f *servers) recheck() {
	if !f.created.Load() { // another node may request this during startup
		return
	}
	f.smtp.Recheck()
	f.imap.Recheck()
	f.pop3.Recheck()
	f.sieve.Recheck()
	f.web.Recheck()
}

// endSessions ends the sessions of a shard that another node now leads.
func (f *servers) endSessions(shard covey.ShardID) {
	if f.imap != nil {
		f.imap.End(shard)
	}
	if f.pop3 != nil {
		f.pop3.End(shard)
	}
	if f.sieve != nil {
		f.sieve.End(shard)
	}
	if f.web != nil {
		f.web.Recheck()
	}
}

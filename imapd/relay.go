package imapd

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/relay"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

// Service is the name under which nodes relay IMAP sessions to each other.
const Service = "imap"

// byeNodeLost is sent to a client when the node that runs its session becomes unreachable.
const byeNodeLost = "* BYE [UNAVAILABLE] Server unavailable, please reconnect\r\n"

// admit finds the node that should run l's session and counts it toward the session limit there.
func (s *Server) admit(ctx context.Context, l *login) error {
	if s.cfg.Homes != nil {
		home, err := s.cfg.Homes.Home(ctx, Service, relay.Login{
			Account: l.Account.ID, Shard: l.Account.Shard, Address: l.Account.Address, Quota: l.Account.Quota,
			Remote: l.Remote, Session: l.Session, TLS: l.TLS, Mechanism: l.Mechanism, Leftover: l.Leftover,
			Delegate: logon.RelayedDelegate(l.Account),
		})
		if errors.Is(err, covey.InUse) { // a leader with an older version does not report this
			s.reportNearLimit(l.Account.ID)
		}
		if l.upstream = home; home != nil || err != nil {
			return err
		}
	}
	return s.acquireSession(l.Account)
}

// undoAdmit undoes admit.
func (s *Server) undoAdmit(l *login) {
	if l.upstream != nil {
		_ = l.upstream.Close() // the other node then ends the session
		return
	}
	s.releaseSession(l.Account)
}

// relay copies data between a client and the node that runs its session, until the session ends.
func (s *Server) relay(conn net.Conn, l login) {
	if c := serve.From(conn); c != nil {
		c.Trust()
		c.RelaxKeepAlive()
		c.Renew(serve.Limits{Idle: s.cfg.IdleTime + time.Minute, Write: s.cfg.WriteTime + time.Minute})
	}
	_ = conn.SetDeadline(time.Time{}) // if the connection is closed, the next read fails
	r := relay.New(conn, l.upstream, byeNodeLost)
	s.mu.Lock()
	s.relays[r] = l.Account
	stopping := s.stopping
	s.mu.Unlock()
	if stopping {
		r.Stop()
	}
	if s.revoked(l.Account) { // Recheck may have run before r was added to s.relays
		s.dismiss(r, l.Account)
	}
	start := time.Now()
	written := r.Run()
	s.mu.Lock()
	delete(s.relays, r)
	s.mu.Unlock()
	s.cfg.Logger.Info("imap session relayed", "session", l.Session, "account", l.Account.Address.String(), logon.DelegateAttr(l.Account),
		"remote", l.Remote, "tls", l.TLS, "written", written, "duration", time.Since(start).Round(time.Millisecond))
}

// Resume runs a session for a client that logged in on another node. It takes ownership of conn,
// the relayed client connection, and returns without waiting for the session to end.
func (s *Server) Resume(conn net.Conn, from relay.Login) {
	l := login{
		Account: logon.RelayedAccount(from),
		Remote:  from.Remote, Session: from.Session, TLS: from.TLS, Mechanism: from.Mechanism, Leftover: from.Leftover,
	}
	if err := s.resume(l.Account); err != nil {
		_ = relay.Reject(conn, err) // the relaying node may have disconnected
		return
	}
	defer s.conns.Done()
	if err := relay.Accept(conn); err != nil {
		s.releaseSession(l.Account)
		_ = conn.Close() // the relaying node has disconnected
		return
	}
	s.begin(conn, l)
}

// resume counts a relayed session. On success the caller must call s.conns.Done.
func (s *Server) resume(a directory.Account) error {
	if err := s.acquireSession(a); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping { // shutdown began after the session was counted
		return covey.Errorf(covey.Unavailable, "server is stopping")
	}
	s.conns.Add(1)
	return nil
}

// dismiss ends a relayed session whose login has been revoked.
func (s *Server) dismiss(r *relay.Relay, a directory.Account) {
	r.Dismiss("* BYE " + s.revokedBye(a).Text + "\r\n")
}

// Recheck ends the sessions that Logons no longer allows, including relayed ones. Each gets BYE
// after its current command completes, or immediately if it is in IDLE.
func (s *Server) Recheck() {
	s.mu.Lock()
	sessions, relays := slices.Collect(maps.Keys(s.sessions)), maps.Clone(s.relays)
	s.mu.Unlock()
	for _, c := range sessions {
		if s.revoked(c.login.Account) {
			c.stop()
		}
	}
	for r, a := range relays {
		if s.revoked(a) {
			s.dismiss(r, a)
		}
	}
}

// End ends the sessions of a shard that this node no longer leads. Each gets BYE after its current
// command completes.
func (s *Server) End(shard covey.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.sessions {
		if c.login.Account.Shard == shard {
			c.stop()
		}
	}
}

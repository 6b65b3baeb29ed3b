package pop3d

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/netip"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/relay"
	"github.com/covey-mail/covey/internal/serve"
)

// Service is what sessions of this package are called among nodes.
const Service = "pop3"

// farewell is sent to a client when the node that has its mailbox has gone.
const farewell = "-ERR [SYS/TEMP] maildrop is not available, log in again\r\n"

// home returns the stream to the account's home node, nil if that is this one.
func (s *session) home(ctx context.Context, acct directory.Account) (net.Conn, error) {
	ahead, _ := s.r.Peek(s.r.Buffered())
	return s.srv.cfg.Homes.Home(ctx, Service, relay.Login{
		Account: acct.ID, Shard: acct.Shard, Address: acct.Address, Quota: acct.Quota,
		Remote: s.raw.Remote().String(), Session: s.id, TLS: s.tls, Leftover: bytes.Clone(ahead),
	})
}

// relay passes octets between the client and its home node until the session
// ends. What the client sent ahead is with the home node already.
func (s *session) relay(home net.Conn) error {
	s.raw.Trust()
	s.raw.Renew(s.limits(0))
	if err := s.w.Flush(); err != nil {
		_ = home.Close() // it ends the session
		return ending("connection lost")
	}
	_ = s.conn.SetReadDeadline(time.Time{}) // a closed connection shows at the read
	r := relay.New(s.conn, home, farewell)
	srv := s.srv
	srv.mu.Lock()
	srv.relays[r] = s.account
	stopping := srv.stopping
	srv.mu.Unlock()
	if stopping {
		r.Stop()
	}
	if srv.expelled(srv.ctx, s.account) { // since it logged in, and Recheck did not find it
		r.Dismiss(expulsion)
	}
	s.octets = r.Run()
	srv.mu.Lock()
	delete(srv.relays, r)
	srv.mu.Unlock()
	return ending("relayed")
}

// Resume runs a session that a front on another node has let in. conn is the
// client's connection, and Resume's from then on; it does not wait for the end of
// the session.
func (s *Server) Resume(conn net.Conn, from relay.Login) {
	remote, _ := netip.ParseAddr(from.Remote) // for the log; none if it came by a Unix socket
	ss := newSession(s, conn, relayed{conn, remote})
	ss.id, ss.tls, ss.resumed = from.Session, from.TLS, &from
	ss.r.Reset(io.MultiReader(bytes.NewReader(from.Leftover), conn))
	s.start(ss)
}

// relayed is a link to a peer that another node has let in, and bounds.
type relayed struct {
	net.Conn
	remote netip.Addr
}

func (r relayed) Remote() netip.Addr { return r.remote }
func (relayed) Trust()               {}
func (relayed) Renew(serve.Limits)   {}
func (relayed) BeginTLS()            {}

// resume opens the maildrop and answers the front and the client. It returns why
// the session ends, "" if it goes on.
func (s *session) resume(ctx context.Context) string {
	from := s.resumed
	s.account = directory.Account{ID: from.Account, Shard: from.Shard, Address: from.Address, Quota: from.Quota}
	ctx, cancel := context.WithTimeout(ctx, commandTime)
	defer cancel()
	if err := s.openDrop(ctx, s.account); err != nil {
		_ = relay.Refuse(s.conn, err) // the front may be gone
		return "refused: " + err.Error()
	}
	if err := relay.Accept(s.conn); err != nil {
		return "connection lost"
	}
	s.welcome()
	return ""
}

// expulsion is sent to a client whose session runs on another node, when the account is
// disabled, has another password or was logged out.
const expulsion = "-ERR [AUTH] account is disabled, has another password or was logged out\r\n"

func expelled() *refusal {
	return &refusal{code: "AUTH", text: "account is disabled, has another password or was logged out", end: true}
}

// expelled reports whether the account was removed or disabled since its log-in, or
// has another password. If that cannot be told, the session goes on.
func (s *Server) expelled(ctx context.Context, a directory.Account) bool {
	return errors.Is(s.cfg.Logon.Allowed(ctx, a), covey.Denied)
}

// Recheck ends the sessions that Logon does not allow any more, also those that run
// on other nodes: each is told once the command under way is answered. Deletions
// that were not confirmed by QUIT are forgotten.
func (s *Server) Recheck() {
	s.mu.Lock()
	sessions, relays := maps.Clone(s.sessions), maps.Clone(s.relays)
	s.mu.Unlock()
	for ss, a := range sessions {
		if a.ID != 0 && s.expelled(s.ctx, a) {
			ss.expired.Store(true)
			_ = ss.raw.SetReadDeadline(time.Unix(1, 0))
		}
	}
	for r, a := range relays {
		if s.expelled(s.ctx, a) {
			r.Dismiss(expulsion)
		}
	}
}

// End ends the sessions of a shard, which this node does not lead any more: each is told
// once the command under way is answered.
func (s *Server) End(shard covey.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ss, of := range s.sessions {
		if of.Shard == shard {
			ss.moved.Store(true)
			_ = ss.raw.SetReadDeadline(time.Unix(1, 0))
		}
	}
}

package outbound

import (
	"context"
	"errors"
	"net/netip"
	"syscall"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/storage"
)

const (
	// sendTime bounds a transaction, each step of which may take minutes.
	sendTime = time.Hour
	// plainTime is how long it is believed that a host's TLS does not work.
	plainTime = time.Hour
)

// A family is one of IP addresses.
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

// A route is a worker's way to the servers of a site.
type route struct {
	s      *sender
	site   *site
	conn   *client.Conn  // nil: none
	at     provider      // of conn
	leave  func()        // gives back the provider's seat
	left   int           // messages that conn may still have
	fresh  bool          // conn has had no transaction
	server client.Server // of conn, or of the last one
}

// A failure says why a message did not get through, for all its recipients.
type failure struct {
	text    string
	final   bool // it never will
	untried bool // it was not tried: this node stops, or has its hands full
}

var stops = failure{text: "this node stops", untried: true}

func (r *route) usable() bool { return r.conn != nil && r.left > 0 && r.conn.Usable() }

// idles reports whether the connection may wait for more mail: not while other sites wait for
// its seat.
func (r *route) idles() bool { return r.usable() && !r.s.seats.wanted(r.at) }

func (r *route) close() {
	if r.conn != nil {
		r.conn.Close()
		r.leave()
		r.s.disconnected(r.site)
		r.conn = nil
	}
}

// send sends a message, and returns what became of it for each recipient.
func (r *route) send(j job) []storage.AttemptResult {
	s, to := r.s, j.Message.Recipients
	if s.stopping.Err() != nil {
		return s.judgeAll(j, to, stops)
	}
	if !s.trusted(j.Shard) {
		return s.judgeAll(j, to, failure{text: errUnheard.Error(), untried: true})
	}
	if s.cfg.Local(r.site.key) {
		return s.deliver(s.sending, j)
	}
	if why, closed := s.isClosed(r.site); closed && !why.untried {
		r.close() // it has had enough over another connection
		return s.judgeAll(j, to, why)
	}
	if !r.usable() { // first, so that a server that does not answer holds no memory
		if bad := r.connect(); bad != nil {
			return s.judgeAll(j, to, *bad)
		}
	}
	held := s.cfg.Memory.Empty()
	defer held.Release()
	data, err := s.open(s.stopping, &j, held)
	if err != nil {
		return s.judgeAll(j, to, s.unreadable(j, err))
	}
	results, others := r.transactions(j, data, to, s.tryAnother)
	if len(others) == 0 {
		return results
	}
	return append(results, r.otherwise(j, data, others)...)
}

// transactions sends a message in as many transactions as its recipients need, over the open
// connection. Recipients whose result matches undecided are returned without being judged.
func (r *route) transactions(j job, data *letter, rest []storage.OutgoingRecipient, undecided func(client.Result) bool) (results []storage.AttemptResult, others []refused) {
	for again := false; len(rest) > 0; again = true {
		if !r.usable() {
			if bad := r.connect(); bad != nil {
				return append(results, r.s.judgeAll(j, rest, *bad)...), others
			}
		}
		reports := r.conn.Offers("DSN")
		got := r.transact(j, data, rest)
		if !r.fresh && !again && got[0].Err != nil && got[0].Reply.Stage == client.AtMail && !r.conn.Usable() {
			continue // the server had hung up since the last message, or has had enough of them
		}
		r.fresh = false
		if r.s.heed(r.site, got) {
			r.left = 0
		}
		var resend []storage.OutgoingRecipient
		fallback := data.fallback // used once at most
		for i, one := range got {
			switch {
			case one.Full: // others were taken: it comes to an end
				resend = append(resend, rest[i])
			case one.Err != nil && !fallback.IsZero() && rejectsNullSender(one.Reply):
				data.from, data.fallback = fallback, covey.Address{}
				resend = append(resend, rest[i])
			case undecided(one):
				others = append(others, refused{rest[i], one})
			case one.Err == nil && !reports:
				results = append(results, r.s.result(j, rest[i], storage.AcceptedNoDSN, quote(one.Reply)))
			default:
				results = append(results, r.conclude(j, refused{rest[i], one}))
			}
		}
		rest = resend
	}
	return results, others
}

// transact makes one transaction.
func (r *route) transact(j job, data *letter, to []storage.OutgoingRecipient) []client.Result {
	ctx, cancel := context.WithTimeout(r.s.sending, sendTime)
	defer cancel()
	r.left--
	m := data.message(&j.Message, to, func() error {
		if !r.s.trusted(j.Shard) {
			return errUnheard
		}
		return nil
	})
	// A raw 8-bit header from a client that did not ask for SMTPUTF8 goes to any 8-bit clean server:
	// nearly all accept it.
	m.UTF8 = data.mail.EightBitHeader && (j.Message.UTF8 || !r.conn.Offers("8BITMIME"))
	got := r.conn.Send(ctx, m)
	for _, one := range got {
		if one.Err == nil {
			r.s.worked(r.site)
			break
		}
	}
	return got
}

// errUnheard keeps back the last dot of a message that another node may send by now.
var errUnheard = covey.Errorf(covey.Unavailable, "nothing is heard of the leader of the message's shard")

// connect opens a connection to one of the site's servers, or returns why there is none.
func (r *route) connect() *failure {
	r.close()
	s := r.s
	if why, closed := s.isClosed(r.site); closed {
		return &why
	}
	servers, err := r.servers(s.stopping, anyFamily)
	var noMail error // a server's reply that it never accepts mail
	hope := false    // another server may accept it later
	for _, to := range servers {
		one := r.dial(s.stopping, to)
		if one == nil {
			return nil
		}
		if errors.Is(one, errNoSeat) {
			busy := failure{text: one.Error(), untried: true}
			s.leaveAlone(r.site, crowdedPause, busy)
			return &busy
		}
		never, slow := r.heedGreeting(one)
		switch {
		case slow:
			return &failure{text: reason(one)}
		case never:
			noMail = one
		case !noRoute(one) || errors.Is(one, syscall.EHOSTUNREACH): // a host that is down, unlike a family that we lack
			hope = true
		}
		if err == nil || !spoke(err) {
			err = one // what a server said says more than silence
		}
	}
	switch gone := (*mx.Error)(nil); {
	case s.stopping.Err() != nil:
		return &stops
	case s.cfg.Smarthost != nil: // whatever it is, it is not the message's fault
		s.loudly("the smarthost takes no mail from here", s.cfg.Smarthost.Name, err.Error())
	case errors.As(err, &gone) && !gone.Temporary():
		return &failure{text: reason(err), final: true}
	case noMail != nil && !hope:
		return &failure{text: reason(noMail), final: true}
	}
	why := s.unreached(r.site, failure{text: reason(err)})
	return &why
}

// heedGreeting applies the reply table to a reply that came before MAIL. It reports whether the
// server never accepts mail (RFC 7504 section 3), and whether it asks us to slow down.
func (r *route) heedGreeting(err error) (never, slow bool) {
	var said *client.Error
	if !errors.As(err, &said) || said.Reply.Code == 0 {
		return false, false
	}
	reply := said.Reply
	is := r.s.cfg.Replies.Meaning(reply)
	if is == replies.SlowDown || is == replies.Blocked {
		r.s.heed(r.site, []client.Result{{Reply: reply, Err: err}})
	}
	return (reply.Code == 521 || reply.Code == 556) && reply.Stage <= client.AtHello && is == replies.AsItSays, is == replies.SlowDown
}

// spoke reports whether an error is a server's own reply.
func spoke(err error) bool {
	said := (*client.Error)(nil)
	return errors.As(err, &said) && said.Reply.Code != 0
}

// dial connects to a server; one whose TLS does not work gets its mail in clear, unless a
// policy forbids that.
func (r *route) dial(ctx context.Context, to client.Server) error {
	s, p := r.s, providerOf(to.Name)
	leave, err := s.seats.take(ctx, p)
	if err != nil {
		return err
	}
	may := to.TLS == client.Opportunistic && !to.FromStart
	if may && s.isPlain(to.Name) {
		to.TLS = client.Clear
	}
	c, err := s.cfg.Client.Connect(ctx, to)
	if may && errors.Is(err, client.ErrHandshake) {
		handshake := err
		to.TLS = client.Clear
		if c, err = s.cfg.Client.Connect(ctx, to); err == nil {
			s.cfg.Logger.Warn("TLS failed and no policy requires it: mail to this server is sent in clear text", "server", to.Name, "for", plainTime, "err", handshake)
			s.notePlain(to.Name)
		}
	}
	if err != nil {
		leave()
		return err
	}
	r.conn, r.at, r.leave, r.left, r.fresh, r.server = c, p, leave, p.messages, true, to
	s.connected(r.site)
	return nil
}

func (s *sender) isPlain(host string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	until, ok := s.plain.Load(host)
	return ok && s.cfg.Now().Before(until)
}

func (s *sender) notePlain(host string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plain.Store(host, s.cfg.Now().Add(plainTime))
}

// forgetPlain has TLS tried again with a host.
func (s *sender) forgetPlain(host string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plain.Delete(host)
}

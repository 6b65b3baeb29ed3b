package main

import (
	"net"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// Client timeouts: for connecting, for a reply, for an SMTP reply, and for the reply to the message
// data. The server itself allows up to a minute for that last reply.
const (
	dialTimeout  = time.Second
	replyTimeout = 10 * time.Second
	smtpTimeout  = 5 * time.Second
	dataTimeout  = 12 * time.Second
)

// connect connects to a service on a host, using TLS on the implicit-TLS ports. The nodes reject
// logins without TLS except from loopback.
func connect(h *host, port string) (*mailclient.Conn, error) {
	s := mailclient.Server{Addr: net.JoinHostPort(h.ip, port), Dial: dialTimeout, Reply: replyTimeout}
	switch port {
	case imapsPort, pop3sPort, submissionsPort:
		s.TLS, s.Dial = true, 2*dialTimeout
	case smtpPort, lmtpPort:
		s.Reply = smtpTimeout
	}
	return s.Connect()
}

// imapLogin opens an IMAP session. Each user's password is the user name.
func imapLogin(h *host, user string) (*mailclient.Conn, error) {
	c, err := connect(h, imapsPort)
	if err != nil {
		return nil, err
	}
	if _, err := c.IMAP("LOGIN " + address(user) + " " + user); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// smtpConn is an SMTP or LMTP session. The two differ in the greeting and in the replies to the
// message data.
type smtpConn struct {
	*mailclient.Conn
	host          *host
	lmtp          bool
	used          int
	inTransaction bool
}

func smtpOpen(h *host, lmtp bool) (*smtpConn, error) {
	port, hello := smtpPort, "EHLO"
	if lmtp {
		port, hello = lmtpPort, "LHLO"
	}
	c, err := connect(h, port)
	if err != nil {
		return nil, err
	}
	if _, err := c.Ask(hello + " load.example.net"); err != nil {
		c.Close()
		return nil, err
	}
	return &smtpConn{Conn: c, host: h, lmtp: lmtp}, nil
}

// begin starts a transaction, up to and including DATA. It returns the accepted recipients and the
// reply for each rejected one.
func (c *smtpConn) begin(to []string) (accepted []string, rejected map[string]error, err error) {
	if _, err := c.Ask("MAIL FROM:<load@example.net>"); err != nil {
		return nil, nil, err
	}
	c.inTransaction = true
	rejected = make(map[string]error)
	for _, user := range to {
		_, err := c.Ask("RCPT TO:<" + address(user) + ">")
		switch mailclient.Code(err) {
		case "", "421":
			if err != nil {
				return nil, rejected, err
			}
			accepted = append(accepted, user)
		default:
			rejected[user] = err
		}
	}
	if len(accepted) == 0 {
		c.inTransaction = false
		_, err = c.Ask("RSET")
		return nil, rejected, err
	}
	_, err = c.Ask("DATA")
	return accepted, rejected, err
}

// finish sends the message and returns one error per recipient, which is nil if the server accepted
// the message. An error without a reply code means that the outcome is unknown.
func (c *smtpConn) finish(text string, accepted []string) []error {
	c.Reply = dataTimeout
	defer func() { c.Reply = smtpTimeout }()
	results := make([]error, len(accepted))
	_, err := c.Ask(text + ".")
	broken := func() bool { return err != nil && mailclient.Code(err) == "" }
	for i := range results {
		if i > 0 && c.lmtp && !broken() {
			_, err = c.Answer()
		}
		results[i] = err
	}
	c.inTransaction = broken()
	return results
}

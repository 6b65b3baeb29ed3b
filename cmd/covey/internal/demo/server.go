// Package demo has the mail of covey demo: the sample accounts and messages, and the trickle that
// shows whether a cluster keeps what it acknowledges. It uses SMTP and IMAP like any other client,
// and starts no nodes.
package demo

import (
	"context"
	"net"
	"strings"

	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/emersion/go-smtp"
)

// The domain and password of the accounts. A fixed password is acceptable because the demo listens
// only on loopback and stops with the command.
const (
	Domain   = "example.org"
	Password = "covey"
)

const (
	alice   = "alice@" + Domain
	bob     = "bob@" + Domain
	support = "support@" + Domain
	sender  = "demo@example.net"
)

// A Server holds the addresses of one node.
type Server struct{ SMTP, IMAP string }

// withConn calls use with a connection that is closed early if ctx ends.
func withConn(ctx context.Context, addr string, use func(net.Conn) error) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	return use(conn)
}

// send returns nil only if the server has acknowledged the message.
func (s Server) send(ctx context.Context, to, text string) error {
	return withConn(ctx, s.SMTP, func(conn net.Conn) error {
		c := smtp.NewClient(conn)
		if err := c.SendMail(sender, []string{to}, strings.NewReader(text)); err != nil {
			return err
		}
		_ = c.Quit() // the acknowledgment counts even if the node dies now
		return nil
	})
}

// withIMAP calls use with a session of the user.
func (s Server) withIMAP(ctx context.Context, user string, use func(*imapclient.Client) error) error {
	return withConn(ctx, s.IMAP, func(conn net.Conn) error {
		c := imapclient.New(conn, nil)
		defer c.Close()
		if err := c.Login(user, Password).Wait(); err != nil {
			return err
		}
		return use(c)
	})
}

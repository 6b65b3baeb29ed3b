package paper

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/bench/paper/module"
	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/internal/thirdparty"
)

// Ports on which version 2 of the paper's interface module (see package module) answers Postfix's
// mailbox location queries and accepts mail via LMTP. This setup needs no local delivery agent.
const (
	queryPort = "2479"
	lmtpPort  = "24"
)

// startPostfixQuery starts version 2 of the interface module behind Postfix. Postfix looks up which
// node holds the mailbox, and delivers directly to the module on that node.
func startPostfixQuery(ctx context.Context, n *nodeSpec) (string, error) {
	m, accounts, err := startModule(ctx, n, 2)
	if err != nil {
		return "", err
	}
	queries, err := net.Listen("tcp", net.JoinHostPort(n.ip(), queryPort))
	if err != nil {
		return "", err
	}
	mail, err := net.Listen("tcp", net.JoinHostPort(n.ip(), lmtpPort))
	if err != nil {
		return "", err
	}
	go serveQueries(ctx, queries, accounts)
	go func() { // exits with the node
		fmt.Fprintln(os.Stderr, "LMTP:", lmtpServer(m).Serve(mail))
	}()
	if err := os.Mkdir(n.path("postfix"), 0o755); err != nil {
		return "", err
	}
	postfix, err := startPostfix(ctx, n, postfixDelivery{Table: "socketmap:inet:" + queries.Addr().String() + ":location"})
	if err != nil {
		return "", err
	}
	return "Postfix " + postfix.Version, nil
}

// serveQueries answers Postfix's location queries until the listener is closed.
func serveQueries(ctx context.Context, l net.Listener, accounts module.Accounts) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() { // runs until Postfix closes the connection
			defer c.Close()
			_ = socketmap.Serve(ctx, c, func(_ context.Context, _, key string) (string, error) { return locate(accounts, key) })
		}()
	}
}

// locate returns the transport table entry for an address.
func locate(accounts module.Accounts, address string) (string, error) {
	a, err := covey.ParseAddress(address)
	if err != nil || a.Domain != thirdparty.Domain {
		return "", covey.Errorf(covey.NotFound, "not a local address")
	}
	account, ok := accounts[a.Local]
	if !ok {
		return "", covey.Errorf(covey.NotFound, "no such user")
	}
	return socketmap.LMTP{Network: "tcp", Address: net.JoinHostPort(nodeIP(account.Node), lmtpPort)}.String(), nil
}

// lmtpServer returns an LMTP server that delivers to m.
func lmtpServer(m *module.Module) *smtp.Server {
	s := smtp.NewServer(smtp.BackendFunc(func(c *smtp.Conn) (smtp.Session, error) {
		return &lmtpSession{module: m, peer: c.Conn().RemoteAddr()}, nil
	}))
	s.LMTP, s.Domain = true, mailHost
	s.ReadTimeout, s.WriteTimeout = time.Minute, time.Minute
	s.MaxMessageBytes, s.MaxRecipients = 64<<20, 100
	return s
}

// An lmtpSession is one LMTP connection from Postfix.
type lmtpSession struct {
	module *module.Module
	peer   net.Addr
	from   string
	to     []string
}

func (s *lmtpSession) Mail(from string, _ *smtp.MailOptions) error {
	s.from = from
	return nil
}

func (s *lmtpSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.to = append(s.to, to)
	return nil
}

// Data implements smtp.Session. It is unused, because an LMTP server calls LMTPData.
func (s *lmtpSession) Data(io.Reader) error { return smtp.ErrDataReset }

func (s *lmtpSession) LMTPData(r io.Reader, status smtp.StatusCollector) error {
	data, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	for _, to := range s.to {
		a, err := covey.ParseAddress(to)
		code := module.NoUser
		if err == nil {
			code = s.module.Save(s.peer, &module.Entry{From: s.from, User: a.Local, Data: data})
		}
		status.SetStatus(to, lmtpReply(code))
	}
	return nil
}

// lmtpReply converts a sysexits.h code to an LMTP error reply, or to nil for a 250 reply.
func lmtpReply(code int) error {
	switch code {
	case module.Delivered:
		return nil
	case module.NoUser:
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "no such user"}
	}
	return &smtp.SMTPError{Code: 451, EnhancedCode: smtp.EnhancedCode{4, 3, 0}, Message: "try again"}
}

func (s *lmtpSession) Reset() { s.from, s.to = "", nil }

func (s *lmtpSession) Logout() error { return nil }

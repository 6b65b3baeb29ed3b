package smtpd

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/internal/service/unattended"
)

var replyDeviceDisabled = newReply(550, 5, 7, 1, "The account of this device is disabled or has been removed")

// A device is a client that sends as an account because of its address.
type device struct {
	unattended.Rules
	route routing.Route
}

// identifyDevice sets the session's user from the client's address, or returns the reply to MAIL. It runs
// for every transaction, so a connection does not outlast its route or its account.
func (s *session) identifyDevice() *smtp.SMTPError {
	srv, client := s.c.srv, s.c.raw.Remote()
	s.user, s.device = nil, nil
	route, listed := srv.routes().ForClient(routing.Device, client)
	isProxy := slices.ContainsFunc(srv.cfg.Proxies, func(p netip.Prefix) bool { return p.Contains(client) })
	if !listed || isProxy {
		return s.refuseSender(mailArgs{}, newReply(550, 5, 7, 1, "No device route for "+remote(client)))
	}
	c, err := srv.svc.Routes.ActiveSender(s.c.ctx, route.Account)
	ofDomain := errors.Is(err, directory.ErrSuspended) || errors.Is(err, directory.ErrNotActivated)
	if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) && !ofDomain {
		err = replyDeviceDisabled
	}
	if err != nil {
		return s.refuseSender(mailArgs{}, err)
	}
	dir := srv.svc.Routes
	delivers := directory.Hosting{Directory: dir}.Delivers
	s.device = &device{unattended.Rules{Account: c.Account, MaySendAs: dir.MaySendAs, Local: delivers, Hostnames: []string{srv.cfg.Hostname}}, route}
	s.user = &s.device.Account
	s.device.AnySender, err = s.allowsAnySender()
	if err != nil {
		return s.refuseSender(mailArgs{}, err)
	}
	return nil
}

// deviceSender returns the argument of MAIL with a sender that the device's account may use.
func (s *session) deviceSender(arg string) (string, *smtp.SMTPError) {
	if reply := s.identifyDevice(); reply != nil {
		return "", reply
	}
	path, params, ok := cutPath(arg, "FROM:")
	if !ok || path == "" {
		return arg, nil
	}
	ctx, cancel := context.WithTimeout(s.c.ctx, s.c.srv.cfg.RecipientTimeout)
	defer cancel()
	from, err := s.device.Sender(ctx, path)
	if err != nil {
		return "", s.refuseSender(mailArgs{path: path}, err)
	}
	return "FROM:<" + from.String() + "> " + params, nil
}

// qualify returns the argument of RCPT with a domain for a bare name such as root.
func (d *device) qualify(arg string) string {
	if d == nil {
		return arg
	}
	path, params, ok := cutPath(arg, "TO:")
	if !ok || strings.Contains(path, "@") {
		return arg
	}
	return "TO:<" + path + "@localhost> " + params
}

// resolve adds a recipient to the transaction, and returns its index.
func (s *session) resolve(ctx context.Context, to covey.Address) (int, error) {
	switch {
	case !s.c.srv.isPending(to.Domain):
	case strings.EqualFold(to.String(), "postmaster@"+s.c.srv.cfg.Hostname): // someone has signed up with that name
		to.Domain = ""
	case s.isTrusted(): // unlike a gateway's mail, its mail has not followed the MX
		return 0, newReply(550, 5, 7, 1, "Relaying denied: the recipient's domain is not activated yet")
	}
	if s.device == nil {
		return s.tx.rcpts.Add(ctx, to)
	}
	return s.device.AddRecipient(ctx, &s.tx.rcpts, to.String())
}

// rewriteForDevice replaces the senders in a device's message. It returns other messages unchanged.
func (s *session) rewriteForDevice(data io.Reader) (io.Reader, error) {
	if s.device == nil {
		return data, nil
	}
	meter := &headerMeter{r: data, reserve: s.c.admission.Extend}
	defer func() { meter.reserve = func(int64) error { return nil } }() // the body is streamed
	return s.device.Rewrite(s.c.ctx, meter)
}

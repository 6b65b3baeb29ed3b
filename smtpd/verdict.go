package smtpd

import (
	"context"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
)

// beginChecks starts the checks for the current transaction, unless its sender is trusted or a relay.
func (s *session) beginChecks() {
	checker, client := s.c.srv.svc.Inbound, s.c.raw.Remote()
	if checker == nil || s.c.kind != MX || checker.Trusts(client) || s.tx.route != nil {
		return
	}
	s.tx.checks = checker.Begin(s.c.ctx, inbound.Envelope{ID: s.tx.id, Client: client, Helo: s.helo, From: s.tx.from, TLS: s.c.secure})
}

// endTransaction ends the current transaction, if there is one.
func (s *session) endTransaction() {
	if s.tx != nil {
		s.tx.checks.Close()
		s.tx = nil
	}
}

// A verdictFunc is a delivery.Envelope.Verdict.
type verdictFunc = func(context.Context) (*inbound.Verdict, error)

// check passes the message of an unauthenticated sender through the checks. start is the beginning
// of data. It returns the message to store, and a nil function if there will be no verdict.
func (s *session) check(start []byte, data io.Reader) (io.Reader, verdictFunc) {
	tx := s.tx
	readsSpamHeader := tx.route != nil && tx.route.SpamHeader
	if tx.checks == nil {
		if s.c.srv.svc.Inbound == nil || lacksHeader(start) {
			return data, nil
		}
		switch marked := s.c.srv.svc.Inbound.Upstream(start); {
		case marked == nil:
		case tx.verdict != nil && readsSpamHeader: // a colleague stays verified, or a restricted list would reject the message
			tx.verdict.Content = marked.Content
		default:
			tx.verdict = marked
		}
		if tx.verdict == nil {
			return data, nil
		}
		return data, func(context.Context) (*inbound.Verdict, error) { return tx.verdict, nil }
	}
	to := make([]covey.Address, len(tx.rcpts.List))
	for i, r := range tx.rcpts.List {
		to[i] = r.Address
	}
	d := inbound.Data{
		Source: data, Recipients: to, Reserve: s.c.admission.Extend, LocalSender: tx.spoofed, NoHeader: lacksHeader(start),
	}
	if readsSpamHeader {
		d.GatewayHeader = start
	}
	return tx.checks.Read(d), func(ctx context.Context) (v *inbound.Verdict, err error) {
		tx.verdict, err = tx.checks.Finish(ctx)
		if err == nil {
			err = s.checkPendingSender(tx.verdict)
		}
		return tx.verdict, err
	}
}

// describeVerdict returns the verdict for the mail log, from which covey trace shows it.
func (tx *transaction) describeVerdict() string {
	if tx.untraced {
		return tx.verdict.String() + "; client unknown: a Received field could not be read, or is missing"
	}
	return tx.verdict.String()
}

package smtpd

import (
	"net/netip"

	"github.com/covey-mail/covey/delivery"
)

// beginRules starts applying the mail rules to the current transaction. It returns nil if there are none.
func (s *session) beginRules(client netip.Addr, helo string) *delivery.RuleCheck {
	fromRelay := s.tx.route != nil && s.device == nil
	return delivery.BeginRules(s.c.srv.svc.Routes, delivery.RuleOrigin{
		Client: client, HELO: helo, SMTP: true, TLS: s.c.secure, Account: s.sender(), Sender: s.tx.from,
		Relayed: fromRelay || s.c.kind == LMTP,
	})
}

// restartRules makes the rules see the client of a relay, given the first bytes of its message. No rule has
// been applied to relayed mail before that.
func (s *session) restartRules(start []byte) {
	if s.tx.rcpts.Rules != nil {
		s.tx.rcpts.Rules = s.beginRules(s.relayedClient(s.c.srv.routes(), start))
	}
}

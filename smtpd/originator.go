package smtpd

import (
	"errors"
	"strings"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/mx"
)

var replyResenderNotOwned = newReply(550, 5, 7, 1, "Not allowed to send as the address in Resent-From")

// originators are the addresses that a header names as the source of a message.
type originators struct {
	from, sender []covey.Address
	resentFrom   []covey.Address // of the topmost such field, which is the latest (RFC 5322 section 3.6.6)

	// delegable is true if every client reads Sender and Resent-From as they are read here.
	// Only then can one of them stand in for From.
	delegable bool
}

// parseOriginators rejects a From or Sender that cannot be parsed, because a mail client might
// read anybody's address in it.
func parseOriginators(fields []field) (originators, error) {
	o := originators{delegable: true}
	resent := false
	for _, f := range fields {
		switch {
		case f.name == "from":
			list, err := parseFrom(f.value())
			if err != nil || o.from != nil {
				return o, replyBadFrom
			}
			o.from = list
		case f.name == "sender":
			list, err := parseFrom(f.value())
			if err != nil {
				return o, replyBadFrom
			}
			o.sender = append(o.sender, list...)
			o.delegable = o.delegable && isField(f.raw)
		case f.name == "resent-from" && !resent:
			list, err := parseFrom(f.value())
			o.resentFrom, resent = list, true
			o.delegable = o.delegable && isField(f.raw) && err == nil
		}
	}
	return o, nil
}

// checkOriginators returns nil if the user may send a message with these addresses. From and
// Sender must be the user's own, unless the user is named as the resender or as the sender: a
// redirected message, or a meeting that is forwarded on behalf of its organizer. Even then, no
// address in a hosted domain may be another user's, because we would sign it and recipients
// would trust it.
func (s *session) checkOriginators(o originators) error {
	resent, err := s.ownsAll(o.resentFrom, replyResenderNotOwned)
	if err != nil {
		return err
	}
	sent, err := s.ownsAll(o.sender, replyFromNotOwned)
	if err != nil {
		return err
	}
	wrote, err := s.ownsAll(o.from, replyFromNotOwned)
	switch {
	case err != nil:
		return err
	case o.delegable && (resent || sent):
	case len(o.from) > 0 && !wrote, len(o.sender) > 0 && !sent:
		return replyFromNotOwned
	}
	return nil
}

// ownsAll reports whether list has addresses and all are the user's. It returns forged for an
// address in a hosted domain that is not the user's.
func (s *session) ownsAll(list []covey.Address, forged *smtp.SMTPError) (bool, error) {
	all := len(list) > 0
	for _, a := range list {
		err := s.owns(a, forged)
		if errors.Is(err, forged) && !s.hosted(a.Domain) {
			all = false
		} else if err != nil {
			return false, err
		}
	}
	return all, nil
}

// hosted reports whether a signature of ours could vouch for a domain. With DMARC's relaxed
// alignment that includes the subdomains of hosted domains, and the domains above the signer's.
func (s *session) hosted(domain string) bool {
	name, err := mx.ASCII(domain)
	if err != nil { // not a name that can be compared, so assume the worst
		return true
	}
	for _, own := range []string{s.user.Address.Domain, s.tx.from.Domain} {
		if own, err := mx.ASCII(own); err == nil && strings.HasSuffix("."+own, "."+name) {
			return true
		}
	}
	for local := s.c.srv.cfg.Local; local != nil && name != ""; _, name, _ = strings.Cut(name, ".") {
		if local(name) {
			return true
		}
	}
	return false
}

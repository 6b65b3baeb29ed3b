package smtpd

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
)

// isPending reports whether a domain is hosted here, but has not been activated.
func (s *Server) isPending(domain string) bool {
	return s.svc.Routes != nil && directory.Hosting{Directory: s.svc.Routes}.Pending(domain)
}

// isTrusted reports whether the client is in a trusted network, and is not a gateway or an old server.
func (s *session) isTrusted() bool {
	checker := s.c.srv.svc.Inbound
	return s.c.kind == MX && checker != nil && checker.Trusts(s.c.raw.Remote()) && s.clientRoute() == nil
}

// rejectsSenderDomain reports whether RefuseStrangers rejects a sender's domain without waiting for a verdict.
func (s *session) rejectsSenderDomain(domain string) bool {
	srv := s.c.srv
	return srv.cfg.Strangers == RefuseStrangers && srv.cfg.Local(domain) && (!srv.isPending(domain) || s.isTrusted())
}

// checkPendingSender applies RefuseStrangers to a pending domain. Mail that passes SPF or DKIM is accepted,
// or anyone could block a domain's mail by signing up with it.
func (s *session) checkPendingSender(v *inbound.Verdict) error {
	switch {
	case !s.tx.spoofed || s.c.srv.cfg.Strangers != RefuseStrangers, v.Authenticated && s.c.srv.isPending(v.DMARC.Domain):
		return nil
	case v.SenderVerified && !s.tx.localAuthor: // such as a list, whose envelope sender is in the pending domain
		return nil
	case v.SPF.Result == inbound.TempError || v.DMARC.Result == inbound.TempError:
		return covey.Errorf(covey.Unavailable, "cannot verify the sender: DNS lookup failed")
	}
	return replySpoofed
}

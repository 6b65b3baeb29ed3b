package smtpd

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// isPending reports whether a domain is hosted here, but has not been activated.
func (s *Server) isPending(domain string) bool {
	return s.svc.Routes != nil && directory.Hosting{Directory: s.svc.Routes}.Pending(domain)
}

// nodePostmaster returns <postmaster> for postmaster@hostname if someone has signed up with the host name as
// a domain. Other addresses are unchanged.
func (s *Server) nodePostmaster(to covey.Address) covey.Address {
	if strings.EqualFold(to.Local, "postmaster") && strings.EqualFold(to.Domain, s.cfg.Hostname) && s.isPending(to.Domain) {
		to.Domain = ""
	}
	return to
}

// checkPending returns Denied if a trusted client writes to a pending domain. Such a client has not
// followed the MX, so for it the domain is external, and it may not relay. A gateway passes on what the MX
// has led to it. So does an LMTP client, which would have to bounce mail that it has already accepted.
func (s *session) checkPending(to covey.Address) error {
	checker := s.c.srv.svc.Inbound
	trusted := s.c.kind == MX && s.tx.route == nil && checker != nil && checker.Trusts(s.c.raw.Remote())
	if trusted && s.c.srv.isPending(to.Domain) {
		return covey.Errorf(covey.Denied, "domain %.64q has not been activated", to.Domain)
	}
	return nil
}

// rejectsSenderDomain reports whether RefuseStrangers applies to a sender's domain. A pending domain still
// sends from its present servers, so its mail is only marked.
func (s *Server) rejectsSenderDomain(domain string) bool {
	return s.cfg.Strangers == RefuseStrangers && s.cfg.Local(domain) && !s.isPending(domain)
}

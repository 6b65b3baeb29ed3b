package accountstate

import (
	"context"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Service) hosting() directory.Hosting { return directory.Hosting{Directory: s.cfg.Directory} }

// noteDomainState reports what the state of an account's domain keeps from taking effect.
func (s *Service) noteDomainState(ctx context.Context, a directory.Account, e effect) {
	switch suspended := s.hosting().Suspension(a.Address.Domain).Active; {
	case suspended && e.hasAny(grantsAccess):
		note(ctx, a, "is in a suspended domain, and cannot log in until the suspension is lifted")
	case suspended && e.hasAny(opensMailbox):
		note(ctx, a, "is in a suspended domain, so its delegates cannot open its mailbox until the suspension is lifted")
	case e.hasAny(handlesMail) && s.hosting().Pending(a.Address.Domain):
		note(ctx, a, "sends no forwards or replies until its domain is activated")
	case e.hasAny(handlesMail) && suspended:
		note(ctx, a, "is in a suspended domain, so it sends no replies, and external forwards wait until the suspension is lifted")
	}
}

// noteSuspendedOperators warns of the operators whom a request has locked out.
func (s *Service) noteSuspendedOperators(ctx context.Context, request any) {
	r, ok := request.(admin.DomainRequest)
	if _, changes := r.Options[option.Suspended]; !ok || !changes {
		return
	}
	domain := s.cfg.Directory.DomainName(r.Domain)
	if !s.hosting().Suspended(domain) {
		return
	}
	for _, entry := range s.cfg.Directory.Admins() {
		if entry.Role != directory.Operator {
			continue
		}
		if a, err := s.cfg.Directory.ByID(ctx, entry.Account); err == nil && a.Address.Domain == domain {
			note(ctx, a, "is an operator, and can no longer use the console; to undo this, run `covey domain set "+domain+" --suspended=off` on a node")
		}
	}
}

// noteActiveDomainAlias warns that a domain alias for a pending domain is not pending itself.
func (s *Service) noteActiveDomainAlias(ctx context.Context, alias admin.Alias) {
	domain, isCatchAll := strings.CutPrefix(alias.Address, "@")
	if isCatchAll && s.hosting().Delivers(domain) && s.hosting().Pending(s.cfg.Directory.AliasOf(domain)) {
		notice.Add(ctx, domain+" is an alias for a pending domain, but is active itself, so it gets other domains' mail whatever its MX says; "+
			"an operator can run `covey domain set "+domain+" --pending=on`")
	}
}

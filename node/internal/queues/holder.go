package queues

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/storage"
)

// nameHolders corrects the replies that blame the sender for the hold of a forwarder or a delegate. The
// stored reply cannot name them, because replicas recognize an account's hold by its text.
func (s *Service) nameHolders(ctx context.Context, r *admin.OutgoingRequest, desc *admin.Outgoing, m *storage.OutgoingMessage, former []directory.FormerHold) {
	for i := range desc.Recipients {
		shown, rcpt := &desc.Recipients[i], &m.Recipients[i]
		note, held := strings.CutSuffix(shown.Reply, fixedtext.AccountHeld)
		if !held && shown.Reply != fixedtext.AccountReleased {
			continue
		}
		id := s.chooseHolder(outbound.Holders(m, rcpt, s.delivers), former)
		author := outbound.Author(m, rcpt, s.delivers)
		var holder string
		switch {
		case id == author:
			continue
		case id == rcpt.Forward.Cause.Forwarder:
			holder = "the forwarding account"
		case author != 0:
			holder = "the delegate's account"
		default: // the sender of a message that another account forwards
			continue
		}
		holder = strings.TrimSpace(holder + " " + s.visibleName(ctx, r, id))
		if held {
			shown.Reply = note + holder + " is on hold"
		} else {
			shown.Reply = "released from the hold on " + holder
		}
	}
}

// chooseHolder returns the first of the accounts that has a hold, or else the one that was released last.
func (s *Service) chooseHolder(ids []covey.AccountID, former []directory.FormerHold) (last covey.AccountID) {
	for _, id := range ids {
		h := s.cfg.Directory.SendHold(id)
		if h.Active() || slices.ContainsFunc(former, func(f directory.FormerHold) bool { return f.Account == id }) {
			return id
		}
		if last == 0 || h.Released.After(s.cfg.Directory.SendHold(last).Released) {
			last = id
		}
	}
	return last
}

// visibleName returns an account's address, or id:N if it was removed. It returns "" unless the account
// is in the domains to which the request is limited.
func (s *Service) visibleName(ctx context.Context, r *admin.OutgoingRequest, id covey.AccountID) string {
	name := naming.AccountID(id)
	if a, err := s.cfg.Directory.ByID(ctx, id); err == nil {
		name = a.Address.String()
	}
	if len(r.Domains) > 0 && !slices.Contains(r.Domains, naming.DomainOf(name)) {
		return ""
	}
	return name
}

// delivers is outbound.Config.Local: mail for a pending domain is outbound mail, to which holds apply.
func (s *Service) delivers(domain string) bool {
	return directory.Hosting{Directory: s.cfg.Directory}.Delivers(domain)
}

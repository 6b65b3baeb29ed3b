package queues

import (
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/outbound"
	"github.com/covey-mail/covey/storage"
)

func (s *Service) suspension(m *storage.OutgoingMessage, r *storage.OutgoingRecipient) directory.Suspension {
	return outbound.SuspensionLookup(directory.Hosting{Directory: s.cfg.Directory}.Suspension).Of(m, r, s.delivers)
}

// explainDomainState updates the description of a queued message for a domain that is pending, or is or
// was suspended.
func (s *Service) explainDomainState(desc *admin.Outgoing, m *storage.OutgoingMessage) {
	awaitsActivation := directory.Hosting{Directory: s.cfg.Directory}.Pending(naming.DomainOf(m.Sender)) && s.cfg.Scheduled.Holds(desc.Shard, m)
	for i := range desc.Recipients {
		r := &desc.Recipients[i]
		suspension := s.suspension(m, &m.Recipients[i])
		switch {
		case suspension.Active && r.State == "waiting":
			r.State = "held"
			r.Next = nil
			r.Reply = fixedtext.DomainSuspended
		case awaitsActivation && r.State == "held":
			r.Reply = "the sender's domain is pending: held until it is activated"
		}
		if expires := outbound.Expiry(m, suspension.Lifted); expires.After(desc.Expires) {
			desc.Expires = expires
		}
	}
}

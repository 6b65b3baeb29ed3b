package delivery

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// A pending domain is local only for Service.Recipient, and for RecipientFor without a user, which is
// how other servers deliver mail. For everything that starts in this cluster, it is external.

// isPending reports whether a domain is hosted here, but has not been activated. c may be nil.
func (c *ForwardConfig) isPending(domain string) bool {
	return c != nil && directory.Hosting{Directory: c.Directory}.Pending(domain)
}

// delivers reports whether mail for a domain stays in this cluster if it starts here.
func delivers(dir *directory.Service, domain string) bool {
	return directory.Hosting{Directory: dir}.Delivers(domain)
}

// checkActivated returns Denied for an address in a pending domain, as a lookup does for any other
// external address. c may be nil.
func (c *ForwardConfig) checkActivated(to covey.Address) error {
	if c.isPending(to.Domain) {
		return covey.Errorf(covey.Denied, "domain %.64q has not been activated", to.Domain)
	}
	return nil
}

// senderID returns the only account that gets the mail for a verified sender, or 0. Mail from a pending
// domain comes from its present servers, so the accounts here must not get the reports about it.
func senderID(dir *directory.Service, from covey.Address) covey.AccountID {
	list, _ := dir.Known(from)
	if len(list) != 1 || !delivers(dir, from.Domain) {
		return 0
	}
	return list[0].ID
}

// pendingAuthor returns the account in a pending domain that has a verified author's address, or 0. It
// lets the domain's users post to their own lists from their present server.
func (c *ForwardConfig) pendingAuthor(from covey.Address) covey.AccountID {
	list, _ := c.Directory.Known(from)
	if len(list) != 1 || !c.isPending(from.Domain) || !c.isPending(list[0].Address.Domain) {
		return 0
	}
	return list[0].ID
}

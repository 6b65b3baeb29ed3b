package webmail

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// An impersonation says how a sender's display name passes for that of a local user. DMARC does not
// catch this, because the address is the sender's own. The zero value means no warning.
type impersonation struct {
	Name    bool   // it is the name of an account in the mailbox's domain
	Address string // it contains this local address
}

// A senderCheck finds senders who pass for someone else, for one request or notification. It reads no message,
// and uses only the local replica, except to list the address books once.
type senderCheck struct {
	s          *Server
	mail       *mailbox.Account
	domain     string // of the mailbox
	colleagues bool   // the user may see the domain's accounts
	ownMailbox bool   // contacts are not part of a shared mailbox
	reserve    func(int64) error

	names    map[string]bool // caches isColleague, which searches the directory of a large domain
	contacts map[string]bool // the lowercase addresses of the contacts in records; loaded lazily
	books    addressBooks    // loaded with contacts
}

func senderCheckOf(v *request) *senderCheck {
	return &senderCheck{
		s: v.s, mail: v.mail, domain: v.account.Address.Domain, reserve: v.reserve,
		colleagues: contactsHandler{v}.suggestsColleagues(), ownMailbox: v.session.Can().Own,
	}
}

// isSuspicious reports whether the opened message would warn about its sender. It calls isListPost only for
// the few suspects that a mailing list could explain.
func (c *senderCheck) isSuspicious(ctx context.Context, m *storage.Message, from []message.Address, isListPost func() bool) bool {
	if len(m.Prefix) == 0 { // uploaded or imported
		return false
	}
	if originOf(&message.Envelope{From: from}, m.Prefix, m.Prefix).Forged {
		return true
	}
	authors := people(from)
	if len(authors) == 0 {
		return false
	}
	report := inbound.ReadReport(m.Prefix)
	found, err := c.impersonation(ctx, authors[0], report, isListPost)
	if err != nil { // the list is still shown
		c.s.log.Debug("cannot check a sender", "err", err)
	}
	return found != impersonation{} && !c.isExcused(found, authors[0], report.Decision, isListPost)
}

// impersonation checks the display name of a delivered message's author.
func (c *senderCheck) impersonation(ctx context.Context, from person, report inbound.Report, isListPost func() bool) (found impersonation, err error) {
	sender, _ := covey.ParseAddress(from.Address) // zero if From has no valid address
	// Mail that was not checked comes from a user or from a network that the operator trusts.
	verified := sender.Domain != "" && (!report.Checked || report.Decision.Authenticated)
	if verified && c.isOwnDomain(sender.Domain) {
		return found, nil
	}
	found.Address = c.localAddressIn(from.Name, sender)
	// The warning confirms that a name exists, so it is for those who may see the accounts anyway.
	if found.Address == "" && c.colleagues {
		if found.Name, err = c.isColleague(ctx, from.Name); err != nil {
			return impersonation{}, err
		}
	}
	if found == (impersonation{}) {
		return found, nil
	}
	if strings.Contains(from.Name, " via ") && isListPost() { // the list has rewritten From to "Name via List"
		return impersonation{}, nil
	}
	if !verified {
		return found, nil
	}
	if known, err := c.knows(ctx, sender, report.Decision); known || err != nil {
		return impersonation{}, err
	}
	return found, nil
}

func (c *senderCheck) isColleague(ctx context.Context, name string) (bool, error) {
	if found, ok := c.names[name]; ok {
		return found, nil
	}
	found, err := c.s.names.has(ctx, c.domain, name)
	if err != nil {
		return false, err
	}
	if c.names == nil {
		c.names = make(map[string]bool)
	}
	c.names[name] = found
	return found, nil
}

// isExcused reports whether a local list has passed on a post that has a colleague's name and is from the
// mailbox's domain. No such post can be verified, and a warning on each would soon be ignored.
func (c *senderCheck) isExcused(found impersonation, from person, d inbound.Decision, isListPost func() bool) bool {
	sender, _ := covey.ParseAddress(from.Address)
	return found.Name && d.Reason == inbound.ReasonAnySender && c.isOwnDomain(sender.Domain) && isListPost()
}

// impersonation checks the author of an opened message.
func (p *threadRenderer) impersonation(from person, report inbound.Report, header []byte) (impersonation, error) {
	p.senders.reserve = p.reserve // which includes the page so far
	return p.senders.impersonation(p.v.r.Context(), from, report, func() bool { return isListPost(header) })
}

// excuseListPost replaces the warning with a note if isExcused applies.
func (p *threadRenderer) excuseListPost(o *origin, from person, d inbound.Decision, header []byte) {
	sender, _ := covey.ParseAddress(from.Address)
	if p.senders.isExcused(o.Imitates, from, d, func() bool { return isListPost(header) }) {
		o.Imitates = impersonation{}
		o.Failed = sender.Domain
		o.Unverified = true
	}
}

// isOwnDomain reports whether a domain is that of the mailbox, a subdomain or an alias of it.
func (c *senderCheck) isOwnDomain(domain string) bool {
	dir, own := c.s.cfg.Directory, c.domain
	if domain = dir.DomainName(domain); dir.Local(domain) { // a hosted subdomain can be another customer's
		return domain == own || dir.AliasOf(domain) == own
	}
	return strings.HasSuffix(domain, "."+own)
}

func isListPost(header []byte) bool {
	for field := range rawheader.Fields(header) {
		if strings.EqualFold(field, "List-Id") || strings.EqualFold(field, "List-Post") {
			return true
		}
	}
	return false
}

var addressInName = regexp.MustCompile(`([^\s<>()\[\]"',;:@]*)["']? ?@ ?([\pL\pM\pN.-]*[\pL\pM\pN])`)

// localAddressIn returns the first address of a hosted domain in a display name, other than the
// sender's own. It does not look up the account, so it reveals nothing about other domains.
func (c *senderCheck) localAddressIn(name string, sender covey.Address) string {
	for _, m := range addressInName.FindAllStringSubmatch(norm.NFKC.String(withoutInvisible(name)), -1) {
		if address := m[1] + "@" + m[2]; c.s.cfg.Directory.Local(m[2]) && !strings.EqualFold(address, sender.String()) {
			return address
		}
	}
	return ""
}

// knows reports whether a sender is on an allow list, has been written to, or is a contact.
func (c *senderCheck) knows(ctx context.Context, sender covey.Address, d inbound.Decision) (bool, error) {
	if slices.Contains([]inbound.Reason{inbound.ReasonAllowed, inbound.ReasonOperatorAllow, inbound.ReasonCorrespondent}, d.Reason) {
		return true, nil
	}
	if _, err := c.mail.RecordHere(storage.CorrespondentRecord, sender.Key().String()); covey.KindOf(err) != covey.NotFound {
		return err == nil, err
	}
	if c.contacts == nil && c.ownMailbox {
		if err := c.reserve(pageMemory); err != nil {
			return false, err
		}
		records, err := c.mail.RecordsHere(storage.PersonRecord)
		if err != nil {
			return false, err
		}
		c.contacts = make(map[string]bool)
		for _, r := range records {
			for _, address := range account.ContactAddresses(r) {
				c.contacts[strings.ToLower(address)] = true
			}
		}
		// The records are read first, so that a contact that is being converted is found.
		if c.books, err = c.s.cfg.Collections.Open(mailbox.Objects{Account: c.mail}).List(ctx, collection.AddressBook); err != nil {
			return false, err
		}
		contacts, _ := c.books.size()
		if err := c.reserve(contacts * collection.EntryMemory); err != nil {
			return false, err
		}
	}
	for _, book := range c.books {
		if found, err := book.HasAddress(ctx, sender.String()); found || err != nil {
			return found, err
		}
	}
	return c.contacts[strings.ToLower(sender.String())], nil
}

package junk

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	spamfilter "github.com/covey-mail/covey/inbound/spam"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A MailingList is an account's exception to DMARC. It applies to mail whose List-Id field has the
// ID and is signed by the Domain.
type MailingList struct{ Domain, ID string }

// listKeyPrefix starts the key of a MailingList's JunkSettingRecord. It sorts after the other keys,
// which filingSettings and earlier versions expect to come first.
const listKeyPrefix = "~list "

func (l MailingList) key() string { return listKeyPrefix + l.Domain + " " + l.ID }

// ParseMailingList returns the canonical form of a domain and the value of a List-Id field.
func ParseMailingList(domain, listID string) (l MailingList, err error) {
	if l.Domain, err = parseDomain(domain); err != nil {
		return l, err
	}
	if l.ID = message.ListID(listID); l.ID == "" || len(l.key()) > storage.MaxRecordKey {
		return l, covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not a valid list ID, such as dev.lists.example.org", textclean.Line(listID, 80)))
	}
	return l, nil
}

func parseDomain(text string) (string, error) {
	domain, err := ParseEntry(text)
	if err != nil || strings.ContainsAny(text, "@*") {
		return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("“%s” is not a valid domain", textclean.Line(text, 80)))
	}
	return domain, nil
}

// Add makes the list an exception for an account. The cluster must have reached
// directory.LevelProtection.
func (l MailingList) Add(ctx context.Context, a *mailbox.Account) error {
	return a.PutRecords(ctx, storage.RecordChange{Kind: storage.JunkSettingRecord, Key: l.key()})
}

// Remove undoes Add.
func (l MailingList) Remove(ctx context.Context, a *mailbox.Account) error {
	return a.PutRecords(ctx, storage.RecordChange{Op: storage.DropRecord, Kind: storage.JunkSettingRecord, Key: l.key()})
}

// exception returns the match for a mailing list that the account has exempted from DMARC.
func (l *lookup) exception() inbound.Match {
	list := MailingList{l.m.Decision.ListSigner, message.ListID(l.m.Heading.ListID)}
	if list.Domain == "" || !l.has(storage.JunkSettingRecord, list.key()) {
		return inbound.Match{}
	}
	return inbound.Match{Reason: inbound.ReasonExempt, Detail: list.ID}
}

// textForwarders names the directory text with the domains that are exempt from DMARC for all
// accounts, in order and one to a line.
const textForwarders = "junk-forwarders"

// Forwarders returns the domains whose mail is exempt from DMARC for all accounts, in order.
func (s *Service) Forwarders() []string { return strings.Fields(s.cfg.Directory.Text(textForwarders)) }

// IsForwarder reports whether a domain is among the Forwarders. Subdomains do not match, because
// hosting providers give them to their customers.
func (s *Service) IsForwarder(domain string) bool {
	for line := range strings.FieldsSeq(s.cfg.Directory.Text(textForwarders)) {
		if line == domain {
			return true
		}
	}
	return false
}

// CheckExceptions returns an error while some nodes would ignore exceptions to DMARC.
func (s *Service) CheckExceptions() error {
	return feature.SpamExceptions.Require(s.cfg.Directory.Level())
}

// AddForwarder adds a domain to the Forwarders, unless it is a known public mail provider.
func (s *Service) AddForwarder(ctx context.Context, domain string) error {
	return s.editForwarders(ctx, domain, func(list []string, domain string) ([]string, error) {
		if spamfilter.IsPublicProvider(domain) {
			return nil, covey.Errorf(covey.Invalid, "%w", covey.Boundf("%s is a public mail provider, so any of its users could forge any author; exempt single mailing lists instead", domain))
		}
		return slices.Compact(slices.Sorted(slices.Values(append(list, domain)))), nil
	})
}

// RemoveForwarder removes a domain from the Forwarders, or returns NotFound.
func (s *Service) RemoveForwarder(ctx context.Context, domain string) error {
	return s.editForwarders(ctx, domain, func(list []string, domain string) ([]string, error) {
		i := slices.Index(list, domain)
		if i < 0 {
			return nil, covey.Errorf(covey.NotFound, "%s is not exempt from DMARC", domain)
		}
		return slices.Delete(list, i, i+1), nil
	})
}

func (s *Service) editForwarders(ctx context.Context, domain string, edit func(list []string, domain string) ([]string, error)) error {
	domain, err := parseDomain(domain)
	if err = errors.Join(err, s.CheckExceptions()); err != nil {
		return err
	}
	s.editing.Lock()
	defer s.editing.Unlock()
	if err := s.cfg.SyncDirectory(ctx); err != nil {
		return err
	}
	return textedit.Update(ctx, s.cfg.Directory, textForwarders, func(old string) (string, error) {
		list, err := edit(strings.Fields(old), domain)
		if err != nil {
			return "", err
		}
		text := strings.Join(list, "\n")
		if len(text) > directory.MaxText {
			return "", covey.Errorf(covey.Limit, "the exempt domains would take %d bytes, and the limit is %d", len(text), directory.MaxText)
		}
		return text, nil
	})
}

package account

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/storage"
)

// Limits on contacts. They ensure that a contact fits in one record.
const (
	MaxContacts         = 1000   // per account, for SaveContact and Import; AddressBooks holds more
	maxContactAddresses = 10     // per contact
	maxPhones           = 200    // bytes in Contact.Phone
	maxContactNote      = 12_000 // bytes; enough for the 4,000 characters that webmail allows
)

const (
	contactVersion   = 1
	contactBatchSize = 100 // contacts stored per command
)

// PhoneSeparator separates the numbers in Contact.Phone.
const PhoneSeparator = ", "

// ErrContactsFull means that a new contact would exceed MaxContacts.
var ErrContactsFull = covey.Errorf(covey.Limit, "%w", covey.Boundf("You have reached the limit of %d contacts.", MaxContacts))

// A Contact is an entry in the user's address book.
type Contact struct {
	ID        string // 32 hexadecimal digits, unless a device named the contact
	Name      string
	Addresses []string
	Phone     string // one or more numbers
	Note      string
}

// encode returns the record value: a version byte followed by the fields in order.
func (c *Contact) encode() []byte {
	b := wire.AppendBytes([]byte{contactVersion}, c.Name)
	b = wire.AppendStrings(b, c.Addresses)
	return wire.AppendBytes(wire.AppendBytes(b, c.Phone), c.Note)
}

func decodeContact(id string, b []byte) (Contact, error) {
	r := wire.NewReader(b)
	if r.Byte() != contactVersion {
		r.Fail("unknown contact version")
	}
	c := Contact{ID: id, Name: r.String()}
	for range r.Count(1) {
		c.Addresses = append(c.Addresses, r.String())
	}
	c.Phone, c.Note = r.String(), r.String()
	return c, r.End()
}

// ContactAddresses returns the addresses in the record of a contact, or nil if it is corrupt.
func ContactAddresses(r storage.Record) []string {
	if c, err := decodeContact(r.Key, r.Value); err == nil {
		return c.Addresses
	}
	return nil
}

// Sanitize normalizes and truncates the fields of c, and removes invalid addresses. It returns the
// first invalid address, or "" if all are valid.
func (c *Contact) Sanitize() (bad string) {
	c.Name, c.Phone = textclean.LineChars(c.Name, addrlist.MaxName), textclean.Line(c.Phone, maxPhones)
	c.Note = strings.TrimSpace(textclean.Lines(c.Note))
	c.Note = strings.ToValidUTF8(c.Note[:min(len(c.Note), maxContactNote)], "")
	var valid []string
	for _, a := range c.Addresses {
		list, err := addrlist.Parse(textclean.Line(a, addrlist.MaxAddress))
		if err != nil || len(list) != 1 {
			bad = cmp.Or(bad, textclean.Line(a, 100))
			continue
		}
		address := list[0].Address.String()
		if !slices.ContainsFunc(valid, func(b string) bool { return strings.EqualFold(b, address) }) && len(valid) < maxContactAddresses {
			valid = append(valid, address)
		}
		c.Name = cmp.Or(c.Name, list[0].Name)
	}
	c.Addresses = valid
	return bad
}

// Label returns the name to show in a list: the contact's name, or else its first address.
func (c Contact) Label() string {
	if c.Name == "" && len(c.Addresses) > 0 {
		return c.Addresses[0]
	}
	return c.Name
}

// To returns the name and first address, formatted for a To field.
func (c Contact) To() string {
	if len(c.Addresses) == 0 {
		return ""
	}
	return addrlist.Format(c.Name, c.Addresses[0])
}

func (c Contact) sortKey() string { return textclean.Fold(c.Label()) + "\x00" + c.ID }

// sortedContacts sorts by label. Folding is slow, so it computes each key once.
func sortedContacts[T interface{ sortKey() string }](list []T) []T {
	keys := make([]string, len(list))
	order := make([]int, len(list))
	for i, c := range list {
		keys[i] = c.sortKey()
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(keys[a], keys[b]) })
	sorted := make([]T, len(list))
	for to, from := range order {
		sorted[to] = list[from]
	}
	return sorted
}

// Contacts returns all contacts, sorted by label, without groups. It logs and skips corrupt records.
// It reads every vCard, which AddressBooks.List avoids.
func (u *User) Contacts(ctx context.Context) ([]Contact, error) {
	var list []Contact
	err := u.AddressBooks().Each(ctx, func(d ContactDetails) error {
		if d.Group {
			return nil
		}
		c := contactOf(d.ID, d.Fields)
		c, err := decodeContact(c.ID, c.encode()) // a copy does not keep the vCard and its photo in memory
		list = append(list, c)
		return err
	})
	if err != nil {
		return nil, err
	}
	return sortedContacts(list), nil
}

func (u *User) contactRecords(ctx context.Context) ([]Contact, error) {
	records, err := u.mail.Records(ctx, storage.PersonRecord)
	if err != nil {
		return nil, err
	}
	list := make([]Contact, 0, len(records))
	for _, r := range records {
		c, err := decodeContact(r.Key, r.Value)
		if err != nil {
			u.warn("cannot decode contact", err)
			continue
		}
		list = append(list, c)
	}
	return list, nil
}

// SaveContact adds or replaces a sanitized contact. It returns ErrContactsFull if a new contact
// would exceed the limit.
func (u *User) SaveContact(ctx context.Context, c Contact) error {
	list, err := u.AddressBooks().List(ctx)
	if err != nil {
		return err
	}
	if len(list) >= MaxContacts && !slices.ContainsFunc(list, func(old ContactSummary) bool { return old.ID == c.ID }) {
		return ErrContactsFull
	}
	_, err = u.PutContacts(ctx, []Contact{c})
	return err
}

// PutContacts stores contacts and returns how many it stored, even after an error. It
// does not enforce MaxContacts; Import.Add does. A vCard keeps the fields that a Contact lacks.
func (u *User) PutContacts(ctx context.Context, list []Contact) (stored int, err error) {
	if err := feature.Contacts.Require(u.cfg.Directory.Level()); err != nil {
		return 0, err
	}
	if books := u.AddressBooks(); books.Enabled() {
		for i, c := range list {
			if err := books.put(ctx, c); err != nil {
				return i, err
			}
		}
		return len(list), nil
	}
	for batch := range slices.Chunk(list, contactBatchSize) {
		changes := make([]storage.RecordChange, len(batch))
		for i := range batch {
			changes[i] = storage.RecordChange{Op: storage.PutRecord, Kind: storage.PersonRecord, Key: batch[i].ID, Value: batch[i].encode()}
		}
		if err := u.mail.ChangeRecords(ctx, changes...); err != nil {
			return stored, err
		}
		stored += len(batch)
	}
	return stored, nil
}

package account

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/storage"
)

// ContactCard returns the vCard that ConvertContacts makes of a storage.PersonRecord. Its UID is the
// record's key.
func ContactCard(r storage.Record) ([]byte, error) {
	c, err := decodeContact(r.Key, r.Value)
	if err != nil {
		return nil, covey.Errorf(covey.Corrupt, "contact %q: %w", r.Key, err)
	}
	return c.card(), nil
}

func (c *Contact) card() []byte {
	card := vcard.New(c.ID)
	c.applyTo(card)
	return card.Encode()
}

// contactOf returns the fields that a Contact has.
func contactOf(id string, f vcard.Fields) Contact {
	return Contact{ID: id, Name: f.Name, Addresses: valuesOf(f.Emails), Phone: strings.Join(valuesOf(f.Phones), PhoneSeparator), Note: f.Note}
}

func valuesOf(entries []vcard.Entry) (values []string) {
	for _, e := range entries {
		values = append(values, e.Value)
	}
	return values
}

// applyTo sets the fields of a card that a Contact has.
func (c *Contact) applyTo(card *vcard.Card) {
	f := card.Fields()
	if c.Phone != contactOf(c.ID, f).Phone { // a number may contain the separator
		f.Phones = withLabels(strings.Split(c.Phone, PhoneSeparator), f.Phones)
	}
	f.Name = c.Name
	f.Emails = withLabels(c.Addresses, f.Emails)
	f.Note = c.Note
	card.Apply(f)
}

// withLabels gives values the labels that they had in old, which it modifies.
func withLabels(values []string, old []vcard.Entry) (entries []vcard.Entry) {
	for _, value := range values {
		entry := vcard.Entry{Value: value}
		if i := slices.IndexFunc(old, func(e vcard.Entry) bool { return e.Value == value }); i >= 0 {
			entry = old[i]
			old = slices.Delete(old, i, i+1)
		}
		entries = append(entries, entry)
	}
	return entries
}

// fitsRecord reports whether f has only what a Contact has.
func fitsRecord(f vcard.Fields) bool {
	labeled := slices.ContainsFunc(slices.Concat(f.Emails, f.Phones), func(e vcard.Entry) bool { return e.Label != "" })
	lists := len(f.Postal) + len(f.Categories) + len(f.Photo) + len(f.Members)
	return !labeled && lists == 0 && !f.Group && f.Company+f.Title+f.Birthday == ""
}

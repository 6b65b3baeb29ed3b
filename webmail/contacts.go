package webmail

import (
	"cmp"
	"context"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/vcard"
)

// A contactsHandler serves the contacts page and address suggestions.
type contactsHandler struct{ *request }

func (v *request) contacts() contactsHandler { return contactsHandler{v} }

// Limits of an address book. With them a contact fits into a record.
const (
	maxContacts         = 1000
	maxContactAddresses = 10 // addresses of a contact
	maxPhones           = 200
	maxContactNote      = 12_000 // octets: the page takes 4,000 characters

	contactBatchSize = 100 // contacts in one command
)

// A contact is somebody in the user's address book.
type contact struct {
	ID        string // the key of the record
	Name      string
	Addresses []string
	Phone     string // one or several
	Note      string
}

const contactVersion = 1

// encode returns the value of the record: an octet version, then the fields in order.
func (c *contact) encode() []byte {
	b := wire.AppendBytes([]byte{contactVersion}, c.Name)
	b = wire.AppendUint(b, uint64(len(c.Addresses)))
	for _, a := range c.Addresses {
		b = wire.AppendBytes(b, a)
	}
	return wire.AppendBytes(wire.AppendBytes(b, c.Phone), c.Note)
}

func decodeContact(id string, b []byte) (contact, error) {
	r := wire.NewReader(b)
	if r.Byte() != contactVersion {
		r.Fail("unknown version of a contact")
	}
	c := contact{ID: id, Name: r.String()}
	for range r.Count(1) {
		c.Addresses = append(c.Addresses, r.String())
	}
	c.Phone, c.Note = r.String(), r.String()
	return c, r.End()
}

// sanitize cuts what was typed, or came from another program, to what is kept. It returns an address
// that is none, which is left out.
func (c *contact) sanitize() (bad string) {
	c.Name, c.Phone = textclean.LineChars(c.Name, addrlist.MaxName), textclean.Line(c.Phone, maxPhones)
	c.Note = strings.TrimSpace(textclean.Lines(c.Note))
	c.Note = strings.ToValidUTF8(c.Note[:min(len(c.Note), maxContactNote)], "")
	var good []string
	for _, a := range c.Addresses {
		list, err := addrlist.Parse(textclean.Line(a, addrlist.MaxAddress))
		if err != nil || len(list) != 1 {
			bad = cmp.Or(bad, textclean.Line(a, 100))
			continue
		}
		address := list[0].Address.String()
		if !slices.ContainsFunc(good, func(b string) bool { return strings.EqualFold(b, address) }) && len(good) < maxContactAddresses {
			good = append(good, address)
		}
		c.Name = cmp.Or(c.Name, list[0].Name)
	}
	c.Addresses = good
	return bad
}

// Label returns what a contact is called in a list.
func (c contact) Label() string {
	if c.Name == "" && len(c.Addresses) > 0 {
		return c.Addresses[0]
	}
	return c.Name
}

// To returns the contact as somebody would type it into a letter.
func (c contact) To() string {
	if len(c.Addresses) == 0 {
		return ""
	}
	return addrlist.Format(c.Name, c.Addresses[0])
}

// loadContacts returns all contacts in the order of their names.
func (v contactsHandler) loadContacts() ([]contact, error) {
	records, err := v.mail.Records(v.r.Context(), storage.PersonRecord)
	if err != nil {
		return nil, err
	}
	list := make([]contact, 0, len(records))
	for _, r := range records {
		c, err := decodeContact(r.Key, r.Value)
		if err != nil {
			v.s.log.Warn("contact cannot be read", "account", v.account.Address.String(), "err", err)
			continue
		}
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b contact) int {
		return cmp.Or(cmp.Compare(textclean.Fold(a.Label()), textclean.Fold(b.Label())), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// A contactsPage is what the page of the address book shows.
type contactsPage struct {
	Contacts []contact
	Total    int
	Find     string // only contacts with this are shown
	Edit     contact
	Bad      string // what is wrong with it
}

// showContacts shows the address book, and a form for one contact or a new one.
func (v contactsHandler) showContacts() error {
	list, err := v.loadContacts()
	if err != nil {
		return err
	}
	page := contactsPage{Total: len(list), Find: textclean.Line(v.r.FormValue("find"), 100), Edit: contact{Name: textclean.LineChars(v.r.FormValue("name"), addrlist.MaxName)}}
	if a := textclean.Line(v.r.FormValue("address"), addrlist.MaxAddress); a != "" {
		page.Edit.Addresses = []string{a}
		if i := slices.IndexFunc(list, func(c contact) bool {
			return slices.ContainsFunc(c.Addresses, func(b string) bool { return strings.EqualFold(a, b) })
		}); i >= 0 {
			page.Edit = list[i]
		}
	}
	if id := v.r.FormValue("id"); id != "" {
		i := slices.IndexFunc(list, func(c contact) bool { return c.ID == id })
		if i < 0 {
			return covey.Errorf(covey.NotFound, "contact %q", id)
		}
		page.Edit = list[i]
	}
	return v.renderContacts(&page, list)
}

func (v contactsHandler) renderContacts(page *contactsPage, list []contact) error {
	want := textclean.Fold(page.Find)
	page.Contacts = slices.DeleteFunc(list, func(c contact) bool {
		return !strings.Contains(textclean.Fold(c.Name+"\n"+strings.Join(c.Addresses, "\n")+"\n"+c.Phone+"\n"+c.Note), want)
	})
	return v.show("contacts", "Address book", "", *page)
}

// changeContact stores a contact, or deletes it. Done twice, it has the same effect.
func (v contactsHandler) changeContact() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	c := contact{
		ID: form.Get("id"), Name: form.Get("name"), Addresses: addrlist.Split(textclean.Lines(form.Get("addresses"))), Phone: form.Get("phone"), Note: form.Get("note"),
	}
	if !isID(c.ID) {
		return covey.Errorf(covey.Invalid, "contact without an id")
	}
	if form.Get("do") == "delete" {
		err := v.mail.ChangeRecords(v.r.Context(), storage.RecordChange{Op: storage.DropRecord, Kind: storage.PersonRecord, Key: c.ID})
		if err == nil {
			v.flash(notice{Text: "The contact was deleted."})
			v.redirect("/contacts")
		}
		return err
	}
	typed := c.Addresses
	bad := c.sanitize()
	if bad != "" || c.Label() == "" {
		page := contactsPage{Edit: c, Bad: "A contact needs a name or an address."}
		if bad != "" {
			page.Edit.Addresses = typed // others may be wrong, too
			page.Bad = fmt.Sprintf("“%s” is not an address.", bad)
		}
		list, err := v.loadContacts()
		if err != nil {
			return err
		}
		page.Total = len(list)
		return v.renderContacts(&page, list)
	}
	list, err := v.loadContacts()
	if err != nil {
		return err
	}
	if len(list) >= maxContacts && !slices.ContainsFunc(list, func(is contact) bool { return is.ID == c.ID }) {
		return errContactsFull
	}
	if err := v.putContacts(c); err != nil {
		return err
	}
	v.flash(notice{Text: c.Label() + " is in the address book."})
	v.redirect("/contacts")
	return nil
}

var errContactsFull = covey.Errorf(covey.Limit, "%w", covey.Boundf("The address book is full: it has room for %d contacts.", maxContacts))

func (v contactsHandler) putContacts(list ...contact) error {
	_, err := v.storeContacts(v.r.Context(), list)
	return err
}

// storeContacts stores contacts in batches, and returns how many were stored before an error.
func (v contactsHandler) storeContacts(ctx context.Context, list []contact) (stored int, err error) {
	if v.s.cfg.Directory.Level() < directory.LevelWriting {
		return 0, userError{Status: http.StatusServiceUnavailable, Text: "There is an address book once all servers have the new program. Try again tomorrow."}
	}
	for some := range slices.Chunk(list, contactBatchSize) {
		changes := make([]storage.RecordChange, len(some))
		for i := range some {
			changes[i] = storage.RecordChange{Op: storage.PutRecord, Kind: storage.PersonRecord, Key: some[i].ID, Value: some[i].encode()}
		}
		if err := v.mail.ChangeRecords(ctx, changes...); err != nil {
			return stored, err
		}
		stored += len(some)
	}
	return stored, nil
}

// exportContacts answers with the address book as vCards.
func (v contactsHandler) exportContacts() error {
	list, err := v.loadContacts()
	if err != nil {
		return err
	}
	h := v.w.Header()
	h.Set("Content-Type", "text/vcard; charset=utf-8")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": "contacts.vcf"}))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	for _, c := range list {
		card := vcard.Card{Name: c.Name, Addresses: c.Addresses, Note: c.Note}
		if c.Phone != "" {
			card.Phones = strings.Split(c.Phone, phoneSeparator)
		}
		if err := vcard.Write(v.w, card); err != nil {
			panic(http.ErrAbortHandler) // a part of it may be there
		}
	}
	return nil
}

const phoneSeparator = ", "

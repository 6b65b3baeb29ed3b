package webmail

import (
	"bytes"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/webmail/display"
)

type contactsHandler struct{ *request }

type contactsPage struct {
	contactList
	Colleagues colleagueList
	Form       *contactForm
}

// showContacts lists the contacts, with a form for editing one or adding a new one.
func (v contactsHandler) showContacts() error {
	books, err := v.openBooks(0)
	if err != nil {
		return err
	}
	ctx, id := v.r.Context(), v.r.FormValue("id")
	var d account.ContactDetails
	d.Name = textclean.LineChars(v.r.FormValue("name"), addrlist.MaxName)
	if address := textclean.Line(v.r.FormValue("address"), addrlist.MaxAddress); address != "" && id == "" {
		d.Emails = []vcard.Entry{{Value: address}}
		known, _, err := books.Select(ctx, func(e *collection.Entry) bool {
			return slices.ContainsFunc(e.Person.Addresses, func(a string) bool { return strings.EqualFold(a, address) })
		}, 0, 1)
		if err != nil {
			return err
		}
		if len(known) > 0 {
			id = known[0].ID
		}
	}
	if id != "" {
		if d, err = books.Get(ctx, id); err != nil {
			return err
		}
	}
	return v.renderContacts(http.StatusOK, newContactForm(&d))
}

func (v contactsHandler) renderContacts(status int, form *contactForm) error {
	books, err := v.openBooks(editorFactor * form.textSize())
	if err != nil {
		return err
	}
	list, err := v.listContacts(books)
	if err != nil {
		return err
	}
	colleagues, err := v.listColleagues(list.contactQuery)
	if err != nil {
		return err
	}
	form.Basic = !books.Enabled()
	form.Requested = v.r.Method == http.MethodPost || v.r.FormValue("id")+v.r.FormValue("name")+v.r.FormValue("address") != ""
	return v.render(status, "", pageData{name: "contacts", Title: v.lang.T("Contacts"), Page: contactsPage{list, colleagues, form}})
}

// servePhoto sends the image that a card contains. It never follows a link to one.
func (v contactsHandler) servePhoto() error {
	books, err := v.openBooks(0)
	if err != nil {
		return err
	}
	d, err := books.Get(v.r.Context(), v.r.FormValue("id"))
	if err != nil {
		return err
	}
	if !display.Picture(v.w.Header(), display.File{Name: "photo"}, d.Photo) {
		return covey.Errorf(covey.NotFound, "the contact has no photo")
	}
	v.memory.shrinkTo(int64(len(d.Photo)))
	return v.stream(bytes.NewReader(d.Photo))
}

// exportContacts sends the cards of all address books, as they are stored.
func (v contactsHandler) exportContacts() error {
	books, err := v.openBooks(0)
	if err != nil {
		return err
	}
	h := v.w.Header()
	h.Set("Content-Type", "text/vcard; charset=utf-8")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": "contacts.vcf"}))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	started := false
	err = books.Each(v.r.Context(), func(d account.ContactDetails) error {
		started = true
		card := bytes.TrimPrefix(d.Data, []byte("\ufeff"))
		if !bytes.HasSuffix(card, []byte("\n")) {
			card = slices.Concat(card, []byte("\r\n"))
		}
		return v.stream(bytes.NewReader(card))
	})
	if err != nil && started {
		v.s.log.Warn("export of contacts interrupted", "account", v.account.Address.String(), "err", err)
		panic(http.ErrAbortHandler) // a truncated file must not look complete
	}
	if err != nil {
		h.Del("Content-Disposition")
	}
	return err
}

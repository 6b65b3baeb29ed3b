package webmail

import (
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/submission"
	"github.com/covey-mail/covey/webmail/vcard"
)

type contactsHandler struct{ *request }

type contactsPage struct {
	Contacts []account.Contact
	Total    int
	Find     string // the search text
	Edit     account.Contact
	Problem  string // why the contact in Edit was not saved
}

// showContacts lists the contacts, with a form for editing one or adding a new one.
func (v contactsHandler) showContacts() error {
	list, err := v.user().Contacts(v.r.Context())
	if err != nil {
		return err
	}
	page := contactsPage{Total: len(list), Find: textclean.Line(v.r.FormValue("find"), 100), Edit: account.Contact{Name: textclean.LineChars(v.r.FormValue("name"), addrlist.MaxName)}}
	if a := textclean.Line(v.r.FormValue("address"), addrlist.MaxAddress); a != "" {
		page.Edit.Addresses = []string{a}
		if i := slices.IndexFunc(list, func(c account.Contact) bool {
			return slices.ContainsFunc(c.Addresses, func(b string) bool { return strings.EqualFold(a, b) })
		}); i >= 0 {
			page.Edit = list[i]
		}
	}
	if id := v.r.FormValue("id"); id != "" {
		i := slices.IndexFunc(list, func(c account.Contact) bool { return c.ID == id })
		if i < 0 {
			return covey.Errorf(covey.NotFound, "contact %q", id)
		}
		page.Edit = list[i]
	}
	return v.renderContacts(&page, list)
}

func (v contactsHandler) renderContacts(page *contactsPage, list []account.Contact) error {
	want := textclean.Fold(page.Find)
	page.Contacts = slices.DeleteFunc(list, func(c account.Contact) bool {
		return !strings.Contains(textclean.Fold(c.Name+"\n"+strings.Join(c.Addresses, "\n")+"\n"+c.Phone+"\n"+c.Note), want)
	})
	return v.show("contacts", v.lang.T("Contacts"), "", *page)
}

// changeContact saves or deletes a contact.
func (v contactsHandler) changeContact() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	c := account.Contact{
		ID: form.Get("id"), Name: form.Get("name"), Addresses: addrlist.Split(textclean.Lines(form.Get("addresses"))), Phone: form.Get("phone"), Note: form.Get("note"),
	}
	if !submission.IsID(c.ID) {
		return covey.Errorf(covey.Invalid, "missing contact ID")
	}
	if form.Get("do") == "delete" {
		err := v.user().DeleteContact(v.r.Context(), c.ID)
		if err == nil {
			v.flash(notice{Text: v.lang.T("Contact deleted.")})
			v.redirect("/contacts")
		}
		return err
	}
	entered := c.Addresses
	bad := c.Sanitize()
	if bad != "" || c.Label() == "" {
		page := contactsPage{Edit: c, Problem: v.lang.T("Enter a name or an email address.")}
		if bad != "" {
			page.Edit.Addresses = entered // show them all again, including the invalid ones
			page.Problem = v.lang.T("“{address}” is not a valid email address.", bad)
		}
		list, err := v.user().Contacts(v.r.Context())
		if err != nil {
			return err
		}
		page.Total = len(list)
		return v.renderContacts(&page, list)
	}
	if err := v.user().SaveContact(v.r.Context(), c); err != nil {
		return err
	}
	v.flash(notice{Text: v.lang.T("{name} was saved to your contacts.", c.Label())})
	v.redirect("/contacts")
	return nil
}

// exportContacts sends all contacts as a vCard file.
func (v contactsHandler) exportContacts() error {
	list, err := v.user().Contacts(v.r.Context())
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
			card.Phones = strings.Split(c.Phone, account.PhoneSeparator)
		}
		if err := vcard.Write(v.w, card); err != nil {
			panic(http.ErrAbortHandler) // a truncated file must not look complete
		}
	}
	return nil
}

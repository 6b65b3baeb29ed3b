package webmail

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/submission"
)

// changeContact saves or deletes a contact.
func (v contactsHandler) changeContact() error {
	post, err := v.readPost()
	if err != nil {
		return err
	}
	if post.Get("id") == "" {
		return errNoContactID
	}
	books, err := v.openBooks(0)
	if err != nil {
		return err
	}
	if post.Get("do") == "delete" {
		return v.deleteContact(books, post.Get("id"), post.Get("etag"))
	}
	return v.saveContact(books, post)
}

var errNoContactID = covey.Errorf(covey.Invalid, "missing contact ID")

func (v contactsHandler) saveContact(books *account.AddressBooks, post *contactPost) error {
	ctx, id := v.r.Context(), post.Get("id")
	current, err := books.Get(ctx, id)
	switch gone := errors.Is(err, collection.ErrNoObject); {
	case gone && post.Has("etag"):
		return v.offerAsNew(post)
	case gone && !submission.IsID(id):
		return errNoContactID
	case gone:
		current.ID = id
	case err != nil:
		return err
	}
	edit := mergeContact(v.lang, &current, post)
	if len(edit.form.Conflicts) > 0 {
		return v.renderContacts(http.StatusConflict, edit.form)
	}
	if edit.form.Problem != "" {
		return v.renderContacts(http.StatusOK, edit.form)
	}
	if edit.changed {
		if err := books.Save(ctx, id, current.ETag, edit.Fields); err != nil {
			return v.showUnsaved(edit.form, err)
		}
	}
	label := cmp.Or(edit.Name, edit.Company, firstText(entryRows(edit.Emails)), firstText(entryRows(edit.Phones)))
	v.flash(notice{Text: v.lang.T("{name} was saved to your contacts.", textclean.LineChars(label, 200))})
	v.redirect("/contacts")
	return nil
}

// showUnsaved explains an error above the form, so that the user keeps what they typed.
func (v contactsHandler) showUnsaved(form *contactForm, err error) error {
	problem := explainError(v.request, err)
	if errors.Is(err, collection.ErrCondition) {
		problem.Text = v.lang.T("This contact was changed on another device. Check it and try again.")
	}
	form.Problem = problem.Text
	if v.renderContacts(problem.Status, form) != nil {
		return problem
	}
	return nil
}

// offerAsNew shows the form of a contact that was deleted while the user was editing it.
func (v contactsHandler) offerAsNew(post *contactPost) error {
	maps.DeleteFunc(post.Values, func(name string, _ []string) bool { return strings.HasPrefix(name, "seen_") })
	form := mergeContact(v.lang, new(account.ContactDetails), post).form
	form.Problem = v.lang.T("This contact was deleted or moved on another device. Save to add it as a new contact.")
	return v.renderContacts(http.StatusConflict, form)
}

func (v contactsHandler) deleteContact(books *account.AddressBooks, id, etag string) (err error) {
	ctx := v.r.Context()
	if etag == "" {
		err = v.user().DeleteContact(ctx, id)
	} else {
		err = books.DeleteVersion(ctx, id, etag)
	}
	if errors.Is(err, collection.ErrCondition) {
		current, err := books.Get(ctx, id)
		if err != nil {
			return err
		}
		return v.showUnsaved(newContactForm(&current), collection.ErrCondition)
	}
	if err == nil {
		v.flash(notice{Text: v.lang.T("Contact deleted.")})
		v.redirect("/contacts")
	}
	return err
}

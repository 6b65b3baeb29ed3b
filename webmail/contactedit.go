package webmail

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/i18n"
)

// maxFieldRows is how many addresses or numbers vcard.Fields holds.
const maxFieldRows = 100

// A contactEdit merges a posted form into the current version of a card. It changes only the fields
// that the user changed, so a phone may have changed the others since the form was shown.
type contactEdit struct {
	vcard.Fields
	changed bool
	form    *contactForm // to show if the result is not saved

	lang *i18n.Language
	post *contactPost
}

func mergeContact(lang *i18n.Language, current *account.ContactDetails, post *contactPost) *contactEdit {
	e := &contactEdit{Fields: current.Fields, form: newContactForm(current), lang: lang, post: post}
	for _, field := range contactFields {
		if slices.ContainsFunc(field.inputs, post.Has) {
			e.mergeField(&field)
		}
	}
	e.mergePhoto()
	if e.Name == "" && e.Company == "" && len(e.Emails)+len(e.Phones) == 0 {
		e.form.Problem = cmp.Or(e.form.Problem, lang.T("Enter a name or an email address."))
	}
	if max(len(e.Emails), len(e.Phones), len(e.Postal)) > maxFieldRows {
		e.form.Problem = lang.T("The contact has too many addresses or phone numbers.")
	}
	return e
}

// seen returns the hash that a field had when the form was shown. Older forms do not say.
func (e *contactEdit) seen(name string) string {
	return cmp.Or(e.post.Get("seen_"+name), e.form.Seen[name])
}

func (e *contactEdit) mergeField(field *contactField) {
	name := field.inputs[0]
	typed := field.normalize(e.post.rows(field))
	if hashRows(typed) == e.seen(name) {
		return
	}
	e.form.Rows[name] = slices.Clone(typed)
	stored := field.get(&e.Fields)
	for _, row := range stored { // untouched rows keep the characters that a form cannot hold
		for _, shown := range field.normalize([]fieldRow{row}) {
			if i := slices.Index(typed, shown); i >= 0 {
				typed[i] = row
			}
		}
	}
	field.set(e, typed)
	if !slices.Equal(field.get(&e.Fields), stored) {
		e.noteChange(name, e.lang.T(field.title)+": "+e.describe(field.normalize(stored)))
	}
}

func (e *contactEdit) mergePhoto() {
	photo := e.post.photo
	switch {
	case len(photo) == 0 && !e.post.Has("remove_photo"), bytes.Equal(photo, e.Photo):
	case len(photo) > maxPhotoBytes, len(photo) > 0 && vcard.PhotoType(photo) == "":
		e.form.Problem = e.lang.T("The photo must be a JPEG, PNG, GIF or WebP image of at most {size}.", limitSize(maxPhotoBytes))
	default:
		e.Photo = photo
		e.form.PhotoLost = len(photo) > 0
		e.form.RemovePhoto = len(photo) == 0
		e.noteChange("photo", e.lang.T(propertyLabels["PHOTO"]))
	}
}

// noteChange records that the user changed a field, and the conflict if another device did so too.
func (e *contactEdit) noteChange(name, stored string) {
	e.changed = true
	if e.seen(name) != e.form.Seen[name] {
		e.form.Conflicts = append(e.form.Conflicts, stored)
	}
}

func (e *contactEdit) describe(rows []fieldRow) string {
	var texts []string
	for _, row := range rows {
		texts = append(texts, strings.TrimSpace(row.labelOption().In(e.lang)+" "+strings.Join(row.Text[:], " ")))
	}
	return cmp.Or(strings.Join(texts, "; "), "–")
}

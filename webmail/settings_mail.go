package webmail

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
)

// A mailPage is the data for the mail settings form.
type mailPage struct {
	account.Preferences
	Profile     string // the default display name
	UndoChoices []int
	Languages   []account.Language
	Problem     string // why the form was not saved
}

func (v settingsHandler) showMailSettings() error {
	return v.mailForm(http.StatusOK, mailPage{Preferences: v.preferences()})
}

func (v settingsHandler) mailForm(status int, page mailPage) error {
	page.UndoChoices, page.Languages = []int{0, 5, 10, 20, 30, 60}, account.Languages()
	var err error
	if page.Profile, err = v.user().ProfileName(); err != nil {
		return err
	}
	if !slices.Contains(page.UndoChoices, page.Undo) {
		page.UndoChoices = append(page.UndoChoices, page.Undo)
		slices.Sort(page.UndoChoices)
	}
	return v.renderSettings(status, "settings-mail", page)
}

func (v settingsHandler) saveMailSettings() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	f := v.r.PostForm
	undo, err := strconv.Atoi(f.Get("undo"))
	if err != nil {
		return covey.Errorf(covey.Invalid, "undo: %w", err)
	}
	var entered account.Preferences
	err = v.user().UpdatePreferences(v.r.Context(), func(p *account.Preferences) {
		p.Name, p.Signature, p.Language, p.Zone = f.Get("name"), f.Get("signature"), f.Get("language"), f.Get("zone")
		p.Conversations, p.Undo = f.Get("conversations") != "", undo
		entered = *p
	})
	switch covey.KindOf(err) {
	case covey.Invalid:
		return v.mailForm(http.StatusBadRequest, mailPage{Preferences: entered, Problem: covey.BoundOf(err, "These settings are not valid.")})
	case covey.TooBig:
		return v.mailForm(http.StatusRequestEntityTooLarge, mailPage{Preferences: entered, Problem: covey.BoundOf(err, "These settings are too large.")})
	}
	if err != nil {
		return err
	}
	return v.saved("Settings saved.")
}

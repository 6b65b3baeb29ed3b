package webmail

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
)

// A mailPage shows the preferences.
type mailPage struct {
	account.Preferences
	Profile   string // the name that others see if none is chosen
	Undos     []int
	Languages []account.Language
	Problem   string // why what was typed is not stored; empty: it is, or nothing was
}

func (v settingsHandler) showMailSettings() error {
	return v.mailForm(http.StatusOK, mailPage{Preferences: v.preferences()})
}

func (v settingsHandler) mailForm(status int, page mailPage) error {
	page.Undos, page.Languages = []int{0, 5, 10, 20, 30, 60}, account.Languages()
	var err error
	if page.Profile, err = v.user().ProfileName(); err != nil {
		return err
	}
	if !slices.Contains(page.Undos, page.Undo) {
		page.Undos = append(page.Undos, page.Undo)
		slices.Sort(page.Undos)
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
	var typed account.Preferences
	err = v.user().UpdatePreferences(v.r.Context(), func(p *account.Preferences) {
		p.Name, p.Signature, p.Language, p.Zone = f.Get("name"), f.Get("signature"), f.Get("language"), f.Get("zone")
		p.Conversations, p.Undo = f.Get("conversations") != "", undo
		typed = *p
	})
	switch covey.KindOf(err) {
	case covey.Invalid:
		return v.mailForm(http.StatusBadRequest, mailPage{Preferences: typed, Problem: covey.BoundOf(err, "These settings are not valid.")})
	case covey.TooBig:
		return v.mailForm(http.StatusRequestEntityTooLarge, mailPage{Preferences: typed, Problem: covey.BoundOf(err, "These settings are too large.")})
	}
	if err != nil {
		return err
	}
	return v.saved("Your settings are saved.")
}

package webmail

import (
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// A mailPage shows the preferences.
type mailPage struct {
	preferences
	Profile   string // the name that others see if none is chosen
	Undos     []int
	Languages []languageName
	Problem   string // why what was typed is not stored; empty: it is, or nothing was
}

// A languageName is a language, as in BCP 47, and what those call it who speak it.
type languageName struct{ Tag, Name string }

func (v settingsHandler) showMailSettings() error {
	return v.mailForm(http.StatusOK, mailPage{preferences: v.preferences()})
}

func (v settingsHandler) mailForm(status int, page mailPage) error {
	page.Undos, page.Languages = []int{0, 5, 10, 20, 30, 60}, languages()
	fields, err := v.s.cfg.Directory.Info(v.account.ID)
	if err != nil {
		return err
	}
	for _, f := range fields {
		if f.Key == directory.InfoName {
			page.Profile = f.Value
		}
	}
	if !slices.Contains(page.Undos, page.Undo) {
		page.Undos = append(page.Undos, page.Undo)
		slices.Sort(page.Undos)
	}
	return v.renderSettings(status, "settings-mail", page)
}

// languages are those to choose from, in which browsers write dates.
func languages() []languageName {
	return []languageName{
		{"", "English"}, {"en-US", "English (US)"}, {"cs", "Čeština"}, {"da", "Dansk"}, {"de", "Deutsch"}, {"de-CH", "Deutsch (Schweiz)"}, {"et", "Eesti"},
		{"el", "Ελληνικά"}, {"es", "Español"}, {"fr", "Français"}, {"ga", "Gaeilge"}, {"hr", "Hrvatski"}, {"is", "Íslenska"}, {"it", "Italiano"},
		{"lv", "Latviešu"}, {"lt", "Lietuvių"}, {"hu", "Magyar"}, {"nl", "Nederlands"}, {"nb", "Norsk"}, {"pl", "Polski"}, {"pt", "Português"},
		{"pt-BR", "Português (Brasil)"}, {"ro", "Română"}, {"sk", "Slovenčina"}, {"sl", "Slovenščina"}, {"fi", "Suomi"}, {"sv", "Svenska"}, {"tr", "Türkçe"},
		{"bg", "Български"}, {"ru", "Русский"}, {"sr", "Српски"}, {"uk", "Українська"}, {"he", "עברית"}, {"ar", "العربية"}, {"fa", "فارسی"},
		{"hi", "हिन्दी"}, {"th", "ไทย"}, {"ko", "한국어"}, {"zh", "中文"}, {"ja", "日本語"},
	}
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
	var typed preferences
	err = v.updatePreferences(func(p *preferences) {
		p.Name, p.Signature, p.Language, p.Zone = f.Get("name"), f.Get("signature"), f.Get("language"), f.Get("zone")
		p.Conversations, p.Undo = f.Get("conversations") != "", undo
		typed = *p
	})
	var wrong userError
	if errors.As(err, &wrong) && wrong.Status < http.StatusInternalServerError {
		return v.mailForm(wrong.Status, mailPage{preferences: typed, Problem: wrong.Text})
	}
	if err != nil {
		return err
	}
	return v.saved("Your settings are saved.")
}

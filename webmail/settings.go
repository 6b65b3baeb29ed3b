package webmail

import (
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/textclean"
)

// A settingsHandler serves the profile, mail and vacation settings.
type settingsHandler struct{ *request }

// A tab leads to one page of the settings.
type tab struct {
	URL, Label string
	Here       bool // it is shown
}

// tabs are the pages of the settings, in the order in which they are shown.
func tabs() []tab {
	return []tab{
		{URL: "/settings", Label: "Profile"},
		{URL: "/settings/mail", Label: "Mail"},
		{URL: "/settings/filters", Label: "Filters"},
		{URL: "/settings/vacation", Label: "Vacation"},
		{URL: "/settings/password", Label: "Password"},
		{URL: "/settings/logins", Label: "Log-ins"},
	}
}

// showSettings answers with a page of the settings: that of the request's path, by the template of a
// name.
func (v *request) showSettings(name string, page any) error { return v.renderSettings(200, name, page) }

// renderSettings is settings for a form that was not taken as it is.
func (v *request) renderSettings(status int, name string, page any) error {
	all := tabs()
	title := "Settings"
	for i := range all {
		below := i > 0 && strings.HasPrefix(v.r.URL.Path, all[i].URL+"/")
		if all[i].URL == v.r.URL.Path || below {
			all[i].Here, title = true, all[i].Label+" – Settings"
		}
	}
	return v.render(status, "", pageData{name: name, Title: title, Page: page, Settings: all})
}

// saved goes back to the page of a form whose content is stored.
func (v *request) saved(text string) error {
	v.flash(notice{Text: text})
	v.redirect(v.r.URL.Path)
	return nil
}

// A profilePage shows what is known of the user.
type profilePage struct {
	Name, Phone, Postal string
	More                []directory.Field // what else operators have noted, to be read
	Addresses           []covey.Address   // the account's own first
	Detail              string            // an address with one
	Limit               int               // octets of a field
}

func (v settingsHandler) showProfile() error {
	page := profilePage{Limit: directory.MaxFieldText}
	fields, err := v.s.cfg.Directory.Info(v.account.ID)
	if err != nil {
		return err
	}
	for _, f := range fields {
		switch f.Key {
		case directory.InfoName:
			page.Name = f.Value
		case directory.InfoPhone:
			page.Phone = f.Value
		case directory.InfoAddress:
			page.Postal = f.Value
		default:
			page.More = append(page.More, f)
		}
	}
	if page.Addresses, err = v.user().Addresses(v.r.Context()); err != nil {
		return err
	}
	page.Detail = v.account.Address.Local + "+shop@" + v.account.Address.Domain
	return v.showSettings("settings", page)
}

func (v settingsHandler) saveProfile() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	var fields []directory.Field
	for _, key := range []string{directory.InfoName, directory.InfoPhone, directory.InfoAddress} {
		if values, ok := v.r.PostForm[key]; ok {
			fields = append(fields, directory.Field{Key: key, Value: textclean.Line(values[0], directory.MaxFieldText)})
		}
	}
	if err := v.s.cfg.Directory.SetInfo(v.r.Context(), v.account.Address, fields...); err != nil {
		return err
	}
	return v.saved("Your profile is saved.")
}

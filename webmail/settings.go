package webmail

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
)

type settingsHandler struct{ *request }

// A tab is a link to one settings page.
type tab struct {
	URL, Label string
	Current    bool // it is the current page
}

// tabs returns the settings pages in display order.
func tabs(lang *i18n.Language) []tab {
	return []tab{
		{URL: "/settings", Label: lang.T("Profile")},
		{URL: "/settings/mail", Label: lang.T("settings::Mail")},
		{URL: "/settings/notifications", Label: lang.T("Notifications")},
		{URL: "/settings/filters", Label: lang.T("Filters")},
		{URL: "/settings/spam", Label: lang.T("settings::Spam")},
		{URL: "/settings/vacation", Label: lang.T("Vacation")},
		{URL: "/settings/forwarding", Label: lang.T("Forwarding")},
		{URL: "/settings/sharing", Label: lang.T("Sharing")},
		{URL: "/settings/password", Label: lang.T("Security")},
		{URL: "/settings/logins", Label: lang.T("Sessions")},
		{URL: "/settings/clients", Label: lang.T("Devices")},
		{URL: collectionsPath, Label: lang.T("Calendars")},
		{URL: "/settings/export", Label: lang.T("settings::Export")},
	}
}

// showSettings renders the named template as a settings page. The request path selects the tab.
func (v *request) showSettings(name string, page any) error { return v.renderSettings(200, name, page) }

// renderSettings is like showSettings but takes a status code, for showing a rejected form again.
func (v *request) renderSettings(status int, name string, page any) error {
	return v.render(status, "", settingsPage(v.lang, v.r.URL.Path, name, page))
}

// settingsPage returns the data for a page, with the tab for path selected.
func settingsPage(lang *i18n.Language, path, name string, page any) pageData {
	all := tabs(lang)
	title := lang.T("Settings")
	for i := range all {
		below := i > 0 && strings.HasPrefix(path, all[i].URL+"/")
		if all[i].URL == path || below {
			all[i].Current, title = true, lang.T("{tab} – Settings", all[i].Label)
		}
	}
	return pageData{name: name, Title: title, Page: page, Settings: all}
}

// saved redirects back to the form with a confirmation.
func (v *request) saved(text string) error {
	v.flash(notice{Text: text})
	v.redirect(v.r.URL.Path)
	return nil
}

// A profilePage is the data for the profile form.
type profilePage struct {
	Name, Phone, Postal     string
	OffersPhone, ShowsPhone bool              // to colleagues
	More                    []directory.Field // read-only fields set by an administrator
	Addresses               []covey.Address   // the primary address comes first
	AddressesCut            bool              // there may be more
	Subaddress              string            // an example of a subaddress
	Limit                   int               // maximum bytes per field
	Translation             string            // from account.Preferences
	Translations            []*i18n.Language
	Baseline                baseline
}

func (v settingsHandler) showProfile() error {
	page := profilePage{Limit: directory.MaxFieldText, Translation: v.preferences().Translation, Translations: i18n.All()}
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
		case calendars.InfoShowPhone:
			page.ShowsPhone = f.Value == calendars.ShowPhone
		case directory.InfoAddress:
			page.Postal = f.Value
		default:
			page.More = append(page.More, f)
		}
	}
	if page.Addresses, err = v.user().Addresses(v.r.Context()); err != nil {
		return err
	}
	const maxAddresses = 100 // the limit of account.User.Addresses
	page.AddressesCut = len(page.Addresses) >= maxAddresses
	page.Baseline = fieldBaseline(directory.InfoName, page.Name) +
		fieldBaseline(directory.InfoPhone, page.Phone) +
		fieldBaseline(calendars.InfoShowPhone, page.ShowsPhone) +
		fieldBaseline(directory.InfoAddress, page.Postal) +
		fieldBaseline("translation", page.Translation)
	page.OffersPhone = v.offersPhone()
	page.Subaddress = v.account.Address.Local + "+shop@" + v.account.Address.Domain
	return v.showSettings("settings", page)
}

func (v settingsHandler) saveProfile() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	shown := postedBaseline(v.r.PostForm)
	if tag := v.r.PostForm.Get("translation"); v.r.PostForm.Has("translation") && isEdited(shown, "translation", tag) {
		if err := v.user().UpdatePreferences(v.r.Context(), func(p *account.Preferences) { p.Translation = tag }); err != nil {
			return err
		}
		v.lang = chosenLanguage(v.r, tag)
	}
	var fields []directory.Field
	for _, key := range []string{directory.InfoName, directory.InfoPhone, directory.InfoAddress} {
		if values, ok := v.r.PostForm[key]; ok && isEdited(shown, key, values[0]) {
			fields = append(fields, directory.Field{Key: key, Value: cleanProfileText(values[0])})
		}
	}
	showsPhone := v.r.PostForm.Has(calendars.InfoShowPhone)
	if v.r.PostForm.Has("phonebox") && v.offersPhone() && isEdited(shown, calendars.InfoShowPhone, showsPhone) {
		field := directory.Field{Key: calendars.InfoShowPhone}
		if showsPhone {
			field.Value = calendars.ShowPhone
		}
		fields = append(fields, field)
	}
	if err := v.s.cfg.Directory.SetInfo(v.r.Context(), v.account.Address, fields...); err != nil {
		return err
	}
	return v.saved(v.lang.T("Profile saved."))
}

// offersPhone reports whether the user can show their number to colleagues. An older node would serve another
// address book, and devices would download it again whenever they reach the other kind of node.
func (v settingsHandler) offersPhone() bool {
	dir := v.s.cfg.Directory
	return feature.ColleaguePhones.On(dir.Level()) && directory.CalendarsOf(dir).HasColleagues(v.account.Address.Domain)
}

// cleanProfileText returns a single line without the invisible characters that come with pasted text.
func cleanProfileText(text string) string {
	text = strings.Map(func(c rune) rune {
		if unicode.Is(unicode.Cf, c) && !unicode.Is(unicode.Join_Control, c) {
			return -1
		}
		return c
	}, text)
	return profileLine(text)
}

// profileLine is like textclean.Line, but keeps the ideographic spaces of Japanese names and addresses.
func profileLine(text string) string {
	const ideographicSpace = "\u3000"
	parts := strings.Split(text, ideographicSpace)
	for i, part := range parts {
		parts[i] = textclean.Line(part, directory.MaxFieldText)
	}
	text = strings.TrimSpace(strings.Join(parts, ideographicSpace))
	return strings.TrimSpace(textclean.Truncate(text, directory.MaxFieldText))
}

// showNotifications shows the controls for this browser's notifications, which notify.js operates.
func (v settingsHandler) showNotifications() error {
	return v.showSettings("settings-notifications", nil)
}

// A mailPage is the data for the mail settings form.
type mailPage struct {
	account.Preferences
	Profile     string // the default display name
	UndoChoices []int
	Languages   []account.Language
	Main        signatureField
	Aliases     []signatureField
	Problem     string // why the form was not saved
	Baseline    baseline
}

func (page *mailPage) setBaseline() {
	page.Baseline = fieldBaseline("name", page.Name) +
		fieldBaseline("language", page.Language) +
		fieldBaseline("zone", page.Zone) +
		fieldBaseline("conversations", page.Conversations) +
		fieldBaseline("undo", page.Undo) +
		fieldBaseline("pane", page.Pane) +
		fieldBaseline("plain", page.Plain)
	page.Baseline += page.Main.baseline()
	for _, f := range page.Aliases {
		page.Baseline += f.baseline()
	}
}

// applyEdits copies the preferences that the user edited to p, except for the signature.
func (page *mailPage) applyEdits(p *account.Preferences) {
	applyEdit(page.Baseline, "name", &p.Name, page.Name)
	applyEdit(page.Baseline, "language", &p.Language, page.Language)
	applyEdit(page.Baseline, "zone", &p.Zone, page.Zone)
	applyEdit(page.Baseline, "conversations", &p.Conversations, page.Conversations)
	applyEdit(page.Baseline, "undo", &p.Undo, page.Undo)
	applyEdit(page.Baseline, "pane", &p.Pane, page.Pane)
	applyEdit(page.Baseline, "plain", &p.Plain, page.Plain)
}

func (v settingsHandler) showMailSettings() error {
	signatures, err := v.user().Signatures(v.r.Context())
	if err != nil {
		return err
	}
	page := mailPage{Preferences: v.preferences()}
	page.Main, page.Aliases = v.signatureFields(signatures)
	page.setBaseline()
	return v.mailForm(http.StatusOK, page)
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
	signatures, err := v.user().Signatures(v.r.Context())
	if err != nil {
		return err
	}
	page := mailPage{Preferences: v.preferences()}
	page.Main, page.Aliases = v.signatureFields(signatures)
	page.Baseline = postedBaseline(f)
	main := page.Main
	err = page.Main.read(f)
	mainEdited := page.Main.edited(f)
	if mainEdited {
		main = page.Main
	}
	var aliases []signatureField
	for i := range page.Aliases {
		err = cmp.Or(err, page.Aliases[i].read(f))
		if page.Aliases[i].edited(f) {
			aliases = append(aliases, page.Aliases[i])
		}
	}
	page.Name, page.Language, page.Zone = f.Get("name"), f.Get("language"), f.Get("zone")
	page.Conversations, page.Undo = f.Get("conversations") != "", undo
	page.Pane, page.Plain = f.Get("pane") != "", f.Get("plain") != ""
	if err == nil {
		err = v.user().CheckSignatures(v.r.Context(), main.Signature, aliasSignatures(aliases))
	}
	if err == nil {
		err = v.user().UpdatePreferences(v.r.Context(), func(p *account.Preferences) {
			page.applyEdits(p)
			if f.Has("translation") { // the form of an earlier version has this field
				applyEdit(page.Baseline, "translation", &p.Translation, f.Get("translation"))
			}
			if mainEdited {
				p.Signature = main.Text
			}
		})
	}
	if err == nil {
		err = v.saveSignatures(main, aliases)
	}
	if problem, ok := settingsProblem(v.lang, err); ok {
		page.Problem = problem.Text
		return v.mailForm(problem.Status, page)
	}
	if err != nil {
		return err
	}
	v.lang = chosenLanguage(v.r, v.preferences().Translation)
	return v.saved(v.lang.T("Settings saved."))
}

// settingsProblem reports whether the user can fix err by changing the form, and explains it.
func settingsProblem(lang *i18n.Language, err error) (userError, bool) {
	switch covey.KindOf(err) {
	case covey.Invalid:
		return userError{Status: http.StatusBadRequest, Text: lang.Error(err, "These settings are not valid.")}, true
	case covey.TooBig:
		return userError{Status: http.StatusRequestEntityTooLarge, Text: lang.Error(err, "These settings are too large.")}, true
	}
	return userError{}, false
}

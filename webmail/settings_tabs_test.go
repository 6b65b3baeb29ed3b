package webmail

import (
	"net/url"
	"strings"
	"testing"
)

func TestSettingsAreUnderTheirNames(t *testing.T) {
	s := newSite(t)
	s.shows("/settings/notifications", `aria-current="page">Notifications</a>`, `id="notify"`)
	s.shows("/settings/password", `aria-current="page">Security</a>`, "Two-factor authentication", "App passwords")
	s.shows("/settings/mail", `-id="notify"`, `-name="translation"`)
	if page := s.followPost("/settings", s.fillIn("/settings", "translation=de")); !strings.Contains(page, "Profil gespeichert.") {
		t.Error(page)
	}

	// Forms without the field leave the language alone.
	s.do("/settings", url.Values{"name": {"Alice"}})
	s.do("/settings/mail", s.fillIn("/settings/mail", "undo=20"))
	s.shows("/settings", `<html lang="de"`, `lang="de" selected`)
}

func TestContactFormIsShownOnRequest(t *testing.T) {
	const shown = `class="contact requested"`
	s := newSite(t)
	s.syncCard("ann", "FN:Ann\n")
	s.shows("/contacts?find=an", "-"+shown, `action="/contacts" role="search"`, `name="find" value="an"`, `-action="/search"`)
	s.shows("/contacts?id=ann", shown)
	s.shows("/contacts?address=bob@farm.example", shown)
	if page := s.do("/contacts", url.Values{"id": {strings.Repeat("ab", 16)}, "addresses": {"nonsense"}}).Body.String(); !strings.Contains(page, shown) {
		t.Error(page)
	}
}

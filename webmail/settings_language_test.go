package webmail

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/rules"
)

// wantOnlyPseudo checks a text whose arguments have no ASCII words.
func wantOnlyPseudo(t *testing.T, text string) {
	t.Helper()
	if !strings.HasPrefix(text, "⟦") || regexp.MustCompile(`[A-Za-z]{2}`).MatchString(text) {
		t.Errorf("%q is not fully translated", text)
	}
}

func TestRejectedSettingsAreTranslated(t *testing.T) {
	s := newSite(t)
	alert := regexp.MustCompile(`role="alert">([^<]+)`)
	for path, form := range map[string]string{
		"/settings/forwarding": "to=123",
		"/settings/password":   "do=password&new=1&again=2",
		"/settings/vacation":   "on=1&last=1999-01-01",
		"/settings/filters":    "do=save&n=0&version=0&forward=123",
		"/login":               "link=123",
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "https://mail.example.org"+path, strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Accept-Language", "en-XA")
		r.AddCookie(s.cookie)
		w := httptest.NewRecorder()
		s.http.Handler().ServeHTTP(w, r)
		match := alert.FindStringSubmatch(w.Body.String())
		if match == nil {
			t.Fatalf("%s: status %d, and no alert in\n%s", path, w.Code, w.Body)
		}
		wantOnlyPseudo(t, match[1])
	}
}

func TestFilterDescriptionsAreTranslated(t *testing.T) {
	rule := rules.Rule{Folder: "Junk", Star: true, Read: true, GoOn: true}
	for _, part := range partNames {
		for _, how := range comparisons {
			for _, text := range []string{"", "1"} {
				row := conditionRow{Part: part.Part, Is: how.Is, Not: how.Not, Header: "X", Text: text}
				rule.When = append(rule.When, row.condition())
			}
		}
	}
	row := describeRule(i18n.Pseudo, 1, &rule, nil)
	wantOnlyPseudo(t, row.Conditions)
	wantOnlyPseudo(t, row.Actions)
}

func TestImportSummaryIsTranslated(t *testing.T) {
	in := newContactImport(i18n.Pseudo, nil)
	if err := in.read(strings.NewReader("Name,Email\n\xc8,a@a.example\n\xc8,a@a.example\nB,\nC,123\n")); err != nil {
		t.Fatal(err)
	}
	wantOnlyPseudo(t, in.String())
}

func TestStoredReasonsAreTranslated(t *testing.T) {
	wantOnlyPseudo(t, spamReason(i18n.Pseudo, inbound.Decision{Spam: true, Reason: inbound.ReasonBlocked, Detail: "a.b"}, true))
	wantOnlyPseudo(t, loginFailure(i18n.Pseudo, fixedtext.WrongProof))
	wantOnlyPseudo(t, loginFailure(i18n.Pseudo, "account is disabled"))
	const unknown = "Blocked 2001:db8::1 {x}."
	if got := loginFailure(i18n.Pseudo, unknown); got != unknown {
		t.Errorf("got %q, want %q", got, unknown)
	}
}

func TestEnglishDatesInAnotherLanguage(t *testing.T) {
	s := newSite(t)
	s.shows("/settings/mail", `<option value="">Same as the page language`, "-data-language")
	s.do("/settings/mail", url.Values{"undo": {"0"}, "translation": {"de"}, "language": {"en-GB"}})
	s.shows("/settings/mail", `<html lang="de"`, `data-language="en-GB"`, `lang="en-GB" selected`)
}

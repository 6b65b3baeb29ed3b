package webmail

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/i18n"
)

// readInPseudo returns a page in the pseudo-language. If form is not nil, it posts it and follows the redirect.
func (s *site) readInPseudo(path string, form url.Values, cookies ...*http.Cookie) string {
	s.t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r := httptest.NewRequestWithContext(s.t.Context(), method, "https://mail.example.org"+path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept-Language", "en-XA")
	for _, c := range append(cookies, s.cookie) {
		r.AddCookie(c)
	}
	w := httptest.NewRecorder()
	s.http.Handler().ServeHTTP(w, r)
	if w.Code == http.StatusSeeOther {
		next, _, _ := strings.Cut(w.Header().Get("Location"), "#")
		return s.readInPseudo(next, nil, w.Result().Cookies()...)
	}
	return w.Body.String()
}

func TestFolderLabelsAreTranslatedButNotStored(t *testing.T) {
	s := newSite(t)
	lang := i18n.Pseudo
	s.keep("INBOX", "Subject: lottery\n\nx\n")
	spam := lang.T("folder::Spam")
	page := s.readInPseudo("/act", url.Values{"do": {"junk"}, "folder": {"INBOX"}, "uid": {"1"}})
	wantText(t, page, lang.T("{n} message moved to {folder}.", "1", spam))
	s.wantMessages("Junk", 1)
	for _, name := range []string{"Junk", "Spam", spam} {
		wantText(t, s.readInPseudo(href("/search", "q", "in:"+name), nil), "lottery")
	}
	page = s.readInPseudo("/folders", url.Values{"do": {"empty"}, "folder": {"Junk"}, "upto": {"1"}})
	wantText(t, page, lang.T("{folder} emptied: {itemCounts} permanently deleted.", spam, lang.T("1 message")))
}

func TestReadingIsTranslatedPerRequest(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: a\n\nYes.\n\n> one\n> two\n")
	s.keep("INBOX", "Subject: b\nContent-Type: text/html\n\n<p>Yes.</p><blockquote type=\"cite\">one</blockquote>\n")
	for path, text := range map[string]i18n.Text{
		"/message?folder=INBOX&uid=1": "Quoted text, 2 lines",
		"/frame?folder=INBOX&uid=2":   "Quoted text",
		"/search?q=larger:huge":       "Use a size like 10M or 500K.",
		"/?before=x":                  "The request is not valid.",
		"/nowhere":                    "Not Found",
	} {
		wantText(t, s.readInPseudo(path, nil), i18n.Pseudo.T(text))
		wantText(t, s.do(path, nil).Body.String(), string(text))
	}
}

func TestOwnConversationShowsRecipientsInAnyLanguage(t *testing.T) {
	s := newSite(t)
	const header = "From: alice@example.org\nTo: Zora <zora@example.net>\n"
	s.keep("Sent", header+"Message-ID: <1@example.org>\nSubject: plan\n\nx\n")
	s.keep("Sent", header+"Message-ID: <2@example.org>\nIn-Reply-To: <1@example.org>\nSubject: Re: plan\n\ny\n")
	wantText(t, s.readInPseudo("/?folder=Sent", nil), `Zora</span><span class="count">2`)
}

func TestEventCardAndResponseAreTranslated(t *testing.T) {
	s := newSite(t)
	lang := i18n.Pseudo
	s.addNamed("zora@example.org", "Zora")
	s.cfg.Delivery = delivery.New(delivery.Config{Directory: s.cfg.Directory, Mailboxes: s.mail.Service, Shards: s.mail})
	s.submission = s.newSubmission()
	s.keep("INBOX", `Subject: Review
Content-Type: text/calendar

BEGIN:VCALENDAR
METHOD:REQUEST
BEGIN:VEVENT
UID:1
SUMMARY:Review
DTSTART:20260105T090000
DTEND:20260105T093000
RRULE:FREQ=WEEKLY;INTERVAL=2;BYDAY=MO,FR
ORGANIZER:mailto:zora@example.org
ATTENDEE:mailto:alice@example.org
END:VEVENT
END:VCALENDAR
`)
	page := s.readInPseudo("/message?folder=INBOX&uid=1", nil)
	for _, text := range []i18n.Text{"Invitation", "every 2 weeks", "Friday", "30 min", "Maybe"} {
		wantText(t, page, lang.T(text))
	}
	form := hiddenFieldsAfter(page, `action="/invitation"`)
	form.Set("do", "maybe")
	wantText(t, s.readInPseudo("/invitation", form), lang.T("Your response was sent."))
	s.shows("/?folder=Sent", lang.T("Tentative: {event}", "Review"), lang.T("I might attend."))
}

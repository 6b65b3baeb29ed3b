package webmail

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/samplemail"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// newSearchSite returns a site with an old, realistic message that no search is meant to find.
func newSearchSite(t *testing.T) *site {
	s := newSite(t)
	if err := s.account().Create(t.Context(), "Lists", storage.NoUse); err != nil {
		t.Fatal(err)
	}
	old := mailbox.AppendMessage{Date: s.mail.Now().AddDate(-1, 0, 0)}
	if _, err := s.account().Append(t.Context(), "Lists", old, strings.NewReader(samplemail.Unrelated())); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *site) keepSample(m samplemail.Message) {
	s.t.Helper()
	s.keep("INBOX", strings.ReplaceAll(m.String(), "\r\n", "\n"))
}

func searchURL(query string) string { return "/search?q=" + url.QueryEscape(query) }

func TestSearchIgnoresTechnicalWords(t *testing.T) {
	s := newSearchSite(t)
	for _, word := range samplemail.TechnicalWords {
		s.shows(searchURL(word), "No messages found.", "-Repotting", "-inside words")
		s.shows(searchURL("-"+word), "Repotting")
	}
}

func TestSearchMarksWhatMatched(t *testing.T) {
	s := newSearchSite(t)
	s.keepSample(samplemail.Message{Subject: "Numerically generic", Text: strings.Repeat("Generic filler. ", 40) + "Ask Eric about it."})
	s.shows(searchURL("eric"), "Ask <mark>Eric</mark> about it", "-<mark>eric</mark>", "-Repotting", `href="/search?q=%2Aeric"`)
	s.shows(searchURL("*eric"), "Num<mark>eric</mark>ally", "Repotting", "-inside words")
	s.shows(searchURL("body:eric"), "<mark>Eric</mark>", "-Repotting")
}

func TestEmptySearchNamesUnknownOperators(t *testing.T) {
	s := newSearchSite(t)
	s.shows(searchURL("subjekt:bark <b>:x"), "“subjekt:” is not a search operator", "“&lt;b&gt;:” is not")
	s.shows(searchURL("subject:absent"), "-is not a search operator")
}

func TestSearchFallsBackToInsideWords(t *testing.T) {
	s := newSearchSite(t)
	for i := range pageRows + 1 {
		s.keepSample(samplemail.Message{Subject: fmt.Sprint("Handyrechnung ", i)})
	}
	page := s.shows(searchURL("rechnung"), "these results match inside words", "Handy<mark>rechnung</mark>", "Select all 51 results", "-Repotting")
	field := func(name string) string {
		return html.UnescapeString(regexp.MustCompile(`type="(?:hidden|checkbox)" name="` + name + `" value="([^"]+)"`).FindStringSubmatch(page)[1])
	}
	w := s.do("/act", url.Values{"q": {field("q")}, "all": {field("all")}, "do": {"trash"}, "next": {"/"}})
	if w.Code != http.StatusSeeOther {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	s.wantFolders(map[string]uint32{"INBOX": 0, "Lists": 1})
}

// The message with "current" must not take the place of the results that have just been deleted.
func TestSearchStaysEmptyAfterAnAction(t *testing.T) {
	s := newSearchSite(t)
	s.keepSample(samplemail.Message{Subject: "Rent"})
	page := s.shows(searchURL("rent"), "1 result", "-Repotting")
	uid := regexp.MustCompile(`name="uid" value="([^"]+)"`).FindStringSubmatch(page)[1]
	w := s.do("/act", url.Values{"q": {"rent"}, "uid": {uid}, "do": {"trash"}, "next": {searchURL("rent")}})

	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://mail.example.org"+w.Header().Get("Location"), nil)
	for _, c := range append(w.Result().Cookies(), s.cookie) {
		r.AddCookie(c)
	}
	next := httptest.NewRecorder()
	s.http.Handler().ServeHTTP(next, r)
	page = next.Body.String()
	if strings.Contains(page, "Repotting") || !strings.Contains(page, "No messages found.") || !strings.Contains(page, "Also match inside words") {
		t.Errorf("after the deletion:\n%s", page)
	}
}

// The row, has:attachment and the opened message agree.
func TestPaperclips(t *testing.T) {
	const (
		text      = "Content-Type: text/plain\n\nHello\n"
		file      = "Content-Type: application/pdf; name=plan.pdf\n\nx\n"
		signature = "Content-Type: application/pkcs7-signature\nContent-Disposition: attachment; filename=smime.p7s\n\nx\n"
	)
	multipart := func(subtype, first, second string) string {
		return fmt.Sprintf("Content-Type: multipart/%s; boundary=%[1]s\n\n--%[1]s\n%[2]s--%[1]s\n%[3]s--%[1]s--\n", subtype, first, second)
	}
	for name, tt := range map[string]struct {
		entity string
		want   bool
	}{
		"file":             {multipart("mixed", text, file), true},
		"signature":        {multipart("signed", text, signature), false},
		"logo":             {multipart("related", "Content-Type: text/html\n\n<img src=a.png>\n", "Content-Type: image/png\nContent-Location: a.png\n\nx\n"), false},
		"opaque signature": {samplemail.Opaque(text), false},
		"opaque with file": {samplemail.Opaque(multipart("mixed", text, file)), true},
	} {
		s := newSearchSite(t)
		uid := decimal(s.keep("INBOX", "From: bob@example.net\nSubject: Plans\n"+tt.entity))
		_, found := s.allRows(searchURL("has:attachment"))[uid]
		row := s.allRows("/")[uid]
		page := s.openPage("/message?folder=INBOX&uid=" + uid)
		if row.paperclip != tt.want || found != tt.want || page.listsFiles != tt.want {
			t.Errorf("%s: paperclip %t, found %t, listed %t", name, row.paperclip, found, page.listsFiles)
		}
	}
}

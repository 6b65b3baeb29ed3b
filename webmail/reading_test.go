package webmail

import (
	"archive/zip"
	"bytes"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/rules"
)

// keepReply stores a message with the given subject in the conversation about topic.
func (s *site) keepReply(folder, topic, subject, text string) {
	s.t.Helper()
	s.keep(folder, fmt.Sprintf("From: Ann <ann@example.net>\nSubject: %s\nReferences: <%s@x>\n\n%s\n", subject, topic, text))
}

// pageAfter returns the page that a form's response redirects to, with its toast.
func (s *site) pageAfter(w *httptest.ResponseRecorder) string {
	s.t.Helper()
	if w.Code != http.StatusSeeOther {
		s.t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	r := httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "https://mail.example.org"+w.Header().Get("Location"), nil)
	for _, c := range append(w.Result().Cookies(), s.cookie) {
		r.AddCookie(c)
	}
	next := httptest.NewRecorder()
	s.http.Handler().ServeHTTP(next, r)
	return next.Body.String()
}

// pressUndo submits the Undo form of a page's toast.
func (s *site) pressUndo(page string) {
	s.t.Helper()
	_, toast, _ := strings.Cut(page, `class="note toast"`)
	toast, _, ok := strings.Cut(toast, ">Undo<")
	if !ok {
		s.t.Fatalf("no Undo in\n%s", page)
	}
	form := make(url.Values)
	for _, m := range regexp.MustCompile(`name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(toast, -1) {
		form.Add(m[1], html.UnescapeString(m[2]))
	}
	s.pageAfter(s.do("/act", form))
}

func TestRowButtons(t *testing.T) {
	s := newSite(t)
	s.keepReply("INBOX", "boat", "Boat", "one")
	s.shows("/message?folder=INBOX&uid=1")
	s.keepReply("INBOX", "boat", "Re: Boat", "two")
	s.keepReply("INBOX", "car", "Car", "three")
	press := func(name string) string {
		t.Helper()
		m := regexp.MustCompile(`<button name="row" value="([^"]+)"[^>]* aria-label="` + name + `"`).FindStringSubmatch(s.shows("/"))
		if m == nil {
			t.Fatalf("no button named %q", name)
		}
		// The other row and "Select all" are checked, which a row's button ignores.
		return s.pageAfter(s.do("/act", url.Values{"row": {m[1]}, "folder": {"INBOX"}, "next": {"/"}, "uid": {"3"}, "all": {"3"}}))
	}
	press("Star: Boat")
	s.shows("/", "Remove star: Boat", "Star: Car")

	page := press("Mark as read: Boat")
	s.shows("/", "Mark as unread: Boat", "Mark as read: Car")
	s.pressUndo(page)
	if box, err := s.account().Status(t.Context(), "INBOX"); err != nil || box.Unseen != 2 {
		t.Errorf("after Undo: %d unread, error %v; want 2, because the first message had been read", box.Unseen, err)
	}

	page = press("Archive: Boat")
	s.shows("/", "-Boat", "Car")
	s.shows("/?folder=Archive", "Move to Inbox: Boat", "-Archive: Boat")
	s.pressUndo(page)
	press("Delete: Boat")
	s.shows("/?folder=Trash", "Boat", "-Car", `value="delete 1-2"`)

	for _, value := range []string{"archive ", "archive x", "explode 3"} {
		if w := s.do("/act", url.Values{"row": {value}, "folder": {"INBOX"}}); w.Code != http.StatusBadRequest {
			t.Errorf("%q: status %d, want 400", value, w.Code)
		}
	}
}

func TestPagerCountsConversations(t *testing.T) {
	s := newSite(t)
	for i := range 2 * (pageRows + 1) {
		s.keepReply("INBOX", fmt.Sprint(i/2), "Topic", "text")
	}
	s.shows("/", "1–50 of 51", "Select all 51")
	s.shows("/?before=4", "51–51 of 51", "-Older messages")
	s.do("/act", url.Values{"row": {"trash 1-2"}, "folder": {"INBOX"}})
	s.shows("/", "1–50 of 50", "-Older messages")
	s.do("/show", url.Values{"show": {"single"}})
	s.shows("/", "1–50 of 100")
}

func TestPreviewsOmitQuotes(t *testing.T) {
	s := newSite(t)
	s.keepReply("INBOX", "boat", "Re: Boat", "Agreed.\n\nOn 3 May 2027, Bob wrote:\n> Sell it")
	s.keepReply("INBOX", "boat", "Re: Boat", "Tomorrow.\n> When")
	for range 2 { // the second time from the cache
		s.shows("/", ">Tomorrow.</span>", "-When")
		s.shows("/message?folder=INBOX&uid=2", ">Agreed.</span>")
		s.shows("/search?q=subject:boat", ">Tomorrow.</span>", "-When")
	}
}

func TestReadingPane(t *testing.T) {
	s := newSite(t)
	s.keepReply("INBOX", "boat", "Boat", "one")
	s.keepReply("INBOX", "car", "Car", "two")
	const boat = "/message?folder=INBOX&uid=1"
	s.shows("/", `-class="panes"`, "Turn on reading pane")
	s.do("/show", url.Values{"show": {"pane"}})
	s.shows("/", `class="panes"`, "Select a conversation")
	s.shows("/settings/mail", `name="pane" value="1" checked`)
	s.shows(boat, `uid=1#now" aria-current="true"`, "Mark as unread: Boat", "Mark as read: Car")
	s.shows("/message?folder=INBOX&uid=2&q=is:unread&row=1", `aria-current="true"`, "Mark as unread: Car", "-Boat")
	s.do("/show", url.Values{"show": {"list"}})
	s.shows(boat, `-class="panes"`, "-Car")
}

func TestOnlyRealPDFsOpenInline(t *testing.T) {
	s := newSite(t)
	part := func(media, name, content string) string {
		return "--b\nContent-Type: " + media + "\nContent-Disposition: attachment; filename=" + name + "\n\n" + content + "\n"
	}
	s.keep("INBOX", "Content-Type: multipart/mixed; boundary=b\n\n"+part("application/pdf", "a.pdf", "%PDF-1.4")+part("application/octet-stream", "b.PDF", "%PDF-1.7")+
		part("application/pdf", "c.pdf", "<html>%PDF-1.4")+part("text/html", "d.html", "%PDF-1.4<html>")+"--b--\n")
	s.shows("/message?folder=INBOX&uid=1", "n=1&amp;show=1", "n=2&amp;show=1", "-n=4&amp;show=1", `aria-label="Download a.pdf"`)
	for query, inline := range map[string]bool{"n=1&show=1": true, "n=1": false, "n=2&show=1": true, "n=3&show=1": false, "n=4&show=1": true} {
		h := s.do("/file?folder=INBOX&uid=1&"+query, nil).Header()
		if strings.HasPrefix(h.Get("Content-Disposition"), "inline") != inline || h.Get("Content-Type") != "application/pdf" ||
			h.Get("X-Content-Type-Options") != "nosniff" || !strings.Contains(h.Get("Content-Security-Policy"), "default-src 'none'") {
			t.Errorf("%s: got %v, want inline = %v", query, h, inline)
		}
	}
}

// Quoted text cannot be expanded on paper, and paper is never dark.
func TestPrintShowsQuotedText(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: Text\n\nYes.\n\n> Really?\n")
	s.keep("INBOX", "Subject: HTML\nContent-Type: text/html\n\nYes.<blockquote type=\"cite\">Really?</blockquote>\n")
	s.do("/show", url.Values{"show": {"dark"}})
	const collapsed, dark = `<details class="covey-quote"`, "html{color-scheme:dark}"
	s.shows("/message?folder=INBOX&uid=1", collapsed)
	s.shows("/message?folder=INBOX&uid=1&print=1", "Really?", "-"+collapsed)
	s.shows("/frame?folder=INBOX&uid=2", collapsed, dark)
	page := s.shows("/message?folder=INBOX&uid=2&print=1", "<iframe")
	frame := regexp.MustCompile(`/frame\?[^"]*`).FindString(page)
	s.shows(html.UnescapeString(frame), "Really?", "-"+collapsed, "-"+dark)
}

func TestPrintAndDownload(t *testing.T) {
	s := newSite(t)
	s.keepReply("INBOX", "boat", "Boat 1/2", "first text")
	s.keepReply("Sent", "boat", "Re: Boat", "second text")
	const message = "folder=INBOX&uid=1"
	s.shows("/message?print=all&"+message, "first text", "second text", "-Compose", "-<details class=\"sheet")
	s.shows("/message?print=1&"+message, "first text", "-second text")
	s.shows("/", "Mark as read: Boat")
	s.shows("/message?"+message, "Print conversation", "print=all", "download=all", "download=1")

	w := s.do("/source?download=1&"+message, nil)
	if h := w.Header(); h.Get("Content-Type") != "message/rfc822" || !strings.HasPrefix(h.Get("Content-Disposition"), `attachment; filename="Boat 1_2.eml"`) ||
		w.Body.String() != s.shows("/source?"+message, "first text") {
		t.Errorf("got %v\n%s", h, w.Body)
	}
	b := s.do("/source?download=all&"+message, nil).Body.Bytes()
	z, err := zip.NewReader(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range z.File {
		names = append(names, f.Name)
	}
	if want := []string{"1 Boat 1_2.eml", "2 Re_ Boat.eml"}; !slices.Equal(names, want) || !bytes.Contains(b, w.Body.Bytes()) {
		t.Errorf("got files %q, want %q with the original bytes", names, want)
	}
}

func TestVacationBanner(t *testing.T) {
	s := newSite(t)
	user, now := account.New(account.Config{Directory: s.cfg.Directory}, s.alice, s.account()), s.mail.Now()
	for _, tt := range []struct {
		reply rules.Vacation
		want  string
	}{
		{rules.Vacation{}, "-vacation reply is on"},
		{rules.Vacation{On: true, From: now.Add(time.Hour)}, "-vacation reply is on"},
		{rules.Vacation{On: true, Until: now.Add(-time.Hour)}, "-vacation reply is on"},
		{rules.Vacation{On: true, Until: now.Add(time.Hour)}, "Your vacation reply is on.</b> It ends on"},
	} {
		tt.reply.Text = "Back soon."
		if err := user.SetVacation(t.Context(), tt.reply); err != nil {
			t.Fatal(err)
		}
		s.shows("/", tt.want)
	}
	page := s.pageAfter(s.do("/settings/vacation/off", url.Values{"return": {"/?folder=Sent"}}))
	if !strings.Contains(page, "The vacation reply is off.") || !strings.Contains(page, "No messages in Sent") || strings.Contains(page, "reply is on") {
		t.Error(page)
	}
	s.shows("/settings/vacation", "Back soon.", "-checked")
}

package webmail

import (
	"html"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/i18n"
)

// A draft of another program is written on here with its formatting and its pictures. One that is longer than a page can take is
// left alone.
func TestDraftsOfOthers(t *testing.T) {
	s := newSite(t)
	const picture = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="
	s.keep("Drafts", "Subject: Formatted\nMIME-Version: 1.0\nContent-Type: multipart/related; boundary=b\n\n--b\nContent-Type: text/html\n\n"+
		"<p>Hello <b>Bob</b><img src=\"cid:logo@x\">\n--b\nContent-Type: image/png\nContent-ID: <logo@x>\nContent-Transfer-Encoding: base64\n\n"+picture+"\n--b--\n")
	s.keep("Drafts", "Subject: Plain\nMIME-Version: 1.0\nContent-Type: text/html\n\n<div>Hello Bob</div>\n")
	s.keep("Drafts", "Subject: Long\n\n"+strings.Repeat("Many words in a line. And more.\n", 30_000)+"The end\n")

	page := s.shows("/write?draft=1", "<p>Hello <b>Bob</b>", `<img src="/picture?`, "-<textarea name=\"text\" aria-label=\"Message\" rows=\"16\">\n</textarea>")
	_, src, _ := strings.Cut(page, `<img src="`)
	src, _, _ = strings.Cut(src, `"`)
	if w := s.do(html.UnescapeString(src), nil); w.Header().Get("Content-Type") != "image/png" {
		t.Errorf("the picture: status %d, %v", w.Code, w.Header())
	}
	s.shows("/write?draft=2", "\nHello Bob", `<div class="rich" hidden></div>`)

	w := s.do("/write?draft=3", nil)
	if to := w.Header().Get("Location"); w.Code != http.StatusSeeOther || to != "/message?folder=Drafts&uid=3" || len(w.Result().Cookies()) == 0 {
		t.Errorf("a long one: status %d, leads to %q", w.Code, to)
	}
	s.shows("/message?folder=Drafts&uid=3", "The end")
	s.shows("/?folder=Drafts", "Long") // where it was
}

func TestQuoteIsInWritersLanguage(t *testing.T) {
	s := newSite(t)
	for _, media := range []string{"plain", "html"} {
		s.keep("INBOX", "From: Ann <a@x.org>\nSubject: Lunch\nContent-Type: text/"+media+"\n\nAt noon?\n")
	}
	for mode, wants := range map[string][]string{
		"reply":   {"Re: Lunch", i18n.Pseudo.T("{author} wrote:", "Ann")},
		"forward": {"Fwd: Lunch", i18n.Pseudo.T("Forwarded message"), i18n.Pseudo.T("Subject") + ": Lunch"},
	} {
		for _, uid := range []string{"1", "2"} {
			r := httptest.NewRequestWithContext(t.Context(), "GET", "https://mail.example.org"+href("/write", "answer", mode, "folder", "INBOX", "uid", uid), nil)
			r.Header.Set("Accept-Language", i18n.Pseudo.Tag())
			r.AddCookie(s.cookie)
			w := httptest.NewRecorder()
			s.http.Handler().ServeHTTP(w, r)
			for _, want := range wants {
				if !strings.Contains(w.Body.String(), want) {
					t.Errorf("%s of message %s lacks %q", mode, uid, want)
				}
			}
		}
	}
}

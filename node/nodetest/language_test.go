package nodetest

import (
	"bytes"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey/internal/testenv/pagetext"
	"github.com/covey-mail/covey/node"
)

// The mail is in Greek, so that all ASCII words on a page are Covey's.
const greekMail = `From: Ελένη <carol@example.net>
To: u0@example.org
Cc: u1@example.org
Subject: Θέμα
List-Unsubscribe: <mailto:u2@example.org>
Content-Type: multipart/mixed; boundary=b

--b
Content-Type: text/html; charset=utf-8

<p>Γεια <img src="https://example.net/a.png">
--b
Content-Type: text/calendar; charset=utf-8; method=REQUEST

BEGIN:VCALENDAR
METHOD:REQUEST
BEGIN:VEVENT
UID:1
SUMMARY:Συνάντηση
DTSTART:20400102T100000Z
DTEND:20400102T110000Z
RRULE:FREQ=WEEKLY;COUNT=3
ORGANIZER:mailto:u1@example.org
ATTENDEE:mailto:u0@example.org
END:VEVENT
END:VCALENDAR
--b
Content-Type: application/octet-stream; name=a.exe

MZ
--b--
.`

// TestNoUntranslatedText follows every kind of link and presses every kind of button.
func TestNoUntranslatedText(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Configure: func(cfg *node.Config) { cfg.Listen.HTTP = []string{"127.0.0.1:0"} }})
	user := Users()[0]
	_, others := leaderOf(t, c, user)
	for _, text := range []string{"\nΓεια\n.", greekMail} {
		if _, err := open(t, others[0], user).Ask(strings.ReplaceAll(text, "\n", "\r\n"), "QUIT"); err != nil {
			t.Fatal(err)
		}
	}
	jar, _ := cookiejar.New(nil)
	w := &crawler{t: t, client: http.Client{Jar: jar, Transport: new(http.Transport)}, seen: make(map[string]bool)}
	defer w.client.CloseIdleConnections()
	site := others[0].web()
	for _, password := range []string{"wrong", "secret"} {
		w.visit(click{target: site + "/login", form: url.Values{"user": {user}, "password": {password}}})
	}
	for _, path := range []string{"/nothing", "/invite", "/scheduled", "/deleted", "/search?q=1", "/message?uid=99"} {
		w.visit(click{target: site + path})
	}
	w.visit(click{target: others[1].web()}) // in case the leadership has moved
	for len(w.queue) > 0 {
		next := w.queue[0]
		w.queue = w.queue[1:]
		w.visit(next)
	}
	if w.pages < 80 {
		t.Errorf("only %d pages were reached", w.pages)
	}
}

type click struct {
	target    string
	form      url.Values // nil for a link
	multipart bool
}

func (c click) request(t *testing.T) *http.Request {
	method, kind, body := http.MethodPost, "application/x-www-form-urlencoded", bytes.NewBufferString(c.form.Encode())
	if c.form == nil {
		method = http.MethodGet
	}
	if c.multipart {
		body.Reset()
		parts := multipart.NewWriter(body)
		for name := range c.form {
			_ = parts.WriteField(name, c.form.Get(name)) // into memory
		}
		_ = parts.Close()
		kind = parts.FormDataContentType()
	}
	r, err := http.NewRequestWithContext(t.Context(), method, c.target, body)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", kind)
	r.Header.Set("Accept-Language", "en-XA")
	r.Header.Set("User-Agent", "")
	return r
}

type crawler struct {
	t      *testing.T
	client http.Client
	queue  []click // links come first, because buttons remove what they lead to
	seen   map[string]bool
	pages  int
}

func (w *crawler) isNew(key ...string) bool {
	seen := w.seen[strings.Join(key, " ")]
	w.seen[strings.Join(key, " ")] = true
	return !seen
}

func (w *crawler) visit(c click) {
	resp, err := w.client.Do(c.request(w.t))
	if err != nil {
		w.t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK && !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		return
	}
	doc, err := html.Parse(resp.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	w.pages++
	for _, text := range pagetext.Untranslated(doc) {
		if w.isNew(text) {
			w.t.Errorf("%s: %q", c.target, text)
		}
	}
	page := resp.Request.URL
	for n := range doc.Descendants() {
		if method, _ := pagetext.Attr(n, "method"); method == "post" {
			w.addButtons(page, n)
		}
		href, _ := pagetext.Attr(n, "href")
		to, err := page.Parse(href)
		if n.Data != "a" || err != nil || to.Host != page.Host {
			continue
		}
		q := to.Query()
		if w.isNew(append(slices.Sorted(maps.Keys(q)), to.Path, q.Get("folder"), q.Get("uid"))...) {
			w.queue = slices.Insert(w.queue, 0, click{target: to.String()})
		}
	}
}

func (w *crawler) addButtons(page *url.URL, form *html.Node) {
	_, isMultipart := pagetext.Attr(form, "enctype")
	for n := range form.Descendants() {
		if n.Data != "button" {
			continue
		}
		fields := defaultFields(form)
		name, named := pagetext.Attr(n, "name")
		if value, _ := pagetext.Attr(n, "value"); named {
			fields.Set(name, value)
		}
		action, own := pagetext.Attr(n, "formaction")
		if !own {
			action, _ = pagetext.Attr(form, "action")
		}
		to, err := page.Parse(action)
		if err == nil && to.Path != "/logout" && w.isNew(page.Path, to.Path, name, fields.Get("do")) {
			w.queue = append(w.queue, click{to.String(), fields, isMultipart})
		}
	}
}

// defaultFields returns the values of a form's inputs, and the first option of each list.
func defaultFields(form *html.Node) url.Values {
	fields := make(url.Values)
	for n := range form.Descendants() {
		name, _ := pagetext.Attr(n, "name")
		if n.Data == "option" {
			name, _ = pagetext.Attr(n.Parent, "name")
		}
		if value, ok := pagetext.Attr(n, "value"); ok && name != "" && n.Data != "button" && !fields.Has(name) {
			fields.Set(name, value)
		}
	}
	return fields
}

package webmail

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/submission"
)

// postDraft posts a compose form, given as names and values. A field named "file" is sent as a file.
func (s *site) postDraft(path string, fields ...string) *httptest.ResponseRecorder {
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for f := range slices.Chunk(fields, 2) { // writing to a buffer cannot fail
		if f[0] == "file" {
			w, _ := form.CreateFormFile("file", "upload.png")
			_, _ = w.Write([]byte(f[1]))
		} else {
			_ = form.WriteField(f[0], f[1])
		}
	}
	_ = form.Close()
	w := httptest.NewRecorder()
	s.serve(w, http.MethodPost, path, form.FormDataContentType(), &body)
	return w
}

func TestRecipientNames(t *testing.T) {
	for _, tt := range []struct{ to, cc, want string }{
		{"Marcus Webb <mw@example.org>", "", "Marcus"},
		{"mw@example.org", "MW@example.org", "mw@example.org"},
		{`"Lee, Ann" <ann@example.org>`, "Marcus <mw@example.org>", "Lee, Ann and Marcus"},
		{"", "Marcus <mw@example.org>, a@example.org, b@example.org", "Marcus and 2 others"},
	} {
		if got := sentToText(nil, &submission.Fields{To: tt.to, Cc: tt.cc}); got != "Sent to "+tt.want+"." {
			t.Errorf("To %q, Cc %q: got %q, want %q", tt.to, tt.cc, got, tt.want)
		}
	}
}

func TestToastCountsConversations(t *testing.T) {
	s := newSite(t)
	for i := range 4 {
		s.keep("INBOX", fmt.Sprintf("Subject: Re: %d\nMessage-ID: <%d@x>\nReferences: <root%[1]d@x>\n\ntext\n", i/2, i))
	}
	w := s.do("/act", url.Values{"folder": {"INBOX"}, "uid": {"1-2", "3-4"}, "do": {"archive"}})
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://mail.example.org/", nil)
	for _, c := range append(w.Result().Cookies(), s.cookie) {
		r.AddCookie(c)
	}
	w = httptest.NewRecorder()
	s.http.Handler().ServeHTTP(w, r)
	if page := w.Body.String(); !strings.Contains(page, `role="status"><p>2 conversations archived.</p>`) || !strings.Contains(page, ">Undo<") {
		t.Errorf("no toast in %s", page)
	}
}

func TestAllRecipientsAreShownWithoutJavaScript(t *testing.T) {
	s := newSite(t)
	var to []string
	for i := range 40 {
		to = append(to, fmt.Sprintf("person%d@example.net", i))
	}
	s.keep("INBOX", "From: bob@example.net\nTo: alice@example.org,\n "+strings.Join(to, ",\n ")+"\n\ntext\n")
	s.shows("/write?answer=all&folder=INBOX&uid=1", `<textarea id="field-to"`, "person39@example.net</textarea>", "41 recipients")

	w := s.postDraft("/save", "id", submission.NewID(), "to", "Lee, Ann <ann@example.net>\r\nBo <bo@example.net>")
	s.shows(w.Header().Get("Location"), html.EscapeString("Lee, Ann <ann@example.net>, Bo <bo@example.net>"), "2 recipients")

	// A line without an address must not become part of the next recipient's name.
	w = s.postDraft("/save", "id", submission.NewID(), "to", "marcus\r\nBo <bo@example.net>")
	s.shows(w.Header().Get("Location"), html.EscapeString("marcus; Bo <bo@example.net>"), "2 recipients")
}

func TestInlineEditorRedirectsLocally(t *testing.T) {
	s := newSite(t)
	w := s.postDraft("/send", "id", submission.NewID(), "to", "marcus@acme", "inline", "1", "next", "/%2Fexample.net/é")
	if got := w.Header().Get("Location"); !strings.HasPrefix(got, "/%2Fexample.net/") {
		t.Errorf("redirected to %s", got)
	}
}

func TestIncompleteAddressPrompt(t *testing.T) {
	s := newSite(t)
	if err := s.cfg.Directory.AddDomain(t.Context(), "intranet"); err != nil {
		t.Fatal(err)
	}
	id := submission.NewID()
	w := s.postDraft("/send", "id", id, "to", "a@intranet, b@[192.0.2.1], c@example.net", "bcc", "Marcus <marcus@acme>", "file", "notes")
	s.shows(w.Header().Get("Location"), "The address marcus@acme looks incomplete", `name="confirmed" value="marcus@acme" formaction="/send"`, `name="keep" value="upload.png"`)

	// The answer covers only the addresses in the question.
	w = s.postDraft("/send", "id", id, "to", "marcus@acme, eve@other", "confirmed", "marcus@acme", "inline", "1", "next", "/message?uid=1#now")
	if got, want := w.Header().Get("Location"), "/message?uid=1&ask=send&letter="+id; got != want {
		t.Errorf("redirected to %s, want %s", got, want)
	}
	s.shows("/write?inline=1&ask=send&letter="+id, "The addresses marcus@acme, eve@other look incomplete")

	w = s.postDraft("/later", "id", id, "to", "marcus@acme")
	s.shows(w.Header().Get("Location"), `formaction="/later">Schedule anyway`)
}

func TestColleagueSuggestions(t *testing.T) {
	s := newSite(t)
	dir, disabled := s.cfg.Directory, true
	for _, a := range []string{"mw@example.org", "mgone@example.org", "mother@example.net"} {
		directorytest.Add(t, dir, a, secretHash)
	}
	if err := dir.SetAccount(t.Context(), directorytest.Address(t, "mgone@example.org"), nil, &disabled); err != nil {
		t.Fatal(err)
	}
	if err := dir.SetInfo(t.Context(), directorytest.Address(t, "mw@example.org"), directory.Field{Key: directory.InfoName, Value: "Marcus Webb"}); err != nil {
		t.Fatal(err)
	}
	check := func(path string, want ...string) http.Header {
		t.Helper()
		w := s.do(path, nil)
		var got []string
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %.200s, want %q", path, w.Body, want)
		}
		return w.Header()
	}
	const marcus = "Marcus Webb <mw@example.org>"
	check("/people", marcus)
	check("/people?q=M", marcus)
	check("/people?q=mother@example.net")
	check("/people?q=@")

	var lines strings.Builder
	for i := range maxListedColleagues {
		fmt.Fprintf(&lines, "u%04d@example.org %s\n", i, secretHash)
	}
	if _, err := dir.Import(t.Context(), strings.NewReader(lines.String()), 0, func(directory.Imported) {}); err != nil {
		t.Fatal(err)
	}
	if check("/people").Get(searchColleaguesHeader) == "" {
		t.Error("the page is not told to search a large domain")
	}
	check("/people?q=u0999", "u0999@example.org")
	if n := strings.Count(s.do("/people?q=u", nil).Body.String(), "@"); n != maxFoundColleagues {
		t.Errorf("%d suggestions for a short prefix, want %d", n, maxFoundColleagues)
	}

	s.cfg.HideColleagues = true
	check("/people")
	check("/people?q=m")
}

func TestSignaturePerIdentity(t *testing.T) {
	s := newSite(t)
	for _, alias := range []string{"sales", "quiet", "other"} {
		if err := s.cfg.Directory.AddAlias(t.Context(), directorytest.Address(t, alias+"@example.org"), s.alice.Address); err != nil {
			t.Fatal(err)
		}
	}
	save := func(fields ...string) int {
		form := url.Values{"undo": {"0"}, "signature": {"Alice"}}
		for f := range slices.Chunk(fields, 2) {
			form.Set(f[0], f[1])
		}
		return s.do("/settings/mail", form).Code
	}
	reply := func(to, want string) {
		t.Helper()
		uid := s.keep("INBOX", "From: bob@example.net\nTo: "+to+"@example.org\n\nhello\n")
		s.shows("/write?answer=reply&folder=INBOX&uid="+decimal(uid), "autofocus>\n\n\n"+want+"bob@example.net wrote:", "-\n-- \n")
	}
	save("signature:sales@example.org", "Sales\r\nExample Ltd\r\n", "unsigned:quiet@example.org", "1", "signature:other@example.org", "")
	save() // a form from an earlier version has no fields for the aliases
	reply("sales", "Sales\nExample Ltd\n\n")
	reply("sales+eu", "Sales\nExample Ltd\n\n")
	reply("quiet", "")
	reply("other", "Alice\n\n")
	s.shows("/write", "\n\n-- \nAlice</textarea>", `data-signature="Sales`)
	s.shows("/write?answer=forward&folder=INBOX&uid=4", "\n\nAlice\n\n---------- Forwarded", "-\n-- \n")
	s.shows("/settings/mail", "Sales\nExample Ltd</textarea>", `name="unsigned:quiet@example.org" value="1" checked`)

	if code := save("signature:sales@example.org", strings.Repeat("x", 4001)); code != http.StatusRequestEntityTooLarge {
		t.Errorf("a signature that is too long: status %d", code)
	}
	save("signature:sales@example.org", " ")
	reply("sales", "Alice\n\n")
}

func TestPastedImageStaysInDraft(t *testing.T) {
	const (
		image = "\x89PNG\r\n\x1a\npixels"
		body  = `<div>Look: <img src="cid:shot@x" alt="Image"></div>`
	)
	s := newSite(t)
	id, tab := submission.NewID(), submission.NewID()
	version := func(n int64) string { return fmt.Sprint(s.cfg.Now().Add(time.Duration(n) * time.Second).UnixMilli()) }
	if w := s.postDraft("/attach", "id", id, "html", body, "image", "shot@x", "file", "<svg/>"); w.Code != http.StatusBadRequest {
		t.Errorf("a file that is not an image: status %d", w.Code)
	}
	w := s.postDraft("/attach", "id", id, "window", tab, "typed", version(1), "html", body, "image", "shot@x", "file", image)
	if w.Code != http.StatusOK || strings.Contains(w.Body.String(), "upload.png") {
		t.Fatalf("status %d, attachments %s", w.Code, w.Body)
	}
	s.postDraft("/keep", "id", id, "window", tab, "typed", version(2), "html", body+"<div>More</div>")
	s.do("/settle", url.Values{"id": {id}})
	s.shows("/source?folder=Drafts&uid=2", "multipart/related", "Content-ID: <shot@x>", "Content-Type: image/png", "More")
	s.shows("/write?letter="+id, `<img src="/picture?`)

	// Another tab that has not seen these edits gets its own draft, with its own copy of the image.
	fork := s.postDraft("/keep", "id", id, "window", submission.NewID(), "typed", version(3), "html", body).Header().Get(draftIDHeader)
	for _, id := range []string{id, fork} {
		if got := s.do("/picture?id=shot@x&letter="+id, nil).Body.String(); got != image {
			t.Errorf("the image of draft %q is %.100q", id, got)
		}
	}
}

package webmail

import (
	"bytes"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/submission"
)

// write has the browser send the form of a letter, with a file if there is one.
func (s *site) write(path string, form url.Values, file string) *httptest.ResponseRecorder {
	s.t.Helper()
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for name := range form {
		_ = w.WriteField(name, form.Get(name)) // into memory, as all that follows
	}
	if file != "" {
		f, _ := w.CreateFormFile("file", file)
		_, _ = f.Write([]byte("content"))
	}
	_ = w.Close()
	r := httptest.NewRequestWithContext(s.t.Context(), http.MethodPost, "https://mail.example.org"+path, &body)
	r.Header.Set("Content-Type", w.FormDataContentType())
	r.AddCookie(s.cookie)
	answer := httptest.NewRecorder()
	s.http.Handler().ServeHTTP(answer, r)
	if answer.Code >= 400 {
		s.t.Fatalf("%s: %d %s", path, answer.Code, answer.Body)
	}
	return answer
}

// What is typed last counts, also if the node that has the mail now has a slower clock than the one before.
func TestTypingWhileClocksDiffer(t *testing.T) {
	s := newSite(t)
	now := s.mail.Now()
	s.cfg.Now = func() time.Time { return now }
	s.submission = s.newSubmission()
	order := regexp.MustCompile(`data-typed="(\d+)"`)
	begins := func(page string) int64 {
		t.Helper()
		found := order.FindStringSubmatch(page)
		if found == nil {
			t.Fatalf("no number in %s", page)
		}
		n, err := strconv.ParseInt(found[1], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	first := begins(s.do("/write", nil).Body.String())
	f := url.Values{"id": {submission.NewID()}, "from": {"alice@example.org"}, "text": {"old"}, "typed": {strconv.FormatInt(first+1, 10)}}
	s.write("/attach", f, "plan.txt")

	now = now.Add(-time.Hour)
	f.Set("text", "new")
	f.Set("typed", strconv.FormatInt(first+2, 10))
	s.write("/keep", f, "")
	s.do("/settle", url.Values{"id": f["id"]})
	page := s.do("/write?letter="+f.Get("id"), nil).Body.String()
	if !strings.Contains(page, ">\nnew</textarea>") || !strings.Contains(page, "plan.txt") {
		t.Errorf("the letter is %s", page)
	}
	if n := begins(page); n <= first+2 {
		t.Errorf("the page begins with %d, want more than %d", n, first+2)
	}
}

package webmail

import (
	"bytes"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/submission"
)

// serve sends a request of the logged-in user.
func (s *site) serve(w http.ResponseWriter, method, path, contentType string, body io.Reader) {
	r := httptest.NewRequestWithContext(s.t.Context(), method, "https://mail.example.org"+path, body)
	r.Header.Set("Content-Type", contentType)
	r.AddCookie(s.cookie)
	s.http.Handler().ServeHTTP(w, r)
}

func TestExhaustedBudgetDefersEveryRoute(t *testing.T) {
	s := newSite(t)
	s.cfg.Memory = memory.New(128<<20, 0)
	all, err := s.cfg.Memory.Reserve(t.Context(), 128<<20)
	if err != nil {
		t.Fatal(err)
	}
	for route := range routes {
		method, path, _ := strings.Cut(route, " ")
		w := httptest.NewRecorder()
		s.serve(w, method, path, "application/x-www-form-urlencoded", iotest.ErrReader(io.ErrClosedPipe)) // reading it would give 400
		if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
			t.Errorf("%s: status %d, Retry-After %q", route, w.Code, w.Header().Get("Retry-After"))
		}
	}
	all.Release()
	s.shows("/", "Your inbox is empty.")
	if used := s.cfg.Memory.Stats().Used; used != 0 {
		t.Errorf("%d bytes were not released", used)
	}
}

// A budgetProbe records the most that is reserved while a client reads or writes.
type budgetProbe struct {
	*httptest.ResponseRecorder
	body   io.Reader
	budget *memory.Budget
	most   int64
}

func (p *budgetProbe) Write(b []byte) (int, error) {
	p.most = max(p.most, p.budget.Stats().Used)
	return len(b), nil
}

func (p *budgetProbe) Read(b []byte) (int, error) {
	p.most = max(p.most, p.budget.Stats().Used)
	return p.body.Read(b)
}

func TestReservationFollowsMessageSize(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: Large\nContent-Type: multipart/mixed; boundary=b\n\n--b\nContent-Type: text/html\n\n"+strings.Repeat("<p>some words</p>\n", 60_000)+
		"--b\nContent-Type: application/pdf\n\n"+strings.Repeat("0123456789\n", 100_000)+"--b--\n")
	s.keep("INBOX", "Subject: Small\nContent-Type: text/html\n\n<p>Hello\n")
	s.cfg.Memory = memory.New(128<<20, 0)
	for _, path := range []string{"/", "/message?", "/file?n=1&", "/files?", "/source?"} {
		p := &budgetProbe{ResponseRecorder: httptest.NewRecorder(), budget: s.cfg.Memory}
		if path != "/" {
			path += "folder=INBOX&uid=1"
		}
		if s.serve(p, "GET", path, "", nil); p.Code != http.StatusOK || p.most == 0 || p.most > 1<<20 {
			t.Errorf("%s: status %d, %d bytes reserved while the client reads", path, p.Code, p.most)
		}
	}
	if _, err := s.cfg.Memory.Reserve(t.Context(), 124<<20); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{
		"/frame?folder=INBOX&uid=1": 503, "/write?answer=reply&folder=INBOX&uid=1": 503,
		"/frame?folder=INBOX&uid=2": 200, "/write?answer=reply&folder=INBOX&uid=2": 200,
	} {
		if w := s.do(path, nil); w.Code != want {
			t.Errorf("%s with 4 MiB left: status %d, want %d", path, w.Code, want)
		}
	}
}

func TestSlowUploadReservesLittle(t *testing.T) {
	s := newSite(t)
	s.cfg.Memory = memory.New(128<<20, 0)
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	_ = form.WriteField("id", submission.NewID()) // into memory
	file, _ := form.CreateFormFile("file", "a.bin")
	_, _ = file.Write(make([]byte, 1<<20))
	_ = form.Close()
	start := bytes.NewReader(body.Next(64 << 10))
	p := &budgetProbe{body: &body, budget: s.cfg.Memory}
	w := httptest.NewRecorder()
	s.serve(w, "POST", "/save", form.FormDataContentType(), io.MultiReader(start, p))
	if w.Code != http.StatusSeeOther || p.most == 0 || p.most > 3<<20 {
		t.Errorf("status %d, %d bytes reserved during the upload", w.Code, p.most)
	}
}

package webmail

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestFrameIsCompressed(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: Sale\nContent-Type: text/html\n\n"+strings.Repeat("<p style=\"color:navy\">Boats are on sale.</p>\n", 2000))
	const path = "/frame?folder=INBOX&uid=1"
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://mail.example.org"+path, http.NoBody)
	r.Header.Set("Accept-Encoding", "gzip")
	r.AddCookie(s.cookie)
	w := httptest.NewRecorder()
	s.http.Handler().ServeHTTP(w, r)

	want := s.shows(path, "Boats are on sale.")
	if w.Header().Get("Content-Encoding") != "gzip" || w.Body.Len() > len(want)/5 {
		t.Fatalf("got %d of %d bytes with %v", w.Body.Len(), len(want), w.Header())
	}
	z, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(z); err != nil || string(got) != want {
		t.Errorf("got %d bytes and %v, want %d", len(got), err, len(want))
	}
}

// Compression is safe only while the frame depends on nothing but the message.
func TestFrameRepeatsNothingFromTheRequest(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: Long\nContent-Type: text/html\n\n<p title=\""+strings.Repeat("long\n", 20_000)+"\">Your code is 1234.\n")
	s.shows("/frame?folder=INBOX&uid=1&q=guess&top=guess&after=guess&as=guess&images=guess",
		`href="/text?folder=INBOX&amp;uid=1"`, "-guess", "-"+s.cookie.Value)
}

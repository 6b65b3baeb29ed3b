package autoconfig

import (
	"encoding/xml"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDAVRedirects(t *testing.T) {
	const target = "https://dav.example.org/calendars/"
	mux := http.NewServeMux()
	for _, r := range (Site{CalDAV: target}).Routes() {
		mux.Handle(r.Pattern, r.Handler)
	}
	for _, method := range []string{"GET", "HEAD", "OPTIONS", "PROPFIND"} {
		for path, want := range map[string]int{"caldav": 301, "caldav/": 301, "caldav/x": 404, "carddav": 404} {
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "/.well-known/"+path, nil))
			if w.Code != want || (w.Header().Get("Location") == target) != (want == 301) {
				t.Errorf("%s %s: got status %d and %v, want %d", method, path, w.Code, w.Header(), want)
			}
		}
	}
}

func TestRedirectsToBuiltInDAV(t *testing.T) {
	const radicale = "https://dav.example.org/"
	for _, tt := range []struct {
		caldav, method, path string
		status               int
		location             string
	}{
		{"", "GET", "/.well-known/caldav", 301, "/dav/"},
		{"", "PROPFIND", "/.well-known/caldav/", 307, "/dav/"},
		{"", "OPTIONS", "/.well-known/carddav", 307, "/dav/"},
		{"", "PROPFIND", "/", 307, "/dav/"},
		{radicale, "PROPFIND", "/.well-known/caldav", 301, radicale},
		{radicale, "PROPFIND", "/.well-known/carddav", 307, "/dav/"},
		{radicale, "PROPFIND", "/", 404, ""},
	} {
		mux := http.NewServeMux()
		for _, r := range (Site{CalDAV: tt.caldav, DAVPath: "/dav/"}).Routes() {
			mux.Handle(r.Pattern, r.Handler)
		}
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), tt.method, tt.path, nil))
		if w.Code != tt.status || w.Header().Get("Location") != tt.location {
			t.Errorf("%+v: got status %d and %v", tt, w.Code, w.Header())
		}
	}
}

func TestDocumentsOfferDAV(t *testing.T) {
	for _, tt := range []struct {
		https  int
		dav    DAV
		want   []string
		absent string
	}{
		{443, DAV{Calendars: true}, []string{"<serverURL>https://mx.example.org/dav/<", "com.apple.caldav.account", "CalDAVPort</key><integer>443<"}, "carddav"},
		{8443, DAV{Contacts: true}, []string{`<addressBook type="carddav">`, "https://mx.example.org:8443/dav/", "CardDAVPort</key><integer>8443<"}, "caldav"},
		{8443, DAV{Contacts: true, Origin: "https://web.example.org"}, []string{"CardDAVHostName</key><string>web.example.org<"}, "8443"},
		{0, DAV{Calendars: true}, nil, "dav"},
		{0, DAV{Calendars: true, Origin: "http://localhost"}, nil, "dav"},
	} {
		tt.dav.Path = "/dav/"
		s := Settings{Host: "mx.example.org", Ports: Ports{IMAPS: 993, Submission: 587, HTTPS: tt.https}, DAV: tt.dav}
		text := ""
		for _, document := range [][]byte{s.Thunderbird("example.org"), s.profile("r&d@example.org", "")} {
			if err := xml.Unmarshal(document, new(struct{})); err != nil {
				t.Error(err)
			}
			text += string(document)
		}
		for _, want := range tt.want {
			if !strings.Contains(text, want) {
				t.Errorf("no %q in\n%s", want, text)
			}
		}
		if strings.Contains(text, tt.absent) {
			t.Errorf("%q in\n%s", tt.absent, text)
		}
	}
}

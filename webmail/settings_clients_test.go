package webmail

import (
	"net/http"
	"strings"
	"testing"

	"github.com/covey-mail/covey/autoconfig"
)

func TestMailClientSettings(t *testing.T) {
	s := newSite(t)
	s.shows("/settings/clients", "not set up for mail clients", "-Download profile")
	if w := s.do("/settings/clients/profile", nil); w.Code != http.StatusNotFound {
		t.Errorf("a profile without servers: status %d", w.Code)
	}
	s.cfg.Clients = func() autoconfig.Settings {
		return autoconfig.Settings{Host: "mx.example.org", Ports: autoconfig.Ports{IMAPS: 10993, Submission: 587}}
	}
	s.shows("/settings/clients", "mx.example.org", "Port 10993, SSL/TLS", "Port 587, STARTTLS", "Download profile", "-POP3")
	if got := s.do("/settings/clients/profile", nil).Body.String(); !strings.Contains(got, "<key>EmailAddress</key><string>alice@example.org<") {
		t.Errorf("profile:\n%s", got)
	}
}

func TestDAVClientSettings(t *testing.T) {
	s := newSite(t)
	s.shows("/settings/clients", "-CardDAV")
	settings := autoconfig.Settings{Host: "dav.example.org", DAV: autoconfig.DAV{Contacts: true, Path: "/dav/"}}
	s.cfg.Clients = func() autoconfig.Settings { return settings }
	s.shows("/settings/clients", "CardDAV", "/dav/", "-CalDAV", "-dav.example.org") // the page's own host
	settings.Ports.HTTPS = 8443
	s.shows("/settings/clients", "https://dav.example.org:8443/dav/")
}

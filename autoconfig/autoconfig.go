// Package autoconfig tells mail clients and other servers how to reach the cluster. It generates and
// serves Thunderbird's autoconfig file, Outlook's autodiscover response, an Apple configuration
// profile and the MTA-STS policy (RFC 8461).
//
// The package has no access to accounts, so its responses cannot reveal which ones exist.
package autoconfig

import (
	"encoding/xml"
	"strings"
)

// Names returns the host names at which a domain's MTA-STS policy, autoconfig file and autodiscover
// response are requested, in that order.
func Names(domain string) [3]string {
	return [3]string{"mta-sts." + domain, "autoconfig." + domain, "autodiscover." + domain}
}

// Ports are the ports of a node's services. Zero means that a service is off.
type Ports struct {
	IMAPS       int `json:"imaps,omitempty"`
	IMAP        int `json:"imap,omitempty"`
	POP3S       int `json:"pop3s,omitempty"`
	POP3        int `json:"pop3,omitempty"`
	Submissions int `json:"submissions,omitempty"`
	Submission  int `json:"submission,omitempty"`
	HTTPS       int `json:"https,omitempty"`
	HTTP        int `json:"http,omitempty"`
}

// Settings are what a mail client needs to connect.
type Settings struct {
	Host  string `json:"host"`
	Ports Ports  `json:"ports"`
	DAV   DAV    `json:"-"` // the same on all nodes
}

// A Protocol is a protocol that mail clients use.
type Protocol string

// The protocols.
const (
	IMAP Protocol = "IMAP"
	POP3 Protocol = "POP3"
	SMTP Protocol = "SMTP"

	CalDAV  Protocol = "CalDAV"
	CardDAV Protocol = "CardDAV"
)

// A Server is one way to connect.
type Server struct {
	Protocol Protocol
	Port     int
	STARTTLS bool // otherwise implicit TLS
}

// Servers returns the services that are on, in order of preference (RFC 8314 section 3).
func (s Settings) Servers() (list []Server) {
	p := s.Ports
	for _, server := range []Server{
		{IMAP, p.IMAPS, false}, {IMAP, p.IMAP, true}, {POP3, p.POP3S, false}, {POP3, p.POP3, true}, {SMTP, p.Submissions, false}, {SMTP, p.Submission, true},
	} {
		if server.Port != 0 {
			list = append(list, server)
		}
	}
	return list
}

// Preferred returns the best server for each protocol that is on.
func (s Settings) Preferred() (list []Server) {
	for _, server := range s.Servers() {
		if len(list) == 0 || list[len(list)-1].Protocol != server.Protocol {
			list = append(list, server)
		}
	}
	return list
}

// escape returns text for use in XML content or an attribute.
func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder does not fail
	return b.String()
}

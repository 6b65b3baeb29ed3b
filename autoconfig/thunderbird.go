package autoconfig

import (
	"encoding/xml"
	"fmt"
	"strings"
)

// Thunderbird returns a domain's autoconfig file (draft-ietf-mailmaint-autoconfig).
func (s Settings) Thunderbird(domain string) []byte {
	b := fmt.Appendf([]byte(xml.Header), `<clientConfig version="1.1">
  <emailProvider id="%[1]s">
    <domain>%[1]s</domain>
    <displayName>%[1]s</displayName>
    <displayShortName>%[1]s</displayShortName>
`, escape(domain))
	for _, server := range s.Servers() {
		element, socket := "incomingServer", "SSL"
		if server.Protocol == SMTP {
			element = "outgoingServer"
		}
		if server.STARTTLS {
			socket = "STARTTLS"
		}
		b = fmt.Appendf(b, `    <%[1]s type="%[2]s">
      <hostname>%[3]s</hostname>
      <port>%[4]d</port>
      <socketType>%[5]s</socketType>
      <username>%%EMAILADDRESS%%</username>
      <authentication>password-cleartext</authentication>
    </%[1]s>
`, element, strings.ToLower(string(server.Protocol)), escape(s.Host), server.Port, socket)
	}
	b = append(b, "  </emailProvider>\n"...)
	// Thunderbird 153 ignores these elements and uses RFC 6764, but other clients read the file too. Some
	// expect Mozilla's serverURL, and others the url of the draft.
	for _, server := range s.DAVServers() {
		element := "calendar"
		if server.Protocol == CardDAV {
			element = "addressBook"
		}
		b = fmt.Appendf(b, `  <%[1]s type="%[2]s">
    <username>%%EMAILADDRESS%%</username>
    <authentication>http-basic</authentication>
    <serverURL>%[3]s</serverURL>
    <url>%[3]s</url>
  </%[1]s>
`, element, strings.ToLower(string(server.Protocol)), escape(s.DAVURL()))
	}
	return append(b, "</clientConfig>\n"...)
}

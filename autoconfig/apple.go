package autoconfig

import (
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"net/http"
	"strings"
)

// HasProfile reports whether there is an incoming and an outgoing server, which a profile requires.
func (s Settings) HasProfile() bool {
	list := s.Preferred()
	return len(list) > 1 && list[len(list)-1].Protocol == SMTP
}

// ServeProfile responds with an unsigned Apple configuration profile. The device asks for the
// password, and for the user's name if that is empty.
func (s Settings) ServeProfile(w http.ResponseWriter, address, name string) {
	if !s.HasProfile() {
		http.Error(w, "this server does not offer both incoming and outgoing mail to mail clients", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Disposition", `attachment; filename="mail.mobileconfig"`)
	respond(w, "application/x-apple-aspen-config", s.profile(address, name))
}

// profile derives its identifiers from the address, so that installing it again replaces the account
// instead of adding another.
func (s Settings) profile(address, name string) []byte {
	list := s.Preferred()
	in, out := list[0], list[len(list)-1]
	kind := "EmailTypeIMAP"
	if in.Protocol == POP3 {
		kind = "EmailTypePOP"
	}
	if name != "" {
		name = "\n      <key>EmailAccountName</key><string>" + escape(name) + "</string>"
	}
	return fmt.Appendf([]byte(xml.Header), `<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<plist version="1.0">
<dict>
  <key>PayloadType</key><string>Configuration</string>
  <key>PayloadVersion</key><integer>1</integer>
  <key>PayloadIdentifier</key><string>covey.profile.%[1]s</string>
  <key>PayloadUUID</key><string>%[1]s</string>
  <key>PayloadDisplayName</key><string>%[3]s</string>
  <key>PayloadContent</key>
  <array>
    <dict>
      <key>PayloadType</key><string>com.apple.mail.managed</string>
      <key>PayloadVersion</key><integer>1</integer>
      <key>PayloadIdentifier</key><string>covey.account.%[2]s</string>
      <key>PayloadUUID</key><string>%[2]s</string>
      <key>EmailAccountDescription</key><string>%[3]s</string>%[4]s
      <key>EmailAccountType</key><string>%[5]s</string>
      <key>EmailAddress</key><string>%[3]s</string>
      <key>IncomingMailServerHostName</key><string>%[6]s</string>
      <key>IncomingMailServerPortNumber</key><integer>%[7]d</integer>
      <key>IncomingMailServerUseSSL</key><true/>
      <key>IncomingMailServerAuthentication</key><string>EmailAuthPassword</string>
      <key>IncomingMailServerUsername</key><string>%[3]s</string>
      <key>OutgoingMailServerHostName</key><string>%[6]s</string>
      <key>OutgoingMailServerPortNumber</key><integer>%[8]d</integer>
      <key>OutgoingMailServerUseSSL</key><true/>
      <key>OutgoingMailServerAuthentication</key><string>EmailAuthPassword</string>
      <key>OutgoingMailServerUsername</key><string>%[3]s</string>
      <key>OutgoingPasswordSameAsIncomingPassword</key><true/>
    </dict>
%[9]s  </array>
</dict>
</plist>
`, uuid("profile "+address), uuid("account "+address), escape(address), name, kind, escape(s.Host), in.Port, out.Port, s.davPayloads(address))
}

// davPayloads returns the profile's calendar and contacts accounts. They name no principal URL, which
// would reveal the account's ID; the device finds it through the well-known URIs.
func (s Settings) davPayloads(address string) (b []byte) {
	for _, server := range s.DAVServers() {
		service := strings.ToLower(string(server.Protocol))
		b = fmt.Appendf(b, `    <dict>
      <key>PayloadType</key><string>com.apple.%[1]s.account</string>
      <key>PayloadVersion</key><integer>1</integer>
      <key>PayloadIdentifier</key><string>covey.%[1]s.%[2]s</string>
      <key>PayloadUUID</key><string>%[2]s</string>
      <key>%[3]sAccountDescription</key><string>%[4]s</string>
      <key>%[3]sHostName</key><string>%[5]s</string>
      <key>%[3]sPort</key><integer>%[6]d</integer>
      <key>%[3]sUseSSL</key><true/>
      <key>%[3]sUsername</key><string>%[4]s</string>
    </dict>
`, service, uuid(service+" "+address), server.Protocol, escape(address), escape(server.Host), server.Port)
	}
	return b
}

// uuid returns a name-based UUID (RFC 9562 section 5.8).
func uuid(name string) string {
	h := sha256.Sum256([]byte(name))
	h[6], h[8] = h[6]&0x0f|0x80, h[8]&0x3f|0x80
	return fmt.Sprintf("%X-%X-%X-%X-%X", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}

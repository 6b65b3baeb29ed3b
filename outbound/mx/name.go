package mx

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
)

// maxName is the longest name, without the trailing dot, that fits into the 255 octets that DNS
// allows (RFC 1035 section 2.3.4).
const maxName = 253

// ASCII returns a domain name in the form used in DNS and SMTP: lower case, with internationalized
// labels as A-labels (RFC 5891) and no trailing dot. It rejects address literals.
func ASCII(domain string) (string, error) {
	name := strings.TrimSuffix(domain, ".")
	if len(name) > covey.MaxDomain || !utf8.ValidString(name) || strings.HasPrefix(name, "[") {
		return "", covey.Errorf(covey.Invalid, "%.64q is not a domain name", domain)
	}
	if !charset.IsASCII(name) {
		// Convert each label separately: others may start with an underscore, which idna rejects.
		labels := strings.Split(name, ".")
		for i, label := range labels {
			if charset.IsASCII(label) {
				continue
			}
			a, err := idna.Lookup.ToASCII(label)
			if err != nil {
				return "", covey.Errorf(covey.Invalid, "domain %.64q: %w", domain, err)
			}
			labels[i] = a
		}
		name = strings.Join(labels, ".")
	}
	if len(name) > maxName {
		return "", covey.Errorf(covey.Invalid, "domain %.64q is longer than %d bytes", domain, maxName)
	}
	return covey.ParseDomain(name)
}

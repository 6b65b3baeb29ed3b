package auth

import (
	"strings"

	"github.com/covey-mail/covey/inbound"
)

// forwarder returns the exempt domain for which SPF or DKIM passed, or "".
func (c *Checker) forwarder(v *inbound.Verdict) string {
	if v.SPF.Result == inbound.Pass && c.settings.exempt(v.SPF.Domain) {
		return v.SPF.Domain
	}
	for _, sig := range v.DKIM {
		if sig.Result == inbound.Pass && c.settings.exempt(sig.Domain) {
			return sig.Domain
		}
	}
	return ""
}

// listSigner returns the domain of a valid signature that covers the List-Id field, or "". It
// prefers the list's own domain to that of a provider or forwarder, which may change.
func (v *verifier) listSigner(listID string) (domain string) {
	if listID == "" {
		return ""
	}
	for _, signer := range v.listSigners {
		if strings.HasSuffix(listID, "."+signer) {
			return signer
		}
		domain = signer // the last field is the oldest
	}
	return domain
}

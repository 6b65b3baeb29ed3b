package webmail

import (
	"net/http"

	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/i18n"
)

// A requirement is what a delegate, a user to whom a mailbox is shared, needs in order to use a route.
type requirement uint8

const (
	ownerOnly requirement = iota
	anyAccess
	fullAccess
	sendAs
	fullOrSendAs
	fullAndSendAs
)

// delegateRoutes lists the routes that are available in a shared mailbox. Every other route is for
// the owner only, which includes all that read or change the mailbox's settings or contacts.
var delegateRoutes = map[string]requirement{
	"GET /":          anyAccess,
	"GET /search":    anyAccess,
	"GET /message":   anyAccess,
	"GET /frame":     anyAccess,
	"GET /file":      anyAccess,
	"GET /files":     anyAccess,
	"GET /source":    anyAccess,
	"GET /text":      anyAccess,
	"GET /folders":   anyAccess,
	"GET /news":      anyAccess,
	"GET /open":      anyAccess,
	"GET /arrivals":  anyAccess,
	"GET /alive":     anyAccess,
	"GET /scheduled": anyAccess,

	"POST /act":     fullAccess,
	"POST /folders": fullAccess,
	"GET /deleted":  fullAccess,
	"POST /deleted": fullAccess,
	"POST /save":    fullAccess,
	"POST /keep":    fullAccess,
	"POST /settle":  fullAccess,
	"POST /attach":  fullAccess,
	"POST /discard": fullAccess,
	"POST /undo":    fullAccess,

	"GET /write":   fullOrSendAs,
	"GET /picture": fullOrSendAs,
	"GET /people":  fullOrSendAs,

	"GET /settings/signature":  fullOrSendAs,
	"POST /settings/signature": fullOrSendAs,

	"POST /send": sendAs,

	"POST /later":       fullAndSendAs,
	"GET /later":        fullAndSendAs,
	"POST /schedule":    fullAndSendAs,
	"POST /invitation":  fullAndSendAs,
	"POST /unsubscribe": fullAndSendAs,
}

// check returns a userError that explains what is missing, or nil if the rights are sufficient.
func (need requirement) check(lang *i18n.Language, can httpd.Rights) error {
	text := ""
	switch {
	case can.Own:
		return nil
	case need == ownerOnly:
		text = lang.T("Only the owner of this mailbox can do that.")
	case !can.Change && (need == fullAccess || need == fullAndSendAs), !can.Compose() && need == fullOrSendAs:
		text = lang.T("You have read-only access to this mailbox.")
	case !can.Send && (need == sendAs || need == fullAndSendAs):
		text = lang.T("You do not have permission to send from this mailbox.")
	default:
		return nil
	}
	return userError{Status: http.StatusForbidden, Text: text}
}

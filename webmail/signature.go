package webmail

import (
	"context"
	"net/http"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/submission"
)

// signatures returns the user's signatures. If they cannot be read, it returns the default one, so
// that the user can still write.
func (v composeHandler) signatures() account.Signatures {
	s, err := v.user().SignaturesWithin(v.r.Context(), v.reserveSignatures)
	if err != nil {
		v.s.log.Warn("cannot read signatures", "account", v.account.Address.String(), "err", err)
	}
	return s
}

// signatureHTML implements submission.Client.Signatures.
func (v composeHandler) signatureHTML(ctx context.Context) ([]string, error) {
	defer func(r *http.Request) { v.r = r }(v.r)
	v.r = v.r.WithContext(ctx) // saving can continue after the browser disconnects
	s, err := v.user().SignaturesWithin(ctx, v.reserveSignatures)
	return slices.Collect(s.AllHTML()), err
}

// A sender is a choice for the From field.
type sender struct {
	From, Signature string
	Formatted       int // index in composePage.Signatures, or -1
}

// senders returns the choices for From, including the draft's current value, and their distinct
// formatted signatures.
func (v composeHandler) senders(current string) (list []sender, formatted []string) {
	signatures := v.signatures()
	var stored []string
	for _, from := range v.user().Identities(current) {
		var addr covey.Address
		if entries, _ := addrlist.Parse(from); len(entries) == 1 {
			addr = entries[0].Address
		}
		s := signatures.Choose(addr)
		if s.HTML != "" && !slices.Contains(stored, s.HTML) {
			stored, formatted = append(stored, s.HTML), append(formatted, submission.SignatureHTML(s.HTML))
		}
		list = append(list, sender{from, s.Text, slices.Index(stored, s.HTML)})
	}
	return list, formatted
}

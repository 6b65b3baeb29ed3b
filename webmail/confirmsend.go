package webmail

import (
	"net/http"
	"strings"

	"github.com/covey-mail/covey/submission"
)

// A domain without a dot, as in marcus@acme, is valid but almost always a typo that would bounce later.
// The server therefore saves such a message and asks before it sends or schedules it.

// A confirmPrompt asks whether to send to incomplete addresses.
type confirmPrompt struct {
	Addresses string // separated by commas; the form returns this value in its "confirmed" field
	Count     int
	Later     bool // the user chose Send later
}

// Values of the "ask" parameter of the compose page.
const (
	askSend  = "send"
	askLater = "later"
)

// confirmation returns the prompt for a message, or nil if all of its addresses look complete.
func (v sendHandler) confirmation(f *submission.Fields, ask string) *confirmPrompt {
	var list []string
	for _, e := range recipients(f) {
		// The other dots separate labels in internationalized names (RFC 3490 section 3.1), and a
		// bracket starts an address literal.
		if d := e.Address.Domain; !strings.ContainsAny(d, ".。．｡[") && !v.s.cfg.Directory.Local(d) {
			list = append(list, e.Address.String())
		}
	}
	if list == nil {
		return nil
	}
	return &confirmPrompt{Addresses: strings.Join(list, ", "), Count: len(list), Later: ask == askLater}
}

// needsConfirmation reports whether f has incomplete addresses that the user has not confirmed.
func (v sendHandler) needsConfirmation(f *composeForm) bool {
	p := v.confirmation(&f.Fields, askSend)
	return p != nil && p.Addresses != f.confirmed
}

// askBeforeSending saves f, so that its uploads are kept, and reopens it with the prompt.
func (v sendHandler) askBeforeSending(f *composeForm) error {
	f.ask = askSend // a user who cannot save drafts, or whose mailbox is full, can still send
	if v.account.ReadOnly() {
		text := v.lang.T("Not sent yet.")
		if f.nextFile != nil {
			text += " " + v.lang.T("You will need to select your attachments again.")
		}
		return v.drafts().showUnsaved(f, userError{Status: http.StatusBadRequest, Text: text})
	}
	saved, err := v.submission().Save(v.r.Context(), &f.Draft)
	v.drafts().reportFork(f)
	if err != nil {
		return v.drafts().showSaveError(f, err)
	}
	v.redirect(f.editorURL(saved.UID, askSend))
	return nil
}

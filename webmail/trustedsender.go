package webmail

import (
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/storage"
)

// trusts reports whether remote images from a sender are always shown. They never are in Spam or if
// the sender is forged, because anyone can use a trusted address in From.
func (b *bodyRenderer) trusts(address string) (bool, error) {
	if b.use(b.Mailbox) == storage.Junk || b.out.Origin.Forged {
		return false, nil
	}
	if b.trusted == nil {
		var err error
		if b.trusted, err = b.v.user().TrustedSenders(b.v.r.Context()); err != nil {
			return false, err
		}
	}
	return account.TrustedSenders(b.trusted).Has(address), nil
}

// trustSender adds a message's sender to the trusted senders, or removes it.
func (v readHandler) trustSender() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	o, err := v.openRequested()
	if err != nil {
		return err
	}
	defer o.view.Close()
	from := people(o.sum.Header.From)
	if len(from) == 0 {
		return covey.Errorf(covey.Invalid, "the message has no sender")
	}
	change, text := v.user().Distrust, "Images from %s will be shown only when you ask."
	if v.r.PostForm.Get("do") == "always" {
		change, text = v.user().Trust, "Images from %s will always be shown."
	}
	if err := change(v.r.Context(), from[0].Address); err != nil {
		return err
	}
	v.flash(notice{Text: fmt.Sprintf(text, from[0].Address)})
	v.redirect(localPath(v.r.PostForm.Get("next")))
	return nil
}

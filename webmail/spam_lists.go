package webmail

import (
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/junk"
)

// offeredList returns the mailing list that a user could exempt to keep such a message out of Spam,
// or nil.
func (v spamHandler) offeredList(d inbound.Decision, header []byte) *junk.MailingList {
	if d.ListSigner == "" || !feature.SpamExceptions.On(v.s.cfg.Directory.Level()) {
		return nil
	}
	list, err := junk.ParseMailingList(d.ListSigner, rawheader.Get(header, "List-Id"))
	if err != nil {
		return nil
	}
	return &list
}

// changeMailingList adds or removes an exception to DMARC, and returns the confirmation.
func (v spamHandler) changeMailingList() (string, error) {
	if err := feature.SpamExceptions.Require(v.s.cfg.Directory.Level()); err != nil {
		return "", err
	}
	ctx, form := v.r.Context(), v.r.PostForm
	list, err := junk.ParseMailingList(form.Get("domain"), form.Get("list"))
	if err != nil {
		return "", err
	}
	if form.Get("do") == "remove-list" {
		return v.lang.T("Mailing list removed."), list.Remove(ctx, v.mail)
	}
	return v.lang.T("Allowed new mail from the list {list}.", list.ID), list.Add(ctx, v.mail)
}

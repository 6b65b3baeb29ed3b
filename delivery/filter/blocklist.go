package filter

import (
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/storage"
)

// markBlocked gives a copy from a logged-in sender a spam decision if the recipient has blocked that sender
// and the two are different customers. It reports whether it did. Other submitted mail gets no decision.
func (s *Sorter) markBlocked(r storage.Reader, m *mail, rcpt *storage.Recipient, submitter covey.AccountID) bool {
	if submitter == 0 || s.cfg.Personal == nil || s.cfg.OtherCustomer == nil || !s.cfg.OtherCustomer(submitter, rcpt.Account) {
		return false
	}
	first := inbound.Decision{Reason: inbound.ReasonNone, Authenticated: true}
	in := &Incoming{Sender: returnPath(rcpt.Prefix), Summary: m.Summary, Heading: m.Heading, Decision: first, Content: &m.content}
	if s.cfg.Personal(r, rcpt.Account, in).Block.Reason == "" {
		return false
	}
	marked := slices.Concat(rcpt.Prefix, first.Field(inbound.MaxSpamField))
	if len(marked)+inbound.RewriteMargin > storage.MaxPrefix { // that takes three addresses of the greatest length
		return false
	}
	rcpt.Prefix = marked
	return true
}

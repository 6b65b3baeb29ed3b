package rules

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/rawheader"
)

// A Letter is an incoming message that may get a vacation reply.
type Letter struct {
	Sender  covey.Address // the envelope sender; zero for <>
	Summary *message.Summary
	Heading *message.Heading

	// Raw is the unparsed header. Without it, Automatic misses some of the fields that forbid a
	// reply.
	Raw []byte
}

// Automatic reports whether the message is automated or bulk mail, which must not get an automatic
// reply (RFC 3834 section 2, RFC 5230 section 4.6). This prevents loops between autoresponders.
func (l *Letter) Automatic() bool {
	switch {
	case l.Sender.IsZero(), l.Sender.Domain == "", isUnattended(l.Sender.Local):
		return true
	case l.Heading.ListID != "", l.Heading.ListPost != "", l.Heading.ListUnsubscribe != "":
		return true
	case autoSubmitted(l.Heading.AutoSubmitted):
		return true
	case l.Summary.Root != nil && l.Summary.Root.Media == "multipart/report":
		return true
	}
	for name, field := range rawheader.Fields(l.Raw) {
		if forbidsReply(strings.ToLower(name), strings.ToLower(rawheader.Value(field))) {
			return true
		}
	}
	return false
}

// autoSubmitted reports whether an Auto-Submitted value marks a message as automatic, as every
// value except "no" does (RFC 3834 section 5).
func autoSubmitted(value string) bool {
	word, _, _ := strings.Cut(value, ";")
	word, _, _ = strings.Cut(word, "(")
	word = strings.TrimSpace(word)
	return word != "" && !strings.EqualFold(word, "no")
}

// forbidsReply reports whether a header field marks the message as automatic, bulk or spam. name
// and value must be lowercase.
func forbidsReply(name, value string) bool {
	switch name {
	case "auto-submitted":
		return autoSubmitted(value)
	case "precedence": // RFC 3834 section 2
		return value == "bulk" || value == "junk" || value == "list"
	case "x-auto-response-suppress": // Microsoft Exchange
		return strings.Contains(value, "all") || strings.Contains(value, "oof") || strings.Contains(value, "autoreply")
	}
	return strings.HasPrefix(name, "list-") || marksSpam(name, value)
}

// unattendedNames are substrings that identify unattended addresses.
var unattendedNames = []string{"mailer-daemon", "listserv", "majordomo", "noreply", "no-reply", "no_reply", "donotreply", "do-not-reply", "do_not_reply"}

// isUnattended reports whether a local part belongs to an unattended address. This includes VERP
// addresses such as bounces+123-alice=example.org. A reply to that address would count as a bounce,
// and the sender might stop sending mail to alice.
func isUnattended(local string) bool {
	base, _, _ := strings.Cut(strings.ToLower(local), "+")
	return strings.HasPrefix(base, "owner-") || strings.HasSuffix(base, "-owner") || strings.HasSuffix(base, "-request") ||
		strings.HasPrefix(base, "bounce") || strings.HasSuffix(base, "-bounces") ||
		slices.ContainsFunc(unattendedNames, func(name string) bool { return strings.Contains(base, name) })
}

// maxLookups is how many of a message's addresses Addressed checks.
const maxLookups = 100

// Addressed returns the first address in To or Cc that the user owns. It returns the zero Address
// if the user sent the message or is not listed there, as with mail from a mailing list. Such a
// message gets no reply (RFC 3834 section 2, RFC 5230 section 4.5).
func (l *Letter) Addressed(owns func(covey.Address) (bool, error)) (to covey.Address, err error) {
	if own, err := owns(l.Sender); own || err != nil {
		return covey.Address{}, err
	}
	list := slices.Concat(l.Summary.Header.To, l.Summary.Header.Cc)
	for _, a := range list[:min(len(list), maxLookups)] {
		domain, err := covey.ParseDomain(a.Host)
		if err != nil || a.Mailbox == "" || len(a.Mailbox) > covey.MaxLocalPart {
			continue
		}
		to = covey.Address{Local: a.Mailbox, Domain: domain}
		if own, err := owns(to); own || err != nil {
			return to, err
		}
	}
	return covey.Address{}, nil
}

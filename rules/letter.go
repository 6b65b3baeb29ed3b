package rules

import (
	"bytes"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

// A Letter is a message that may get a vacation reply.
type Letter struct {
	Sender  covey.Address // of the envelope; zero: <>
	Summary *message.Summary
	Heading *message.Heading

	// Raw is the header as it came. Without it some of what forbids a reply is not seen.
	Raw []byte
}

// Automatic reports whether no person waits for an answer to the message, so that none may go
// out by itself (RFC 3834 section 2, RFC 5230 section 4.6). Of two programs that answered each
// other neither would stop.
func (l *Letter) Automatic() bool {
	switch {
	case l.Sender.IsZero(), l.Sender.Domain == "", robot(l.Sender.Local):
		return true
	case l.Heading.ListID != "", l.Heading.ListPost != "", l.Heading.ListUnsubscribe != "":
		return true
	case submitted(l.Heading.AutoSubmitted):
		return true
	case l.Summary.Root != nil && l.Summary.Root.Media == "multipart/report":
		return true
	}
	for name, value := range fields(l.Raw) {
		if forbids(strings.ToLower(name), strings.ToLower(value)) {
			return true
		}
	}
	return false
}

// submitted reports whether an Auto-Submitted field says that a program sent the message, as
// all but "no" do (RFC 3834 section 5).
func submitted(value string) bool {
	word, _, _ := strings.Cut(value, ";")
	word, _, _ = strings.Cut(word, "(")
	word = strings.TrimSpace(word)
	return word != "" && !strings.EqualFold(word, "no")
}

// forbids reports whether a field of the header says that a program sent the message, or sent
// it to many. Name and value are in lower case.
func forbids(name, value string) bool {
	switch name {
	case "auto-submitted":
		return submitted(value)
	case "precedence": // RFC 3834 section 2
		return value == "bulk" || value == "junk" || value == "list"
	case "x-auto-response-suppress": // of Exchange
		return strings.Contains(value, "all") || strings.Contains(value, "oof") || strings.Contains(value, "autoreply")
	}
	return strings.HasPrefix(name, "list-") || marksSpam(name, value)
}

// robots are parts of local parts that no person reads.
var robots = []string{"mailer-daemon", "listserv", "majordomo", "noreply", "no-reply", "no_reply", "donotreply", "do-not-reply", "do_not_reply"}

// robot reports whether nobody reads what comes to a local part. Shops have mail come back to bounces+123-alice=example.org or
// the like: whatever comes there says that alice has no mailbox, and her next bill is not sent.
func robot(local string) bool {
	base, _, _ := strings.Cut(strings.ToLower(local), "+")
	return strings.HasPrefix(base, "owner-") || strings.HasSuffix(base, "-owner") || strings.HasSuffix(base, "-request") ||
		strings.HasPrefix(base, "bounce") || strings.HasSuffix(base, "-bounces") ||
		slices.ContainsFunc(robots, func(name string) bool { return strings.Contains(base, name) })
}

// mostAsked is how many addresses of a message Addressed asks about.
const mostAsked = 100

// Addressed returns the address of the user to whom the message was written: the first in To or
// Cc that is mine. The zero Address: it came in another way, such as a list, or the user wrote
// it, and it gets no reply (RFC 3834 section 2, RFC 5230 section 4.5).
func (l *Letter) Addressed(mine func(covey.Address) (bool, error)) (to covey.Address, err error) {
	if own, err := mine(l.Sender); own || err != nil {
		return covey.Address{}, err
	}
	list := slices.Concat(l.Summary.Header.To, l.Summary.Header.Cc)
	for _, a := range list[:min(len(list), mostAsked)] {
		domain, err := covey.ParseDomain(a.Host)
		if err != nil || a.Mailbox == "" || len(a.Mailbox) > covey.MaxLocalPart {
			continue
		}
		to = covey.Address{Local: a.Mailbox, Domain: domain}
		if own, err := mine(to); own || err != nil {
			return to, err
		}
	}
	return covey.Address{}, nil
}

// fields yields the fields of a header, each value on one line.
func fields(header []byte) func(yield func(name, value string) bool) {
	return func(yield func(name, value string) bool) {
		for len(header) > 0 {
			end := 0
			for { // a line, and those behind it that go on with it
				i := bytes.IndexByte(header[end:], '\n')
				if i < 0 {
					end = len(header)
					break
				}
				if end += i + 1; end == len(header) || header[end] != ' ' && header[end] != '\t' {
					break
				}
			}
			field := string(header[:end])
			if header = header[end:]; strings.TrimRight(field, "\r\n") == "" {
				return // the body follows
			}
			name, value, ok := strings.Cut(field, ":")
			if ok && !yield(strings.TrimSpace(name), strings.Join(strings.Fields(value), " ")) {
				return
			}
		}
	}
}

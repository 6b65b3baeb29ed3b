package webmail

import (
	"net/url"
	"strings"

	"github.com/covey-mail/covey/internal/textclean"
)

// mailtoPath is where the links of messages lead that write to somebody, with their URL behind it.
const mailtoPath = "/write?mailto="

// parseMailto reads a mailto: URL (RFC 6068): its addresses, and its fields by their names in lower case. Of a field that
// comes twice the first counts.
func parseMailto(u *url.URL) (to string, fields map[string]string, err error) {
	if to, err = url.PathUnescape(u.Opaque); err != nil {
		return "", nil, err
	}
	fields = make(map[string]string)
	list, _ := url.ParseQuery(strings.NewReplacer("+", "%2B", ";", "%3B").Replace(u.RawQuery)) // what is well written counts
	for name, values := range list {
		fields[strings.ToLower(name)] = values[0]
	}
	return to, fields, nil
}

// applyMailto begins a letter as a mailto: URL wants it. What is none changes nothing, and of other fields nothing is taken.
func (l *draft) applyMailto(link string) {
	u, err := url.Parse(link)
	if err != nil || u.Scheme != "mailto" {
		return
	}
	to, fields, err := parseMailto(u)
	if err != nil {
		return
	}
	if more := fields["to"]; to != "" && more != "" {
		to += ", " + more
	} else {
		to += more
	}
	l.To, l.Cc, l.Bcc = cleanAddresses(to), cleanAddresses(fields["cc"]), cleanAddresses(fields["bcc"])
	l.Subject, l.Text = textclean.LineChars(fields["subject"], maxSubject), textclean.Lines(fields["body"])
	l.InReplyTo = cleanIDs(fields["in-reply-to"]) // as archives of mailing lists have it (RFC 6068 section 6.1)
	l.References = l.InReplyTo
}

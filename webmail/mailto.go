package webmail

import (
	"net/url"
	"strings"

	"github.com/covey-mail/covey/submission"
)

// mailtoPath is the prefix that mailto links in messages are rewritten to.
const mailtoPath = "/write?mailto="

// parseMailto returns the addresses in a mailto URL (RFC 6068) and its fields, keyed by lowercase
// name. If a field is repeated, the first value is used.
func parseMailto(u *url.URL) (to string, fields map[string]string, err error) {
	if to, err = url.PathUnescape(u.Opaque); err != nil {
		return "", nil, err
	}
	fields = make(map[string]string)
	list, _ := url.ParseQuery(strings.NewReplacer("+", "%2B", ";", "%3B").Replace(u.RawQuery)) // malformed fields are skipped
	for name, values := range list {
		fields[strings.ToLower(name)] = values[0]
	}
	return to, fields, nil
}

// applyMailto fills in f from a mailto URL. Invalid URLs and unsupported fields are ignored. The
// caller must sanitize f.
func applyMailto(f *submission.Fields, link string) {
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
	f.To, f.Cc, f.Bcc, f.Subject, f.Text = to, fields["cc"], fields["bcc"], fields["subject"], fields["body"]
	f.InReplyTo = fields["in-reply-to"] // used by mailing list archives (RFC 6068 section 6.1)
	f.References = f.InReplyTo
}

package message

import (
	"cmp"
	"math"
	"mime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/charset"
)

// maxQuoted is the longest string that FETCH sends quoted, in bytes. Longer ones are sent as
// literals, for which clients allocate a buffer of the right size.
const maxQuoted = 4096

// A Form is the set of features beyond RFC 3501 that a client supports.
type Form uint8

const (
	UTF8   Form = 1 << iota // UTF-8 in quoted strings
	Global                  // message/global contains a message, like message/rfc822
)

// AppendIMAP appends the ENVELOPE (RFC 9051 section 7.5.2) to b. Date, In-Reply-To and Message-ID
// are sent as they appear in the header. The subject and names are re-encoded only if they contain
// raw non-ASCII text and the client does not support UTF-8.
func (e *Envelope) AppendIMAP(b []byte, f Form) []byte {
	sender, replyTo := e.Sender, e.ReplyTo
	if len(sender) == 0 {
		sender = e.From
	}
	if len(replyTo) == 0 {
		replyTo = e.From
	}
	b = f.appendText(append(b, '('), clean(e.Date))
	b = f.appendText(append(b, ' '), f.headerText(e.Subject))
	for _, list := range [...][]Address{e.From, sender, replyTo, e.To, e.Cc, e.Bcc} {
		b = f.appendAddresses(append(b, ' '), list)
	}
	b = f.appendText(append(b, ' '), clean(e.InReplyTo))
	b = f.appendText(append(b, ' '), clean(e.MessageID))
	return append(b, ')')
}

// appendText appends a field's text: NIL if the field is absent, and "" if it is empty.
func (f Form) appendText(b []byte, s string) []byte {
	if s == blank {
		return append(b, `""`...)
	}
	return f.appendNString(b, s)
}

func (f Form) appendAddresses(b []byte, list []Address) []byte {
	if len(list) == 0 {
		return append(b, "NIL"...)
	}
	b = append(b, '(')
	for i := range list {
		b = f.appendNString(append(b, '('), f.headerText(list[i].Name))
		b = f.appendNString(append(b, ' '), clean(list[i].Route))
		b = f.appendNString(append(b, ' '), clean(list[i].Mailbox))
		b = f.appendNString(append(b, ' '), clean(list[i].Host))
		b = append(b, ')')
	}
	return append(b, ')')
}

// headerText returns header text, encoded as ASCII if the client requires that.
func (f Form) headerText(s string) string {
	if s = clean(s); f&UTF8 != 0 || charset.IsASCII(s) {
		return s
	}
	return mime.QEncoding.Encode("utf-8", decodeText(s))
}

// clean returns s as valid UTF-8 without control characters. Strings from Parse are already clean,
// but a Summary may have been built in another way.
func clean(s string) string {
	for i := 0; i < len(s); i++ {
		if s[i] < ' ' || s[i] >= 0x7f {
			return string(cleanText([]byte(s)))
		}
	}
	return s
}

// appendNString appends NIL for an empty string, and the string otherwise.
func (f Form) appendNString(b []byte, s string) []byte {
	if s == "" {
		return append(b, "NIL"...)
	}
	return f.appendString(b, s)
}

// appendString appends a string that has no control characters. It uses a literal if the string is
// long or has 8-bit bytes that the client does not allow in quotes.
func (f Form) appendString(b []byte, s string) []byte {
	if len(s) > maxQuoted {
		return appendLiteral(b, s)
	}
	start, done := len(b), 0
	b = append(b, '"')
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c >= 0x80 && f&UTF8 == 0:
			return appendLiteral(b[:start], s)
		case c == '"' || c == '\\':
			b = append(append(b, s[done:i]...), '\\')
			done = i
		}
	}
	return append(append(b, s[done:]...), '"')
}

func appendLiteral(b []byte, s string) []byte {
	b = strconv.AppendInt(append(b, '{'), int64(len(s)), 10)
	return append(append(b, "}\r\n"...), s...)
}

// AppendBodyStructure appends the message's BODYSTRUCTURE (RFC 9051 section 7.5.2), with all
// extension data. Header lines that are prepended for each recipient do not affect it.
func (s *Summary) AppendBodyStructure(b []byte, f Form) []byte { return f.appendPart(b, s.Root, true) }

// AppendBody appends the BODY item, which is BODYSTRUCTURE without extension data.
func (s *Summary) AppendBody(b []byte, f Form) []byte { return f.appendPart(b, s.Root, false) }

func (f Form) appendPart(b []byte, p *Part, extended bool) []byte {
	kind, subtype, _ := strings.Cut(p.Media, "/")
	b = append(b, '(')
	if len(p.Parts) > 0 {
		for _, c := range p.Parts {
			b = f.appendPart(b, c, extended)
		}
		b = f.appendString(append(b, ' '), clean(subtype))
		if extended {
			b = f.appendParams(append(b, ' '), p.Params)
		}
	} else {
		b = f.appendString(b, clean(kind))
		b = f.appendString(append(b, ' '), clean(subtype))
		b = f.appendFields(append(b, ' '), p, kind)
		b = f.appendTypeSpecific(b, p, extended)
		if extended {
			b = f.appendNString(append(b, ' '), clean(p.rare().MD5))
		}
	}
	if extended {
		b = f.appendExtension(b, p.rare())
	}
	return append(b, ')')
}

// rare returns p.Rare, or an empty Rare if it is nil.
func (p *Part) rare() *Rare {
	if p.Rare != nil {
		return p.Rare
	}
	return new(Rare)
}

// appendFields appends body-fields: parameters, id, description, encoding, size.
func (f Form) appendFields(b []byte, p *Part, kind string) []byte {
	params := p.Params
	if kind == "text" && param(params, "charset") == "" { // RFC 2045 section 5.2; clients expect it to be explicit
		params = slices.DeleteFunc(slices.Clone(params), func(p Param) bool { return p.Name == "charset" })
		params = append(params, Param{"charset", "us-ascii"})
	}
	b = f.appendParams(b, params)
	b = f.appendNString(append(b, ' '), clean(p.rare().ID))
	b = f.appendNString(append(b, ' '), f.headerText(p.rare().Description))
	b = f.appendString(append(b, ' '), cmp.Or(clean(p.Encoding), "7bit"))
	return strconv.AppendInt(append(b, ' '), min(p.BodySize, math.MaxUint32), 10)
}

// appendTypeSpecific appends the additional fields of message and text parts.
func (f Form) appendTypeSpecific(b []byte, p *Part, extended bool) []byte {
	switch {
	case p.Message != nil && (f&Global != 0 || p.Media != "message/global"):
		b = p.Message.Header.AppendIMAP(append(b, ' '), f)
		b = f.appendPart(append(b, ' '), p.Message.Root, extended)
	case !strings.HasPrefix(p.Media, "text/"):
		return b
	}
	return strconv.AppendInt(append(b, ' '), p.Lines, 10)
}

func (f Form) appendParams(b []byte, ps []Param) []byte {
	if len(ps) == 0 {
		return append(b, "NIL"...)
	}
	sep := byte('(')
	for i := range ps {
		b = f.appendString(append(b, sep), clean(ps[i].Name))
		b = f.appendString(append(b, ' '), clean(ps[i].Value))
		sep = ' '
	}
	return append(b, ')')
}

// appendExtension appends disposition, language and location.
func (f Form) appendExtension(b []byte, r *Rare) []byte {
	if r.Disposition == "" {
		b = append(b, " NIL"...)
	} else {
		b = f.appendString(append(b, " ("...), clean(r.Disposition))
		b = append(f.appendParams(append(b, ' '), r.DispositionParams), ')')
	}
	if len(r.Language) == 0 {
		b = append(b, " NIL"...)
	} else {
		b = append(b, ' ')
		sep := byte('(')
		for _, l := range r.Language {
			b = f.appendString(append(b, sep), clean(l))
			sep = ' '
		}
		b = append(b, ')')
	}
	return f.appendNString(append(b, ' '), clean(r.Location))
}

// SentOn returns the calendar day in the Date field, ignoring its zone, as midnight UTC.
// SENTBEFORE, SENTON and SENTSINCE compare this value (RFC 9051 section 6.4.4). ok is false if
// there is no date.
func (s *Summary) SentOn() (day time.Time, ok bool) {
	t, ok := s.Header.Sent()
	if !ok {
		return time.Time{}, false
	}
	y, m, d := t.Date()
	return time.Date(y, m, d, 0, 0, 0, 0, time.UTC), true
}

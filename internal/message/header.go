package message

import (
	"bytes"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
)

// A fieldID identifies a header field that Parse handles.
type fieldID uint8

const (
	otherField fieldID = iota
	dateField
	subjectField
	inReplyToField
	messageIDField
	fromField
	senderField
	replyToField
	toField
	ccField
	bccField
	receivedField
	deliveredToField
	referencesField // this and the next four are used only for the Heading
	listIDField
	listUnsubscribeField
	listPostField
	autoSubmittedField
	typeField // this field and those below may appear in any part
	encodingField
	idField
	descriptionField
	dispositionField
	languageField
	locationField
	md5Field
)

// inHeading reports whether the field is stored only in the Heading (the sort and thread metadata).
func (id fieldID) inHeading() bool { return referencesField <= id && id < typeField }

// A field is the header field that is being parsed.
type field struct {
	id    fieldID
	open  bool   // a field is open, so a continuation line belongs to it
	value []byte // unfolded, at most maxField bytes; reused
}

// headerLine processes a line of the innermost part's header, or a fragment of a long line. The
// argument start is false for every fragment but the first.
func (p *parser) headerLine(text []byte, eol int64, start bool) {
	n := p.top()
	if start && len(text) == 0 {
		p.endHeader(p.off+eol, p.summary.Lines+1)
		return
	}
	if !p.partsOnly && p.off-n.part.HeaderOffset >= int64(p.limit(MaxHeader)) {
		p.truncate(true)
		return
	}
	switch {
	case !start, text[0] == ' ', text[0] == '\t':
		if start && !p.field.open {
			p.summary.Flags |= BadHeader
			return
		}
		p.fieldText(text)
	default:
		p.endField()
		name, value, ok := splitField(text)
		if !ok {
			p.summary.Flags |= BadHeader
			return
		}
		p.field.open = true
		p.field.id = lookupField(name)
		p.fieldText(value)
	}
}

// fieldText appends to the current field's value, unless the field is ignored.
func (p *parser) fieldText(text []byte) {
	f := &p.field
	if f.id == otherField {
		return
	}
	if available := p.limit(maxField) - len(f.value); len(text) > available {
		text = text[:available]
		if !f.id.inHeading() {
			p.truncate(f.id == typeField || f.id == dispositionField)
		}
		if f.id == fromField {
			p.summary.Flags |= AmbiguousFrom
		}
	}
	f.value = append(f.value, text...)
}

// truncate records that a limit has cut something off, and whether that may include a part or a file name.
func (p *parser) truncate(names bool) {
	p.summary.Flags |= Truncated
	p.summary.Unlisted.Lost = p.summary.Unlisted.Lost || names
}

// splitField splits a header line at the colon. White space before the colon is obsolete (RFC 5322
// section 4.5.1), but some parsers accept it, so this one does too.
func splitField(line []byte) (name, value []byte, ok bool) {
	i := bytes.IndexByte(line, ':')
	if i < 0 {
		return nil, nil, false
	}
	name = bytes.TrimRight(line[:i], " \t")
	for _, c := range name {
		if c <= ' ' || c >= 0x7f {
			return nil, nil, false
		}
	}
	return name, line[i+1:], len(name) > 0
}

func lookupField(name []byte) fieldID {
	var low [len("content-transfer-encoding")]byte
	if len(name) > len(low) {
		return otherField
	}
	for i, c := range name {
		low[i] = lowerASCII(c)
	}
	switch string(low[:len(name)]) {
	case "date":
		return dateField
	case "subject":
		return subjectField
	case "in-reply-to":
		return inReplyToField
	case "message-id":
		return messageIDField
	case "from":
		return fromField
	case "sender":
		return senderField
	case "reply-to":
		return replyToField
	case "to":
		return toField
	case "cc":
		return ccField
	case "bcc":
		return bccField
	case "received":
		return receivedField
	case "delivered-to":
		return deliveredToField
	case "references":
		return referencesField
	case "list-id":
		return listIDField
	case "list-unsubscribe":
		return listUnsubscribeField
	case "list-post":
		return listPostField
	case "auto-submitted":
		return autoSubmittedField
	case "content-type":
		return typeField
	case "content-transfer-encoding":
		return encodingField
	case "content-id":
		return idField
	case "content-description":
		return descriptionField
	case "content-disposition":
		return dispositionField
	case "content-language":
		return languageField
	case "content-location":
		return locationField
	case "content-md5":
		return md5Field
	}
	return otherField
}

func lowerASCII(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// endField processes the completed field, if there is one.
func (p *parser) endField() {
	f := &p.field
	id := f.id
	if f.open && id != otherField {
		n := p.top()
		repeated := n.seen&(1<<id) != 0
		n.seen |= 1 << id
		raw := p.rawField(n, repeated)
		if id >= typeField {
			switch {
			case !repeated:
				p.contentField(n, id, f.value)
			case id == typeField:
				p.noteRepeatedType(n, f.value)
			case id == dispositionField:
				p.noteUnlisted(f.value)
			}
		} else if n.env != nil && !p.partsOnly {
			p.messageField(n, id, f.value, repeated)
		}
		if raw != nil {
			raw.end = raw.listLen()
			p.raw = append(p.raw, raw)
		}
	}
	f.open, f.id, f.value = false, otherField, f.value[:0]
}

// member returns a pointer to the string or address list that holds a field. Both are nil if the
// field is not part of the envelope.
func (e *Envelope) member(id fieldID) (text *string, list *[]Address) {
	switch id {
	case dateField:
		return &e.Date, nil
	case subjectField:
		return &e.Subject, nil
	case inReplyToField:
		return &e.InReplyTo, nil
	case messageIDField:
		return &e.MessageID, nil
	case fromField:
		return nil, &e.From
	case senderField:
		return nil, &e.Sender
	case replyToField:
		return nil, &e.ReplyTo
	case toField:
		return nil, &e.To
	case ccField:
		return nil, &e.Cc
	case bccField:
		return nil, &e.Bcc
	}
	return nil, nil
}

// messageField processes a field of a message header.
func (p *parser) messageField(n *node, id fieldID, value []byte, repeated bool) {
	outer := n.env == &p.summary.Header
	s, list := n.env.member(id)
	limit := maxString
	switch id {
	case dateField:
		limit = 100
	case messageIDField:
		limit = maxID
	case fromField:
		if outer {
			p.from(value)
		}
	case receivedField:
		if outer {
			p.summary.Received++
		}
	case deliveredToField:
		if outer {
			p.deliveredTo(value)
		}
	default:
		if s == nil && list == nil && outer && !repeated {
			p.headingField(id, value)
		}
	}
	switch {
	case list != nil:
		p.addressField(list, value)
	case s != nil && repeated:
		p.summary.Flags |= Truncated
	case s != nil:
		if *s = p.keep(value, limit); *s == "" {
			*s = blank
		}
		switch {
		case !outer:
		case *s == blank: // the value may have been dropped because the text budget is exhausted
			p.headingField(id, value)
		default:
			p.summary.Heading.set(id, *s)
		}
	}
}

// headingField processes a field that only the Heading stores.
func (p *parser) headingField(id fieldID, value []byte) {
	if value = bytes.Trim(value, " \t\r\n"); len(value) > 0 {
		p.summary.Heading.set(id, string(cleanField(value)))
	}
}

func (p *parser) deliveredTo(value []byte) {
	if len(p.summary.DeliveredTo) == MaxDeliveredTo {
		p.summary.Flags |= Truncated
		return
	}
	if s := p.keep(value, maxString); s != "" {
		p.summary.DeliveredTo = append(p.summary.DeliveredTo, s)
	}
}

// from counts a From field, and sets AmbiguousFrom if it is a repeat or has control characters.
func (p *parser) from(value []byte) {
	p.summary.FromFields++
	if p.summary.FromFields > 1 {
		p.summary.Flags |= AmbiguousFrom
	}
	for _, c := range value {
		if c < ' ' && c != '\t' || c == 0x7f {
			p.summary.Flags |= AmbiguousFrom
			return
		}
	}
}

// addressField adds a field's addresses to a list.
func (p *parser) addressField(list *[]Address, value []byte) {
	from := list == &p.summary.Header.From
	ambiguous := p.scan.scan(value, func(a rawAddress) bool {
		end := len(a.mailbox) == 0 // end of a group, whose start was already counted
		if !end && (p.addresses >= p.addressLimit() || p.textBudget < a.size()) {
			p.summary.Flags |= Truncated
			if from {
				p.summary.Flags |= AmbiguousFrom
			}
			return false
		}
		p.addresses++
		*list = append(*list, p.address(a))
		return true
	})
	if from && ambiguous {
		p.summary.Flags |= AmbiguousFrom
	}
}

// address stores an address. In IMAP, an empty mailbox or host is group syntax, so neither may
// become empty.
func (p *parser) address(a rawAddress) Address {
	out := Address{Name: p.keep(a.name, maxString), Mailbox: p.keep(a.mailbox, maxString), Host: p.keep(a.host, maxString)}
	if len(a.route) > 0 {
		if p.full {
			out.Route = p.keep(a.route, maxString)
		} else {
			p.summary.Flags |= Truncated // source routes are too rare to store; they are reread when needed
		}
	}
	if out.Mailbox == "" && len(a.mailbox) > 0 {
		out.Mailbox = missingMailbox
	}
	if out.Host == "" && len(a.host) > 0 {
		out.Host = missingHost
	}
	return out
}

// contentField processes a Content-* field of any part.
func (p *parser) contentField(n *node, id fieldID, value []byte) {
	part := n.part
	if id >= idField && part.Rare == nil {
		part.Rare = new(Rare)
		p.numberBudget -= 8 // the encoded lengths and counts of a Rare
	}
	switch id {
	case typeField:
		p.contentType(n, value)
	case encodingField:
		part.Encoding = p.token(value)
	case idField:
		part.Rare.ID = p.keep(value, maxID)
	case descriptionField:
		part.Rare.Description = p.keep(value, maxString)
	case dispositionField:
		p.disposition(part.Rare, value)
	case languageField:
		p.languages(part.Rare, value)
	case locationField:
		part.Rare.Location = p.keep(value, maxString)
	case md5Field:
		part.Rare.MD5 = p.keep(value, 100)
	}
}

// keep returns the value as a string, truncated to the given limit, and deducts its size from the
// text budget (see MaxText). If the budget is exhausted, it returns "".
func (p *parser) keep(value []byte, limit int) string {
	value = bytes.Trim(value, " \t\r\n")
	if limit = p.limit(limit); len(value) > limit {
		value = value[:limit]
		for n := 0; n < utf8.UTFMax && len(value) > 0 && !utf8.RuneStart(value[len(value)-1]); n++ {
			value = value[:len(value)-1] // do not split a character
		}
		if k := len(value); k > 0 && value[k-1] >= utf8.RuneSelf {
			value = value[:k-1]
		}
		p.summary.Flags |= Truncated
	}
	if len(value) == 0 {
		p.textBudget -= 3
		return ""
	}
	return p.charge(intern(cleanField(value)))
}

// charge deducts the size of s from the text budget and returns s, or "" if it does not fit.
func (p *parser) charge(s string) string {
	if p.textBudget < len(s)+3 {
		p.summary.Flags |= Truncated
		return ""
	}
	p.textBudget -= len(s) + 3
	return s
}

// cleanText returns b as UTF-8 without control characters, and may modify b. Invalid UTF-8 is read
// as Windows-1252, the most likely charset.
func cleanText(b []byte) []byte {
	plain := true
	for _, c := range b {
		if c < ' ' || c >= 0x7f {
			plain = false
			break
		}
	}
	if plain {
		return b
	}
	keep := b[:0]
	for _, c := range b {
		switch {
		case c == '\t':
			keep = append(keep, ' ')
		case c >= ' ' && c != 0x7f:
			keep = append(keep, c)
		}
	}
	if utf8.Valid(keep) {
		return keep
	}
	return charset.Windows1252(keep)
}

// intern returns b as a string, without allocating for common values.
func intern(b []byte) string {
	switch string(b) {
	case "charset":
		return "charset"
	case "utf-8":
		return "utf-8"
	case "UTF-8":
		return "UTF-8"
	case "us-ascii":
		return "us-ascii"
	case "boundary":
		return "boundary"
	case "format":
		return "format"
	case "flowed":
		return "flowed"
	case "name":
		return "name"
	case "filename":
		return "filename"
	case "attachment":
		return "attachment"
	case "inline":
		return "inline"
	}
	return string(b)
}

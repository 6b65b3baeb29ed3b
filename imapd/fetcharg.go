package imapd

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
)

// A fetchQuery holds the arguments of FETCH.
type fetchQuery struct {
	set                       numSet
	uids, flags, date, size   bool
	modseq, preview           bool
	emailID, threadID         bool
	since                     covey.ModSeq // CHANGEDSINCE; 0 for all messages
	vanished                  bool         // VANISHED
	partial                   partial      // PARTIAL, applied to set
	envelope, structure, body bool         // body is BODY without a section
	parts                     []fetchPart
	unsolicited               bool // used for unsolicited responses about new messages
	sawExpunged               bool // set if a message was expunged before it could be sent
}

// A fetchPart is a requested message section, or its size for BINARY.SIZE. Exactly one of body and
// binary is set.
type fetchPart struct {
	name     string // item name in the response
	body     *imap.FetchItemBodySection
	binary   *imap.FetchItemBinarySection
	sizeOnly bool
}

// A fetchParser parses the arguments of FETCH.
type fetchParser struct {
	*command
	q              *fetchQuery
	label          []byte // response name of the part being parsed
	headerSections int    // number of HEADER.FIELDS items so far
	changed        bool   // CHANGEDSINCE was given; Apple Mail sends 0 on its first sync
}

// parseFetch parses the arguments of FETCH (RFC 3501 section 6.4.5 and RFC 3516).
func parseFetch(c *command) (*fetchQuery, error) {
	p := fetchParser{command: c, q: &fetchQuery{uids: c.uid && !c.uidOnly}}
	p.q.set = p.spSet()
	p.sp()
	if p.peek() == '(' {
		n := 0
		p.list(maxItems, func() {
			p.item()
			n++
		})
		if n == 0 {
			p.want("a FETCH item")
		}
	} else if !p.macro() {
		p.item()
	}
	if p.more() {
		p.list(maxItems, p.modifier)
	}
	if p.q.vanished && (!p.uid || !p.changed) {
		p.fail(bad("VANISHED requires UID FETCH and CHANGEDSINCE"))
	}
	return p.q, p.end()
}

// macro parses ALL, FAST or FULL, and reports whether it found one.
func (p *fetchParser) macro() bool {
	word, _, _ := bytes.Cut(p.s, []byte(" "))
	name := strings.ToUpper(string(word))
	switch name {
	case "ALL", "FAST", "FULL":
	default:
		return false
	}
	p.q.flags, p.q.date, p.q.size = true, true, true
	p.q.envelope = name != "FAST"
	p.q.body = name == "FULL"
	p.s = p.s[len(word):]
	return true
}

// modifier parses a fetch-modifier (RFC 7162 sections 3.1.4.1 and 3.2.6, RFC 9394 section 3.3).
func (p *fetchParser) modifier() {
	switch p.keyword("CHANGEDSINCE", "VANISHED", "PARTIAL") {
	case "CHANGEDSINCE":
		p.sp()
		p.q.since, p.q.modseq, p.changed = p.modSeq(), true, true
	case "VANISHED":
		p.q.vanished = true
	case "PARTIAL":
		p.sp()
		p.q.partial = p.partialRange()
	}
}

func isItem(b byte) bool { return isAtom(b) && b != '[' && b != '<' }

func (p *fetchParser) item() {
	switch name := strings.ToUpper(p.run("a FETCH item", isItem)); name {
	case "ENVELOPE":
		p.q.envelope = true
	case "FLAGS":
		p.q.flags = true
	case "INTERNALDATE":
		p.q.date = true
	case "RFC822.SIZE":
		p.q.size = true
	case "UID":
		p.q.uids = true
	case "MODSEQ":
		p.q.modseq = true
	case "EMAILID":
		p.q.emailID = true
	case "THREADID":
		p.q.threadID = true
	case "PREVIEW":
		// Previews are stored with each message, so LAZY (RFC 8970 section 4) makes no difference.
		if lazy := []byte(" (LAZY)"); len(p.s) >= len(lazy) && bytes.EqualFold(p.s[:len(lazy)], lazy) {
			p.s = p.s[len(lazy):]
		}
		p.q.preview = true
	case "BODYSTRUCTURE":
		p.q.structure = true
	case "RFC822", "RFC822.PEEK", "RFC822.HEADER", "RFC822.TEXT":
		p.rfc822(name)
	case "BODY":
		if p.peek() != '[' {
			p.q.body = true
			return
		}
		p.section(new(imap.FetchItemBodySection))
	case "BODY.PEEK":
		p.section(&imap.FetchItemBodySection{Peek: true})
	case "BINARY", "BINARY.PEEK", "BINARY.SIZE":
		p.binary(name)
	default:
		p.fail(bad("Unknown FETCH item"))
	}
}

// add adds a part to the query, with p.label as its response name.
func (p *fetchParser) add(part fetchPart) {
	part.name = string(p.label)
	p.q.parts = append(p.q.parts, part)
}

// rfc822 handles the legacy RFC822 item names. RFC822.PEEK is not in any RFC, but Outlook sends it.
func (p *fetchParser) rfc822(name string) {
	b := new(imap.FetchItemBodySection)
	switch name {
	case "RFC822.PEEK":
		b.Peek, name = true, "RFC822"
	case "RFC822.HEADER":
		b.Peek, b.Specifier = true, imap.PartSpecifierHeader
	case "RFC822.TEXT":
		b.Specifier = imap.PartSpecifierText
	}
	p.label = append(p.label[:0], name...)
	p.add(fetchPart{body: b})
}

// part parses a section-part and reports whether a dot followed it.
func (p *fetchParser) part() (path []int, dot bool) {
	for p.peek() >= '0' && p.peek() <= '9' {
		n := p.nzNumber()
		path = append(path, int(n))
		p.label = appendNumber(p.label, n)
		if dot = p.accept('.'); !dot {
			break
		}
		p.label = append(p.label, '.')
	}
	return path, dot
}

// binary parses a section-binary and an optional byte range. Like other servers, it also accepts
// BODY's HEADER and TEXT sections, which are returned undecoded.
func (p *fetchParser) binary(name string) {
	item, peek := fetchPart{sizeOnly: name == "BINARY.SIZE"}, name != "BINARY"
	p.label = append(append(p.label[:0], strings.TrimSuffix(name, ".PEEK")...), '[')
	p.expect('[')
	path, dot := p.part()
	if dot || len(path) == 0 && p.peek() != ']' {
		item.body = &imap.FetchItemBodySection{Part: path, Peek: peek}
		p.sectionText(item.body)
	} else {
		item.binary = &imap.FetchItemBinarySection{Part: path, Peek: peek}
	}
	p.expect(']')
	p.label = append(p.label, ']')
	switch {
	case item.sizeOnly:
	case item.body != nil:
		item.body.Partial = p.partial()
	default:
		item.binary.Partial = p.partial()
	}
	p.add(item)
}

// section parses a section and an optional byte range.
func (p *fetchParser) section(b *imap.FetchItemBodySection) {
	p.label = append(p.label[:0], "BODY["...)
	p.expect('[')
	var dot bool
	b.Part, dot = p.part()
	if top := len(b.Part) == 0; dot || top && p.peek() != ']' {
		p.sectionText(b)
	}
	p.expect(']')
	p.label = append(p.label, ']')
	b.Partial = p.partial()
	p.add(fetchPart{body: b})
}

func (p *fetchParser) sectionText(b *imap.FetchItemBodySection) {
	name := strings.ToUpper(p.atom())
	p.label = append(p.label, name...)
	switch {
	case name == "HEADER" || name == "TEXT" || name == "MIME" && len(b.Part) > 0:
		b.Specifier = imap.PartSpecifier(name)
	case name == "HEADER.FIELDS":
		b.Specifier, b.HeaderFields = imap.PartSpecifierHeader, p.fields()
	case name == "HEADER.FIELDS.NOT":
		b.Specifier, b.HeaderFieldsNot = imap.PartSpecifierHeader, p.fields()
	default:
		p.fail(bad("Unknown section"))
	}
}

// fields parses a header-list.
func (p *fetchParser) fields() (list []string) {
	if p.headerSections++; p.headerSections > maxHeaderSections {
		p.fail(overLimit("Too many header sections", maxHeaderSections))
	}
	p.sp()
	sep := " ("
	p.list(maxFields, func() {
		name := p.fieldName()
		list = append(list, name)
		p.label = append(p.label, sep...)
		if strings.ContainsFunc(name, func(r rune) bool { return !isAtom(byte(r)) }) {
			p.label = appendQuoted(p.label, name)
		} else { // many clients expect the section name exactly as they sent it
			p.label = append(p.label, name...)
		}
		sep = " "
	})
	p.label = append(p.label, ')')
	if len(list) == 0 {
		p.want("a field name")
	}
	return list
}

// partial parses <offset.size> and returns nil if it is absent. As on other servers, omitting the
// size means the rest of the part.
func (p *fetchParser) partial() *imap.SectionPartial {
	if !p.accept('<') {
		return nil
	}
	limit := int64(math.MaxUint32)
	if p.rev2 { // RFC 9051 section 9, "partial"
		limit = math.MaxInt64
	}
	part := &imap.SectionPartial{Offset: p.number(limit), Size: limit}
	if p.accept('.') {
		part.Size = p.nonZero(limit)
	}
	p.expect('>')
	p.label = append(strconv.AppendInt(append(p.label, '<'), part.Offset, 10), '>')
	return part
}

// fieldName parses a header field name.
func (c *cursor) fieldName() string {
	s := c.astring()
	if c.err == nil && !isFieldName(s) {
		c.fail(bad("Invalid header field name"))
	}
	return s
}

func isFieldName(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] >= 0x7f || s[i] == ':' {
			return false
		}
	}
	return s != ""
}

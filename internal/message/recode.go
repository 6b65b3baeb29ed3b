package message

import (
	"bytes"
	"cmp"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/wire"
)

// HeaderCharset returns the charset of the first text part in p, or else of its first leaf. Software
// that puts unlabeled text in a header uses the same charset as in the body. The result may be empty.
func (p *Part) HeaderCharset() string {
	if text := p.firstText(); text != nil {
		return text.Param("charset")
	}
	for len(p.Parts) > 0 {
		p = p.Parts[0]
	}
	return p.Param("charset")
}

func (p *Part) firstText() *Part {
	if strings.HasPrefix(p.Media, "text/") {
		return p
	}
	for _, child := range p.Parts {
		if text := child.firstText(); text != nil {
			return text
		}
	}
	return nil
}

// RecodeField converts the value of a header field to UTF-8 from a Part.HeaderCharset, apart from its
// encoded words. It returns the value and false if that charset does not apply; see charset.HeaderText.
func RecodeField(value, headerCharset string) (string, bool) {
	if isPlain(value) {
		return value, false
	}
	if text, ok := charset.HeaderText(string(escapeWords(value)), headerCharset); ok {
		return text, true
	}
	return value, false
}

// needsRecoding reports whether header text is not UTF-8, or may be ISO-2022.
func needsRecoding(value []byte) bool {
	return !utf8.Valid(value) || bytes.IndexByte(value, 0x1b) >= 0
}

// A rawField is a field that is not UTF-8. Its charset is known only after the header, so the parser
// first stores it as Windows-1252, and parses it again at the end of the message. Converting the
// stored strings would not be enough: Shift_JIS and ISO-2022-JP use the bytes of \ and ( in characters.
type rawField struct {
	id         fieldID
	value      string
	part       *Part
	root       *Part     // of the message that the part is in
	env        *Envelope // of that message
	start, end int       // the elements that an address field added to its list
}

// rawFieldBytes is the memory for a rawField, without its value. A parser keeps MaxText bytes of them.
const rawFieldBytes = 128

// rawField returns the current field if it must be parsed again, and otherwise nil.
func (p *parser) rawField(n *node, repeated bool) *rawField {
	id, value := p.field.id, p.field.value
	isAddress := fromField <= id && id <= bccField
	hasText := isAddress || !repeated && (id == subjectField || id == typeField || id == dispositionField || id == descriptionField)
	if !p.recode || !hasText || !needsRecoding(value) || id < typeField && n.env == nil || p.rawBytes+rawFieldBytes+len(value) > MaxText {
		return nil
	}
	p.rawBytes += rawFieldBytes + len(value)
	f := &rawField{id: id, value: string(value), part: n.part}
	for i := len(p.open) - 1; f.env == nil; i-- {
		f.root, f.env = p.open[i].part, p.open[i].env
	}
	f.start = f.listLen()
	return f
}

// listLen returns the current length of the list that an address field adds to.
func (f *rawField) listLen() int {
	if _, list := f.env.member(f.id); list != nil {
		return len(*list)
	}
	return 0
}

// recodeFields parses the raw fields again, in the charset of their message. A field that then
// exceeds a limit stays as it is. The flags continue to describe the raw bytes. So does the Heading,
// because a restore parses messages again, and snoozed mail is identified by its Heading.
func (p *parser) recodeFields() {
	if len(p.raw) == 0 {
		return
	}
	flags, lostNames := p.summary.Flags, p.summary.Unlisted.Lost
	charsets := map[*Part]string{p.summary.Root: cmp.Or(p.headerCharset, p.summary.Root.HeaderCharset())}
	for _, f := range slices.Backward(p.raw) { // so that start and end stay valid
		if _, ok := charsets[f.root]; !ok {
			charsets[f.root] = f.root.HeaderCharset()
		}
		text, ok := RecodeField(f.value, charsets[f.root])
		p.summary.Flags = 0
		if ok && p.replaceField(f, []byte(text)) {
			flags |= Recoded
		}
	}
	p.summary.Flags, p.summary.Unlisted.Lost = flags, lostNames
}

// replaceField stores the converted text of a field, and reports whether it did.
func (p *parser) replaceField(f *rawField, text []byte) bool {
	if _, list := f.env.member(f.id); list != nil {
		return p.replaceAddresses(f, list, text)
	}
	var stored *string
	switch f.id {
	case subjectField:
		stored = &f.env.Subject
	case descriptionField:
		stored = &f.part.Rare.Description
	case typeField:
		stored, text = p.nameParam(f.part.Params, "name", text)
	case dispositionField:
		stored, text = p.nameParam(f.part.Rare.DispositionParams, "filename", text)
	}
	value := p.keep(text, maxString)
	if stored == nil || value == "" || p.summary.Flags&Truncated != 0 {
		return false
	}
	*stored = value
	return true
}

// nameParam returns where a parameter is stored, or nil, and its value in the text of the field.
func (p *parser) nameParam(stored []Param, name string, field []byte) (*string, []byte) {
	i := slices.IndexFunc(stored, func(q Param) bool { return q.Name == name })
	if i < 0 {
		return nil, nil
	}
	return &stored[i].Value, []byte(param(p.params(&lexer{s: field}), name))
}

func (p *parser) replaceAddresses(f *rawField, list *[]Address, text []byte) bool {
	var recoded []Address
	p.addressField(&recoded, text)
	old := (*list)[f.start:f.end]
	sameAddresses := slices.EqualFunc(old, recoded, func(a, b Address) bool { return a.Mailbox == b.Mailbox && a.Host == b.Host })
	if len(recoded) == 0 || p.summary.Flags&Truncated != 0 {
		return false
	}
	if (f.id == fromField || f.id == senderField) && !sameAddresses && !mayReplaceAddresses(f.value, recoded) {
		return false
	}
	for i := range old {
		if sameAddresses && !charset.IsASCII(old[i].Name) && strings.Contains(f.value, old[i].Name) {
			recoded[i].Name = old[i].Name // this name was UTF-8
		}
	}
	*list = slices.Replace(*list, f.start, f.end, recoded...)
	return true
}

// RecodedAddresses is like FieldAddresses, but reads the value in a Part.HeaderCharset if the raw bytes
// are not a clear address list.
func RecodedAddresses(value, headerCharset string) []Address {
	if text, ok := RecodeField(value, headerCharset); ok {
		if list := FieldAddresses(text); len(list) > 0 && mayReplaceAddresses(value, list) {
			return list
		}
	}
	return FieldAddresses(value)
}

// mayReplaceAddresses reports whether converting a field may change its addresses. Senders are
// authenticated by the raw bytes, so it must not reveal an address that those checks did not see.
func mayReplaceAddresses(raw string, recoded []Address) bool {
	if ambiguous := new(addressScanner).scan([]byte(raw), func(rawAddress) bool { return true }); !ambiguous {
		return false
	}
	checked := make(map[string]bool)
	for domain := range AddressDomains([]byte(raw)) {
		checked[domain] = true
	}
	return !slices.ContainsFunc(recoded, func(a Address) bool { return !checked[a.Host] })
}

// mayHaveRawHeader reports whether the header may have unencoded text in a legacy charset. A Summary
// that was not converted has ISO-2022-JP without the escape characters.
func (s *Summary) mayHaveRawHeader() bool {
	raw := s.Flags&EightBitHeader != 0 || strings.Contains(s.Header.Subject, "$B") ||
		slices.ContainsFunc(s.Header.From, func(a Address) bool { return strings.Contains(a.Name+a.Mailbox, "$B") })
	return raw && s.Root != nil && charset.DiffersFromWindows1252(s.Root.HeaderCharset())
}

// parseAgain is parseFull for the message of s, or for its header. It converts the header only if
// Parse did, because the ENVELOPE of a message must never change (RFC 9051 section 2.3.1.1).
func (s *Summary) parseAgain(r io.Reader) (*Summary, error) {
	p := newFullParser()
	p.recode = s.Flags&Recoded != 0
	p.headerCharset = s.Root.HeaderCharset()
	return p.all(r)
}

// restoreEnvelope converts the header of a message that was stored before Parse did so.
func (s *Summary) restoreEnvelope(src Source) error {
	if s.Flags&Recoded != 0 || !s.mayHaveRawHeader() {
		return nil
	}
	parser := Parser{headerCharset: s.Root.HeaderCharset()}
	header, err := reparse(src, min(s.HeaderSize(), MaxHeader), parser.Parse)
	if err == nil && header.Flags&Recoded != 0 {
		s.Header = header.Header
	}
	return err
}

// maxCorrected limits the size of a Summary and of a header for CorrectEnvelope, which lists call for
// many messages. The result then stays within MaxText.
const maxCorrected = 16 << 10

// MayNeedCorrection reports whether an encoded Summary may have an envelope that an earlier version
// read in the wrong charset. For ordinary mail it does not decode the Summary.
func MayNeedCorrection(encoded []byte) bool {
	d := decoder{Reader: wire.NewReader(encoded)}
	var head Summary
	d.counts(&head)
	suspect := head.Flags&EightBitHeader != 0 || bytes.Contains(encoded, []byte("$B"))
	if !suspect || head.Flags&Recoded != 0 || len(encoded) > maxCorrected {
		return false
	}
	s, err := Decode(encoded)
	return err == nil && s.HeaderSize() <= maxCorrected && s.mayHaveRawHeader()
}

// CorrectEnvelope returns an encoded Summary for which MayNeedCorrection is true, with the envelope
// that Parse would produce now. The result is for display, and must not be stored.
func CorrectEnvelope(encoded []byte, src Source) ([]byte, error) {
	s, err := Decode(encoded)
	if err != nil {
		return nil, err
	}
	if err := s.restoreEnvelope(src); err != nil {
		return nil, err
	}
	return s.Encode(), nil
}

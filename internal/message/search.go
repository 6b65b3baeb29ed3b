package message

import (
	"bytes"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/transform"
)

// MaxSearch is how many octets of one message a search for it reads.
const MaxSearch = 32 << 20

// A Source gives a message's bytes to a search that cannot do without.
type Source struct {
	Prefix int                         // octets of the prefix
	Open   func() (io.ReaderAt, error) // prefix and what the Summary describes; called only if needed
}

// MatchHeader reports whether the message has a header field of that name with
// the needle in its value, encoded words undone. Envelope fields are looked up
// in the Summary; for others, and where the Summary does not have all, at most 8 MiB
// of the header are read. Errors are those of src.
func (s *Summary) MatchHeader(src Source, name string, n *Needle) (bool, error) {
	if found, known := s.matchEnvelope(name, n); known {
		return found, nil
	}
	r, err := src.Open()
	if err != nil {
		return false, err
	}
	return s.matchFields(r, int64(src.Prefix), s.Root, func(field, value []byte) bool {
		return strings.EqualFold(string(field), name) && n.In(decodeField(value))
	})
}

// matchEnvelope looks a field up in the Summary. It is not known there if it is
// no envelope field, perhaps cut, or perhaps there but empty.
func (s *Summary) matchEnvelope(name string, n *Needle) (found, known bool) {
	if s.Flags&Truncated != 0 {
		return false, false
	}
	text, list := s.Header.member(lookupField([]byte(name)))
	switch {
	case list != nil && (len(*list) > 0 || len(n.text) > 0):
		return n.In(addressText(*list)), true
	case text != nil && (*text != "" || len(n.text) > 0):
		return n.In(decodeText(*text)), true
	}
	return false, false
}

// addressText returns a list as a header field has it, names decoded.
func addressText(list []Address) string {
	var b strings.Builder
	for i, a := range list {
		if i > 0 {
			b.WriteString(", ")
		}
		if a.Name != "" {
			b.WriteString(decodeText(a.Name))
			b.WriteByte(' ')
		}
		b.WriteString("<" + a.Mailbox + "@" + a.Host + ">")
	}
	return b.String()
}

// Decoding and folding a value takes many times its size, so matchFields passes a very long one in
// pieces. They overlap by more than an encoded word and a needle.
const (
	fieldPiece   = 128 << 10
	fieldOverlap = 16 << 10
)

// matchFields calls match for each field of a part's header until it returns
// true. Values are unfolded; match may change them.
func (s *Summary) matchFields(r io.ReaderAt, prefix int64, part *Part, match func(name, value []byte) bool) (bool, error) {
	b, err := readHeader(r, s.header(part, prefix))
	if err != nil {
		return false, err
	}
	var name, value []byte
	for line := range bytes.Lines(b) {
		text, _ := cutEOL(line)
		if len(text) == 0 || text[0] != ' ' && text[0] != '\t' {
			if len(name) > 0 && match(name, value) {
				return true, nil
			}
			name, text, _ = splitField(text)
			name, value = name[:min(len(name), maxField)], value[:0]
		}
		for len(name) > 0 && len(text) > 0 {
			n := runeEnd(text, min(len(text), fieldPiece))
			if value, text = append(value, text[:n]...), text[n:]; len(value) < fieldPiece {
				continue
			}
			tail := bytes.Clone(value[runeEnd(value, len(value)-fieldOverlap):])
			if match(name, value) {
				return true, nil
			}
			value = append(value[:0], tail...)
		}
	}
	return len(name) > 0 && match(name, value), nil
}

// runeEnd is boundary for bytes that need not be UTF-8.
func runeEnd(b []byte, i int) int { return boundary(b[:min(len(b), i+utf8.UTFMax)], i) }

// MatchBody reports whether the needle is in the message's body: its texts and
// reports, decoded, HTML without its tags, the headers of its parts, and messages in it.
// What is not text is not looked at, nor is what comes after MaxSearch octets. Errors are
// those of src.
func (s *Summary) MatchBody(src Source, n *Needle) (bool, error) {
	return s.match(src, n, false)
}

// MatchText is MatchBody, and the message's own header is looked at too.
func (s *Summary) MatchText(src Source, n *Needle) (bool, error) {
	return s.match(src, n, true)
}

func (s *Summary) match(src Source, n *Needle, header bool) (bool, error) {
	if len(n.text) == 0 {
		return true, nil
	}
	t, err := s.texts(src, n)
	if err != nil {
		return false, err
	}
	if header {
		if found, err := t.header(t.s.Root); found || err != nil {
			return found, err
		}
	}
	return t.part(t.s.Root)
}

// A Place is where in a message a text is.
type Place uint8

const (
	InHeader Place = iota // the message's own header
	InBody                // all else
)

// How Texts cuts a long text.
const (
	maxPiece = 64 << 10
	// PieceOverlap is how many octets at the end of a piece the next one begins with, or
	// a few less.
	PieceOverlap = 128
)

// Texts calls fn for every text that MatchText looks into, and for the envelope as
// MatchHeader sees it, until it returns false: whatever is in one of these texts after
// folding is what a search for it finds. A long text comes in pieces that overlap, cut
// between characters. fn may not keep them. Errors are those of src.
func (s *Summary) Texts(src Source, fn func(Place, []byte) bool) error {
	p := &pieces{fn: fn}
	t, err := s.texts(src, p)
	if err != nil {
		return err
	}
	e := &s.Header
	for _, text := range [...]string{e.Subject, e.Date, e.InReplyTo, e.MessageID} {
		if text != "" && p.In(decodeText(text)) {
			return nil
		}
	}
	for _, list := range [...][]Address{e.From, e.Sender, e.ReplyTo, e.To, e.Cc, e.Bcc} {
		if len(list) > 0 && p.In(addressText(list)) {
			return nil
		}
	}
	if over, err := t.header(t.s.Root); over || err != nil {
		return err
	}
	p.place = InBody
	_, err = t.part(t.s.Root)
	return err
}

// pieces hand texts on.
type pieces struct {
	fn     func(Place, []byte) bool
	place  Place
	folder folder
	buf    []byte
}

// In implements finder.
func (p *pieces) In(s string) bool {
	p.folder.space = false
	text := p.folder.fold([]byte(s), true)
	for len(text) > maxPiece {
		cut := boundary(text, maxPiece)
		if !p.fn(p.place, text[:cut]) {
			return true
		}
		text = text[boundary(text, cut-PieceOverlap):]
	}
	return !p.fn(p.place, text)
}

func (p *pieces) inReader(r io.Reader) (bool, error) {
	p.buf = p.buf[:0]
	over, err := p.folder.all(r, func(text []byte) bool {
		p.buf = append(p.buf, text...)
		if len(p.buf) < maxPiece {
			return false
		}
		more := p.fn(p.place, p.buf) // what is folded ends between characters
		p.buf = append(p.buf[:0], p.buf[boundary(p.buf, len(p.buf)-PieceOverlap):]...)
		return !more
	})
	if over || err != nil {
		return over, err
	}
	return !p.fn(p.place, p.buf), nil
}

// boundary returns i, or a little more if that is within a character.
func boundary(b []byte, i int) int {
	for i < len(b) && !utf8.RuneStart(b[i]) {
		i++
	}
	return i
}

// A finder looks into texts. What it returns says whether it has seen enough.
type finder interface {
	In(string) bool
	inReader(io.Reader) (bool, error)
}

// A textSearch goes through a message's parts.
type textSearch struct {
	s      *Summary
	r      io.ReaderAt
	prefix int64
	finder finder
	left   int64 // octets that may yet be read
	inner  bool  // the message stands in another, in a transfer encoding
}

// texts opens the message for a finder.
func (s *Summary) texts(src Source, f finder) (*textSearch, error) {
	if s.Size <= MaxSearch && s.lacks() {
		var err error
		if s, err = reread(src, s.Size, readStructure); err != nil {
			return nil, err
		}
	}
	r, err := src.Open()
	if err != nil {
		return nil, err
	}
	return &textSearch{s: s, r: r, prefix: int64(src.Prefix), finder: f, left: MaxSearch}, nil
}

// header looks into the header of a part. The name of an attachment is there; one that
// is written with %XX is looked for as it reads, too.
func (t *textSearch) header(part *Part) (bool, error) {
	for _, list := range [...][]Param{part.Params, part.rare().DispositionParams} {
		for i := range list {
			if strings.HasSuffix(list[i].Name, "*") && t.finder.In(list[i].text()) {
				return true, nil
			}
		}
	}
	if t.left -= part.HeaderSize; t.left < 0 || part != t.s.Root && part.HeaderSize <= 2 {
		return false, nil
	}
	return t.s.matchFields(t.r, t.prefix, part, func(name, value []byte) bool {
		return !Sealed(string(name)) && t.finder.In(string(name)+": "+decodeField(value))
	})
}

// Sealed reports whether a header field is for machines alone, and has little but random
// letters: a search of all text that found short words there would surprise people.
// MatchHeader looks into it.
func Sealed(field string) bool {
	switch strings.ToLower(field) {
	case "dkim-signature", "x-google-dkim-signature", "arc-seal", "arc-message-signature",
		"x-gm-message-state", "x-microsoft-antispam-message-info", "x-ms-exchange-antispam-messagedata-0":
		return true
	}
	return false
}

func (t *textSearch) part(part *Part) (bool, error) {
	switch {
	case part.packed() && !t.inner && part.BodySize <= t.left:
		return t.packed(part)
	case part.Message != nil:
		if found, err := t.header(part.Message.Root); found || err != nil {
			return found, err
		}
		return t.part(part.Message.Root)
	case strings.HasPrefix(part.Media, "text/"), strings.HasPrefix(part.Media, "message/"):
		return t.text(part)
	}
	for _, c := range part.Parts {
		if found, err := t.header(c); found || err != nil {
			return found, err
		}
		if found, err := t.part(c); found || err != nil || t.left <= 0 {
			return found, err
		}
	}
	return false, nil
}

// packed looks into a message that has a transfer encoding.
func (t *textSearch) packed(part *Part) (bool, error) {
	s, r, err := part.inner(t.r, t.prefix, readStructure)
	if err != nil {
		return false, err
	}
	in := &textSearch{s: s, r: r, finder: t.finder, left: t.left, inner: true}
	defer func() { t.left = in.left }()
	if found, err := in.header(s.Root); found || err != nil {
		return found, err
	}
	return in.part(s.Root)
}

func (t *textSearch) text(part *Part) (bool, error) {
	start := t.prefix + part.BodyOffset()
	size := min(part.BodySize, t.left)
	t.left -= size
	dec, _ := newTransferDecoder(part.Encoding) // not known: as it stands
	r := newTransferReader(exactly(t.r, span{start, start + size}), dec)
	r = charsetReader(part, r)
	switch {
	case part.Media == "text/html":
		r = &htmlReader{src: r}
	case part.delSp():
		r = transform.NewReader(r, new(joiner))
	}
	return t.finder.inReader(r)
}

package message

import (
	"bytes"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/transform"
)

// MaxSearch is the maximum number of bytes of a message that a search reads.
const MaxSearch = 32 << 20

// A Source provides a message's bytes when the Summary is not enough.
type Source struct {
	Prefix int                         // size of the header lines prepended for the recipient
	Open   func() (io.ReaderAt, error) // opens the prefix followed by the message; called only if needed
}

// MatchHeader reports whether the named header field contains the needle, after decoding encoded
// words. Envelope fields are looked up in the Summary. For other fields, or if the Summary is
// truncated or may have the wrong charset, up to 8 MiB of the header is read. Errors come from src.
func (s *Summary) MatchHeader(src Source, name string, n *Needle) (bool, error) {
	if found, known := s.matchEnvelope(name, n); found || known && !s.mayHaveRawHeader() {
		return found, nil
	}
	r, err := src.Open()
	if err != nil {
		return false, err
	}
	headerCharset := s.Root.HeaderCharset()
	return s.matchFields(r, int64(src.Prefix), s.Root, func(field, value []byte) bool {
		return strings.EqualFold(string(field), name) && inField(n, "", value, headerCharset)
	})
}

// inField searches a field's value, which it may modify, with a label before it. A value that is not
// UTF-8 is searched both in the charset of the body and as Windows-1252, because either is a guess.
func inField(f finder, label string, value []byte, headerCharset string) bool {
	if needsRecoding(value) {
		if text, ok := RecodeField(string(value), headerCharset); ok && f.In(label+decodeField([]byte(text))) {
			return true
		}
	}
	return f.In(label + decodeField(value))
}

// matchEnvelope searches a field in the Summary. Its second result is false if the Summary cannot
// decide: the field is not in the envelope, may be truncated, or may be present but empty.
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

// addressText formats an address list as in a header field, with names decoded.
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

// Decoding and folding a value takes many times its size in memory, so matchFields splits a very
// long value into pieces. They overlap by more than an encoded word plus a search string.
const (
	fieldPiece   = 128 << 10
	fieldOverlap = 16 << 10
)

// matchFields calls match for each field of a part's header until match returns true. Values are
// unfolded, and match may modify them.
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

// runeEnd rounds i up to a character boundary, advancing at most four bytes in invalid UTF-8.
func runeEnd(b []byte, i int) int { return boundary(b[:min(len(b), i+utf8.UTFMax)], i) }

// MatchBody reports whether the message's body contains the needle. It searches decoded text and
// report parts, HTML without its tags, the headers of parts, and nested messages. It skips non-text
// content and everything after MaxSearch bytes. Errors come from src.
func (s *Summary) MatchBody(src Source, n *Needle) (bool, error) {
	return s.match(src, n, false)
}

// MatchText is like MatchBody, but also searches the message's own header.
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

// A Region is the area of a message that a text comes from.
type Region uint8

const (
	InHeader Region = iota // the message's own header
	InBody                 // everything else

	// These repeat the texts that a reader sees. Package visible returns them, and Texts does not.
	InVisibleLabel // the subject, names, addresses and file names
	InVisibleText  // the displayed text
)

// How Texts splits long text.
const (
	// MaxPiece is the size in bytes, or slightly more, at which a piece ends.
	MaxPiece = 64 << 10
	// PieceOverlap is the number of bytes, or slightly fewer, that consecutive pieces share.
	PieceOverlap = 128
)

// Texts calls fn with each searchable text of the message, normalized as by Fold, until fn returns
// false. The texts are the envelope fields and everything that MatchText searches, so a search
// matches exactly the strings that occur in them. Long text is passed in overlapping pieces, split
// at character boundaries. fn must not retain them. Errors come from src.
func (s *Summary) Texts(src Source, fn func(Region, []byte) bool) error {
	p := &textEmitter{fn: fn}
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
	if done, err := t.header(t.s.Root); done || err != nil {
		return err
	}
	p.region = InBody
	_, err = t.part(t.s.Root)
	return err
}

// A textEmitter is a finder that passes all text to a callback.
type textEmitter struct {
	fn         func(Region, []byte) bool
	region     Region
	normalizer normalizer
	buf        []byte
}

func (p *textEmitter) In(s string) bool {
	p.normalizer.space = false
	text := p.normalizer.fold([]byte(s), true)
	for len(text) > MaxPiece {
		cut := boundary(text, MaxPiece)
		if !p.fn(p.region, text[:cut]) {
			return true
		}
		text = text[boundary(text, cut-PieceOverlap):]
	}
	return !p.fn(p.region, text)
}

func (p *textEmitter) inReader(r io.Reader) (bool, error) {
	p.buf = p.buf[:0]
	done, err := p.normalizer.all(r, func(text []byte) bool {
		p.buf = append(p.buf, text...)
		if len(p.buf) < MaxPiece {
			return false
		}
		more := p.fn(p.region, p.buf) // folded text always ends at a character boundary
		p.buf = append(p.buf[:0], p.buf[boundary(p.buf, len(p.buf)-PieceOverlap):]...)
		return !more
	})
	if done || err != nil {
		return done, err
	}
	return !p.fn(p.region, p.buf), nil
}

// boundary rounds i up to a character boundary.
func boundary(b []byte, i int) int {
	for i < len(b) && !utf8.RuneStart(b[i]) {
		i++
	}
	return i
}

// A finder examines text. Its methods return true to stop the search.
type finder interface {
	In(string) bool
	inReader(io.Reader) (bool, error)
}

// A textSearch walks a message's parts.
type textSearch struct {
	s      *Summary
	r      io.ReaderAt
	prefix int64
	finder finder
	left   int64 // bytes that may still be read
	inner  bool  // this is a transfer-encoded nested message

	headerCharset string // of the message that is being searched, which may be a nested one
}

// texts opens the message for searching with f.
func (s *Summary) texts(src Source, f finder) (*textSearch, error) {
	if s.Size <= MaxSearch && s.incomplete() {
		var err error
		if s, err = reparse(src, s.Size, parseStructure); err != nil {
			return nil, err
		}
	}
	r, err := src.Open()
	if err != nil {
		return nil, err
	}
	return &textSearch{s: s, r: r, prefix: int64(src.Prefix), finder: f, left: MaxSearch, headerCharset: s.Root.HeaderCharset()}, nil
}

// header searches the header of a part, which includes an attachment's name. Percent-encoded
// parameters are also searched in decoded form.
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
		return !IsOpaqueField(string(name)) && inField(t.finder, string(name)+": ", value, t.headerCharset)
	})
}

// IsOpaqueField reports whether a header field consists mostly of random-looking machine data.
// Full-text search skips such fields, because matching short words there would surprise users.
// MatchHeader does search them.
func IsOpaqueField(field string) bool {
	switch strings.ToLower(field) {
	case "dkim-signature", "x-google-dkim-signature", "arc-seal", "arc-message-signature",
		"x-gm-message-state", "x-microsoft-antispam-message-info", "x-ms-exchange-antispam-messagedata-0":
		return true
	}
	return false
}

func (t *textSearch) part(part *Part) (bool, error) {
	switch {
	case part.isEncodedMessage() && !t.inner && part.BodySize <= t.left:
		return t.encodedMessage(part)
	case part.Message != nil:
		defer func(outer string) { t.headerCharset = outer }(t.headerCharset)
		t.headerCharset = part.Message.Root.HeaderCharset()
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

// encodedMessage searches a transfer-encoded nested message.
func (t *textSearch) encodedMessage(part *Part) (bool, error) {
	s, r, err := part.inner(t.r, t.prefix, parseStructure)
	if err != nil {
		return false, err
	}
	in := &textSearch{s: s, r: r, finder: t.finder, left: t.left, inner: true, headerCharset: s.Root.HeaderCharset()}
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
	dec, _ := newTransferDecoder(part.Encoding) // an unknown encoding is searched undecoded
	r := newTransferReader(spanReader(t.r, span{start, start + size}), dec)
	r = charsetReader(part, r)
	switch {
	case part.Media == "text/html":
		r = &htmlReader{src: r}
	case part.delSp():
		r = transform.NewReader(r, new(flowedJoiner))
	}
	return t.finder.inReader(r)
}

package message

import (
	"bytes"
	"io"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
)

// Section returns the content and size of BODY[section]<partial>. r holds the header lines that
// were prepended for the recipient (prefix is their size), followed by the message that s
// describes. A nonexistent section, or a partial beyond the end, is empty. The returned Reader
// yields exactly the returned size, or an error from r.
//
// Data is read lazily, with two exceptions. HEADER.FIELDS reads up to 8 MiB immediately, and a
// transfer-encoded nested message is read to its end to locate a section inside it.
func (s *Summary) Section(r io.ReaderAt, prefix int, item *imap.FetchItemBodySection) (io.Reader, int64, error) {
	ofMessage := item.Specifier != imap.PartSpecifierNone && item.Specifier != imap.PartSpecifierMIME
	if p, rest := s.encodedMessageOn(item.Part, ofMessage); p != nil {
		inner, decoded, err := p.inner(r, int64(prefix), parseFull)
		if err != nil {
			return nil, 0, err
		}
		within := *item
		within.Part = rest
		return inner.plainSection(decoded, 0, &within)
	}
	return s.plainSection(r, prefix, item)
}

// plainSection is like Section, but treats transfer-encoded nested messages as text.
func (s *Summary) plainSection(r io.ReaderAt, prefix int, item *imap.FetchItemBodySection) (io.Reader, int64, error) {
	w := s.section(int64(prefix), item)
	if fields := NewFieldFilter(item); fields != nil {
		b, err := readHeader(r, w)
		if err != nil {
			return nil, 0, err
		}
		b = fields.Apply(b)
		p := cutPartial(span{0, int64(len(b))}, item.Partial)
		return bytes.NewReader(b[p.start:p.end]), p.end - p.start, nil
	}
	w = cutPartial(w, item.Partial)
	return spanReader(r, w), w.end - w.start, nil
}

// WholeBody returns BODY[]<partial> for a message of size bytes, including the prefix. It needs no
// Summary; otherwise it is like Section.
func WholeBody(r io.ReaderAt, size int64, partial *imap.SectionPartial) (io.Reader, int64) {
	w := cutPartial(span{0, size}, partial)
	return spanReader(r, w), w.end - w.start
}

// Has reports whether the message has the section, which may still be empty.
func (s *Summary) Has(item *imap.FetchItemBodySection) bool {
	part := s.find(item.Part)
	switch {
	case part == nil:
		return false
	case item.Specifier == imap.PartSpecifierNone:
		return true
	case item.Specifier == imap.PartSpecifierMIME:
		return len(item.Part) > 0
	}
	return len(item.Part) == 0 || part.Message != nil // HEADER and TEXT exist only for messages
}

// section returns the span of a section, before any filtering of header fields.
func (s *Summary) section(prefix int64, item *imap.FetchItemBodySection) span {
	if !s.Has(item) {
		return span{}
	}
	part := s.find(item.Part)
	switch item.Specifier {
	case imap.PartSpecifierNone:
		if len(item.Part) == 0 {
			return span{0, prefix + s.Size}
		}
	case imap.PartSpecifierMIME:
		return s.header(part, prefix)
	default: // HEADER or TEXT
		if len(item.Part) > 0 {
			part = part.Message.Root
		}
		if item.Specifier == imap.PartSpecifierHeader {
			return s.header(part, prefix)
		}
	}
	return span{prefix + part.BodyOffset(), prefix + part.end()}
}

// header returns the span of a part's header. The top-level header includes the prefix.
func (s *Summary) header(part *Part, prefix int64) span {
	if part == s.Root {
		return span{0, prefix + part.HeaderSize}
	}
	return span{prefix + part.HeaderOffset, prefix + part.BodyOffset()}
}

// find resolves a part number (RFC 9051 section 6.4.5), descending into multiparts and through
// nested messages, or returns nil if there is no such part. Part 1 of a non-multipart message is
// its body.
func (s *Summary) find(path []int) *Part {
	part, isRoot := s.Root, true
	for _, n := range path {
		if !isRoot && part.Message != nil {
			part, isRoot = part.Message.Root, true
		}
		switch {
		case len(part.Parts) > 0:
			if n < 1 || n > len(part.Parts) {
				return nil
			}
			part = part.Parts[n-1]
		case !isRoot || n != 1:
			return nil
		}
		isRoot = false
	}
	return part
}

// cutPartial returns the part of w that an IMAP <partial> selects. It clamps out-of-range values.
func cutPartial(w span, p *imap.SectionPartial) span {
	if p == nil {
		return w
	}
	size := w.end - w.start
	off := max(0, min(p.Offset, size))
	n := max(0, min(p.Size, size-off))
	return span{w.start + off, w.start + off + n}
}

// spanReader returns a reader for the span w of r. Reading fails if r ends before the span does.
func spanReader(r io.ReaderAt, w span) io.Reader {
	n := w.end - w.start
	if n <= 0 {
		return strings.NewReader("")
	}
	return &exactReader{r: io.NewSectionReader(r, w.start, n), left: n}
}

type exactReader struct {
	r    io.Reader
	left int64
}

func (e *exactReader) Read(p []byte) (int, error) {
	n, err := e.r.Read(p)
	e.left -= int64(n)
	if err == io.EOF && e.left > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// readHeader reads up to maxRead bytes of the header in w.
func readHeader(r io.ReaderAt, w span) ([]byte, error) {
	b := make([]byte, min(w.end-w.start, maxRead))
	if _, err := io.ReadFull(spanReader(r, span{w.start, w.start + int64(len(b))}), b); err != nil && len(b) > 0 {
		return nil, err
	}
	return b, nil
}

// Binary returns the content and size of BINARY[part]<partial> (RFC 3516): the part's body with its
// transfer encoding decoded. It reads an encoded part to the end to determine the size. For an
// unknown transfer encoding it returns covey.Invalid, which IMAP reports as [UNKNOWN-CTE].
// Otherwise it is like Section.
func (s *Summary) Binary(r io.ReaderAt, prefix int, item *imap.FetchItemBinarySection) (io.Reader, int64, error) {
	if p, rest := s.encodedMessageOn(item.Part, false); p != nil {
		inner, decoded, err := p.inner(r, int64(prefix), parseFull)
		if err != nil {
			return nil, 0, err
		}
		return inner.plainBinary(decoded, 0, &imap.FetchItemBinarySection{Part: rest, Partial: item.Partial})
	}
	return s.plainBinary(r, prefix, item)
}

// plainBinary is like Binary, but treats transfer-encoded nested messages as text.
func (s *Summary) plainBinary(r io.ReaderAt, prefix int, item *imap.FetchItemBinarySection) (io.Reader, int64, error) {
	w, encoding := s.binary(int64(prefix), item.Part)
	dec, known := newTransferDecoder(encoding)
	if !known {
		return nil, 0, covey.Errorf(covey.Invalid, "unknown transfer encoding %.80q", encoding)
	}
	if dec == nil {
		w = cutPartial(w, item.Partial)
		return spanReader(r, w), w.end - w.start, nil
	}
	size, err := io.Copy(io.Discard, newTransferReader(spanReader(r, w), dec))
	if err != nil {
		return nil, 0, err
	}
	p := cutPartial(span{0, size}, item.Partial)
	dec, _ = newTransferDecoder(encoding)
	decoded := newTransferReader(spanReader(r, w), dec)
	if _, err := io.CopyN(io.Discard, decoded, p.start); err != nil {
		return nil, 0, err
	}
	return io.LimitReader(decoded, p.end-p.start), p.end - p.start, nil
}

// BinarySize returns BINARY.SIZE[part]. See Binary.
func (s *Summary) BinarySize(r io.ReaderAt, prefix int, part []int) (int64, error) {
	_, size, err := s.Binary(r, prefix, &imap.FetchItemBinarySection{Part: part, Partial: &imap.SectionPartial{Offset: 0, Size: 1 << 62}})
	return size, err
}

// binary returns the span and transfer encoding of a part's body. The whole message and multiparts
// have no encoding of their own (RFC 2045 section 6.4).
func (s *Summary) binary(prefix int64, path []int) (w span, encoding string) {
	part := s.find(path)
	switch {
	case part == nil:
		return span{}, ""
	case len(path) == 0:
		return span{0, prefix + s.Size}, ""
	case len(part.Parts) == 0:
		encoding = part.Encoding
	}
	return span{prefix + part.BodyOffset(), prefix + part.end()}, encoding
}

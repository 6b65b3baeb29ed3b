package message

import (
	"errors"
	"io"
	"slices"
)

// A nested message may be encoded in base64 or quoted-printable. That is allowed for message/global
// (RFC 6532 section 3.5), and some software also does it for message/rfc822. A stored Summary
// treats its content as text. It is decoded and parsed on demand, one level deep: an encoded
// message inside it remains text.

// Unpack returns s with the structure of its transfer-encoded nested messages filled in, or s
// itself if there are none. The result is for display only: offsets inside such a message are
// relative to its decoded form. Errors come from src.
func (s *Summary) Unpack(src Source) (*Summary, error) {
	if !s.Root.hasEncodedMessage() {
		return s, nil
	}
	r, err := src.Open()
	if err != nil {
		return nil, err
	}
	root, err := s.Root.unpack(r, int64(src.Prefix))
	if err != nil {
		return nil, err
	}
	out := *s
	out.Root = root
	return &out, nil
}

// isEncodedMessage reports whether p is a nested message with a transfer encoding.
func (p *Part) isEncodedMessage() bool {
	if p.Message == nil {
		return false
	}
	dec, _ := newTransferDecoder(p.Encoding)
	return dec != nil
}

func (p *Part) hasEncodedMessage() bool {
	return p.isEncodedMessage() || p.Message != nil && p.Message.Root.hasEncodedMessage() || slices.ContainsFunc(p.Parts, (*Part).hasEncodedMessage)
}

// unpack implements Unpack for p. The prefix is the offset of the message in r.
func (p *Part) unpack(r io.ReaderAt, prefix int64) (*Part, error) {
	if !p.hasEncodedMessage() {
		return p, nil
	}
	q := *p
	if p.isEncodedMessage() {
		inner, _, err := p.inner(r, prefix, parseFull)
		if err != nil {
			return nil, err
		}
		q.Message = &Embedded{Header: inner.Header, Root: inner.Root}
		return &q, nil
	}
	if p.Message != nil {
		root, err := p.Message.Root.unpack(r, prefix)
		if err != nil {
			return nil, err
		}
		q.Message = &Embedded{Header: p.Message.Header, Root: root}
	}
	q.Parts = slices.Clone(p.Parts)
	for i := range q.Parts {
		var err error
		if q.Parts[i], err = p.Parts[i].unpack(r, prefix); err != nil {
			return nil, err
		}
	}
	return &q, nil
}

// encodedMessageOn returns the transfer-encoded message that a part number leads into, and the rest
// of the number, or nil if there is none. ofMessage means that the request is for the HEADER or
// TEXT of the last part rather than for the part itself.
func (s *Summary) encodedMessageOn(path []int, ofMessage bool) (*Part, []int) {
	for i := range path {
		rest := path[i+1:]
		p := s.find(path[:i+1])
		if p == nil {
			break
		} else if p.isEncodedMessage() && (ofMessage || len(rest) > 0) {
			return p, rest
		}
	}
	return nil, nil
}

// inner parses the encoded message in p and returns its Summary and its decoded bytes. The prefix
// is the offset of the outer message in r.
func (p *Part) inner(r io.ReaderAt, prefix int64, parse func(io.Reader) (*Summary, error)) (*Summary, io.ReaderAt, error) {
	d := &decodedReader{open: func() io.Reader {
		decoded, _ := NewTransferReader(spanReader(r, span{prefix + p.BodyOffset(), prefix + p.end()}), p.Encoding)
		return decoded
	}}
	s, err := parse(d.open())
	return s, d, err
}

// A decodedReader provides random access to a stream. It is meant for reading forward: to go back,
// it reopens the stream.
type decodedReader struct {
	open func() io.Reader
	r    io.Reader // nil if not open
	at   int64
}

// ReadAt implements io.ReaderAt, but is not safe for concurrent use.
func (d *decodedReader) ReadAt(b []byte, off int64) (int, error) {
	if d.r == nil || off < d.at {
		d.r, d.at = d.open(), 0
	}
	n, err := io.CopyN(io.Discard, d.r, off-d.at)
	if d.at += n; err != nil {
		return 0, err
	}
	k, err := io.ReadFull(d.r, b)
	if d.at += int64(k); errors.Is(err, io.ErrUnexpectedEOF) {
		err = io.EOF
	}
	return k, err
}

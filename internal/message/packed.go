package message

import (
	"errors"
	"io"
	"slices"
)

// A message within a message may stand there in base64 or quoted-printable: a message/global
// (RFC 6532 section 3.5), and a message/rfc822 of a program that does not know better. To a
// Summary that is stored its content is a text. Whoever asks for more has it decoded and read,
// to one level: another such message in it stays a text.

// Unpack returns s with the structure of messages in a transfer encoding: s itself if there are
// none. What is returned is to be shown: offsets in such a message count from where its decoded
// form begins. Errors are those of src.
func (s *Summary) Unpack(src Source) (*Summary, error) {
	if !s.Root.holdsPacked() {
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

// packed reports whether p is a message in a transfer encoding.
func (p *Part) packed() bool {
	if p.Message == nil {
		return false
	}
	dec, _ := newTransferDecoder(p.Encoding)
	return dec != nil
}

func (p *Part) holdsPacked() bool {
	return p.packed() || p.Message != nil && p.Message.Root.holdsPacked() || slices.ContainsFunc(p.Parts, (*Part).holdsPacked)
}

// unpack returns p with what Unpack is for. r has prefix octets before the message.
func (p *Part) unpack(r io.ReaderAt, prefix int64) (*Part, error) {
	if !p.holdsPacked() {
		return p, nil
	}
	q := *p
	if p.packed() {
		inner, _, err := p.inner(r, prefix, readWhole)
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

// packedOn returns the message in a transfer encoding that a part number leads into, and what
// is left of the number there; nil if there is none. ofMessage: what is asked for is not the
// last part itself, but the header or the text of the message that it is.
func (s *Summary) packedOn(path []int, ofMessage bool) (*Part, []int) {
	for i := range path {
		rest := path[i+1:]
		p := s.find(path[:i+1])
		if p == nil {
			break
		} else if p.packed() && (ofMessage || len(rest) > 0) {
			return p, rest
		}
	}
	return nil, nil
}

// inner reads the message that stands in p, which is packed, and returns it with its decoded
// form. r has prefix octets before the message that p is in.
func (p *Part) inner(r io.ReaderAt, prefix int64, parse func(io.Reader) (*Summary, error)) (*Summary, io.ReaderAt, error) {
	d := &decodedReader{open: func() io.Reader {
		decoded, _ := NewTransferReader(exactly(r, span{prefix + p.BodyOffset(), prefix + p.end()}), p.Encoding)
		return decoded
	}}
	s, err := parse(d.open())
	return s, d, err
}

// A decodedReader gives the octets that a stream has when it is read anew. It is made for
// reading forward: to go back it begins again.
type decodedReader struct {
	open func() io.Reader
	r    io.Reader // at offset at; nil: not open
	at   int64
}

// ReadAt implements io.ReaderAt, for one goroutine.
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

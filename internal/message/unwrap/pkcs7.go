package unwrap

import (
	"bufio"
	"errors"
	"io"
)

var (
	errNotSigned = errors.New("not PKCS #7 signed data")
	errEncrypted = errors.New("encrypted PKCS #7 data")
)

// BER identifiers (X.690 section 8.1.2).
const (
	tagEnd         = 0x00
	tagInteger     = 0x02
	tagOctetString = 0x04
	tagOID         = 0x06
	tagSequence    = 0x30
	tagSet         = 0x31
	tagExplicit0   = 0xa0
	tagConstructed = 0x20

	indefinite  = -1 // length value of an element that is terminated by tagEnd
	maxBERDepth = 16
)

// Encoded content types (RFC 5652 sections 5.1 and 6.1, RFC 5083 section 1.1).
const (
	oidSignedData        = "\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02"
	oidEnvelopedData     = "\x2a\x86\x48\x86\xf7\x0d\x01\x07\x03"
	oidAuthEnvelopedData = "\x2a\x86\x48\x86\xf7\x0d\x01\x09\x10\x01\x17"
)

// A signedReader reads the content of a SignedData (RFC 5652 section 5.2). It accepts BER, because
// clients that sign in a single pass use indefinite lengths and split the content into many
// strings.
type signedReader struct {
	r    *bufio.Reader
	at   int64   // bytes read from r
	ends []int64 // end offset of each open constructed element, or indefinite
	left int64   // unread bytes of the current string
	err  error
}

func newSignedReader(r io.Reader) *signedReader {
	s := &signedReader{r: bufio.NewReader(r)}
	s.expect(tagSequence) // ContentInfo
	switch s.oid() {
	case oidSignedData:
	case oidEnvelopedData, oidAuthEnvelopedData:
		s.fail(errEncrypted)
	default:
		s.fail(errNotSigned)
	}
	s.expect(tagExplicit0)
	s.expect(tagSequence)           // SignedData
	s.skip(s.expect(tagInteger), 0) // version
	s.skip(s.expect(tagSet), 0)     // digestAlgorithms
	s.expect(tagSequence)           // encapContentInfo
	s.oid()
	s.enter(s.expect(tagExplicit0)) // eContent; a detached signature has none
	return s
}

func (s *signedReader) Read(p []byte) (int, error) {
	for s.left == 0 && s.err == nil {
		s.nextString()
	}
	if s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(p[:min(int64(len(p)), s.left)])
	s.at, s.left = s.at+int64(n), s.left-int64(n)
	s.check(err)
	return n, s.err
}

// nextString advances by one BER element in search of the next string of content.
func (s *signedReader) nextString() {
	last := len(s.ends) - 1
	if last < 0 {
		s.err = io.EOF
		return
	}
	if s.ends[last] != indefinite && s.at >= s.ends[last] {
		s.ends = s.ends[:last]
		return
	}
	switch tag, length := s.header(); {
	case tag == tagOctetString && length != indefinite:
		s.left = length
	case tag == tagOctetString|tagConstructed:
		s.enter(length)
	case tag == tagEnd && length == 0 && s.ends[last] == indefinite:
		s.ends = s.ends[:last]
	default:
		s.fail(errNotSigned)
	}
}

func (s *signedReader) enter(length int64) {
	if len(s.ends) == maxBERDepth {
		s.fail(errNotSigned)
		return
	}
	if length != indefinite {
		length += s.at
	}
	s.ends = append(s.ends, length)
}

// header reads the identifier and the length of an element.
func (s *signedReader) header() (tag byte, length int64) {
	tag = s.byte()
	first := s.byte()
	switch {
	case first < 0x80:
		return tag, int64(first)
	case first == 0x80:
		return tag, indefinite
	}
	for range first & 0x7f {
		if length = length<<8 | int64(s.byte()); length >= windowSize {
			s.fail(errNotSigned)
			return tag, 0
		}
	}
	return tag, length
}

// expect reads an element's header and returns its length. It fails on an unexpected tag.
func (s *signedReader) expect(want byte) int64 {
	tag, length := s.header()
	if tag != want {
		s.fail(errNotSigned)
	}
	return length
}

func (s *signedReader) oid() string {
	length := s.expect(tagOID)
	if length < 0 || length > 64 {
		s.fail(errNotSigned)
		return ""
	}
	b := make([]byte, length)
	for i := range b {
		b[i] = s.byte()
	}
	return string(b)
}

// skip discards the content of an element.
func (s *signedReader) skip(length int64, depth int) {
	if depth == maxBERDepth {
		s.fail(errNotSigned)
	}
	if length != indefinite && s.err == nil {
		n, err := io.CopyN(io.Discard, s.r, length)
		s.at += n
		s.check(err)
		return
	}
	for s.err == nil {
		tag, length := s.header()
		if tag == tagEnd {
			return
		}
		s.skip(length, depth+1)
	}
}

// byte reads one byte, or returns 0 after an error.
func (s *signedReader) byte() byte {
	if s.err != nil {
		return 0
	}
	c, err := s.r.ReadByte()
	s.at++
	s.check(err)
	return c
}

// check records a read error. It replaces io.EOF, so that truncated input is not mistaken for the
// end of the content.
func (s *signedReader) check(err error) {
	if errors.Is(err, io.EOF) {
		err = errNotSigned
	}
	s.fail(err)
}

func (s *signedReader) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

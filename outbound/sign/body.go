package sign

import (
	"bufio"
	"crypto/sha256"
	"hash"
)

// A bodyHash computes the SHA-256 hash of a body in relaxed canonicalization (RFC 6376 section
// 3.4.4): runs of white space become one space, and trailing white space on a line and empty lines
// at the end of the body are removed.
type bodyHash struct {
	hash     hash.Hash
	out      *bufio.Writer // writes to hash, which never fails
	cr       bool          // the last byte was a CR
	space    bool          // white space is pending
	newlines int64         // number of pending line endings
	started  bool          // something was written
}

func newBodyHash() *bodyHash {
	h := sha256.New()
	return &bodyHash{hash: h, out: bufio.NewWriter(h)}
}

func (b *bodyHash) Write(p []byte) (int, error) {
	for _, c := range p {
		if c == '\n' {
			b.cr, b.space = false, false
			b.newlines++
			continue
		}
		if b.cr { // a bare CR is an ordinary byte
			b.cr = false
			b.put('\r')
		}
		switch c {
		case '\r':
			b.cr = true
		case ' ', '\t':
			b.space = true
		default:
			b.put(c)
		}
	}
	return len(p), nil
}

func (b *bodyHash) put(c byte) {
	for ; b.newlines > 0; b.newlines-- {
		_, _ = b.out.WriteString("\r\n")
	}
	if b.space {
		b.space = false
		_ = b.out.WriteByte(' ')
	}
	_ = b.out.WriteByte(c)
	b.started = true
}

// sum ends the last line and returns the hash.
func (b *bodyHash) sum() []byte {
	if b.cr {
		b.put('\r')
	}
	if b.started {
		_, _ = b.out.WriteString("\r\n")
	}
	_ = b.out.Flush()
	return b.hash.Sum(nil)
}

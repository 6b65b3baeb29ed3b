// Package inflate decompresses DEFLATE streams (RFC 1951). It is designed for a server that has
// thousands of streams open, each lasting for hours and carrying little data.
//
// compress/flate is faster, but its reader allocates 40 KiB before the first byte and cannot
// continue after an error from its source, such as a timeout. A Reader in this package grows its
// history only as needed, up to the 32 KiB window, holds code tables only while inside a block, and
// resumes after a source error.
package inflate

import (
	"bufio"
	"errors"
	"io"

	"github.com/covey-mail/covey"
)

// errShort means that a step needs more input than is buffered. The step has consumed nothing.
var errShort = errors.New("more input is needed")

func corrupt(what string) error { return covey.Errorf(covey.Invalid, "inflate: invalid %s", what) }

// A Reader decompresses a stream. It is not safe for concurrent use.
type Reader struct {
	src      *bufio.Reader
	consumed int64  // bytes read from src
	bits     uint64 // unconsumed input; the lowest bit is next
	n        uint   // number of valid bits
	history  history
	err      error // sticky: io.EOF or corrupt input

	final            bool   // the current block is the last
	stored           int    // bytes left in a stored block
	block            *block // nil unless inside a compressed block
	length, distance int    // the match that is being copied
}

// NewReader returns a Reader for src. It takes ownership of src, because it reads ahead.
func NewReader(src *bufio.Reader) *Reader { return &Reader{src: src} }

// Consumed returns the number of compressed bytes read.
func (r *Reader) Consumed() int64 { return r.consumed }

// Read implements io.Reader. It waits for input only if it has no output to return. It returns
// covey.Invalid for a malformed stream. An error from the source is returned unchanged, and Read
// may be called again after it.
func (r *Reader) Read(p []byte) (n int, err error) {
	for n == 0 && len(p) > 0 {
		if r.err != nil {
			return 0, r.err
		}
		if n, err = r.inflate(p); err == nil {
			break
		} else if !errors.Is(err, errShort) {
			r.err = err
		} else if n > 0 {
			break
		} else if _, err := r.src.Peek(1); err != nil {
			return 0, err
		}
	}
	r.history.add(p[:n])
	return n, nil
}

// fill loads up to 64 bits from the buffered input.
func (r *Reader) fill() {
	for r.n <= 56 && r.src.Buffered() > 0 {
		b, _ := r.src.ReadByte() // cannot fail: it is buffered
		r.bits |= uint64(b) << r.n
		r.n += 8
		r.consumed++
	}
}

// drop discards n bits.
func (r *Reader) drop(n uint) {
	r.bits >>= n
	r.n -= n
}

// take consumes and returns the next n bits, which must be available.
func (r *Reader) take(n uint) int {
	v := int(r.bits & (1<<n - 1))
	r.drop(n)
	return v
}

// inflate fills p as far as the buffered input allows.
func (r *Reader) inflate(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		r.fill()
		switch {
		case r.length > 0:
			n = r.repeat(p, n)
		case r.stored > 0:
			n, err = r.copy(p, n)
		case r.block == nil:
			err = r.begin()
		case r.block.reading():
			err = r.codes()
		default:
			n, err = r.symbols(p, n)
		}
	}
	return n, err
}

// begin reads the header of a block (RFC 1951 section 3.2.3).
func (r *Reader) begin() error {
	if r.final {
		return io.EOF
	}
	if r.n < 3 {
		return errShort
	}
	switch kind := r.bits >> 1 & 3; kind {
	case 0:
		pad := (r.n - 3) % 8
		if r.n < 3+pad+32 {
			return errShort
		}
		r.final = r.take(1) == 1
		r.drop(2 + pad)
		length, inverse := r.take(16), r.take(16)
		if length != inverse^0xffff {
			return corrupt("stored block length")
		}
		r.stored = length
	case 1:
		r.final = r.take(1) == 1
		r.drop(2)
		r.block = &fixed
	case 2:
		if r.n < 3+14 {
			return errShort
		}
		r.final = r.take(1) == 1
		r.drop(2)
		r.block = &block{literals: r.take(5) + 257, distances: r.take(5) + 1, orders: r.take(4) + 4}
		if r.block.literals > maxLiterals || r.block.distances > maxDistances {
			return corrupt("number of codes")
		}
	default:
		return corrupt("block type")
	}
	return nil
}

// copy continues a stored block.
func (r *Reader) copy(p []byte, n int) (int, error) {
	start := n
	for ; r.n > 0 && r.stored > 0 && n < len(p); n++ { // byte-aligned here
		p[n] = byte(r.take(8))
		r.stored--
	}
	if r.stored > 0 && n < len(p) && r.src.Buffered() > 0 {
		k, _ := r.src.Read(p[n:min(len(p), n+r.stored)]) // reads only buffered bytes
		r.consumed += int64(k)
		r.stored -= k
		n += k
	}
	if n == start {
		return n, errShort
	}
	return n, nil
}

// symbols continues a compressed block (RFC 1951 section 3.2.5).
func (r *Reader) symbols(p []byte, n int) (int, error) {
	for n < len(p) {
		if r.n < 48 { // a match needs at most 48 bits
			r.fill()
		}
		symbol, used, err := r.block.literal.next(r.bits, r.n)
		switch {
		case err != nil:
			return n, err
		case symbol < endOfBlock:
			r.drop(used)
			p[n] = byte(symbol)
			n++
		case symbol == endOfBlock:
			r.drop(used)
			r.block = nil
			return n, nil
		default:
			if err := r.match(symbol-endOfBlock-1, used, r.history.len()+n); err != nil {
				return n, err
			}
			n = r.repeat(p, n)
		}
	}
	return n, nil
}

// match decodes the rest of a match. Its arguments are the index of the match's length symbol, the
// size of that symbol in bits, and the number of history bytes available.
func (r *Reader) match(i int, used uint, before int) error {
	if i >= len(lengths) {
		return corrupt("match length")
	}
	l := lengths[i]
	if r.n < used+l.extra {
		return errShort
	}
	length := l.base + int(r.bits>>used&(1<<l.extra-1))
	used += l.extra
	j, more, err := r.block.distance.next(r.bits>>used, r.n-used)
	if err != nil {
		return err
	} else if j >= len(distances) {
		return corrupt("match distance")
	}
	d := distances[j]
	if used += more; r.n < used+d.extra {
		return errShort
	}
	distance := d.base + int(r.bits>>used&(1<<d.extra-1))
	if distance > before {
		return corrupt("match before the start of the stream")
	}
	r.drop(used + d.extra)
	r.length, r.distance = length, distance
	return nil
}

// repeat continues copying a match and returns the new number of bytes in p.
func (r *Reader) repeat(p []byte, n int) int {
	dst := p[:min(len(p), n+r.length)]
	r.length -= len(dst) - n
	for n < len(dst) && r.distance > n {
		n += r.history.read(dst[n:], r.distance-n)
	}
	for from := n - r.distance; n < len(dst); { // each copy doubles the source, so few iterations are needed
		n += copy(dst[n:], dst[from:n])
	}
	return n
}

// window is the maximum distance of a match.
const window = 32 << 10

// A history holds the most recent output, up to window bytes.
type history struct {
	ring []byte // grows to window bytes, and then becomes a ring buffer
	next int    // index of the oldest byte once ring is full
}

func (h *history) len() int { return len(h.ring) }

func (h *history) add(p []byte) {
	p = p[max(0, len(p)-window):]
	if free := window - len(h.ring); free > 0 {
		head := p[:min(free, len(p))]
		if need := len(h.ring) + len(head); need > cap(h.ring) {
			h.ring = append(make([]byte, 0, min(window, max(need, 2*cap(h.ring), 256))), h.ring...)
		}
		h.ring = append(h.ring, head...)
		p = p[len(head):]
	}
	for len(p) > 0 {
		k := copy(h.ring[h.next:], p)
		h.next = (h.next + k) % window
		p = p[k:]
	}
}

// read copies history into p, starting the given number of bytes back. It returns the number of
// bytes copied, which is at least one unless p is empty.
func (h *history) read(p []byte, back int) int {
	at := len(h.ring) - back
	if len(h.ring) == window {
		at = (h.next + at) % window
	}
	return copy(p[:min(len(p), back)], h.ring[at:])
}

package imapd

import (
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2"
)

// flushSize is the amount of output that is buffered before it is written.
const flushSize = 16 << 10

// An output buffers responses, so that those for one command are sent together.
type output struct {
	w            net.Conn
	deflate      *deflaters // nil if compression is off
	buffers      *sync.Pool // of *[]byte
	buf          []byte     // not yet written
	written      int64
	writeTimeout time.Duration // for each write
	broken       bool          // a write failed; further output is discarded
}

// acquire takes a buffer from the pool for the next responses.
func (o *output) acquire() { o.buf = o.getBuffer() }

func (o *output) getBuffer() []byte {
	if b, ok := o.buffers.Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, flushSize)
}

func (o *output) putBuffer(b []byte) {
	if cap(b) >= flushSize && cap(b) <= 4*flushSize {
		o.buffers.Put(&b)
	}
}

// line adds a response.
func (o *output) line(format string, args ...any) {
	o.buf = append(fmt.Appendf(o.buf, format, args...), "\r\n"...)
	o.writeIfFull()
}

// respond adds a status response, which is untagged if tag is empty.
func (o *output) respond(tag string, e *imap.Error) { o.buf = appendStatus(o.buf, tag, e) }

// writeIfFull writes the buffer once it reaches flushSize.
func (o *output) writeIfFull() {
	if len(o.buf) >= flushSize {
		o.write()
	}
}

// flush writes the buffer and returns it to the pool.
func (o *output) flush() {
	o.write()
	o.putBuffer(o.buf)
	o.buf = nil
}

func (o *output) write() {
	if len(o.buf) > 0 && !o.broken {
		out := o.buf
		if o.deflate != nil {
			out = o.deflate.append(o.getBuffer(), o.buf)
			defer o.putBuffer(out)
		}
		_ = o.w.SetWriteDeadline(time.Now().Add(o.writeTimeout)) // the write reports a closed connection
		n, err := o.w.Write(out)
		o.written += int64(n)
		o.broken = err != nil
	}
	o.buf = o.buf[:0]
}

package peer

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
)

const (
	// blockHeader is the size of the length that precedes each block of a session's data.
	blockHeader = 2
	// maxBlock makes a block with its header fill one TLS record.
	maxBlock = 16<<10 - blockHeader
	// endTimeout limits sending an end marker.
	endTimeout = 5 * time.Second
)

// A framedConn is one session on a reusable connection. Once Close has returned, none of its methods
// uses the connection again, so a goroutine that outlives its session cannot disturb the next one.
//
// The lock order is readMu, writeMu, deadlineMu.
type framedConn struct {
	conn net.Conn // not embedded, so that no method can bypass the check of closed
	n    *Net

	// finish takes over the connection at the end of Close. It may use the fields below without locks.
	finish  func(*framedConn)
	closing sync.Once

	deadlineMu sync.Mutex // held while setting closed or a deadline
	closed     atomic.Bool

	readMu sync.Mutex // guards in
	in     blockReader

	writeMu  sync.Mutex // guards the fields below
	sentEnd  bool
	writeErr error // permanent, because part of a block may have been sent
}

func (n *Net) newFramedConn(c net.Conn, finish func(*framedConn)) *framedConn {
	n.cfg.Metrics.streams.Inc()
	return &framedConn{conn: c, n: n, finish: finish, in: blockReader{r: c}}
}

// Read implements net.Conn. It returns io.EOF only after the other side's end marker.
func (f *framedConn) Read(p []byte) (int, error) {
	f.readMu.Lock()
	defer f.readMu.Unlock()
	if f.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := f.in.Read(p)
	if err != nil && f.closed.Load() {
		err = net.ErrClosed // instead of the timeout that Close has caused
	}
	return n, err
}

// Write implements net.Conn.
func (f *framedConn) Write(p []byte) (int, error) {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if f.closed.Load() || f.sentEnd {
		return 0, net.ErrClosed
	}
	for written := 0; written < len(p); written += maxBlock {
		block := p[written:min(written+maxBlock, len(p))]
		if err := f.writeBlockLocked(block); err != nil {
			return written, err
		}
	}
	return len(p), nil
}

func (f *framedConn) writeBlockLocked(data []byte) error {
	if f.writeErr != nil {
		return f.writeErr
	}
	buf := f.n.blocks.Get(blockHeader + len(data))
	defer f.n.blocks.Put(buf)
	*buf = binary.LittleEndian.AppendUint16(*buf, uint16(len(data)))
	*buf = append(*buf, data...)
	_, f.writeErr = f.conn.Write(*buf)
	return f.writeErr
}

// CloseWrite sends the end marker. The session can still read.
func (f *framedConn) CloseWrite() error {
	f.writeMu.Lock()
	defer f.writeMu.Unlock()
	if err := f.SetWriteDeadline(time.Now().Add(endTimeout)); err != nil {
		return err
	}
	return f.sendEndLocked()
}

func (f *framedConn) sendEndLocked() error {
	if f.sentEnd {
		return nil
	}
	err := f.writeBlockLocked(nil)
	f.sentEnd = err == nil
	return err
}

// Close ends the session, and interrupts its reads and writes. It is idempotent.
func (f *framedConn) Close() error {
	f.closing.Do(func() {
		f.deadlineMu.Lock()
		f.closed.Store(true)
		_ = f.conn.SetDeadline(time.Unix(1, 0)) // fails only if the connection is closed
		f.deadlineMu.Unlock()

		f.readMu.Lock()
		defer f.readMu.Unlock()
		f.writeMu.Lock()
		defer f.writeMu.Unlock()
		_ = f.conn.SetWriteDeadline(time.Now().Add(endTimeout))
		_ = f.sendEndLocked() // finish checks sentEnd
		f.n.cfg.Metrics.streams.Dec()
		f.finish(f)
	})
	return nil
}

func (f *framedConn) LocalAddr() net.Addr  { return f.conn.LocalAddr() }
func (f *framedConn) RemoteAddr() net.Addr { return f.conn.RemoteAddr() }

func (f *framedConn) SetDeadline(t time.Time) error {
	return f.setDeadline(f.conn.SetDeadline, t)
}

func (f *framedConn) SetReadDeadline(t time.Time) error {
	return f.setDeadline(f.conn.SetReadDeadline, t)
}

func (f *framedConn) SetWriteDeadline(t time.Time) error {
	return f.setDeadline(f.conn.SetWriteDeadline, t)
}

func (f *framedConn) setDeadline(set func(time.Time) error, t time.Time) error {
	f.deadlineMu.Lock()
	defer f.deadlineMu.Unlock()
	if f.closed.Load() {
		return net.ErrClosed
	}
	return set(t)
}

// A blockReader reads the blocks of one session, and nothing beyond its end marker. It can continue
// after a timeout at any byte.
type blockReader struct {
	r         io.Reader
	header    [blockHeader]byte
	headerLen int  // bytes of the next header that have been read
	left      int  // unread bytes of the current block
	began     bool // a header has been read
	ended     bool // the end marker has been read
}

func (b *blockReader) Read(p []byte) (int, error) {
	if b.left == 0 && !b.ended {
		if err := b.readHeader(); err != nil {
			return 0, err
		}
	}
	if b.ended {
		return 0, io.EOF
	}
	n, err := b.r.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, unexpectedEOF(err)
}

func (b *blockReader) readHeader() error {
	n, err := io.ReadFull(b.r, b.header[b.headerLen:])
	b.headerLen += n
	if err != nil {
		return unexpectedEOF(err)
	}
	size := int(binary.LittleEndian.Uint16(b.header[:]))
	if size > maxBlock { // the header is kept, so every later read fails too
		return covey.Errorf(covey.Corrupt, "block of %d bytes, at most %d are allowed", size, maxBlock)
	}
	b.headerLen = 0
	b.left = size
	b.began = true
	b.ended = size == 0
	return nil
}

func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

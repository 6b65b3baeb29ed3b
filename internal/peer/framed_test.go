package peer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// A haltingReader returns one byte at a time, and times out before each.
type haltingReader struct {
	r      io.Reader
	halted bool
}

func (h *haltingReader) Read(p []byte) (int, error) {
	h.halted = !h.halted
	if h.halted {
		return 0, os.ErrDeadlineExceeded
	}
	return h.r.Read(p[:1])
}

// parseBlocks is the reference for blockReader.
func parseBlocks(b []byte) (data, rest []byte, ended bool) {
	for len(b) >= blockHeader {
		size := int(binary.LittleEndian.Uint16(b))
		b = b[blockHeader:]
		if size == 0 || size > maxBlock {
			return data, b, size == 0
		}
		size = min(size, len(b))
		data = append(data, b[:size]...)
		b = b[size:]
	}
	return data, nil, false
}

func FuzzBlockReader(f *testing.F) {
	const two = "\x03\x00one\x04\x00\x00\x00tw\x00\x00\x04\x00next"
	for n := range len(two) + 1 {
		f.Add([]byte(two[:n]))
	}
	f.Add([]byte("\xff\xff\x00\x00"))
	f.Fuzz(func(t *testing.T, input []byte) {
		source := bytes.NewReader(input)
		r := &blockReader{r: &haltingReader{r: source}}
		var got bytes.Buffer
		var err error
		for range 2 { // the outcome is permanent
			for err = os.ErrDeadlineExceeded; errors.Is(err, os.ErrDeadlineExceeded); {
				_, err = got.ReadFrom(r)
			}
		}
		want, rest, ended := parseBlocks(input)
		if !bytes.Equal(got.Bytes(), want) || source.Len() != len(rest) || (err == nil) != ended {
			t.Errorf("got %q, %v, %d bytes left; want %q, ended %v, %d left", &got, err, source.Len(), want, ended, len(rest))
		}
	})
}

// A tornConn times out once, in the middle of a write.
type tornConn struct {
	net.Conn
	at, written int
	torn        bool
}

func (c *tornConn) Write(p []byte) (int, error) {
	if !c.torn && c.written+len(p) > c.at {
		n := c.at - c.written
		c.written = c.at
		c.torn = true
		return n, os.ErrDeadlineExceeded
	}
	c.written += len(p)
	return len(p), nil
}

func (*tornConn) SetDeadline(time.Time) error      { return nil }
func (*tornConn) SetWriteDeadline(time.Time) error { return nil }

func TestNothingFollowsATornWrite(t *testing.T) {
	a := start(t, 1, newRoster())
	const whole = 3*blockHeader + len("onetwo")
	for at := range whole + 1 {
		c := &tornConn{at: at}
		f := a.newFramedConn(c, func(*framedConn) {})
		io.WriteString(f, "one")
		io.WriteString(f, "two")
		f.CloseWrite()
		f.Close()
		if c.written != at || f.sentEnd != (at == whole) {
			t.Errorf("torn at byte %d: wrote %d bytes, reusable %v", at, c.written, f.sentEnd)
		}
	}
}

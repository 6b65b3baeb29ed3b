package membership

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"

	"github.com/covey-mail/covey"
)

// memberlist puts a plaintext header before its ciphertext. A packet is:
//
//	0   1  244: a label follows
//	1   1  length of the label
//	2      the label: the cluster ID in hexadecimal
//	       encryption version, 1 byte (1); nonce, 12 bytes; ciphertext; tag, 16 bytes
//
// A stream starts with the same label, which only the dialing side sends, followed by:
//
//	0   1  10: encrypted
//	1   4  length of the rest, big endian
//	5      as in a packet, from the encryption version on
//
// The header is checked first because memberlist panics on bad padding in encryption version 0, and
// on a stream with empty plaintext.
const (
	labelMark      = 244
	streamMark     = 10
	cipher         = 1
	cipherOverhead = 1 + 12 + 16 // bytes added by encryption
	streamHead     = 1 + 4 + 1   // streamMark, length, encryption version
	maxState       = 4 << 20     // bytes per stream; 65,536 leaders and 1,024 members take 2 MiB
)

// A frame is the label prefix of all gossip in one cluster.
type frame []byte

func newFrame(label string) frame {
	return append(frame{labelMark, byte(len(label))}, label...)
}

// checkPacket returns the reason for rejecting a packet, or "" if its header is valid.
func (f frame) checkPacket(b []byte) (reason string) {
	rest, ok := bytes.CutPrefix(b, f)
	switch {
	case !ok:
		return rejectedLabel
	case len(rest) <= cipherOverhead || rest[0] != cipher:
		return rejectedForm
	}
	return ""
}

// inbound and reply return the header check for an accepted stream and for the reply on a dialed
// stream, respectively.
func (f frame) inbound() *head { return &head{frame: f} }
func (f frame) reply() *head   { return &head{} }

// A head describes the expected header of a stream.
type head struct{ frame frame }

func (h *head) size() int { return len(h.frame) + streamHead }

// check returns the reason for rejecting a stream that starts with the h.size bytes in b, or "" if
// they are valid.
func (h *head) check(b []byte) (reason string) {
	rest, ok := bytes.CutPrefix(b, h.frame)
	if !ok {
		return rejectedLabel
	}
	n := binary.BigEndian.Uint32(rest[1:])
	if rest[0] != streamMark || n <= cipherOverhead || n > maxState || rest[5] != cipher {
		return rejectedForm
	}
	return ""
}

// A stream is a connection that returns no data until its header has been validated. Only one
// goroutine may read from it.
type stream struct {
	net.Conn
	head   *head // nil once checked
	reject func(reason string)
	rest   []byte // header bytes not yet returned by Read
	err    error  // set if the header was invalid
	once   sync.Once
	closed func() // called once, by Close
}

func newStream(c net.Conn, h *head, reject func(string)) *stream {
	return &stream{Conn: c, head: h, reject: reject, closed: func() {}}
}

func (s *stream) Read(b []byte) (int, error) {
	if s.head != nil {
		s.err = s.readHead(s.head)
		s.head = nil
	}
	if s.err != nil {
		return 0, s.err
	}
	if len(s.rest) > 0 {
		n := copy(b, s.rest)
		s.rest = s.rest[n:]
		return n, nil
	}
	return s.Conn.Read(b)
}

func (s *stream) readHead(h *head) error {
	b := make([]byte, h.size())
	n, err := io.ReadFull(s.Conn, b)
	if err != nil {
		if n > 0 {
			s.reject(rejectedForm)
		}
		return err
	}
	if reason := h.check(b); reason != "" {
		s.reject(reason)
		return errRejected
	}
	s.rest = b
	return nil
}

// errRejected is returned to memberlist for a stream that has already been rejected, counted and
// logged.
var errRejected = covey.Errorf(covey.Invalid, "gossip stream rejected")

func (s *stream) Close() error {
	err := s.Conn.Close()
	s.once.Do(s.closed)
	return err
}

package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/wire"
)

// MaxPayload is the maximum size of a post, request or reply, in bytes.
const MaxPayload = 16 << 20

// MaxHeader is the maximum size of a stream's header, in bytes.
const MaxHeader = 64 << 10

const (
	headerSize   = 20
	maxService   = 64
	maxHello     = MaxHeader + 1<<10
	maxJoin      = 1 << 20 // size of a join request
	maxErrorText = 1 << 10
)

// A frameType is the type byte of a frame.
type frameType uint8

const (
	framePost frameType = 1 + iota
	frameCall
	frameReply
	frameError
	framePing
	framePong
	frameHello
	frameBye
	lastFrameType = frameBye
)

// Codes of a bye frame: why the node that accepted a link wants no more calls on it.
const (
	byeStopping uint8 = iota
	byeRenewed
)

// A header is the fixed part of a frame. See the package comment.
type header struct {
	size   uint32
	typ    frameType
	code   uint8
	id     uint64
	millis uint32
}

func (h header) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, h.size)
	b = append(b, byte(h.typ), h.code, 0, 0)
	b = binary.LittleEndian.AppendUint64(b, h.id)
	return binary.LittleEndian.AppendUint32(b, h.millis)
}

func parseHeader(b *[headerSize]byte) header {
	return header{
		size:   binary.LittleEndian.Uint32(b[0:]),
		typ:    frameType(b[4]),
		code:   b[5],
		id:     binary.LittleEndian.Uint64(b[8:]),
		millis: binary.LittleEndian.Uint32(b[16:]),
	}
}

// timeout returns the caller's remaining timeout, or 0 if it has none.
func (h header) timeout() time.Duration { return time.Duration(h.millis) * time.Millisecond }

// millisUntil converts a deadline to header.millis. It returns at least 1, because 0 means no
// timeout.
func millisUntil(deadline time.Time) uint32 {
	ms := time.Until(deadline).Milliseconds()
	return uint32(min(max(ms, 1), math.MaxUint32))
}

// A frameReader reads frames. It rejects payloads longer than its max field.
type frameReader struct {
	r   io.Reader
	max uint32
	buf [headerSize]byte
}

// next returns the next frame. The payload is newly allocated, or nil if empty. The error is io.EOF
// only between frames.
func (f *frameReader) next() (header, []byte, error) {
	if _, err := io.ReadFull(f.r, f.buf[:]); err != nil {
		return header{}, nil, err
	}
	h := parseHeader(&f.buf)
	switch {
	case h.typ == 0 || h.typ > lastFrameType:
		return header{}, nil, covey.Errorf(covey.Corrupt, "frame of unknown type %d", h.typ)
	case f.buf[6] != 0 || f.buf[7] != 0:
		return header{}, nil, covey.Errorf(covey.Corrupt, "frame with reserved bytes %d, %d", f.buf[6], f.buf[7])
	case h.size > f.max:
		return header{}, nil, covey.Errorf(covey.TooBig, "frame of %d bytes, at most %d are allowed", h.size, f.max)
	case h.size == 0:
		return h, nil, nil
	}
	payload := make([]byte, h.size)
	if _, err := io.ReadFull(f.r, payload); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return header{}, nil, err
	}
	return h, payload, nil
}

// writeFrame writes one frame to a connection that has no sender running.
func writeFrame(w io.Writer, h header, payload []byte) error {
	h.size = uint32(len(payload))
	b := h.append(make([]byte, 0, headerSize+len(payload)))
	_, err := w.Write(append(b, payload...))
	return err
}

// A class is the purpose of a connection.
type class uint8

const (
	control class = 1 + iota
	bulk
	stream
	join
)

// String returns the name used in logs and metrics.
func (c class) String() string {
	switch c {
	case control:
		return "control"
	case bulk:
		return "bulk"
	case stream:
		return "stream"
	case join:
		return "join"
	}
	return fmt.Sprintf("class %d", uint8(c))
}

// A hello is the first frame of a connection.
type hello struct {
	class    class
	reusable bool   // streams only: the data is sent in blocks, and another hello may follow it
	service  string // streams only
	header   []byte // streams only
}

// codeReusable takes the place of the class in the hello of a reusable stream.
const codeReusable = 5

func (h hello) write(w io.Writer) error {
	var payload []byte
	if h.class == stream {
		payload = wire.AppendBytes(payload, h.service)
		payload = wire.AppendBytes(payload, h.header)
	}
	code := uint8(h.class)
	if h.reusable {
		code = codeReusable
	}
	return writeFrame(w, header{typ: frameHello, code: code}, payload)
}

// readHello reads exactly the bytes that hello.write wrote.
func readHello(r io.Reader) (hello, error) {
	h, payload, err := (&frameReader{r: r, max: maxHello}).next()
	if err != nil {
		return hello{}, err
	}
	if h.typ != frameHello {
		return hello{}, covey.Errorf(covey.Corrupt, "first frame is of type %d, want a hello", h.typ)
	}
	return parseHello(h.code, payload)
}

func parseHello(code uint8, payload []byte) (hello, error) {
	h := hello{class: class(code)}
	switch h.class {
	case control, bulk, join:
		if len(payload) > 0 {
			return hello{}, covey.Errorf(covey.Corrupt, "hello for %s with %d bytes", h.class, len(payload))
		}
		return h, nil
	case stream:
	case codeReusable:
		h = hello{class: stream, reusable: true}
	default:
		return hello{}, covey.Errorf(covey.Invalid, "hello for unknown %s", h.class)
	}
	r := wire.NewReader(payload)
	h.service = r.String()
	h.header = r.Bytes()
	if err := r.End(); err != nil {
		return hello{}, fmt.Errorf("hello: %w", err)
	}
	if len(h.service) > maxService || len(h.header) > MaxHeader {
		return hello{}, covey.Errorf(covey.TooBig, "hello: service of %d, header of %d bytes", len(h.service), len(h.header))
	}
	return h, nil
}

// lastKind is the highest error kind that this version knows.
const lastKind = covey.Loop

// errorFrame returns the header and payload that carry err to the other side.
func errorFrame(id uint64, err error) (header, []byte) {
	text := textclean.Abbreviate(err.Error(), maxErrorText)
	return header{typ: frameError, code: uint8(covey.KindOf(err)), id: id}, []byte(text)
}

// parseError is the inverse of errorFrame. An unknown kind from a later version becomes Internal,
// which is treated as temporary.
func parseError(code uint8, text []byte) error {
	kind := covey.Kind(code)
	if kind > lastKind {
		kind = covey.Internal
	}
	if len(text) > maxErrorText+len("…") {
		text = text[:maxErrorText]
	}
	return &covey.Error{Kind: kind, Err: errors.New(string(text))}
}

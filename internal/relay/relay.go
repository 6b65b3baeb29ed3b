// Package relay proxies an authenticated session from the node that the client connected to (the
// front end) to the leader node of the user's shard.
//
// The front end opens a stream to the leader node with a Login as its header. The leader node
// responds with one short frame, using Accept or Reject. After Accept, the stream carries the
// client's session without the client's TLS, which the front end terminates.
package relay

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/wire"
)

// A Login describes an authenticated client to the leader node.
type Login struct {
	Account   covey.AccountID
	Shard     covey.ShardID
	Address   covey.Address // the account's address
	Quota     int64         // bytes; 0 for no quota
	Remote    string        // the client's address, for the log
	Session   string        // the session ID, for the log
	TLS       bool          // TLS is in use between the client and the front end
	Mechanism string        // the authentication mechanism
	Leftover  []byte        // input that the client has already pipelined
	Delegate  *Delegate     // nil unless the account is a shared mailbox that another user has opened
}

// A Delegate describes the user of a shared mailbox.
type Delegate struct {
	Account  covey.AccountID
	Address  covey.Address
	ReadOnly bool
	AsOf     uint64 // the directory's log index at which the access was checked
}

// MaxLogin is the maximum size of an encoded Login, in bytes.
const MaxLogin = 32 << 10

// A Login with a Delegate has its own version, so that a node that would not enforce the delegate's
// rights rejects it.
const (
	loginVersion          = 1
	delegatedLoginVersion = 2
)

// Encode returns the wire encoding.
func (l Login) Encode() []byte {
	b := wire.AppendUint([]byte{loginVersion}, uint64(l.Account))
	b = wire.AppendUint(b, uint64(l.Shard))
	b = wire.AppendBytes(wire.AppendBytes(b, l.Address.Local), l.Address.Domain)
	b = wire.AppendInt(b, l.Quota)
	b = wire.AppendBytes(wire.AppendBytes(b, l.Remote), l.Session)
	b = wire.AppendBytes(wire.AppendBool(b, l.TLS), l.Mechanism)
	b = wire.AppendBytes(b, l.Leftover)
	if d := l.Delegate; d != nil {
		b[0] = delegatedLoginVersion
		b = wire.AppendBytes(wire.AppendBytes(wire.AppendUint(b, uint64(d.Account)), d.Address.Local), d.Address.Domain)
		b = wire.AppendUint(wire.AppendBool(b, d.ReadOnly), d.AsOf)
	}
	return b
}

// Decode is the inverse of Encode. It returns covey.Corrupt for malformed input. The Login aliases
// b.
func Decode(b []byte) (Login, error) {
	if len(b) > MaxLogin {
		return Login{}, covey.Errorf(covey.Corrupt, "login of %d bytes", len(b))
	}
	r := wire.NewReader(b)
	version := r.Byte()
	if version != loginVersion && version != delegatedLoginVersion {
		r.Fail("unknown login version")
	}
	l := Login{Account: covey.AccountID(r.Uint())}
	shard := r.Uint()
	if l.Shard = covey.ShardID(shard); uint64(l.Shard) != shard {
		r.Fail("shard")
	}
	l.Address = covey.Address{Local: r.String(), Domain: r.String()}
	l.Quota = r.Int()
	l.Remote, l.Session = r.String(), r.String()
	l.TLS, l.Mechanism = r.Bool(), r.String()
	l.Leftover = r.Bytes()
	if version == delegatedLoginVersion {
		l.Delegate = &Delegate{covey.AccountID(r.Uint()), covey.Address{Local: r.String(), Domain: r.String()}, r.Bool(), r.Uint()}
	}
	return l, r.End()
}

// A Router finds the node that runs an account's sessions.
type Router interface {
	// Home connects to the account's leader node, and returns the stream once that node has
	// accepted l. It returns nil if this node is the leader node. If the session is rejected, the
	// error has the Kind of the rejection; if no leader is reachable, it is covey.Unavailable.
	Home(ctx context.Context, service string, l Login) (net.Conn, error)
}

// maxReason limits the text of a rejection.
const maxReason = 512

// responseTimeout is the timeout for writing the response, and the default for reading it.
const responseTimeout = 10 * time.Second

// Accept tells the front end that the session has started.
func Accept(c net.Conn) error { return send(c, []byte{0, 0, 0}) }

// Reject sends the front end the reason why the session cannot start, and closes the stream.
func Reject(c net.Conn, cause error) error {
	text := cause.Error()
	text = text[:min(len(text), maxReason)]
	b := []byte{byte(covey.KindOf(cause)) + 1}
	b = append(binary.LittleEndian.AppendUint16(b, uint16(len(text))), text...)
	return errors.Join(send(c, b), c.Close())
}

func send(c net.Conn, b []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(responseTimeout)); err != nil {
		return err
	}
	if _, err := c.Write(b); err != nil {
		return fmt.Errorf("start relayed session: %w", err)
	}
	return c.SetWriteDeadline(time.Time{})
}

// Open starts a session on a stream that dial opens with the given header. Errors are as for Await.
// After an error, none of the client's commands has run, so Open may be retried: pipelined input is
// sent only once the leader node has accepted the session.
func Open(ctx context.Context, l Login, dial func(header []byte) (net.Conn, error)) (net.Conn, error) {
	pipelined := l.Leftover
	l.Leftover = nil
	c, err := dial(l.Encode())
	if err != nil {
		return nil, err
	}
	if err := Await(ctx, c); err != nil {
		return nil, err
	}
	if len(pipelined) > 0 && send(c, pipelined) != nil {
		_ = c.Close() // some commands may have run, so the Relay reports a lost session
	}
	return c, nil
}

// Await reads the leader node's response. On failure it closes c. The error has the Kind of the
// rejection, or is covey.Unavailable if there was no response.
func Await(ctx context.Context, c net.Conn) error {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	err := await(ctx, c)
	if !stop() {
		err = covey.Errorf(covey.Unavailable, "the leader node did not respond: %w", ctx.Err())
	}
	if err != nil {
		_ = c.Close()
	}
	return err
}

func await(ctx context.Context, c net.Conn) error {
	// Opening a large POP3 maildrop takes long, and a second attempt would only find it locked.
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(responseTimeout)
	}
	if err := c.SetReadDeadline(deadline); err != nil {
		return covey.Errorf(covey.Unavailable, "leader node: %w", err)
	}
	var head [3]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return covey.Errorf(covey.Unavailable, "the leader node did not respond: %w", err)
	}
	n := binary.LittleEndian.Uint16(head[1:])
	if head[0] == 0 && n == 0 {
		return c.SetReadDeadline(time.Time{})
	}
	if head[0] == 0 || n > maxReason {
		return covey.Errorf(covey.Unavailable, "malformed response from the leader node")
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(c, text); err != nil {
		return covey.Errorf(covey.Unavailable, "the leader node did not respond: %w", err)
	}
	_, _ = c.Read(head[:1]) // Reject ends the stream, and reading its end lets the connection be reused
	return covey.Errorf(covey.Kind(head[0]-1), "%s", text)
}

// A Relay copies bytes between a client and its leader node.
type Relay struct {
	client, leader net.Conn
	farewell       string // final line to send if the leader node could not send one
	stopping       sync.Once
}

// New returns a Relay that is not running yet. The farewell is a final line, such as an IMAP BYE.
// It is sent to the client if the leader node fails or this node stops, unless the leader node has
// sent its own.
func New(client, leader net.Conn, farewell string) *Relay {
	return &Relay{client: client, leader: leader, farewell: farewell}
}

// A closeWriter supports half-close, as *tls.Conn and *net.TCPConn do.
type closeWriter interface{ CloseWrite() error }

// Stop ends the session after the current command has been answered, by sending EOF to the leader
// node. It does not wait.
func (r *Relay) Stop() {
	r.stopping.Do(func() {
		_ = r.client.SetReadDeadline(time.Unix(1, 0)) // wakes Run's reader, which half-closes the stream
	})
}

// Dismiss is like Stop, but replaces the final line that is sent to the client.
func (r *Relay) Dismiss(farewell string) {
	r.stopping.Do(func() {
		r.farewell = farewell
		_ = r.client.SetReadDeadline(time.Unix(1, 0)) // as in Stop
	})
}

// Abort ends the session immediately. It does not wait.
func (r *Relay) Abort() {
	_ = r.client.Close()
	_ = r.leader.Close()
}

// Run copies bytes until either side ends, closes both connections, and returns the number of bytes
// sent to the client.
func (r *Relay) Run() int64 {
	up := make(chan error, 1)
	go func() { // returns when either connection ends or Stop is called
		_, err := copyPooled(r.leader, r.client)
		if cw, ok := r.leader.(closeWriter); ok {
			_ = cw.CloseWrite() // the leader node still answers what it has read
		} else {
			_ = r.leader.Close()
		}
		up <- err
	}()
	out := lineTracker{Conn: r.client}
	_, err := copyPooled(&out, r.leader)
	if r.stopped() || err != nil { // call stopped before reading r.farewell, which Dismiss may be changing
		out.writeFarewell(r.farewell)
	}
	_ = r.leader.Close()
	_ = r.client.SetReadDeadline(time.Unix(1, 0)) // as in Stop
	<-up
	serve.Linger(r.client)
	_ = r.client.Close()
	return out.n
}

// A copyBuffer holds one TLS record, the most that a read from the other node returns.
type copyBuffer [16 << 10]byte

var copyBuffers = sync.Pool{New: func() any { return new(copyBuffer) }}

// copyPooled is like io.Copy, but reuses its buffer. Most sessions are too short to pay for a new one.
func copyPooled(dst io.Writer, src io.Reader) (int64, error) {
	buf := copyBuffers.Get().(*copyBuffer)
	defer copyBuffers.Put(buf)
	return io.CopyBuffer(dst, src, buf[:])
}

// stopped reports whether Stop or Dismiss was called. After it, they have no effect.
func (r *Relay) stopped() bool {
	stopped := true
	r.stopping.Do(func() { stopped = false })
	return stopped
}

// A lineTracker is a connection that remembers the start of the last line written to it, and
// whether that line is complete.
type lineTracker struct {
	net.Conn
	n        int64
	line     []byte // at most lineStart bytes
	complete bool   // the line is complete
}

// lineStart is how many bytes of a line are kept: enough for an IMAP tag and compressSuffix.
const lineStart = 160

// CompressionActive is the text of the IMAP OK response after which the leader node compresses its
// output (RFC 4978). A Relay detects compression by this text, even if the leader node runs another
// release, so the text must not change.
const CompressionActive = "DEFLATE active"

const compressSuffix = " OK " + CompressionActive + "\r" // ends the last uncompressed line

func (t *lineTracker) Write(p []byte) (int, error) {
	n, err := t.Conn.Write(p)
	t.n += int64(n)
	t.track(p[:n])
	return n, err
}

func (t *lineTracker) track(p []byte) {
	if len(p) == 0 {
		return
	}
	last := bytes.TrimSuffix(p, []byte("\n"))
	if i := bytes.LastIndexByte(last, '\n'); i >= 0 {
		last, t.line = last[i+1:], t.line[:0]
	} else if t.complete {
		t.line = t.line[:0]
	}
	t.line = append(t.line, last[:min(len(last), lineStart-len(t.line))]...)
	t.complete = p[len(p)-1] == '\n'
}

// writeFarewell writes the final line. It writes nothing in the middle of another line or of a
// compressed stream, or if the leader node's last line began with the same two words.
func (t *lineTracker) writeFarewell(line string) {
	if t.n > 0 && !t.complete || bytes.HasSuffix(t.line, []byte(compressSuffix)) {
		return
	}
	first, rest, _ := strings.Cut(line, " ")
	second, _, _ := strings.Cut(rest, " ")
	if bytes.HasPrefix(t.line, []byte(first+" "+second+" ")) {
		return // the leader node already sent its own final line
	}
	_ = t.SetWriteDeadline(time.Now().Add(responseTimeout))
	_, _ = io.WriteString(t.Conn, line) // the client may be gone
}

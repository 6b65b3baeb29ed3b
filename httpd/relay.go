package httpd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
)

// A relay is one connection between two nodes that carries all of their event streams. The node
// that serves the clients subscribes to accounts, and the leader node sends their events. The
// connection starts as an HTTP upgrade request for relayPath. After that, both sides send lines of
// at most maxRelayLine bytes, including the newline:
//
//	+7 1 198.51.100.7 <token>   start stream 7; 1 or 0 for TLS, then the client's address or "-"
//	+8 1 - <token> 42           the same, for the shared mailbox with account ID 42
//	*9 42                       start stream 9, of the unread count of account 42; since directory.LevelPeople
//	u9 17                       the count for stream 9
//	-7                          end stream 7
//	n7                          an event for stream 7, here eventChanged
//	o7                          the session has ended; ends the stream
//	e7                          not the leader, or too many streams; ends the stream
//
// Stream IDs are never reused on a connection.
const (
	relayPath         = "/trunk"
	relayProtocol     = "covey-trunk"
	maxRelayLine      = 200
	relayDialTimeout  = 5 * time.Second
	relayWriteTimeout = 10 * time.Second

	relayIdleTimeout = 3 * heartbeatInterval // a stream without events for this long is resubscribed

	eventNotLeader event = 'e'
	eventUnread    event = 'u'
)

// A relayLine is one line of the relay protocol: an event, or the start or end of a stream.
type relayLine struct {
	kind       event
	id         uint64
	subscriber subscriber // only for relayBegin
	number     uint64     // the account for relayCount, and the count for eventUnread
}

const (
	relayBegin event = '+'
	relayCount event = '*'
	relayEnd   event = '-'
)

// String returns the encoded line, including the newline.
func (l relayLine) String() string {
	text := string(rune(l.kind)) + strconv.FormatUint(l.id, 10)
	if l.kind == relayBegin {
		remote, secure := "-", "0"
		if l.subscriber.client.Remote.IsValid() {
			remote = l.subscriber.client.Remote.WithZone("").String()
		}
		if l.subscriber.client.TLS {
			secure = "1"
		}
		text += " " + secure + " " + remote + " " + l.subscriber.token.String()
		if l.subscriber.mailbox != 0 {
			text += " " + strconv.FormatUint(uint64(l.subscriber.mailbox), 10)
		}
	}
	if l.hasNumber() {
		text += " " + strconv.FormatUint(l.number, 10)
	}
	return text + "\n"
}

func (l relayLine) hasNumber() bool { return l.kind == relayCount || l.kind == eventUnread }

func parseRelayLine(s string) (l relayLine, err error) {
	f := strings.Split(s, " ")
	if len(f[0]) < 2 {
		return l, covey.Errorf(covey.Invalid, "relay line is too short")
	}
	l.kind = event(f[0][0])
	if l.id, err = strconv.ParseUint(f[0][1:], 10, 64); err != nil {
		return l, covey.Errorf(covey.Invalid, "invalid stream ID: %w", err)
	}
	if l.hasNumber() && len(f) == 2 {
		if l.number, err = strconv.ParseUint(f[1], 10, 64); err != nil {
			err = covey.Errorf(covey.Invalid, "invalid number: %w", err)
		}
		return l, err
	}
	if l.kind != relayBegin {
		if len(f) != 1 || !strings.ContainsRune("-nboe", rune(l.kind)) {
			err = covey.Errorf(covey.Invalid, "unknown relay line")
		}
		return l, err
	}
	if len(f) != 4 && len(f) != 5 {
		return l, covey.Errorf(covey.Invalid, "subscription has %d fields, want 4 or 5", len(f))
	}
	if len(f) == 5 {
		id, err := strconv.ParseUint(f[4], 10, 64)
		if err != nil || id == 0 {
			return l, covey.Errorf(covey.Invalid, "invalid shared mailbox")
		}
		l.subscriber.mailbox = covey.AccountID(id)
	}
	l.subscriber.client.TLS = f[1] == "1"
	if f[2] != "-" {
		if l.subscriber.client.Remote, err = netip.ParseAddr(f[2]); err != nil {
			return l, covey.Errorf(covey.Invalid, "invalid client address: %w", err)
		}
	}
	ok := false
	if l.subscriber.token, ok = parseToken(f[3]); !ok {
		return l, covey.Errorf(covey.Invalid, "invalid session token")
	}
	return l, nil
}

// relayScanner returns a scanner for the lines from the other node.
func relayScanner(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, maxRelayLine), maxRelayLine)
	return lines
}

// A relayWriter writes lines to a relay. It is safe for concurrent use.
type relayWriter struct {
	mu   sync.Mutex // serializes writes
	conn net.Conn
}

// send writes a line. On error it closes the connection.
func (w *relayWriter) send(l relayLine) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.conn.SetWriteDeadline(time.Now().Add(relayWriteTimeout))
	if err == nil {
		_, err = io.WriteString(w.conn, l.String())
	}
	if err != nil {
		_ = w.conn.Close() // the write error is the one to report
	}
	return err
}

// A relayPool holds this node's relays to leader nodes. A relay stays open until it fails or ctx is
// done.
type relayPool struct {
	ctx     context.Context
	nodes   Nodes
	readers sync.WaitGroup // one goroutine per relay

	mu     sync.Mutex // guards the following fields
	open   map[covey.NodeID]*relay
	closed bool
}

// A relay is the subscribing node's end of the connection. Wait on its ready channel before use.
type relay struct {
	ready chan struct{}
	err   error // the dial error, if any
	out   relayWriter

	mu     sync.Mutex // guards the following fields
	lastID uint64
	subs   map[uint64]*relayStream // nil after the connection has failed
}

// A relayStream receives the events of one stream and buffers at most one. When the stream ends,
// err is set and the channel is closed.
type relayStream struct {
	events chan event
	unread atomic.Uint32 // the latest count; eventChanged announces it
	err    error
}

// errRelayBroken means that the connection was lost. The other node may be down.
var errRelayBroken = covey.Errorf(covey.Unavailable, "lost the connection to the leader node")

// get returns the relay to a node, connecting first if necessary.
func (t *relayPool) get(ctx context.Context, node covey.NodeID) (*relay, error) {
	t.mu.Lock()
	r := t.open[node]
	if t.closed {
		t.mu.Unlock()
		return nil, errRelayBroken
	}
	if r == nil {
		r = &relay{ready: make(chan struct{}), subs: make(map[uint64]*relayStream)}
		t.open[node] = r
		t.readers.Go(func() {
			r.run(t.ctx, func(ctx context.Context) (net.Conn, error) { return t.nodes.Dial(ctx, node) })
			t.mu.Lock()
			defer t.mu.Unlock()
			delete(t.open, node)
		})
	}
	t.mu.Unlock()
	select {
	case <-r.ready:
		return r, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// wait waits for all relays to close. The pool's context must be done.
func (t *relayPool) wait() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.readers.Wait()
}

// run connects and then dispatches events until the connection fails or ctx is done.
func (t *relay) run(ctx context.Context, dial func(context.Context) (net.Conn, error)) {
	in, err := t.dial(ctx, dial)
	t.err = err
	close(t.ready)
	if err != nil {
		return
	}
	defer t.out.conn.Close()
	defer context.AfterFunc(ctx, func() { _ = t.out.conn.Close() })() // unblocks the scanner
	for lines := relayScanner(in); lines.Scan(); {
		l, err := parseRelayLine(lines.Text())
		if err != nil {
			break // protocol violation
		}
		t.dispatch(l)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, sub := range t.subs {
		sub.err = errRelayBroken
		close(sub.events)
	}
	t.subs = nil
}

func (t *relay) dial(ctx context.Context, dial func(context.Context) (net.Conn, error)) (io.Reader, error) {
	ctx, cancel := context.WithTimeout(ctx, relayDialTimeout)
	defer cancel()
	conn, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	in := bufio.NewReaderSize(conn, maxRelayLine)
	err = conn.SetDeadline(time.Now().Add(relayDialTimeout))
	if err == nil {
		_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", relayPath, relayProtocol)
	}
	if err == nil {
		var resp *http.Response
		if resp, err = http.ReadResponse(in, nil); err == nil && resp.StatusCode != http.StatusSwitchingProtocols {
			err = covey.Errorf(covey.Unavailable, "node does not support event relays: %s", resp.Status)
		}
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{}) // package peer closes the connection if the node stops responding
	}
	if err != nil {
		_ = conn.Close()
		return nil, covey.Errorf(covey.Unavailable, "open event relay: %w", err)
	}
	t.out.conn = conn
	return in, nil
}

// dispatch delivers an event to its stream.
func (t *relay) dispatch(l relayLine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	sub := t.subs[l.id]
	if sub == nil {
		return // already unsubscribed
	}
	if l.kind == eventUnread {
		sub.unread.Store(uint32(l.number))
		l.kind = eventChanged
	}
	switch l.kind {
	case eventSessionEnded, eventNotLeader:
		sub.err = errNotLeader
		if l.kind == eventSessionEnded {
			sub.err = ErrNoSession
		}
		close(sub.events)
		delete(t.subs, l.id)
	default:
		select {
		case sub.events <- l.kind:
		default: // the buffer is full: eventChanged replaces the buffered event, and others are dropped
			if l.kind == eventChanged {
				select {
				case <-sub.events:
				default:
				}
				sub.events <- l.kind // cannot block: this is the only sender
			}
		}
	}
}

// watch is like Server.watchLocal, for an account whose shard is led by the other node.
func (t *relay) watch(ctx context.Context, client subscriber, send func(event) error) error {
	return t.receive(ctx, relayLine{kind: relayBegin, subscriber: client}, new(relayStream), send)
}

// count is like Server.countLocal, for an account whose shard is led by the other node.
func (t *relay) count(ctx context.Context, id covey.AccountID, send func(uint32) error) error {
	sub := new(relayStream)
	return t.receive(ctx, relayLine{kind: relayCount, number: uint64(id)}, sub, func(event) error { return send(sub.unread.Load()) })
}

// receive starts a stream with the given line, and passes on its events until it ends.
func (t *relay) receive(ctx context.Context, start relayLine, sub *relayStream, send func(event) error) error {
	sub.events = make(chan event, 1)
	t.mu.Lock()
	if t.subs == nil {
		t.mu.Unlock()
		return errRelayBroken
	}
	t.lastID++
	start.id = t.lastID
	t.subs[start.id] = sub
	t.mu.Unlock()
	defer t.unsubscribe(start.id)
	if err := t.out.send(start); err != nil {
		return errRelayBroken
	}
	idle := time.NewTimer(relayIdleTimeout)
	defer idle.Stop()
	for {
		select {
		case e, ok := <-sub.events:
			if !ok {
				return sub.err
			}
			if err := send(e); err != nil {
				return err
			}
			idle.Reset(relayIdleTimeout)
		case <-idle.C:
			return errRelayBroken
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unsubscribe removes a stream and notifies the other node, unless that node ended the stream.
func (t *relay) unsubscribe(id uint64) {
	t.mu.Lock()
	_, active := t.subs[id]
	delete(t.subs, id)
	t.mu.Unlock()
	if active {
		_ = t.out.send(relayLine{kind: relayEnd, id: id}) // run detects a broken connection
	}
}

// A relayServer is the leader node's end of a relay connection.
type relayServer struct {
	s        *Server
	out      relayWriter
	watchers sync.WaitGroup

	mu      sync.Mutex // guards cancels
	cancels map[uint64]context.CancelFunc
}

// serveRelay upgrades the connection and serves it until it closes.
func (s *Server) serveRelay(w http.ResponseWriter) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, "cannot upgrade the connection", http.StatusBadRequest)
		return
	}
	defer conn.Close()
	defer context.AfterFunc(s.streamCtx, func() { _ = conn.Close() })()
	b := &relayServer{s: s, out: relayWriter{conn: conn}, cancels: make(map[uint64]context.CancelFunc)}
	err = conn.SetDeadline(time.Time{})
	if err == nil {
		_, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+relayProtocol+"\r\n\r\n")
	}
	ctx, cancel := context.WithCancel(s.streamCtx)
	defer b.watchers.Wait()
	defer cancel()
	for lines := relayScanner(rw); err == nil && lines.Scan(); {
		var l relayLine
		if l, err = parseRelayLine(lines.Text()); err == nil && !b.handle(ctx, l) {
			err = b.out.send(relayLine{kind: eventNotLeader, id: l.id}) // otherwise the subscriber would wait until its timeout
		}
	}
	if err != nil {
		s.log.Debug("event relay closed", "err", err)
	}
}

// maxRelayStreams limits the streams on one relay. It leaves room for the other node's unread
// counters, and for streams that are still ending when their replacements begin.
const maxRelayStreams = 2*maxStreams + maxUnreadCounters

// handle starts or ends a stream. It returns false if a new stream would exceed the limit.
func (b *relayServer) handle(ctx context.Context, l relayLine) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.kind == relayEnd && b.cancels[l.id] != nil {
		b.cancels[l.id]()
	}
	if l.kind != relayBegin && l.kind != relayCount || b.cancels[l.id] != nil {
		return true
	}
	if len(b.cancels) >= maxRelayStreams {
		return false
	}
	ctx, b.cancels[l.id] = context.WithCancel(ctx)
	b.watchers.Go(func() {
		last := b.watch(ctx, l)
		b.mu.Lock()
		b.cancels[l.id]()
		delete(b.cancels, l.id)
		b.mu.Unlock()
		_ = b.out.send(relayLine{kind: last, id: l.id}) // serveRelay detects a broken connection
	})
	return true
}

// watch sends an account's events, and returns the final event for the stream.
func (b *relayServer) watch(ctx context.Context, l relayLine) event {
	if l.kind == relayCount {
		b.count(ctx, l)
		return eventNotLeader
	}
	a, err := b.s.watchedAccount(ctx, &l.subscriber)
	if err != nil {
		return eventNotLeader // this node's directory may be behind, so the subscribing node decides
	}
	err = b.s.watchLocal(ctx, a, l.subscriber, func(e event) error { return b.out.send(relayLine{kind: e, id: l.id}) })
	if errors.Is(err, ErrNoSession) {
		return eventSessionEnded
	}
	return eventNotLeader
}

// count sends an account's unread counts for as long as it can. The other node has checked access.
func (b *relayServer) count(ctx context.Context, l relayLine) {
	a, err := b.s.cfg.Directory.ByID(ctx, covey.AccountID(l.number))
	if err == nil {
		err = b.s.countLocal(ctx, a, func(n uint32) error { return b.out.send(relayLine{kind: eventUnread, id: l.id, number: uint64(n)}) })
	}
	b.s.log.Debug("stopped relaying an unread count", "account", l.number, "err", err)
}

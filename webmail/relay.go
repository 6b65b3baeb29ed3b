package webmail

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
	"time"

	"github.com/covey-mail/covey"
)

// A trunk is one connection between two nodes for all their streams: the node that browsers talk
// to says which accounts it wants to hear of, and the node that has their mail tells. It begins as
// a request for relayPath. Then there are lines of text, each at most maxRelayLine octets with its end.
//
//	+7 1 198.51.100.7 <ticket>   stream 7 begins; 1: its browser came over TLS, else 0; - for no address
//	-7                           it ends
//	n7                           news of it, or another event
//	e7                           the mail is elsewhere, or there are too many streams; like o7, the session is over, this ends it
//
// A number stands for one stream only, however long the trunk lasts.
const (
	relayPath         = "/trunk"
	relayProtocol     = "covey-trunk"
	maxRelayLine      = 200
	relayDialTimeout  = 5 * time.Second // to open one
	relayWriteTimeout = 10 * time.Second

	relayIdleTimeout = 3 * heartbeatInterval // of a stream, before it is begun again

	eventNotLeader event = 'e'
)

// A relayLine is one line of a trunk. What it says is an event, or how a stream begins or ends.
type relayLine struct {
	kind       event
	id         uint64
	subscriber subscriber // where a stream begins
}

const (
	relayBegin event = '+'
	relayEnd   event = '-'
)

// String returns the line with its end.
func (l relayLine) String() string {
	text := string(rune(l.kind)) + strconv.FormatUint(l.id, 10)
	if l.kind == relayBegin {
		remote, secure := "-", "0"
		if l.subscriber.client.remote.IsValid() {
			remote = l.subscriber.client.remote.WithZone("").String()
		}
		if l.subscriber.client.tls {
			secure = "1"
		}
		text += " " + secure + " " + remote + " " + l.subscriber.token.String()
	}
	return text + "\n"
}

func parseRelayLine(s string) (l relayLine, err error) {
	f := strings.Split(s, " ")
	if len(f[0]) < 2 {
		return l, covey.Errorf(covey.Invalid, "short line")
	}
	l.kind = event(f[0][0])
	if l.id, err = strconv.ParseUint(f[0][1:], 10, 64); err != nil {
		return l, covey.Errorf(covey.Invalid, "number of a stream: %w", err)
	}
	if l.kind != relayBegin {
		if len(f) != 1 || !strings.ContainsRune("-nboe", rune(l.kind)) {
			err = covey.Errorf(covey.Invalid, "unknown line")
		}
		return l, err
	}
	if len(f) != 4 {
		return l, covey.Errorf(covey.Invalid, "%d words begin a stream", len(f))
	}
	l.subscriber.client.tls = f[1] == "1"
	if f[2] != "-" {
		if l.subscriber.client.remote, err = netip.ParseAddr(f[2]); err != nil {
			return l, covey.Errorf(covey.Invalid, "address of a browser: %w", err)
		}
	}
	ok := false
	if l.subscriber.token, ok = parseToken(f[3]); !ok {
		return l, covey.Errorf(covey.Invalid, "ticket of a browser")
	}
	return l, nil
}

// relayScanner returns a scanner for what the other end of a trunk says.
func relayScanner(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, maxRelayLine), maxRelayLine)
	return lines
}

// A relayWriter writes lines, for several goroutines.
type relayWriter struct {
	mu   sync.Mutex // held while a line is written
	conn net.Conn
}

// send writes a line. After an error the connection is closed.
func (w *relayWriter) send(l relayLine) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.conn.SetWriteDeadline(time.Now().Add(relayWriteTimeout))
	if err == nil {
		_, err = io.WriteString(w.conn, l.String())
	}
	if err != nil {
		_ = w.conn.Close() // it has an error already
	}
	return err
}

// relayPool are this node's trunks to others that have the mail of its browsers. They last until a
// context ends.
type relayPool struct {
	ctx     context.Context
	nodes   Nodes
	readers sync.WaitGroup // of what comes over them

	mu     sync.Mutex // guards the following fields
	open   map[covey.NodeID]*relay
	closed bool
}

// A relay is this node's end of one. It is used from the moment when ready is closed.
type relay struct {
	ready chan struct{}
	err   error // why it could not be opened
	out   relayWriter

	mu     sync.Mutex // guards the following fields
	lastID uint64
	subs   map[uint64]*relayStream // nil: the trunk is broken
}

// A relayStream takes the events of one stream, the latest if a page is slow. The channel is closed
// when they end, for the reason err.
type relayStream struct {
	events chan event
	err    error
}

// errRelayBroken says that a trunk is broken: its node may be dead.
var errRelayBroken = covey.Errorf(covey.Unavailable, "the connection to the other node is broken")

// get returns the trunk to a node, and opens it if there is none.
func (t *relayPool) get(ctx context.Context, node covey.NodeID) (*relay, error) {
	t.mu.Lock()
	one := t.open[node]
	if t.closed {
		t.mu.Unlock()
		return nil, errRelayBroken
	}
	if one == nil {
		one = &relay{ready: make(chan struct{}), subs: make(map[uint64]*relayStream)}
		t.open[node] = one
		t.readers.Go(func() {
			one.run(t.ctx, func(ctx context.Context) (net.Conn, error) { return t.nodes.Dial(ctx, node) })
			t.mu.Lock()
			defer t.mu.Unlock()
			delete(t.open, node)
		})
	}
	t.mu.Unlock()
	select {
	case <-one.ready:
		return one, one.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// wait waits for the end of all trunks, when the context has ended.
func (t *relayPool) wait() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.readers.Wait()
}

// run opens the trunk and passes on what comes, until it breaks or ctx ends.
func (t *relay) run(ctx context.Context, dial func(context.Context) (net.Conn, error)) {
	in, err := t.dial(ctx, dial)
	t.err = err
	close(t.ready)
	if err != nil {
		return
	}
	defer t.out.conn.Close()
	defer context.AfterFunc(ctx, func() { _ = t.out.conn.Close() })() // the reader sees it
	for lines := relayScanner(in); lines.Scan(); {
		l, err := parseRelayLine(lines.Text())
		if err != nil {
			break // not of this protocol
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
			err = covey.Errorf(covey.Unavailable, "the other node has no trunks: %s", resp.Status)
		}
	}
	if err == nil {
		err = conn.SetDeadline(time.Time{}) // package peer ends the connection when the node falls silent
	}
	if err != nil {
		_ = conn.Close()
		return nil, covey.Errorf(covey.Unavailable, "open a trunk: %w", err)
	}
	t.out.conn = conn
	return in, nil
}

// dispatch gives an event to its stream.
func (t *relay) dispatch(l relayLine) {
	t.mu.Lock()
	defer t.mu.Unlock()
	sub := t.subs[l.id]
	if sub == nil {
		return // it has ended here
	}
	switch l.kind {
	case eventSessionEnded, eventNotLeader:
		sub.err = errNotLeader
		if l.kind == eventSessionEnded {
			sub.err = errSessionEnded
		}
		close(sub.events)
		delete(t.subs, l.id)
	default:
		select {
		case sub.events <- l.kind:
		default: // one waits
			if l.kind == eventChanged {
				select {
				case <-sub.events:
				default:
				}
				sub.events <- l.kind // nobody else sends
			}
		}
	}
}

// watch is Server.follow for an account whose mail the other node has.
func (t *relay) watch(ctx context.Context, who subscriber, tell func(event) error) error {
	sub := &relayStream{events: make(chan event, 1)}
	t.mu.Lock()
	if t.subs == nil {
		t.mu.Unlock()
		return errRelayBroken
	}
	t.lastID++
	number := t.lastID
	t.subs[number] = sub
	t.mu.Unlock()
	defer t.unsubscribe(number)
	if err := t.out.send(relayLine{relayBegin, number, who}); err != nil {
		return errRelayBroken
	}
	silent := time.NewTimer(relayIdleTimeout)
	defer silent.Stop()
	for {
		select {
		case e, ok := <-sub.events:
			if !ok {
				return sub.err
			}
			if err := tell(e); err != nil {
				return err
			}
			silent.Reset(relayIdleTimeout)
		case <-silent.C:
			return errRelayBroken
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unsubscribe says that a stream has ended here, if the other node does not know.
func (t *relay) unsubscribe(number uint64) {
	t.mu.Lock()
	_, there := t.subs[number]
	delete(t.subs, number)
	t.mu.Unlock()
	if there {
		_ = t.out.send(relayLine{kind: relayEnd, id: number}) // or the trunk is broken
	}
}

// A relayServer is the other end of a trunk, at the node that has the mail.
type relayServer struct {
	s        *Server
	out      relayWriter
	watchers sync.WaitGroup

	mu      sync.Mutex // guards ends
	cancels map[uint64]context.CancelFunc
}

// serveRelay answers a request for a trunk, until that ends.
func (s *Server) serveRelay(w http.ResponseWriter) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, "no trunk here", http.StatusBadRequest)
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
			err = b.out.send(relayLine{kind: eventNotLeader, id: l.id}) // who hears nothing would wait for it
		}
	}
	if err != nil {
		s.log.Debug("trunk ended", "err", err)
	}
}

// handle does what a line says. It reports false for a stream that is one too many.
func (b *relayServer) handle(ctx context.Context, l relayLine) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.kind == relayEnd && b.cancels[l.id] != nil {
		b.cancels[l.id]()
	}
	if l.kind != relayBegin || b.cancels[l.id] != nil {
		return true
	}
	if len(b.cancels) >= maxStreams {
		return false
	}
	ctx, b.cancels[l.id] = context.WithCancel(ctx)
	b.watchers.Go(func() {
		what := b.watch(ctx, l)
		b.mu.Lock()
		b.cancels[l.id]()
		delete(b.cancels, l.id)
		b.mu.Unlock()
		_ = b.out.send(relayLine{kind: what, id: l.id}) // or the trunk is broken
	})
	return true
}

// watch tells of an account, and returns the event that ends it.
func (b *relayServer) watch(ctx context.Context, l relayLine) event {
	a, err := b.s.cfg.Directory.ByID(ctx, l.subscriber.account)
	if err == nil {
		err = b.s.watchLocal(ctx, a, l.subscriber, func(e event) error { return b.out.send(relayLine{kind: e, id: l.id}) })
	}
	if errors.Is(err, errSessionEnded) {
		return eventSessionEnded
	}
	return eventNotLeader
}

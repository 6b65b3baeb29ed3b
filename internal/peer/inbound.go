package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
)

// An inbound is a link that a peer dialed. It carries the peer's requests and our responses.
type inbound struct {
	n        *Net
	p        *peer
	c        *conn
	ctx      context.Context // for calls; canceled when the link ends
	cancel   context.CancelFunc
	once     sync.Once // runs end once
	handlers sync.WaitGroup
	received uint64 // the input as of the last round of the monitor, which owns this field
	sender
}

// serveLink serves a link until it breaks and all its calls have been handled.
func (n *Net) serveLink(c *conn) {
	in := &inbound{n: n, p: n.peer(c.remote.Node), c: c}
	in.sender.init(n.cfg.QueueBytes)
	in.ctx, in.cancel = context.WithCancel(n.ctx)
	if err := c.sock.configureForLink(n.cfg.SilenceTimeout); err != nil {
		in.cancel()
		return
	}
	in.p.markReachable()
	in.p.addInbound(in)
	defer in.p.removeInbound(in)
	// Shutdown or a certificate change may have run before this link was registered.
	if n.stopping.Load() {
		in.bye(byeStopping)
	} else if c.presented != n.identity.Load() {
		in.bye(byeRenewed)
	}
	gauge := n.cfg.Metrics.links.WithLabelValues(c.class.String(), "peer")
	gauge.Inc()
	defer gauge.Dec()

	var writing sync.WaitGroup
	writing.Go(func() { in.end(in.write(c, n.cfg.SilenceTimeout/heartbeats, in.heartbeat)) })
	in.end(in.read())
	writing.Wait()
	in.handlers.Wait()
	in.drop()
}

// addInbound registers an inbound link. It closes the oldest if there are too many.
func (p *peer) addInbound(in *inbound) {
	p.mu.Lock()
	defer p.mu.Unlock()
	links := append(p.inbound[in.c.class], in)
	if len(links) > maxInbound {
		links[0].c.cut(errRetired)
		links = links[1:]
	}
	p.inbound[in.c.class] = links
}

func (p *peer) removeInbound(in *inbound) {
	p.mu.Lock()
	defer p.mu.Unlock()
	links := p.inbound[in.c.class]
	for i, other := range links {
		if other == in {
			p.inbound[in.c.class] = append(links[:i:i], links[i+1:]...)
			return
		}
	}
}

// end closes the link.
func (in *inbound) end(cause error) {
	in.once.Do(func() {
		in.stop(cause)
		in.cancel()
		_ = in.c.sock.Close()
		if silent(cause) {
			in.n.cutStreams(in.p.id, in.c.sock.silentSince())
		}
	})
}

// bye asks the peer to make no more calls and to close the link.
func (in *inbound) bye(cause uint8) {
	// Ignore the error: a link that is broken or has a full queue will be closed soon anyway.
	_ = in.put(outgoing{header: header{typ: frameBye, code: cause}})
}

// heartbeat sends an unsolicited pong. The peer's ping may be queued behind a lot of data, and
// without these pongs the peer would time out the link while waiting for a response.
func (in *inbound) heartbeat() {
	_ = in.put(outgoing{header: header{typ: framePong}}) // if the queue is full, its frames serve as the heartbeat
}

func (in *inbound) read() error {
	r := frameReader{r: bufio.NewReaderSize(in.c, 16<<10), max: MaxPayload}
	for {
		h, payload, err := r.next()
		if err != nil {
			return err
		}
		switch h.typ {
		case framePost:
			err = in.post(h, payload)
		case frameCall:
			err = in.call(h, payload)
		case framePing:
			err = in.ping(h)
		default:
			err = covey.Errorf(covey.Corrupt, "unexpected frame type %d from peer on an inbound link", h.typ)
		}
		if err != nil {
			return err
		}
	}
}

func (in *inbound) post(h header, payload []byte) error {
	f := in.n.posts[h.code].Load()
	if f == nil || in.c.class != control {
		in.n.dropped[droppedUnknown].Inc()
		return nil
	}
	if !in.n.runHandler("post", in.p.id, func() { (*f)(in.p.id, payload) }) {
		return errors.New("post handler panicked")
	}
	return nil
}

// call starts a goroutine to handle a call, or rejects the call.
func (in *inbound) call(h header, req []byte) error {
	f := in.n.methods[h.code].Load()
	switch {
	case in.n.stopping.Load():
		return in.reject(h, "node %s is stopping", in.n.cfg.Node)
	case f == nil:
		return in.reject(h, "node %s "+fixedtext.UnknownMethod+" %d", in.n.cfg.Node, h.code)
	case !in.p.slots.enter(len(req)):
		in.n.cfg.Metrics.rejected.Inc()
		return in.reject(h, "node %s is handling too many calls from node %s", in.n.cfg.Node, in.p.id)
	}
	in.handlers.Go(func() { in.respond(h.id, len(req), in.handle(*f, h, req)) })
	return nil
}

// reject responds to a call without handling it. These responses are not limited by callSlots, so
// the link is closed if the peer does not read them.
func (in *inbound) reject(h header, format string, args ...any) error {
	head, text := errorFrame(h.id, fmt.Errorf(format, args...))
	head.code = uint8(covey.Unavailable)
	head.size = uint32(len(text))
	return in.put(outgoing{header: head, body: [][]byte{text}})
}

// A result is what a handler returned.
type result struct {
	reply []byte
	err   error
}

func (in *inbound) handle(f callHandler, h header, req []byte) (r result) {
	ctx := in.ctx
	if wait := h.timeout(); wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	if !in.n.runHandler("call", in.p.id, func() { r.reply, r.err = f(ctx, in.p.id, req) }) {
		r = result{err: covey.Errorf(covey.Unknown, "the handler at node %s panicked", in.n.cfg.Node)}
	}
	// A canceled handler may or may not have done its work, so report Unknown. The response can
	// still reach the caller before the link closes.
	if errors.Is(r.err, context.Canceled) && covey.KindOf(r.err) == covey.Internal {
		r = result{err: covey.Errorf(covey.Unknown, "node %s canceled the call", in.n.cfg.Node)}
	}
	return checkLength(r)
}

// checkLength replaces an oversized reply with an error. The call has still been handled.
func checkLength(r result) result {
	if len(r.reply) > MaxPayload {
		return result{err: covey.Errorf(covey.TooBig, "reply of %d bytes, at most %d are allowed", len(r.reply), MaxPayload)}
	}
	return r
}

// respond sends the response to a call. The call's slot is freed once the response is sent.
func (in *inbound) respond(id uint64, held int, r result) {
	head, payload := header{typ: frameReply, id: id}, r.reply
	if r.err != nil {
		head, payload = errorFrame(id, r.err)
	}
	head.size = uint32(len(payload))
	o := outgoing{header: head, body: [][]byte{payload}, slot: &in.p.slots, held: held}
	if err := in.put(o); err != nil { // the link broke, which the caller will notice
		in.p.slots.leave(held)
	}
}

package lda

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/socketmap"
)

// A router finds the node for each recipient.
type router struct {
	hello      string
	local      []endpoint // the local node's addresses, in the order to try
	guess      bool       // no configuration was found, so local holds default addresses
	socketmaps []endpoint // socketmap servers; empty: send everything to the local node
	timeouts   timeouts
}

// locate returns the node that has a recipient's mailbox. The zero endpoint means the local node,
// which is also the result if the lookup fails; that node then forwards or rejects the message.
func (r *router) locate(ctx context.Context, rcpt string) endpoint {
	if len(r.socketmaps) == 0 {
		return endpoint{}
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeouts.locate)
	defer cancel()
	for _, e := range r.socketmaps {
		where, err := socketmap.Lookup(ctx, e.String(), "transport", rcpt)
		if errors.Is(err, covey.Unavailable) {
			continue
		}
		if at, err := socketmap.ParseLMTP(where); err == nil {
			return endpoint{at.Network, at.Address}
		}
		break
	}
	return endpoint{}
}

// A relay passes one message to one or more nodes.
type relay struct {
	*router
	mail      string // the argument of MAIL
	upstreams []*upstream
	to        []*upstream // the upstream of each accepted recipient
}

// An upstream is a relay's connection to one node.
type upstream struct {
	addr  endpoint // zero: the local node
	c     *conn    // nil if not connected
	final *reply   // once set, the reply for all remaining recipients
	stop  func() bool
}

// errTruncated is returned for an incomplete message.
var errTruncated = errors.New("the message is incomplete")

// rcpt sends RCPT with the given argument to the node that has the recipient's mailbox.
func (r *relay) rcpt(ctx context.Context, to, arg string) reply {
	u := r.upstream(ctx, r.locate(ctx, to))
	if u.final != nil {
		return *u.final
	}
	resp := u.command("RCPT " + arg)
	if resp.ok() {
		r.to = append(r.to, u)
	}
	return resp
}

// upstream returns the connection to a node, opening it and sending MAIL if necessary.
func (r *relay) upstream(ctx context.Context, at endpoint) *upstream {
	for _, u := range r.upstreams {
		if u.addr == at {
			return u
		}
	}
	u := &upstream{addr: at, stop: func() bool { return true }}
	r.upstreams = append(r.upstreams, u)
	if !r.open(ctx, u, at) && at != (endpoint{}) {
		r.open(ctx, u, endpoint{}) // the local node forwards the message
	}
	return u
}

// open connects to a node and sends MAIL. It returns false if the node denies access, for example
// because it does not know this host or requires a certificate.
func (r *relay) open(ctx context.Context, u *upstream, at endpoint) bool {
	u.final = nil
	c, err := r.connect(ctx, at)
	if err != nil {
		u.fail(err)
		var refused *refusedError
		return !errors.As(err, &refused) || refused.code/100 != 5
	}
	u.c = c
	u.stop = context.AfterFunc(ctx, func() { c.Close() })
	resp := u.command("MAIL " + r.mail)
	if resp.ok() {
		return true
	}
	u.final = &resp
	_, subject, _ := resp.status()
	if subject == 7 {
		u.stop()
		c.quit()
	}
	return subject != 7
}

// connect returns a connection to a node.
func (r *router) connect(ctx context.Context, at endpoint) (*conn, error) {
	if at != (endpoint{}) {
		return dial(ctx, at, r.hello, r.timeouts)
	}
	var lastErr error
	for _, e := range r.local {
		c, err := dial(ctx, e, r.hello, r.timeouts)
		if err == nil {
			return c, nil
		}
		if lastErr != nil {
			err = fmt.Errorf("%w; %w", lastErr, err)
		}
		lastErr = err
	}
	if r.guess {
		lastErr = fmt.Errorf("%w; if the node has a configuration file, pass it with --config, because LMTP may listen on another address", lastErr)
	}
	return nil, lastErr
}

// command sends a command. If the node does not reply, it is marked as failed.
func (u *upstream) command(line string) reply {
	resp, err := u.c.command(line)
	if err != nil {
		u.fail(err)
		return *u.final
	}
	return u.translate(resp)
}

// translate converts a node's reply for the MTA. A 421 becomes a 451, because only the session with
// that node is ending.
func (u *upstream) translate(resp reply) reply {
	if resp.code == 421 {
		resp.code = 451
		u.final = &resp
	}
	return resp
}

// fail gives up on a node. Its recipients are deferred.
func (u *upstream) fail(err error) {
	resp := newReply(451, fmt.Sprintf("4.4.1 No node can accept the message now: %s", oneLine(err.Error())))
	u.final = &resp
	if u.c != nil {
		u.c.Close()
	}
}

// begin sends DATA to the nodes. It returns a 354 reply if at least one node replied 354.
func (r *relay) begin() reply {
	if len(r.to) == 0 {
		return newReply(503, "5.5.1 No valid recipients")
	}
	resp, wanted := reply{}, 0
	for _, u := range r.upstreams {
		if !r.has(u) || u.final != nil {
			continue
		}
		if resp = u.command("DATA"); resp.code == 354 {
			wanted++
		} else if u.final == nil {
			if resp.code/100 < 4 {
				resp = newReply(451, "4.5.0 The node did not understand DATA")
			}
			u.final = &resp
		}
	}
	if wanted == 0 {
		return *r.to[0].final
	}
	return newReply(354, "Go ahead")
}

func (r *relay) has(u *upstream) bool {
	return slices.Contains(r.to, u)
}

// Write implements io.Writer by writing to every node that is still receiving the message. It fails
// when none is left.
func (r *relay) Write(p []byte) (int, error) {
	left := 0
	for _, u := range r.upstreams {
		if !r.has(u) || u.final != nil {
			continue
		}
		if _, err := u.c.Write(p); err != nil {
			u.writeFailed(err)
			continue
		}
		left++
	}
	if left == 0 {
		return 0, errNoReceivers
	}
	return len(p), nil
}

var errNoReceivers = errors.New("no node is receiving the message any longer")

// writeFailed marks a node that stopped reading as failed, using its error reply if it sent one.
func (u *upstream) writeFailed(err error) {
	if resp, readErr := u.c.readReply(time.Second); readErr == nil && resp.code/100 > 3 {
		resp = u.translate(resp)
		u.final = &resp
		u.c.Close()
		return
	}
	u.fail(err)
}

// data relays the message and returns a reply for each accepted recipient. If the message is
// incomplete, no node gets the final dot, and the error wraps the one from src.
func (r *relay) data(ctx context.Context, src io.Reader) ([]reply, error) {
	b := newBodyWriter(r)
	_, err := io.Copy(b, src)
	if errors.Is(err, errNoReceivers) {
		_, err = io.Copy(io.Discard, src) // the MTA waits until we have read everything
	} else if err == nil {
		err = b.Close()
		if errors.Is(err, errNoReceivers) {
			err = nil
		}
	}
	if err == nil && ctx.Err() != nil {
		err = errStopped
	}
	if err != nil {
		r.close()
		return nil, fmt.Errorf("%w: %w", errTruncated, err)
	}
	for _, u := range r.upstreams {
		if r.has(u) && u.final == nil {
			u.finish(ctx)
		}
	}
	replies := make([]reply, len(r.to))
	due := time.Now().Add(r.timeouts.final) // one deadline for all replies, because the nodes work concurrently
	for i, u := range r.to {
		replies[i] = u.finalReply(max(time.Until(due), minReplyWait))
	}
	return replies, nil
}

// finish sends the final dot. From then on the node may store the message, so after a signal the
// agent still waits briefly for the reply.
func (u *upstream) finish(ctx context.Context) {
	if !u.stop() {
		u.fail(errStopped)
		return
	}
	u.stop = context.AfterFunc(ctx, func() { time.AfterFunc(u.c.timeouts.grace, func() { u.c.Close() }) })
	if err := u.c.send("."); err != nil {
		u.writeFailed(err)
	}
}

// minReplyWait allows reading a reply that arrived while we were waiting for another node.
const minReplyWait = 100 * time.Millisecond

// finalReply returns the node's reply for its next recipient.
func (u *upstream) finalReply(timeout time.Duration) reply {
	if u.final != nil {
		return *u.final
	}
	resp, err := u.c.readReply(timeout)
	if err != nil {
		u.fail(err)
		return *u.final
	}
	return u.translate(resp)
}

// close closes the connections. The nodes discard incomplete messages.
func (r *relay) close() {
	for _, u := range r.upstreams {
		u.stop()
		if u.c != nil {
			u.c.Close()
		}
	}
}

// quit sends QUIT and closes the connections.
func (r *relay) quit() {
	for _, u := range r.upstreams {
		if u.c != nil && u.final == nil {
			u.c.quit()
		}
	}
	r.close()
}

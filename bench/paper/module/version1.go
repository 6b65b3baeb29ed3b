package module

import (
	"context"
	"net"
	"sync"
	"time"
)

// version1 runs the operation threads, one node thread for the agents and one for each peer.
func (m *Module) version1(ctx context.Context) {
	for range m.cfg.Workers {
		m.wg.Go(func() { m.operationThread(ctx) })
	}
	agents := make(chan net.Conn, backlog)
	m.wg.Go(func() { m.nodeThread(ctx, agents, func(op operation) { m.enqueue(ctx, op) }) })
	m.wg.Go(func() { m.accept(ctx, m.local, func(c net.Conn) { queue(c, agents) }) })
	m.accept(ctx, m.peers, func(c net.Conn) { m.wg.Go(func() { m.peerThread(ctx, c) }) })
}

// peerThread receives messages from another node's module until the connection closes.
func (m *Module) peerThread(ctx context.Context, c net.Conn) {
	m.track(ctx, c)
	defer m.forget(c)
	var mu sync.Mutex // serializes replies
	for {
		e, err := readEntry(c)
		if err != nil {
			return
		}
		m.enqueue(ctx, operation{e, func(code int) {
			mu.Lock()
			defer mu.Unlock()
			_ = c.SetWriteDeadline(time.Now().Add(shortTimeout))
			_ = writeReply(c, e.ID, code) // the peer also notices a broken connection
		}})
	}
}

// enqueue adds an operation to the work list. It blocks if the list is full.
func (m *Module) enqueue(ctx context.Context, op operation) {
	select {
	case m.work <- op:
	case <-ctx.Done():
		op.reply(TryAgain)
	}
}

// operationThread stores messages or forwards them to the mailbox's node.
func (m *Module) operationThread(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case op := <-m.work:
			a, ok := m.cfg.Accounts[op.entry.User]
			switch {
			case !ok:
				op.reply(NoUser)
			case a.Node == m.cfg.Node:
				op.reply(m.put(op.entry))
			default:
				m.links[a.Node].send(ctx, op)
			}
		}
	}
}

// A link is the connection to another node's module. Senders do not wait for replies, because
// threads on two nodes could then wait for each other and deadlock.
type link struct {
	module *Module
	addr   string

	mu      sync.Mutex // guards the following fields and serializes writes
	conn    net.Conn
	next    uint64
	pending map[uint64]func(code int)
}

func (l *link) send(ctx context.Context, op operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn == nil {
		d := net.Dialer{Timeout: shortTimeout}
		c, err := d.DialContext(ctx, "tcp", l.addr)
		if err != nil {
			op.reply(TryAgain)
			return
		}
		l.conn, l.pending = c, make(map[uint64]func(int))
		l.module.track(ctx, c)
		l.module.wg.Go(func() { l.readReplies(c) })
	}
	l.next++
	l.pending[l.next] = op.reply
	e := *op.entry
	e.ID = l.next
	_ = l.conn.SetWriteDeadline(time.Now().Add(shortTimeout))
	err := writeHead(l.conn, &e, int64(len(e.Data)))
	if err == nil {
		_, err = l.conn.Write(e.Data)
	}
	if err != nil {
		_ = l.conn.Close() // readReplies then fails all pending operations
	}
}

// readReplies dispatches replies until the connection breaks, and then fails all pending operations
// with TryAgain.
func (l *link) readReplies(c net.Conn) {
	for {
		id, code, err := readReply(c)
		l.mu.Lock()
		if err != nil {
			for _, reply := range l.pending {
				reply(TryAgain)
			}
			l.conn, l.pending = nil, nil
			l.mu.Unlock()
			l.module.forget(c)
			return
		}
		reply := l.pending[id]
		delete(l.pending, id)
		l.mu.Unlock()
		if reply != nil {
			reply(code)
		}
	}
}

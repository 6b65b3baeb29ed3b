package module

import (
	"context"
	"net"
	"time"
)

// version2 runs one node thread per node and the location query thread.
func (m *Module) version2(ctx context.Context) {
	threads := make([]chan net.Conn, len(m.cfg.Nodes))
	for i := range threads {
		threads[i] = make(chan net.Conn, backlog)
		m.wg.Go(func() { m.nodeThread(ctx, threads[i], func(op operation) { op.reply(m.put(op.entry)) }) })
	}
	handle := func(c net.Conn) { queue(c, threads[m.nodeOf(c.RemoteAddr())]) }
	m.wg.Go(func() { m.accept(ctx, m.local, handle) })
	m.wg.Go(func() { m.accept(ctx, m.queries, m.locate) })
	m.accept(ctx, m.peers, handle)
}

// locate answers one location query.
func (m *Module) locate(c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(shortTimeout))
	user, err := readLine(c)
	if err != nil {
		return
	}
	line := "\n"
	if a, ok := m.cfg.Accounts[user]; ok && a.Node == m.cfg.Node {
		line = "unix " + m.local.Addr().String() + "\n"
	} else if ok {
		line = "tcp " + m.cfg.Nodes[a.Node] + "\n"
	}
	_, _ = c.Write([]byte(line)) // if the agent has exited, it has already reported a failure
}

package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
)

func dialPooled(t *testing.T, a, b *node, service, header string) *framedConn {
	t.Helper()
	c, err := a.DialPooled(t.Context(), b.id, service, []byte(header))
	if err != nil {
		t.Fatal(err)
	}
	return c.(*framedConn)
}

// finishEcho sends text to the echo service, checks the response and closes the stream.
func finishEcho(t *testing.T, c *framedConn, header, text string) {
	t.Helper()
	defer c.Close()
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() {
		io.WriteString(c, text)
		c.CloseWrite()
	})
	got, err := io.ReadAll(c)
	if err != nil || string(got) != header+text {
		t.Errorf("got %d bytes %.40q, %v; want %.40q", len(got), got, err, header+text)
	}
}

func echoSession(t *testing.T, a, b *node, text string) {
	t.Helper()
	finishEcho(t, dialPooled(t, a, b, "echo", "header"), "header", text)
}

func fillPool(t *testing.T, a, b *node, n int) {
	t.Helper()
	var open []*framedConn
	for range n {
		open = append(open, dialPooled(t, a, b, "echo", ""))
	}
	for _, c := range open {
		finishEcho(t, c, "", "text")
	}
}

func (n *node) streamConns() (conns []*conn) {
	for _, c := range n.allConns() {
		if c.class == stream {
			conns = append(conns, c)
		}
	}
	return conns
}

func (n *node) opened(t *testing.T, connection string) float64 {
	return value(t, n.cfg.Metrics.opened.WithLabelValues(connection))
}

func TestPooledStreamsShareAConnection(t *testing.T) {
	a, b, _ := pair(t, func(c *Config) { c.Streams = 1 })
	b.HandleConn("echo", echoConn)
	for i, size := range []int{0, 1, maxBlock - 1, maxBlock, maxBlock + 1, 2 * maxBlock, 1 << 20} {
		echoSession(t, a, b, strings.Repeat(fmt.Sprint(i), size))
	}
	if dialed, reused := a.opened(t, "new"), a.opened(t, "reused"); dialed != 1 || reused != 6 {
		t.Errorf("%v new and %v reused connections, want 1 and 6", dialed, reused)
	}
	waitFor(t, "no open sessions", func() bool {
		return value(t, a.cfg.Metrics.streams)+value(t, b.cfg.Metrics.streams) == 0
	})
}

// play runs a script on a stream. The data that it writes looks like an end marker and a hello.
func play(c *framedConn, script string) {
	decoy := bytes.NewBuffer([]byte{0, 0})
	hello{class: stream, reusable: true, service: "echo", header: []byte("decoy")}.write(decoy)
	var background sync.WaitGroup
	for _, step := range script {
		switch step {
		case 'w':
			c.Write(decoy.Bytes())
		case 'r':
			c.Read(make([]byte, 3))
		case 'e':
			c.CloseWrite()
		case 'a':
			io.Copy(io.Discard, c)
		case 't':
			c.SetDeadline(time.Unix(1, 0))
		case 'R':
			background.Go(func() { io.Copy(io.Discard, c) })
		case 'W':
			background.Go(func() { c.Write(bytes.Repeat(decoy.Bytes(), 10_000)) })
		}
	}
	c.Close()
	background.Wait()
}

func TestInterruptedStreamsLeaveNothingBehind(t *testing.T) {
	a, b, _ := pair(t)
	b.HandleConn("echo", echoConn)
	accepted := make(chan *framedConn, 1)
	b.HandleConn("play", func(_ covey.NodeID, script []byte, c net.Conn) {
		play(c.(*framedConn), string(script))
		accepted <- c.(*framedConn)
	})
	scripts := map[string]bool{}
	for _, whole := range []string{"wrwrea", "wrtwe", "RWe", "Wr", "eat"} {
		for n := range len(whole) + 1 {
			scripts[whole[:n]] = true
		}
	}
	survived := 0
	for ours := range scripts {
		for theirs := range scripts {
			dialed := dialPooled(t, a, b, "play", theirs)
			play(dialed, ours)
			old := []*framedConn{dialed, <-accepted}
			next := dialPooled(t, a, b, "echo", ours+"/"+theirs)
			if next.conn == dialed.conn {
				survived++
			}
			for _, c := range old {
				play(c, "wreat") // a goroutine that has outlived its session
			}
			finishEcho(t, next, ours+"/"+theirs, "the next session")
		}
	}
	if survived < len(scripts) {
		t.Errorf("only %d connections were reused after an interrupted stream", survived)
	}
}

func TestStalledStreamBlocksNoOther(t *testing.T) {
	a, b, _ := pair(t)
	b.HandleConn("echo", echoConn)
	ended := make(chan struct{})
	b.HandleConn("flood", func(_ covey.NodeID, _ []byte, c net.Conn) {
		defer close(ended)
		for {
			if _, err := c.Write(make([]byte, 1<<20)); err != nil {
				return
			}
		}
	})
	stalled := dialPooled(t, a, b, "flood", "")
	echoSession(t, a, b, "during")
	stalled.Close()
	<-ended
	echoSession(t, a, b, "after")
}

func TestRetryAfterAStaleConnection(t *testing.T) {
	a, b, _ := pair(t)
	b.HandleConn("echo", echoConn)
	fillPool(t, a, b, 5)
	for _, c := range b.streamConns() {
		c.cut(errSilent)
	}
	stale := dialPooled(t, a, b, "echo", "x")
	if _, err := stale.Read(make([]byte, 1)); err == io.EOF {
		t.Error("a stale connection looks like a stream that ended")
	}
	stale.Close()
	echoSession(t, a, b, "retry")
}

func TestReusedConnectionIsCheckedAgain(t *testing.T) {
	a, b, _ := pair(t)
	b.HandleConn("echo", echoConn)
	fillPool(t, a, b, 2)
	c := dialPooled(t, a, b, "nobody", "")
	if _, err := io.ReadAll(c); err == nil {
		t.Error("a stream for an unknown service was accepted")
	}
	c.Close()
	_, err := a.DialPooled(t.Context(), b.id, "nobody", nil)
	wantKind(t, err, covey.Unavailable)
}

func TestIdleConnectionsAreClosed(t *testing.T) {
	events := map[string]func(a, b *node, r *roster){
		"acceptor removed": func(a, b *node, r *roster) { r.remove(b.id); a.Recheck() },
		"dialer removed":   func(a, b *node, r *roster) { r.remove(a.id); b.Recheck() },
		"acceptor stops":   func(a, b *node, r *roster) { go b.Shutdown(context.Background()) },
		"dialer stops":     func(a, b *node, r *roster) { go a.Shutdown(context.Background()) },
		"acceptor killed":  func(a, b *node, r *roster) { b.Close() },
		"new secret":       func(a, b *node, r *roster) { b.SetSecrets(append(b.cfg.Secrets, testSecret(77))) },
		"expired":          func(a, b *node, r *roster) { pass(idleTimeout) },
	}
	for name, event := range events {
		synctest.Test(t, func(t *testing.T) {
			r, pipes := newRoster(), newPipeNet()
			a, _ := startPiped(t, 1, r, pipes)
			b, _ := startPiped(t, 2, r, pipes)
			b.HandleConn("echo", echoConn)
			fillPool(t, a, b, 3)
			event(a, b, r)
			pass(time.Second)
			if n := len(a.streamConns()) + len(b.streamConns()); n != 0 {
				t.Errorf("%s: %d connections are still open", name, n)
			}
		})
	}
}

func TestPoolIsBoundedAndEndsWithTheSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _, listener := pipedPair(t)
		b.HandleConn("echo", echoConn)
		fillPool(t, a, b, maxIdle+2)
		if n := len(a.streamConns()); n != maxIdle {
			t.Errorf("%d idle connections, want %d", n, maxIdle)
		}
		active := dialPooled(t, a, b, "echo", "")
		pass(time.Second)
		listener.stall()
		if _, err := io.ReadAll(active); err == nil {
			t.Error("a cut stream looks like one that ended")
		}
		active.Close()
		if n := len(a.streamConns()); n != 0 {
			t.Errorf("%d connections are still open", n)
		}
	})
}

func TestReusedConnectionKeepsNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _, _ := pipedPair(t)
		b.HandleConn("echo", echoConn)
		fillPool(t, a, b, 1)
		c := dialPooled(t, a, b, "echo", "")
		pass(10 * idleTimeout)
		finishEcho(t, c, "", "still open")
	})
}

func TestSimultaneousDialsWait(t *testing.T) {
	for _, dial := range []func(*Net, context.Context, covey.NodeID, string, []byte) (net.Conn, error){(*Net).Dial, (*Net).DialPooled} {
		synctest.Test(t, func(t *testing.T) {
			a, b, pipes, _ := pipedPair(t)
			a.cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				defer func() { <-time.After(time.Second) }() // the connection stays unauthenticated
				return pipes.dial(ctx, addr)
			}
			b.HandleConn("wait", func(_ covey.NodeID, _ []byte, c net.Conn) { io.Copy(io.Discard, c) })
			var failed atomic.Int64
			var wg sync.WaitGroup
			for range 100 {
				wg.Go(func() {
					if _, err := dial(a.Net, t.Context(), b.id, "wait", nil); errors.Is(err, covey.Unavailable) {
						failed.Add(1)
					}
				})
			}
			wg.Wait()
			if n := len(a.streamConns()); n != 100 {
				t.Errorf("%d streams are open and %d were refused, want all 100 open", n, failed.Load())
			}
		})
	}
}

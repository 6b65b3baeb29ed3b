package peer

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A preemptedConn pauses the acceptor right after its reply to the hello, when it clears the deadline.
type preemptedConn struct {
	net.Conn
	resume <-chan struct{}
}

func (c preemptedConn) SetDeadline(at time.Time) error {
	if at.IsZero() {
		<-c.resume
	}
	return c.Conn.SetDeadline(at)
}

func TestAcceptedStreamsDoNotCountAsUnauthenticated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _, listener := pipedPair(t)
		b.HandleConn("echo", echoConn)
		fillPool(t, a, b, 1) // opens the control link
		a.cfg.Dial = func(context.Context, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			listener.ch <- preemptedConn{theirs, t.Context().Done()}
			return ours, nil
		}
		for i := range b.gate.limit/2 + 1 {
			if _, err := a.Dial(t.Context(), b.id, "echo", nil); err != nil {
				t.Fatalf("stream %d: %v", i, err)
			}
		}
	})
}

package serve

import (
	"testing"

	"github.com/covey-mail/covey/internal/memory"
)

func TestSharedFiles(t *testing.T) {
	cfg := Config{Conns: 28, Reserve: 2, OwnConns: 4, ConnFiles: 3, SharedFiles: memory.New(3*24, 0)}
	fill := func(l *Listener, addr string, want int) {
		t.Helper()
		for reason := ""; reason == ""; {
			c, _ := from(addr)
			_, reason = l.admit(c)
		}
		if got := l.gate.open; got != want {
			t.Errorf("from %s: got %d connections, want %d", addr, got, want)
		}
	}
	flooded, other := Wrap(newScript(), cfg), Wrap(newScript(), cfg)
	fill(flooded, "192.0.2.1", 26)
	fill(other, "192.0.2.1", 2)
	fill(other, "127.0.0.1", 4)
	for c := range flooded.open {
		c.Close()
	}
	fill(other, "192.0.2.1", 26)
}

package serve

import "testing"

func TestSharedFiles(t *testing.T) {
	cfg := Config{Conns: 40, OwnConns: 8, ConnFiles: 3, Files: &FilePool{Limit: 3 * 26}}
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
	fill(other, "192.0.2.1", 7)
	fill(other, "127.0.0.1", 8)
	for c := range flooded.open {
		c.Close()
	}
	fill(other, "192.0.2.1", 26)
}

package serve

import (
	"testing"

	"github.com/covey-mail/covey/internal/memory"
)

func TestListenersShareOneMemoryBudget(t *testing.T) {
	cfg := Config{Memory: memory.New(100, 0), ConnBytes: 60}
	first, second := Wrap(newScript(), cfg), Wrap(newScript(), cfg)
	admit := func(l *Listener) (*Conn, string) {
		server, client := from("192.0.2.1")
		t.Cleanup(func() { client.Close() })
		return l.admit(server)
	}
	suppressed, reason := admit(first)
	if reason != "" {
		t.Fatalf("the first connection is refused: %s", reason)
	}
	if _, reason := admit(second); reason != byMemory {
		t.Errorf("the second connection: got %q, want %q", reason, byMemory)
	}
	suppressed.Close()
	if _, reason := admit(second); reason != "" {
		t.Errorf("a connection after the first was closed is refused: %s", reason)
	}
}

package node

import "testing"

func TestDefaultsAdmit5000Readers(t *testing.T) {
	cfg := DefaultConfig("/data", 0)
	for _, cfg.Files = range []int{0, 20_000, 65_536} {
		f := newReaderFiles(cfg)
		if got := f.conns - f.conns/8; got < 5000 {
			t.Errorf("%d files: %d connections from new addresses, want 5,000", cfg.Files, got)
		}
		if got := 4*f.own + int(f.shared.Stats().Limit); got > 4*cfg.connections() {
			t.Errorf("%d files: the four listeners may use %d, which is more than their parts", cfg.Files, got)
		}
	}
}

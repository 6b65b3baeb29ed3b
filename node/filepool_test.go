package node

import (
	"testing"

	"github.com/covey-mail/covey/internal/serve"
)

func TestFilePool(t *testing.T) {
	cfg := DefaultConfig("/data", 0)
	for files, want := range map[int]int{0: 5000, 1024: 150, 20_000: 5000, 65_536: 5000} {
		cfg.Files = files
		p := newFilePool(cfg)
		conns := p.limit(serve.Config{Conns: cfg.Limits.Connections}, relayedConnFiles).Conns
		if got := conns - conns/8; got < want {
			t.Errorf("%d files: %d connections from new addresses, want %d", files, got, want)
		}
		smtp := p.limit(serve.Config{Conns: cfg.connections()}, 1)
		if files > 0 && smtp.OwnConns < cfg.connections() {
			t.Errorf("%d files: IMAP clients leave %d SMTP connections, want %d", files, smtp.OwnConns, cfg.connections())
		}
		used := relayedConnFiles*conns + smtp.Conns
		if files > 0 && used > files-4*cfg.Cluster.Shards {
			t.Errorf("%d files: clients may use %d, which leaves too few for storage", files, used)
		}
	}
}

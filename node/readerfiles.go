package node

import (
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/serve"
)

// readerFiles pools the file descriptors of the IMAP and POP3 listeners. Config.connections divides
// a low open file limit evenly, but most clients use the same port. Each listener keeps a quarter of
// its part, so that a flood on one port leaves the others open.
type readerFiles struct {
	shared *memory.Budget // counts descriptors; nil if every listener has enough
	own    int
	conns  int // limit for one listener
}

func newReaderFiles(cfg Config) readerFiles {
	part := cfg.connections()
	if part == cfg.Limits.Connections {
		return readerFiles{conns: part}
	}
	listeners := len(cfg.Listen.IMAP) + len(cfg.Listen.IMAPS) + len(cfg.Listen.POP3) + len(cfg.Listen.POP3S)
	own := part / 4
	shared := listeners * (part - own)
	return readerFiles{shared: memory.New(int64(shared), 0), own: own, conns: min(cfg.Limits.Connections, own+shared)}
}

// limit makes a listener use the pool.
func (f readerFiles) limit(cfg serve.Config) serve.Config {
	cfg.Conns = f.conns
	cfg.SharedFiles = f.shared
	cfg.OwnFiles = f.own
	return cfg
}

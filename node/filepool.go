package node

import "github.com/covey-mail/covey/internal/serve"

// relayedConnFiles is the number of descriptors for a client whose session may be relayed: its own,
// one to the shard's leader, and one for a session that an equally busy node relays to this one. It
// also applies to a single node, because others can join at any time.
const relayedConnFiles = 3

// A filePool lets a listener exceed its part of the open file limit while the others leave descriptors
// unused, because most clients use the same port. Every listener keeps its own part, so that a flood on
// one port leaves the others open. The zero value sets no limit.
type filePool struct {
	shared *serve.FilePool
	part   int
}

func newFilePool(cfg Config) filePool {
	part := cfg.filesPerListener()
	if part == 0 {
		return filePool{}
	}
	// One part is not lent, so that it is there when a quiet listener needs it.
	lent := part * (cfg.clientListeners() - 1)
	return filePool{shared: &serve.FilePool{Limit: int64(lent)}, part: part}
}

// limit makes a listener use the pool, and lowers its connection limit to what the pool can supply.
func (p filePool) limit(cfg serve.Config, connFiles int) serve.Config {
	if p.shared == nil {
		return cfg
	}
	cfg.Files = p.shared
	cfg.ConnFiles = connFiles
	cfg.OwnConns = p.part
	cfg.Conns = min(cfg.Conns, max(p.part, int(p.shared.Limit)/connFiles))
	return cfg
}

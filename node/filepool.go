package node

import (
	"slices"

	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/serve"
)

// relayedConnFiles is the number of descriptors for a client whose session may be relayed: its own,
// one to the shard's leader, and one for a session that an equally busy node relays to this one. It
// also applies to a single node, because others can join at any time.
const relayedConnFiles = 3

// A filePool shares file descriptors among the mail and webmail listeners, because most clients use
// the same port. Each listener keeps an eighth of its part, so that a flood on one port leaves the
// others open. The zero value sets no limit.
type filePool struct {
	shared *memory.Budget // counts descriptors
	own    int            // descriptors that each listener keeps
}

func newFilePool(cfg Config) filePool {
	part := cfg.filesPerListener()
	if part == 0 {
		return filePool{}
	}
	l := cfg.Listen
	listeners := len(slices.Concat(l.SMTP, l.Submission, l.Submissions, l.LMTP, l.IMAP, l.IMAPS, l.POP3, l.POP3S, l.ManageSieve, l.HTTP, l.HTTPS))
	own := max(part/8, 2*relayedConnFiles)
	return filePool{shared: memory.New(int64(listeners*(part-own)), 0), own: own}
}

// limit makes a listener use the pool, and lowers its connection limit to what the pool can supply.
func (p filePool) limit(cfg serve.Config, connFiles int) serve.Config {
	if p.shared == nil {
		return cfg
	}
	cfg.SharedFiles = p.shared
	cfg.ConnFiles = connFiles
	cfg.OwnConns = p.own / connFiles
	cfg.Conns = min(cfg.Conns, cfg.OwnConns+int(p.shared.Stats().Limit)/connFiles)
	return cfg
}

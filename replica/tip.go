package replica

import (
	"hash/crc32"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// LastCommitted returns the index and term of the last entry that this replica has and knows to be
// committed. They are 0 if there is no replica.
func (h *Host) LastCommitted(id covey.ShardID) (index, term uint64) {
	g, err := h.group(id)
	if err != nil {
		return 0, 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastCommitted.index, g.lastCommitted.term
}

func (g *group) setLastCommitted(p position) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lastCommitted = p
}

// EntrySum returns a checksum of the command at an index and term, or 0 if the log has none. Every
// command has a nonce, so the checksum tells apart two histories that have used the same term.
func EntrySum(log *seglog.Group, index, term uint64) uint32 {
	last, err := log.LastIndex()
	if err != nil || index > last {
		return 0
	}
	entries, err := log.Entries(index, index+1, maxMessageBytes)
	if err != nil || len(entries) == 0 {
		return 0
	}
	e := entries[0]
	if e.GetTerm() != term || e.GetType() != raftpb.EntryNormal {
		return 0
	}
	return crc32.ChecksumIEEE(e.GetData())
}

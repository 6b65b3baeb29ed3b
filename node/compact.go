package node

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/node/internal/compaction"
)

// compactionTarget returns what covey compact works on. The services must have started.
func (n *Node) compactionTarget() compaction.Local {
	e := &n.engine
	return compaction.Local{
		Directory: e.directory, Shards: e.replicas.Copy, CatchUp: e.host.ReadIndex,
		Compact: e.compactor.Compact, CheckSpace: n.checkEraseSpace, EraseFiles: n.eraseFiles,
	}
}

// checkEraseSpace returns an error if eraseFiles would fail for lack of space, before hours are
// spent on the log.
func (n *Node) checkEraseSpace() error {
	need, err := n.eraseSpace()
	if free, _ := n.compactionSpace(); err == nil && need > free {
		return covey.Errorf(covey.DiskFull, "too little disk space: erasing needs %s, and %s is free; `covey compact` without --erase may free enough",
			bytesize.Format(need), bytesize.Format(max(free, 0)))
	}
	return err
}

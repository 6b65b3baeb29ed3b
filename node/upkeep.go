package node

import (
	"time"

	"github.com/covey-mail/covey/node/internal/upkeep"
)

// newUpkeep runs before the Raft host does, whose elections depend on the conversions.
func (n *Node) newUpkeep() *upkeep.Service {
	e := &n.engine
	return upkeep.New(upkeep.Config{
		Self:      n.dataDir.ID,
		Databases: e.databases,
		Host:      e.host,
		Findings:  e.findings,
		Directory: e.directory,
		Logger:    n.cfg.Logger.With("component", "upkeep"),
		FS:        n.sys.FS,
		Path:      n.dataDir.Path("checks.json"),
		Period:    time.Duration(n.cfg.Limits.ScrubEvery),
		Drain:     time.Duration(n.cfg.Node.Drain),
		Ready:     n.readyErr,
		Connected: n.links.Connected,
		Fits:      func(bytes int64) bool { return !n.disk.nearlyFull() && n.disk.fitsCheck(bytes) },
	})
}

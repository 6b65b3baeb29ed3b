package lineage

import (
	"cmp"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/peer"
)

// levels is the part of a message that keeps a node out if it is too old for the cluster. Its own data
// cannot tell it, if it was down when the upgrade was finalized and has been downgraded since.
type levels struct {
	Supported uint32 `json:"supported"`
	InUse     uint32 `json:"in_use"` // the cluster level in the sender's directory
	Version   string `json:"version"`
}

// highest returns the highest level that the sender may support. Older versions send no levels.
func (l levels) highest() uint32 { return cmp.Or(l.Supported, feature.Finalization.Level()-1) }

// compareLevels returns an error if either node is too old for the cluster, and stops this node if it is
// the one. It follows the comparison of the histories, so that a node whose binary and disk were both
// rolled back still learns of the rollback.
func (c *Checker) compareLevels(other covey.NodeID, own, theirs *message) error {
	if c.engine.removed(other) {
		return nil
	}
	if err := feature.CheckSupport(own.Levels.highest(), theirs.Levels.InUse, theirs.Levels.Version); err != nil {
		c.actions.Stop(err)
		return err
	}
	c.mu.Lock()
	c.supported[other] = theirs.Levels.highest()
	c.mu.Unlock()
	err := c.CheckVersion(other)
	if err != nil {
		c.report(Conflict{Kind: Downgraded, Node: other, Addr: theirs.Addr, Cluster: own.Cluster.String(), DiskIsCurrent: true})
	}
	return err
}

// SupportedBy returns the highest level that another node may have supported at its last check. Right
// after a downgrade, that is lower than its entry in the directory.
func (c *Checker) SupportedBy(id covey.NodeID) (level uint32, checked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	level, checked = c.supported[id]
	return level, checked
}

var _ peer.VersionGuard = (*Checker)(nil)

// CheckVersion implements peer.VersionGuard. Versions that send no levels do not stop by themselves, and would
// serve clients from an outdated directory if they had links.
func (c *Checker) CheckVersion(id covey.NodeID) error {
	supported, checked := c.SupportedBy(id)
	if !checked {
		return nil
	}
	if err := feature.CheckSupport(supported, c.engine.Directory.Level(), c.cfg.Version); err != nil {
		return fmt.Errorf("node %s: %w", id, err)
	}
	return nil
}

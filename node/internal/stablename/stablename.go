// Package stablename implements [node] stable_name: a peer address belongs to one node at a time, as
// the name of a pod in a StatefulSet does. A node that has lost its disk returns as a new node and
// replaces its predecessor, and a removed node that is started again becomes a new node.
//
// Neither gives up any mail. A replacement waits while a shard has no quorum, and the data of a removed
// node is kept.
package stablename

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

const (
	retryInterval = time.Second
	stepTimeout   = 15 * time.Second
)

// A Replacer replaces the dead members that have this node's peer address. All fields are required.
type Replacer struct {
	Self      covey.NodeID
	Links     *cluster.Links
	Member    *cluster.Member
	Directory *directory.Service
	Logger    *slog.Logger

	// Replace takes one step of covey node replace.
	Replace func(context.Context, admin.NodeRequest) (admin.NodeMove, error)
}

// Run replaces predecessors until ctx ends. It keeps no state, so a restart continues the work.
func (r Replacer) Run(ctx context.Context) {
	logged := make(map[covey.NodeID]string)
	for range job.Every(ctx, retryInterval) {
		// A disk can be lost again before the first replacement has finished, and then neither can
		// finish without the other.
		for _, old := range r.Links.Namesakes(r.Self) {
			if old.State == directory.Removed || r.Links.Removed() {
				continue
			}
			waiting := r.step(ctx, old.ID)
			switch {
			case ctx.Err() != nil:
				return
			case waiting == "":
				r.Logger.Info("replaced the node that had this node's address", "id", old.ID.String())
			case waiting != logged[old.ID]:
				logged[old.ID] = waiting
				r.Logger.Warn("replacing the node that had this node's address", "id", old.ID.String(), "state", waiting)
			}
		}
	}
}

// step continues the replacement of a node. It returns what remains to be done, or "" if nothing does.
func (r Replacer) step(ctx context.Context, old covey.NodeID) (waiting string) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if !r.Links.Gone(old) || r.Links.Connected(old) {
		return "waiting until it is certain that the node is gone"
	}
	// The shard map must not move a shard that only the old disk can bring back.
	wanted, _ := r.Directory.ShardMap()
	for id, voters := range wanted {
		if id != covey.DirectoryShard && !slices.Contains(voters, old) {
			continue
		}
		if _, err := r.Member.ShardMembers(ctx, id); err != nil {
			return "waiting until all its shards have a quorum; see covey status"
		}
	}
	move, err := r.Replace(ctx, admin.NodeRequest{Node: old.String(), By: r.Self.String()})
	switch {
	case err != nil:
		return err.Error()
	case move.Done:
		return ""
	case move.Waiting != "":
		return move.Waiting
	}
	return "copying its replicas"
}

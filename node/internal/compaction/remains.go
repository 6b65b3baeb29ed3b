package compaction

import (
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/autosave"
	"github.com/covey-mail/covey/storage"
)

// unfiled counts a shard's mail that is in no folder, and may be a copy of what was purged.
type unfiled struct {
	Queued    int64 `json:"queued"`
	Autosaves int64 `json:"autosaves"`
}

func countUnfiled(shard storage.Reader) (unfiled, error) {
	outbound, _, _, err := shard.OutgoingLength()
	if err != nil {
		return unfiled{}, err
	}
	local, _, err := shard.QueueLength()
	if err != nil {
		return unfiled{}, err
	}
	autosaves, err := autosave.Count(shard)
	return unfiled{Queued: int64(outbound + local), Autosaves: autosaves}, err
}

// addUnfiled counts the unfiled mail of the node's replicas.
func (l Local) addUnfiled(r *report) {
	r.Unfiled = make(map[covey.ShardID]unfiled)
	for id, shard := range l.Shards() {
		count, err := countUnfiled(shard)
		if err == nil {
			r.Unfiled[id] = count
		} else if _, here := l.Shards()[id]; here {
			r.Job.Skipped = append(r.Job.Skipped, fmt.Sprintf("shard %d: cannot count queued mail and autosaves: %v", id, err))
		}
	}
}

// formerMainNodes describes the nodes that a takeover replaced and that have not rejoined. A node
// rejoins under a new ID, so it is recognized by its address or host name.
func formerMainNodes(dir *directory.Service, names map[covey.NodeID]string) (labels []string) {
	for _, ancestor := range dir.Ancestors() {
		var former covey.ClusterID
		decoded, _ := hex.DecodeString(ancestor.Cluster) // an invalid ID has no takeover
		copy(former[:], decoded)
		takeover, ok := dir.Takeover(former)
		if !ok || takeover.Main == 0 {
			continue
		}
		main, _ := dir.Node(takeover.Main)
		rejoined := slices.ContainsFunc(dir.Ever(), func(id covey.NodeID) bool {
			n, _ := dir.Node(id)
			joinedSince := id != main.ID && !n.Joined.Before(takeover.Time)
			sameName := names[id] != "" && names[id] == names[main.ID]
			return joinedSince && (sameName || n.Peer == main.Peer)
		})
		if !rejoined {
			labels = append(labels, admin.NodeLabel(takeover.Main.String(), main.Peer))
		}
	}
	return labels
}

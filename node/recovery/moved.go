package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"math/bits"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/job"
)

// A node that is down does not learn that its replicas have been moved to other nodes. The shard map
// does not show it either, because the map changes when a move begins, and until the move ends the
// old replica may be the only complete one. So the directory's leader records which shards are
// known to be running without each such node.

// movedText is the directory text that holds a movedShards, as JSON.
const movedText = "recovery.moved"

const (
	trackInterval = time.Second
	trackTimeout  = 2 * time.Second // for one request
	// cleanupTime is how long a node that has returned needs, at most, to delete its old replicas.
	cleanupTime = time.Minute
)

// movedShards holds, for each node that is or was recently down, the shards of which it is not a
// member.
type movedShards map[covey.NodeID]bitmap

// A bitmap is a set of shards. Shard n is bit n%8 of byte n/8.
type bitmap []byte

func (b bitmap) has(id covey.ShardID) bool { return int(id/8) < len(b) && b[id/8]&(1<<(id%8)) != 0 }

func (b bitmap) len() (n int) {
	for _, x := range b {
		n += bits.OnesCount8(x)
	}
	return n
}

func (b bitmap) with(id covey.ShardID) bitmap {
	for int(id/8) >= len(b) {
		b = append(b, 0)
	}
	b[id/8] |= 1 << (id % 8)
	return b
}

// loadMoved returns the record without the shards that have since been assigned to a node again.
func loadMoved(dir *directory.Service) movedShards {
	var stored movedShards
	if json.Unmarshal([]byte(dir.Text(movedText)), &stored) != nil { // there is no record
		return movedShards{}
	}
	moved := make(movedShards)
	wanted, _ := dir.ShardMap()
	for node, shards := range stored {
		if dir.Standbys().Has(node) {
			continue
		}
		for id, voters := range wanted {
			if shards.has(id) && !slices.Contains(voters, node) {
				moved[node] = moved[node].with(id)
			}
		}
	}
	return moved
}

// A Tracker records in the directory which replicas were moved away from nodes that are down, so
// that a recovery does not mistake them for current ones. All fields are required.
type Tracker struct {
	Directory *directory.Service
	Logger    *slog.Logger

	// Leads reports whether this node leads the directory.
	Leads func() bool
	// Dead reports whether a node is down, and since when it has been up or down.
	Dead func(covey.NodeID) (since time.Time, dead bool)
	// Members returns a shard's voters and learners, as confirmed by its leader.
	Members func(context.Context, covey.ShardID) ([]covey.NodeID, error)
}

// Run keeps the record up to date until ctx ends.
func (t Tracker) Run(ctx context.Context) {
	for range job.Every(ctx, trackInterval) {
		// An older leader would not keep the record up to date.
		if !t.Leads() || !feature.AccountReferences.On(t.Directory.Level()) {
			continue
		}
		if err := t.update(ctx); err != nil {
			job.Fail(ctx, err)
			t.Logger.Debug("will retry: record the replicas that were moved away", "err", err)
		}
	}
}

func (t Tracker) update(ctx context.Context) error {
	before, after := loadMoved(t.Directory), make(movedShards)
	var down []covey.NodeID
	for _, m := range t.Directory.Nodes() {
		since, dead := t.Dead(m.ID)
		if dead && !t.Directory.Standbys().Has(m.ID) {
			down = append(down, m.ID)
		}
		if shards := before[m.ID]; shards != nil && (dead || time.Since(since) < cleanupTime) {
			after[m.ID] = shards
		}
	}
	if len(down) > 0 {
		t.addMoved(ctx, after, down)
	}
	var text []byte
	if len(after) > 0 {
		var err error
		if text, err = json.Marshal(after); err != nil {
			return err
		}
	}
	if bytes.Equal(text, []byte(t.Directory.Text(movedText))) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, trackTimeout)
	defer cancel()
	if err := t.Directory.SetText(ctx, movedText, string(text)); err != nil {
		return err
	}
	for node, shards := range after {
		if shards.len() > before[node].len() {
			t.Logger.Info("recorded the shards that run without a node that is down", "peer", node.String(), "shards", shards.len())
		}
	}
	return nil
}

// addMoved adds the shards whose leaders confirm that they run without one of the nodes.
func (t Tracker) addMoved(ctx context.Context, moved movedShards, down []covey.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, trackTimeout) // the next update does the rest
	defer cancel()
	wanted, _ := t.Directory.ShardMap()
	for id, voters := range wanted {
		unknown := slices.DeleteFunc(slices.Clone(down), func(node covey.NodeID) bool {
			return slices.Contains(voters, node) || moved[node].has(id)
		})
		if id == covey.DirectoryShard || len(unknown) == 0 {
			continue
		}
		members, err := t.Members(ctx, id)
		for _, node := range unknown {
			if err == nil && !slices.Contains(members, node) {
				moved[node] = moved[node].with(id)
			}
		}
	}
}

// setAsideMoved finds the shards of which only replicas that were moved away have survived, and
// removes those replicas from the reports. It returns the node with the newest one of each shard.
//
// If a current replica has survived too, the others remain candidates, because that one may lag
// even further.
func (all reports) setAsideMoved() map[covey.ShardID]covey.NodeID {
	dir, _ := all.newest(covey.DirectoryShard)
	found := make(map[covey.ShardID]covey.NodeID)
	for id, last := covey.ShardID(1), all.open(); id <= last; id++ {
		source, _ := all.newest(id)
		current := false
		for node, r := range all {
			c := r.Copies[id]
			current = current || len(c.Voters) > 0 && !c.Left && !all[dir].Moved[node].has(id)
		}
		if source == 0 || current {
			continue
		}
		found[id] = source
		for _, r := range all {
			if c, ok := r.Copies[id]; ok {
				c.Voters = nil
				r.Copies[id] = c
			}
		}
	}
	return found
}

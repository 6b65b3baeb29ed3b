// Package lineage finds out whether two nodes share one history. It detects a disk that was rolled
// back, a node that a takeover has excluded, and another cluster at a member's address. DESIGN.md
// explains the evidence, and who may stop whom.
package lineage

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/folder"
)

const (
	recordFile    = "lineage.json"
	maxRecordSize = 64 << 20

	// A node with many shards remembers fewer starts, so that the file stays small.
	maxStarts    = 256
	minStarts    = 8
	maxPositions = 4096
)

// A Mark identifies one start of a node. A disk that was rolled back repeats Boot, but not Nonce.
type Mark struct {
	Boot  uint64 `json:"boot"`
	Nonce uint64 `json:"nonce"`
}

// A Start records where a node's logs ended when it started. A rolled-back disk leaves its former
// history at exactly those positions.
type Start struct {
	Mark
	Logs map[covey.ShardID]Position `json:"logs"`

	// Accepted means that the node then finished a restore with accept_older_disks.
	Accepted bool `json:"accepted,omitempty"`
}

// A Position describes a replica at a Start.
type Position struct {
	Last   uint64 `json:"last"`
	Commit uint64 `json:"commit"`
	Term   uint64 `json:"term"`           // the replica's current term
	Sole   bool   `json:"sole,omitempty"` // it was the only voter, so nothing after Last was committed
}

// A Record is what a node knows about its own past and that of the others. It covers one cluster ID,
// because a recovery accepts the survivors' disks as they are.
type Record struct {
	Node    covey.NodeID `json:"node"`
	Cluster string       `json:"cluster"`

	Starts []Start                 `json:"starts"` // oldest first
	Seen   map[covey.NodeID][]Mark `json:"seen"`   // each node's starts, as of the last check that it passed

	// Retracted lists the nodes whose last start in Seen may have been on a rolled-back disk.
	Retracted []covey.NodeID `json:"retracted,omitempty"`

	// RolledBack names the node that has proved that this disk was rolled back, or is 0.
	RolledBack covey.NodeID `json:"rolled_back,omitempty"`
	Stopped    bool         `json:"stopped,omitempty"` // it was a sole voter then, so it must not even start

	Conflicts map[covey.NodeID]Conflict `json:"conflicts,omitempty"`

	// Overruled lists the successor clusters that may not stop this node, by ID.
	Overruled map[string]Kind `json:"overruled,omitempty"`
}

// Load returns the Record in a data directory, which is empty if there is none.
func Load(f *folder.Folder) (*Record, error) {
	r, err := read(f)
	if err != nil {
		return nil, err
	}
	if r.Node != f.ID {
		r = &Record{Node: f.ID}
	}
	if r.Cluster != f.Self.Cluster {
		r = &Record{Node: f.ID, Cluster: f.Self.Cluster, Conflicts: r.unmerged()}
	}
	if r.Seen == nil {
		r.Seen = make(map[covey.NodeID][]Mark)
	}
	if r.Overruled == nil {
		r.Overruled = make(map[string]Kind)
	}
	if r.Conflicts == nil {
		r.Conflicts = make(map[covey.NodeID]Conflict)
	}
	return r, nil
}

func read(f *folder.Folder) (*Record, error) {
	b, err := durable.ReadFile(f.FS, f.Path(recordFile), maxRecordSize)
	r := new(Record)
	if err == nil {
		err = json.Unmarshal(b, r)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w; if the file is corrupt, delete it, which makes the node forget its earlier starts, "+
			"or join a new node and run `covey node replace OLD NEW`", f.Path(recordFile), err)
	}
	return r, nil
}

// WhyStopped returns the error with which a rolled-back node has stopped, or nil. It uses only f.FS and
// f.Dir, and needs no lock.
func WhyStopped(f *folder.Folder) error {
	r, err := read(f)
	if err != nil || !r.Stopped {
		return nil
	}
	return r.Err()
}

// unmerged returns the conflicts that outlast a takeover: it does not merge the mail that a rolled-back
// node has accepted.
func (r *Record) unmerged() map[covey.NodeID]Conflict {
	kept := make(map[covey.NodeID]Conflict)
	for id, c := range r.Conflicts {
		if c.Stopped && c.Served {
			c.Kind = Predecessor
			c.Member = false
			kept[id] = c
		}
	}
	return kept
}

func (r *Record) save(f *folder.Folder) error {
	b, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return durable.WriteFile(f.FS, f.Path(recordFile), append(b, '\n'), 0o600)
}

// addStart appends a Start with a new Mark, and forgets the oldest ones.
func (r *Record) addStart(boot uint64, logs map[covey.ShardID]Position) {
	var nonce [8]byte
	_, _ = rand.Read(nonce[:]) // never fails (crypto/rand)
	mark := Mark{Boot: boot, Nonce: binary.BigEndian.Uint64(nonce[:])}
	r.Starts = append(r.Starts, Start{Mark: mark, Logs: logs})
	keep := min(maxStarts, max(minStarts, maxPositions/(len(logs)+1)))
	r.Starts = r.Starts[max(0, len(r.Starts)-keep):]
}

// Marks returns the marks of the node's starts, oldest first.
func (r *Record) Marks() []Mark {
	marks := make([]Mark, len(r.Starts))
	for i, s := range r.Starts {
		marks[i] = s.Mark
	}
	return marks
}

// Lacks reports whether another node has seen a start of this node that is not in this disk's past. A
// start that is too old to be remembered proves nothing.
func (r *Record) Lacks(seen []Mark) bool {
	if len(seen) == 0 || len(r.Starts) == 0 {
		return false
	}
	last := seen[len(seen)-1]
	return last.Boot >= r.Starts[0].Boot && !slices.Contains(r.Marks(), last)
}

// Unseen returns the starts after the last one that another node has seen. If it has seen none of
// them, shared is false, and the histories may have parted before the first.
func (r *Record) Unseen(seen []Mark) (starts []Start, shared bool) {
	for i, s := range slices.Backward(r.Starts) {
		if slices.Contains(seen, s.Mark) {
			return r.Starts[i+1:], true
		}
	}
	return r.Starts, false
}

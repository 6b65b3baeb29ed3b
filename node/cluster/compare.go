package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/compare"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/differing"
)

// compareInterval is the time between comparisons of a shard's replicas. Each takes a few small
// calls.
const compareInterval = 10 * time.Second

// Differing returns the shards led by this node whose replicas differ. A replica whose contents
// were found to differ may have only Node and Differs set.
func (n *Member) Differing() map[covey.ShardID]compare.Result {
	results := n.comparer.Differing()
	marks := differing.Parse(n.directory.Text(differing.Text))
	if len(marks) == 0 {
		return results
	}
	for id, members := range n.ledMembers() {
		for _, node := range marks.Among(id, members, n.folder.ID) {
			r := results[id]
			r.Shard = id
			r.Replicas = slices.DeleteFunc(slices.Clone(r.Replicas), func(p compare.Replica) bool { return p.Node == node })
			r.Replicas = append(r.Replicas, compare.Replica{Node: node, Differs: true})
			results[id] = r
		}
	}
	return results
}

// newComparer returns the Comparer for the shards that this node leads.
func (n *Member) newComparer() *compare.Comparer {
	c := compare.New(compare.Config{
		Led: n.ledMembers, Ask: n.AskHash, Every: compareInterval,
		Differ: func(r compare.Result) {
			n.log.Error("replicas of a shard differ: see docs/guides/troubleshooting.md, \"Replicas differ\"",
				"shard", uint32(r.Shard), "index", r.Index, "hashes", describe(r))
		},
		Alike: func(id covey.ShardID) { n.log.Info("replicas of a shard match again", "shard", uint32(id)) },
	})
	n.cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_shards_differing", Help: "Shards led by this node whose replicas differ. Alert if this is not 0.",
	}, func() float64 { return float64(len(n.Differing())) }))
	return c
}

// describe formats a result for the log.
func describe(r compare.Result) string {
	var parts []string
	for _, p := range r.Replicas {
		switch {
		case p.Differs:
			parts = append(parts, fmt.Sprintf("%s %016x differs", p.Node, p.Hash))
		case p.Known:
			parts = append(parts, fmt.Sprintf("%s %016x", p.Node, p.Hash))
		default:
			parts = append(parts, fmt.Sprintf("%s unknown", p.Node))
		}
	}
	return strings.Join(parts, ", ")
}

// ledMembers returns the members of the groups that this node leads.
func (n *Member) ledMembers() map[covey.ShardID][]covey.NodeID {
	all := make(map[covey.ShardID][]covey.NodeID)
	for _, s := range n.host.Status() {
		if s.Leader == n.folder.ID && s.Fault == nil {
			all[s.Group] = slices.Concat(s.Voters, s.Learners)
		}
	}
	return all
}

// hashed is a state machine with a running hash.
type hashed interface {
	Hash() (index, hash uint64)
	HashAt(index uint64) (uint64, bool)
}

// localHash implements compare.Ask for this node's replica of a shard.
func (n *Member) localHash(id covey.ShardID, index uint64) (compare.Answer, error) {
	var st hashed = n.cfg.State
	ok := id == covey.DirectoryShard
	if !ok {
		st, ok = n.replicas.Get(id)
	}
	if !ok {
		return compare.Answer{}, covey.Errorf(covey.NotFound, "shard %d has no replica on node %s", id, n.folder.ID)
	}
	applied, hash := st.Hash()
	a := compare.Answer{Applied: applied, Known: true, Hash: hash}
	if index > 0 && index != applied {
		a.Hash, a.Known = st.HashAt(index)
	}
	return a, nil
}

// AskHash implements compare.Ask: it queries a node for its running hash of a shard.
func (n *Member) AskHash(ctx context.Context, to covey.NodeID, id covey.ShardID, index uint64) (compare.Answer, error) {
	if to == n.folder.ID {
		return n.localHash(id, index)
	}
	b, err := n.links.Call(ctx, to, MethodHash, hashRequest{id, index}.encode())
	if err != nil {
		return compare.Answer{}, err
	}
	return decodeAnswer(b)
}

// serveHash handles MethodHash.
func (n *Member) serveHash(_ context.Context, _ covey.NodeID, b []byte) ([]byte, error) {
	req, err := decodeHash(b)
	if err != nil {
		return nil, err
	}
	a, err := n.localHash(req.shard, req.index)
	return encodeAnswer(a), err
}

// A hashRequest requests the running hash of a shard at an index.
type hashRequest struct {
	shard covey.ShardID
	index uint64
}

func (h hashRequest) encode() []byte {
	return wire.AppendUint(wire.AppendUint(nil, uint64(h.shard)), h.index)
}

func decodeHash(b []byte) (hashRequest, error) {
	r := wire.NewReader(b)
	shard, index := r.Uint(), r.Uint()
	if shard > folder.MaxShards {
		r.Fail("shard")
	}
	return hashRequest{covey.ShardID(shard), index}, r.End()
}

func encodeAnswer(a compare.Answer) []byte {
	return wire.AppendUint(wire.AppendBool(wire.AppendUint(nil, a.Applied), a.Known), a.Hash)
}

func decodeAnswer(b []byte) (compare.Answer, error) {
	r := wire.NewReader(b)
	a := compare.Answer{Applied: r.Uint(), Known: r.Bool(), Hash: r.Uint()}
	return a, r.End()
}

package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/storage"
)

// FetchPart fetches one chunk of a stored message, trying other replicas until a copy is intact.
func (n *Member) FetchPart(ctx context.Context, id covey.ShardID, p storage.Part) ([]byte, error) {
	lastErr := errors.New("there are no other replicas")
	for _, from := range n.otherReplicas(id) {
		b, err := n.fetchPart(ctx, from, partRequest{id, p.Body, p.N})
		if err == nil && p.Matches(b) {
			return b, nil
		}
		if err == nil {
			err = covey.Errorf(covey.Corrupt, "node %s sent %d bytes with the wrong checksum", from, len(b))
		}
		lastErr = err
	}
	return nil, covey.Errorf(covey.Unavailable, "no other replica of shard %d has an intact copy: %v", id, lastErr)
}

// partTimeout limits the request to one replica.
const partTimeout = 5 * time.Second

func (n *Member) fetchPart(ctx context.Context, from covey.NodeID, req partRequest) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	return n.links.Call(ctx, from, MethodPart, req.encode())
}

// otherReplicas returns the other nodes that have a replica of a shard, leader first.
func (n *Member) otherReplicas(id covey.ShardID) []covey.NodeID {
	for _, g := range n.host.Status() {
		if g.Group != id {
			continue
		}
		all := append([]covey.NodeID{g.Leader}, slices.DeleteFunc(slices.Concat(g.Voters, g.Learners), func(id covey.NodeID) bool {
			return id == g.Leader
		})...)
		return slices.DeleteFunc(all, func(id covey.NodeID) bool { return id == 0 || id == n.folder.ID })
	}
	return nil
}

// A partRequest requests one chunk of a stored message from a node's local replica.
type partRequest struct {
	shard covey.ShardID
	body  covey.BodyID
	n     int
}

func (p partRequest) encode() []byte {
	b := wire.AppendUint(nil, uint64(p.shard))
	b = wire.AppendUint(b, uint64(p.body))
	return wire.AppendUint(b, uint64(p.n))
}

func decodePart(b []byte) (partRequest, error) {
	r := wire.NewReader(b)
	shard, body, n := r.Uint(), r.Uint(), r.Uint()
	if shard > folder.MaxShards || n >= storage.MaxChunks {
		r.Fail("body part")
	}
	return partRequest{covey.ShardID(shard), covey.BodyID(body), int(n)}, r.End()
}

// servePart handles MethodPart.
func (n *Member) servePart(_ context.Context, _ covey.NodeID, b []byte) ([]byte, error) {
	p, err := decodePart(b)
	if err != nil {
		return nil, err
	}
	st, ok := n.replicas.Get(p.shard)
	if !ok {
		return nil, covey.Errorf(covey.NotFound, "shard %d has no replica on node %s", p.shard, n.folder.ID)
	}
	return storage.ReadPart(st, n.replicas.cfg.Log, p.body, p.n)
}

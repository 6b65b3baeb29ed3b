package rejoin

import (
	"context"
	"encoding/json"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/transfer"
)

// A request consists of the caller's former cluster ID, one of these operations, a number and data.
// Nodes of different versions exchange the values: add new ones at the end.
const (
	opInfo     byte = iota + 1 // the responder's marks that the caller has seen → Info, as JSON
	opOwner                    // account ID → owner, as JSON
	opTransfer                 // shard, request → response; see transfer.Server.Serve
	opCompare                  // shard, directory.LogEnd → verdict, as JSON
	opRenew                    // era ID; renews every UIDVALIDITY unless another era has begun
	opFinish                   // → the member to replace, as JSON
)

// Info describes the cluster to a node that wants to rejoin.
type Info struct {
	Time        time.Time          `json:"time"` // of the takeover
	Ends        []directory.LogEnd `json:"ends"` // as in directory.Takeover
	NextAccount covey.AccountID    `json:"next_account"`

	Shards covey.ShardID   `json:"shards"`
	Lost   []covey.ShardID `json:"lost"`  // shards that have not been restored or given up
	Bytes  int64           `json:"bytes"` // disk space that the replicas of the responding node use

	// Extended is set by versions that have the fields below, and the operations from opCompare on.
	Extended bool `json:"extended,omitempty"`

	Same    bool      `json:"same,omitempty"`    // the cluster has the caller's ID, so there is no takeover
	Stalled bool      `json:"stalled,omitempty"` // it does not work without the caller
	Era     uint64    `json:"era,omitempty"`
	Erased  time.Time `json:"erased,omitzero"` // when the last erasure began

	// What the cluster knows about the caller.
	Member   bool           `json:"member,omitempty"`
	Main     bool           `json:"main,omitempty"`
	Survivor bool           `json:"survivor,omitempty"` // it took part in the takeover, so its disk has gone back
	Stale    bool           `json:"stale,omitempty"`    // it has had a later disk stamp
	Seen     []lineage.Mark `json:"seen,omitempty"`

	// If Same: whether the responder lacks a start that the caller has seen, and its first start after
	// those that they both know.
	RolledBack bool            `json:"rolled_back,omitempty"`
	Unseen     []lineage.Start `json:"unseen,omitempty"`
}

// A Cluster is the client of a Server.
type Cluster struct {
	Info
	self Caller
	own  past
	call func(context.Context, []byte) ([]byte, error)
	mail *transfer.Client
}

// A Caller is the stopped node that wants to rejoin.
type Caller struct {
	*lineage.Record
	Former covey.ClusterID // the ID that it has
}

// HasConflict reports whether the node has recorded that it parted from its own cluster.
func (c Caller) HasConflict() bool {
	for _, conflict := range c.Conflicts {
		if conflict.Cluster == c.Cluster && conflict.Outsider != conflict.Node {
			return true
		}
	}
	return c.RolledBack != 0
}

// Connect contacts the Server that call reaches on a node. It returns covey.NotFound if the Server does
// not know the caller's cluster.
func Connect(ctx context.Context, self Caller, node covey.NodeID, call func(context.Context, []byte) ([]byte, error)) (*Cluster, error) {
	c := &Cluster{self: self, call: call}
	c.mail = transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		return c.send(ctx, opTransfer, uint64(shard), request)
	})
	c.mail.BatchBytes = 256 << 10 // a join call carries at most 1 MiB
	if err := c.ask(ctx, opInfo, 0, self.Seen[node], &c.Info); err != nil {
		return nil, err
	}
	c.own.unseen, c.own.shared = self.Unseen(c.Seen)
	c.own.rolledBack = self.RolledBack != 0 || self.Lacks(c.Seen) || c.Stale || c.Survivor
	return c, nil
}

// TookOver reports whether the Server that call reaches has taken over from the caller, as the main node
// of the cluster with the given ID. Every version with standbys serves this request.
func TookOver(ctx context.Context, former covey.ClusterID, call func(context.Context, []byte) ([]byte, error)) bool {
	c := Cluster{self: Caller{Former: former}, call: call}
	_, err := c.send(ctx, opInfo, 0, nil)
	return err == nil
}

// Parted reports whether the caller cannot continue in the cluster with its disk.
func (c *Cluster) Parted() bool {
	return !c.Same || !c.Member || c.own.rolledBack || c.RolledBack || c.self.HasConflict()
}

// Better reports whether to merge through c rather than through other. A node with the caller's cluster
// ID may have been left behind together with the caller.
func (c *Cluster) Better(other *Cluster) bool {
	switch {
	case c.Same != other.Same:
		return other.Same
	case c.Stalled != other.Stalled:
		return other.Stalled
	}
	return c.Parted() && !other.Parted()
}

// Refusal returns why the cluster, which responded at addr, cannot accept a merge now, or nil.
func (c *Cluster) Refusal(addr string) error {
	switch {
	case c.Main:
		return covey.Errorf(covey.Invalid, "this node is still the main node of the cluster: first run covey cluster takeover on the standby (%s)", addr)
	case c.Stalled:
		return covey.Errorf(covey.Unavailable, "the cluster at %s does not work without this node: start its other nodes, or see covey status there", addr)
	}
	return nil
}

func (c *Cluster) send(ctx context.Context, op byte, number uint64, data []byte) ([]byte, error) {
	return c.call(ctx, append(wire.AppendUint(append(c.self.Former[:], op), number), data...))
}

// ask is send with JSON in both directions.
func (c *Cluster) ask(ctx context.Context, op byte, number uint64, request, reply any) error {
	b, err := json.Marshal(request)
	if err == nil {
		b, err = c.send(ctx, op, number, b)
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(b, reply)
}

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

type request struct {
	former covey.ClusterID
	op     byte
	number uint64
	data   []byte

	seen  []lineage.Mark   // the data of opInfo, which older versions omit
	entry directory.LogEnd // the data of opCompare
}

func parseRequest(b []byte) (request, error) {
	var req request
	r := wire.NewReader(b)
	copy(req.former[:], r.Raw(len(req.former)))
	req.op = r.Byte()
	req.number = r.Uint()
	req.data = r.Raw(r.Len())
	err := r.Err()
	switch {
	case err != nil:
	case req.op == opInfo && len(req.data) > 0:
		err = json.Unmarshal(req.data, &req.seen)
	case req.op == opCompare:
		err = json.Unmarshal(req.data, &req.entry)
	}
	if err != nil {
		return request{}, covey.Errorf(covey.Invalid, "decode rejoin request: %w", err)
	}
	return req, nil
}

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

	// Absent is another member that is down, and is the pair's standby or has the caller's address. It may
	// be what an earlier rejoin made of the caller, before its disk was rolled back.
	Absent        covey.NodeID `json:"absent,omitempty"`
	AbsentStandby bool         `json:"absent_standby,omitempty"`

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

// Blames reports whether the node has recorded that another one has to rejoin, because of a rollback.
func (c Caller) Blames(id covey.NodeID) bool {
	conflict := c.Conflicts[id]
	return conflict.Kind == lineage.Older && conflict.Outsider == id
}

// Connect contacts the Server that call reaches on a node. It returns covey.NotFound if the Server does
// not know the caller's cluster.
func Connect(ctx context.Context, self Caller, node covey.NodeID, call func(context.Context, []byte) ([]byte, error)) (*Cluster, error) {
	c := &Cluster{self: self, call: call}
	c.mail = transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		return c.send(ctx, opTransfer, uint64(shard), request)
	})
	c.mail.BatchBytes = 256 << 10            // a join call carries at most 1 MiB
	seen, _ := json.Marshal(self.Seen[node]) // numbers cannot fail
	info, err := decode[Info](c.send(ctx, opInfo, 0, seen))
	if err != nil {
		return nil, err
	}
	c.Info = info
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
		return covey.Errorf(covey.Unavailable, "the cluster at %s does not work without this node: start its other nodes. "+
			"If that is not enough, first run covey cluster takeover there if it is a standby, or else covey cluster recover; "+
			"if only this node has some shards, see \"A disk was rolled back\" in docs/guides/recovery.md", addr)
	}
	return nil
}

func (c *Cluster) send(ctx context.Context, op byte, number uint64, data []byte) ([]byte, error) {
	return c.call(ctx, append(wire.AppendUint(append(c.self.Former[:], op), number), data...))
}

// compare asks whether the cluster has committed a command.
func (c *Cluster) compare(ctx context.Context, id covey.ShardID, entry directory.LogEnd) (verdict, error) {
	if entry.Sum == 0 {
		return unknown, nil
	}
	data, _ := json.Marshal(entry) // numbers cannot fail
	return decode[verdict](c.send(ctx, opCompare, uint64(id), data))
}

// A reply is a response that is sent as JSON.
type reply interface {
	Info | owner | verdict | covey.NodeID
}

func encode[T reply](v T, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

func decode[T reply](b []byte, err error) (T, error) {
	var v T
	if err == nil {
		err = json.Unmarshal(b, &v)
	}
	return v, err
}

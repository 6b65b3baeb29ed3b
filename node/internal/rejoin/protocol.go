package rejoin

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/transfer"
)

// A request consists of the caller's former cluster ID, one of these operations, a number and data.
// Nodes of different versions exchange the values: add new ones at the end.
const (
	opInfo     byte = iota + 1 // → Info, as JSON
	opOwner                    // account ID → owner, as JSON
	opTransfer                 // shard, request → response; see transfer.Server.Serve
)

// Info describes the cluster to its former main node.
type Info struct {
	Time        time.Time          `json:"time"` // of the takeover
	Ends        []directory.LogEnd `json:"ends"` // as in directory.Takeover
	NextAccount covey.AccountID    `json:"next_account"`

	Shards covey.ShardID   `json:"shards"`
	Lost   []covey.ShardID `json:"lost"`  // shards that have not been restored or given up
	Bytes  int64           `json:"bytes"` // disk space that the replicas of the responding node use
}

// An owner is a current or removed account. The zero value means that there is none.
type owner struct {
	ID      covey.AccountID `json:"id"`
	Shard   covey.ShardID   `json:"shard"`
	Address string          `json:"address"`
	Created time.Time       `json:"created"`
	Held    bool            `json:"held"` // its outbound mail is on hold
	Removed bool            `json:"removed"`
}

func (o owner) account() transfer.Account { return transfer.Account{ID: o.ID, Shard: o.Shard} }

// findOwner includes removed accounts, because covey undelete brings them back with their mail.
func findOwner(ctx context.Context, d *directory.Service, id covey.AccountID) (owner, error) {
	a, err := d.ByID(ctx, id)
	removed := errors.Is(err, covey.NotFound)
	if removed {
		var r directory.Retained
		if r, err = d.RetainedByID(id); errors.Is(err, covey.NotFound) {
			return owner{}, nil
		}
		a = r.Account
	}
	return owner{a.ID, a.Shard, a.Address.String(), a.Created, !d.SendHold(id).Since.IsZero(), removed}, err
}

// A Server lets the former main node of a cluster add mail to it. All fields are required.
type Server struct {
	Directory *directory.Service
	Transfer  transfer.CallFunc
	DiskUsed  func() int64
	Logger    *slog.Logger

	// Rejoined is called when a node has been merged, and can no longer run. It may be nil.
	Rejoined func(covey.NodeID)
}

// Serve is the handler of a join method. The caller is no longer a member, so it must have the key of
// a main node that a takeover has excluded. Otherwise the error is covey.Denied, or covey.NotFound for
// the first request, which Connect must be able to tell from a rejected connection.
func (s *Server) Serve(ctx context.Context, from peer.Remote, request []byte) ([]byte, error) {
	var former covey.ClusterID
	r := wire.NewReader(request)
	copy(former[:], r.Raw(len(former)))
	op, number := r.Byte(), r.Uint()
	if err := r.Err(); err != nil {
		return nil, err
	}
	d := s.Directory
	t, ok := d.Takeover(former)
	if node, _ := d.Node(from.Node); !ok || t.Main != from.Node || !node.Key.Equal(from.Key) {
		kind := covey.Denied
		if op == opInfo {
			kind = covey.NotFound
		}
		return nil, covey.Errorf(kind, "the cluster has no record of a takeover from node %s", from.Node)
	}
	switch op {
	case opInfo:
		s.Logger.Info("the former main node is rejoining", "id", from.Node.String(), "from", from.Addr)
		return json.Marshal(Info{t.Time, t.Ends, t.NextAccount, d.Shards(), d.LostShards(), s.DiskUsed()})
	case opOwner:
		if err := d.CatchUp(ctx); err != nil {
			return nil, err
		}
		o, err := findOwner(ctx, d, covey.AccountID(number))
		if err != nil {
			return nil, err
		}
		return json.Marshal(o)
	case opTransfer:
		return s.Transfer(ctx, covey.ShardID(number), r.Raw(r.Len()))
	}
	return nil, covey.Errorf(covey.Invalid, "unknown rejoin request %d: the node is older than this command", op)
}

// A Cluster is the client of a Server.
type Cluster struct {
	Info
	former covey.ClusterID
	call   func(context.Context, []byte) ([]byte, error)
	mail   *transfer.Client
}

// Connect contacts the Server that call reaches, as the main node of the cluster with the given ID. It
// returns covey.NotFound if the Server knows of no takeover from the caller.
func Connect(ctx context.Context, former covey.ClusterID, call func(context.Context, []byte) ([]byte, error)) (*Cluster, error) {
	c := &Cluster{former: former, call: call}
	c.mail = transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		return c.send(ctx, opTransfer, uint64(shard), request)
	})
	c.mail.BatchBytes = 256 << 10 // a join call carries at most 1 MiB
	b, err := c.send(ctx, opInfo, 0, nil)
	if err != nil {
		return nil, err
	}
	return c, json.Unmarshal(b, &c.Info)
}

func (c *Cluster) send(ctx context.Context, op byte, number uint64, data []byte) ([]byte, error) {
	return c.call(ctx, append(wire.AppendUint(append(c.former[:], op), number), data...))
}

func (c *Cluster) findOwner(ctx context.Context, id covey.AccountID) (o owner, err error) {
	b, err := c.send(ctx, opOwner, uint64(id), nil)
	if err == nil {
		err = json.Unmarshal(b, &o)
	}
	return o, err
}

package rejoin

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/transfer"
)

// quorumTimeout limits a step that needs the cluster's majority.
const quorumTimeout = 5 * time.Second

// A Server lets a node whose history has parted from the cluster's add its mail. All fields are required.
type Server struct {
	Folder    *folder.Folder
	Log       *seglog.Log
	Host      *replica.Host
	Directory *directory.Service
	Transfer  transfer.CallFunc
	DiskUsed  func() int64
	Logger    *slog.Logger

	// Connected reports whether a member is this node or has a link to it.
	Connected func(covey.NodeID) bool
	// Remove removes a member, as covey node remove does.
	Remove func(context.Context, covey.NodeID) error
	// Rejoined is called when a node has been merged, and can no longer run.
	Rejoined func(covey.NodeID)
}

// Serve is the handler of a join method, so the caller has the cluster secret. It must also name the
// cluster's ID or one in a takeover record, and have the node's key if that is known. Otherwise the error
// is covey.Denied, or covey.NotFound for the first request, which Connect must be able to tell from a
// rejected connection.
func (s *Server) Serve(ctx context.Context, from peer.Remote, b []byte) ([]byte, error) {
	req, err := parseRequest(b)
	if err != nil {
		return nil, err
	}
	d := s.Directory
	current, _ := d.Cluster()
	t, recorded := d.Takeover(req.former)
	node, known := d.Node(from.Node)
	allowed := (recorded || req.former == current) && (!known || node.Key.Equal(from.Key))
	if req.op == opInfo && len(req.data) == 0 { // an older command would take the recorded log ends for the fork
		allowed = allowed && t.Main == from.Node
		if allowed && !from.Stamp.Follows(node.Stamp) {
			return nil, covey.Errorf(covey.Denied, "the disk of node %s was rolled back: upgrade Covey there to rejoin", from.Node)
		}
	}
	if !allowed {
		kind := covey.Denied
		if req.op == opInfo {
			kind = covey.NotFound
		}
		return nil, covey.Errorf(kind, "the cluster has no record of a takeover from node %s", from.Node)
	}
	switch req.op {
	case opInfo:
		s.Logger.Info("a node asks to rejoin", "id", from.Node.String(), "from", from.Addr)
		info := Info{Same: req.former == current}
		err := s.describe(ctx, &info, from, t, req.seen)
		return encode(info, err)
	case opOwner:
		if err := d.CatchUp(ctx); err != nil {
			return nil, err
		}
		return encode(findOwner(ctx, d, covey.AccountID(req.number)))
	case opTransfer:
		return s.Transfer(ctx, covey.ShardID(req.number), req.data)
	case opCompare:
		return encode(s.compare(ctx, covey.ShardID(req.number), req.entry))
	case opRenew:
		if err := d.CatchUp(ctx); err != nil || d.EraID() != req.number {
			return nil, err
		}
		return nil, d.BeginRenewal(ctx)
	case opFinish:
		return json.Marshal(s.finish(ctx, from.Node))
	}
	return nil, covey.Errorf(covey.Invalid, "unknown rejoin request %d: the node is older than this command", req.op)
}

// describe completes the reply to opInfo. t is zero if info.Same.
func (s *Server) describe(ctx context.Context, info *Info, from peer.Remote, t directory.Takeover, seen []lineage.Mark) error {
	d := s.Directory
	record, err := lineage.Load(s.Folder)
	if err != nil {
		return err
	}
	info.Main = s.isMember(from.Node) && IsMain(d, from.Node)
	info.Stalled = info.Main || record.RolledBack != 0 || !s.worksWithout(ctx, from.Node)
	info.Member = s.isMember(from.Node)
	info.Survivor = !info.Same && (info.Member || slices.Contains(t.Survivors, from.Node))
	info.Stale = d.CheckDisk(from.Node, from.Stamp) != nil
	info.Absent = s.absentMember(from.Node)
	info.AbsentStandby = d.Standbys().Has(info.Absent)
	info.Extended = true
	info.Shards, info.Lost = d.Shards(), d.LostShards()
	info.Bytes = s.DiskUsed()
	info.Era = d.EraID()
	info.Erased = d.LastErasure()
	if !info.Same {
		info.Time, info.Ends, info.NextAccount = t.Time, t.Ends, t.NextAccount
		for _, start := range t.Seen {
			if start.Node == from.Node {
				info.Seen = append(info.Seen, lineage.Mark{Boot: start.Boot, Nonce: start.Nonce})
			}
		}
		return nil
	}
	info.NextAccount = d.NextAccountID()
	info.Seen = record.Seen[from.Node]
	info.RolledBack = record.Lacks(seen)
	if unseen, shared := record.Unseen(seen); shared {
		info.Unseen = unseen[:min(1, len(unseen))]
	}
	return nil
}

func (s *Server) isMember(id covey.NodeID) bool {
	node, known := s.Directory.Node(id)
	return known && node.State != directory.Removed
}

// absentMember returns Info.Absent. The cluster does not remove that member by itself, because it may be
// another machine.
func (s *Server) absentMember(caller covey.NodeID) covey.NodeID {
	was, known := s.Directory.Node(caller)
	for _, n := range s.Directory.Nodes() {
		inPlace := n.ID == s.Directory.Standbys().Pair.Standby || known && n.Peer == was.Peer
		if inPlace && n.ID != caller && !s.Connected(n.ID) {
			return n.ID
		}
	}
	return 0
}

// worksWithout reports whether the directory has a quorum, and no shard needs the node for its own.
func (s *Server) worksWithout(ctx context.Context, id covey.NodeID) bool {
	shards, _ := s.Directory.ShardMap()
	for _, voters := range shards {
		if len(voters) < 3 && slices.Contains(voters, id) {
			return false
		}
	}
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	return s.Directory.CatchUp(ctx) == nil
}

// finish removes a merged node if it is a standby, so that the new node takes its place. It returns the
// member that the operator has to replace, or 0.
func (s *Server) finish(ctx context.Context, id covey.NodeID) covey.NodeID {
	if s.isMember(id) && s.Directory.Standbys().Has(id) {
		ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
		defer cancel()
		if err := s.Remove(ctx, id); err != nil {
			s.Logger.Warn("cannot remove a standby that has rejoined", "id", id.String(), "err", err)
		}
	}
	s.Rejoined(id)
	if s.isMember(id) {
		return id
	}
	return 0
}

// IsMain reports whether a member is the main node of a pair, or has only permanent standbys.
func IsMain(d *directory.Service, id covey.NodeID) bool {
	roles := d.Standbys()
	return roles.Pair.Main == id || !slices.ContainsFunc(d.Nodes(), func(n directory.Node) bool { return n.ID != id && !roles.Has(n.ID) })
}

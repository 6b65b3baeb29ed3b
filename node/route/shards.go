package route

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
)

// Groups provides access to this node's Raft groups. It is implemented by *replica.Host.
type Groups interface {
	Propose(ctx context.Context, id covey.ShardID, cmd []byte) (any, error)
	ProposeOnce(ctx context.Context, id covey.ShardID, cmd []byte) (any, error)
	ReadIndex(ctx context.Context, id covey.ShardID) error
}

// Config configures Shards. Fields are required, except for Call and those that may be nil.
type Config struct {
	Self   covey.NodeID
	Table  *Table
	Groups Groups

	// Local returns a shard's state if this node has a replica of it.
	Local func(covey.ShardID) (storage.Reader, bool)

	// Call sends a request to another node's Serve and returns the reply. Unavailable means that
	// the request did not arrive, and Unknown means that it may have. The request is not modified
	// after the call. Call may be nil in a single-node cluster.
	Call func(ctx context.Context, to covey.NodeID, request ...[]byte) ([]byte, error)

	// Sort, if not nil, applies mail filters: it rewrites an encoded command before the command is
	// proposed to a shard that this node leads. It must not modify its argument. ProposeOnce also
	// calls it for a ChangeRecords, on any node.
	Sort func(id covey.ShardID, command []byte) []byte

	// Admit, if not nil, is called before a shard is read or changed. It returns Unavailable if the
	// shard must not be used yet, and may wait for up to Patience.
	Admit func(context.Context, covey.ShardID) error

	// Pipeline is needed only by ProposeAll.
	Pipeline Pipeline

	// Space, if not nil, returns an error if there is no disk space for new mail in a shard.
	// ProposeAll calls it for each command that carries message data.
	Space func(covey.ShardID) error
}

// Shards routes commands to the leaders of the cluster's shards. It implements mailbox.Shards and
// is safe for concurrent use.
type Shards struct {
	cfg    Config
	frames memory.Buffers // for encoded commands
}

// NewShards returns a new Shards. It does no I/O.
func NewShards(cfg Config) *Shards {
	if cfg.Admit == nil {
		cfg.Admit = func(context.Context, covey.ShardID) error { return nil }
	}
	return &Shards{cfg: cfg}
}

// Propose implements mailbox.Shards. If another node leads the shard, the Result contains only
// Undecided, Redirected, Overtaken and, for an Attempt, Outgoing. Callers that need other fields
// must run on the leader.
func (s *Shards) Propose(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	if err := s.checkPacks(id, cmd); err != nil {
		return nil, err
	}
	frame := s.frames.Get(storage.PayloadSize(cmd))
	*frame = storage.AppendEncoded((*frame)[:0], cmd)
	res, err := s.sendToLeader(ctx, id, *frame)
	s.frames.Put(frame) // no callee retains it
	return res, err
}

// checkPacks rejects a command that would stop the local replica, which may be the only one.
func (s *Shards) checkPacks(id covey.ShardID, cmd storage.Command) error {
	if s.cfg.Local == nil {
		return nil
	}
	r, _ := s.cfg.Local(id)
	return storage.CheckPacksFor(r, cmd)
}

// sort calls Config.Sort, which skips the filters and lists that it cannot read. If the cause may be a
// damaged database, the message must wait for another leader instead of being filed without them.
func (s *Shards) sort(id covey.ShardID, command []byte) ([]byte, error) {
	if s.cfg.Sort == nil {
		return command, nil
	}
	var r storage.Reader
	if s.cfg.Local != nil {
		r, _ = s.cfg.Local(id)
	}
	before := storage.DamagedReads(r)
	command = s.cfg.Sort(id, command)
	if storage.DamagedReads(r) != before {
		return nil, covey.Errorf(covey.Unavailable, "cannot apply mail filters: the database of shard %d is damaged", id)
	}
	return command, nil
}

// ProposeOnce implements mailbox.Shards. The local replica forwards the command to the leader. A
// command that definitely was not applied is retried for up to Patience, as long as the shard has a
// leader or may soon elect one.
func (s *Shards) ProposeOnce(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	if err := s.cfg.Admit(ctx, id); err != nil {
		return nil, err
	}
	if err := s.checkPacks(id, cmd); err != nil {
		return nil, err
	}
	frame := s.frames.Get(storage.PayloadSize(cmd))
	*frame = storage.AppendEncoded((*frame)[:0], cmd)
	defer s.frames.Put(frame)
	if _, records := cmd.(storage.ChangeRecords); records && s.cfg.Sort != nil {
		*frame = s.cfg.Sort(id, *frame) // sets LimitPerKind; the leader does not call Sort on this path
	}
	pause := minBackoff
	for end := time.Now().Add(Patience); ; pause = min(2*pause, maxBackoff) {
		if _, err := s.cfg.Table.Leader(ctx, id); err != nil {
			return nil, err
		}
		v, err := s.cfg.Groups.ProposeOnce(ctx, id, *frame)
		if err == nil {
			res := v.(*storage.Result)
			return res, res.Err
		}
		switch covey.KindOf(err) {
		case covey.NotFound:
			return nil, covey.Errorf(covey.Unavailable, "shard %d has no replica on this node", id)
		case covey.Internal: // the group stopped while the command was in flight
			return nil, covey.Errorf(covey.Unknown, "%v", err)
		case covey.Unavailable:
		default:
			return nil, err
		}
		if !time.Now().Before(end) {
			return nil, err
		}
		if !ctxtime.Sleep(ctx, pause) {
			return nil, err
		}
	}
}

// Bounds of the backoff before retrying a command that was not applied.
const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = 50 * time.Millisecond
)

// sendToLeader sends a command to the shard's leader. If that node is unreachable, is no longer the
// leader, or is transferring leadership, it retries with the next leader for up to Patience.
func (s *Shards) sendToLeader(ctx context.Context, id covey.ShardID, frame []byte) (*storage.Result, error) {
	var last covey.NodeID
	pause := time.Duration(0) // follow the first redirect immediately
	for end := time.Now().Add(Patience); ; {
		leader, err := s.cfg.Table.Leader(ctx, id)
		if err != nil {
			return nil, err
		}
		if leader == last {
			pause = max(pause, minBackoff)
		}
		if pause > 0 {
			if !ctxtime.Sleep(ctx, pause) {
				return nil, covey.Errorf(covey.Unavailable, "shard %d: node %s did not accept the command: %w", id, last, ctx.Err())
			}
		}
		res, err := s.sendTo(ctx, leader, id, frame)
		if err == nil || !errors.Is(err, errNotLeader) || !time.Now().Before(end) {
			return res, err
		}
		if last != 0 {
			pause = min(max(2*pause, minBackoff), maxBackoff)
		}
		last = leader
	}
}

// errNotLeader indicates that a node is not the shard's leader or is unreachable. The command was
// not applied and may be sent to another node.
var errNotLeader = errors.New("not the leader")

func (s *Shards) sendTo(ctx context.Context, leader covey.NodeID, id covey.ShardID, frame []byte) (*storage.Result, error) {
	if leader == s.cfg.Self {
		return s.propose(ctx, id, frame)
	}
	if s.cfg.Call == nil {
		return nil, covey.Errorf(covey.Unavailable, "shard %d is led by node %s, which is unreachable", id, leader)
	}
	// Copy the frame, because the connection may still send it after this call is canceled.
	reply, err := s.cfg.Call(ctx, leader, appendRequest(make([]byte, 0, 4+len(frame)), id, frame))
	if errors.Is(err, covey.Unavailable) {
		return nil, covey.Errorf(covey.Unavailable, "%w: %w", errNotLeader, err)
	}
	if err != nil {
		return nil, err
	}
	return s.decodeReply(reply, leader, id)
}

// propose proposes a command to the local Raft group.
func (s *Shards) propose(ctx context.Context, id covey.ShardID, frame []byte) (*storage.Result, error) {
	if err := s.cfg.Admit(ctx, id); err != nil {
		return nil, err
	}
	frame, err := s.sort(id, frame)
	if err != nil {
		return nil, err
	}
	v, err := s.cfg.Groups.Propose(ctx, id, frame)
	if errors.Is(err, replica.ErrNotLeading) || errors.Is(err, covey.NotFound) {
		err = covey.Errorf(covey.Unavailable, "%w: %w", errNotLeader, err)
	}
	if err != nil {
		return nil, err
	}
	res := v.(*storage.Result)
	return res, res.Err
}

// Read implements mailbox.Shards.
func (s *Shards) Read(ctx context.Context, id covey.ShardID) (storage.Reader, error) {
	if err := s.cfg.Admit(ctx, id); err != nil {
		return nil, err
	}
	if err := s.cfg.Groups.ReadIndex(ctx, id); err != nil {
		return nil, err
	}
	return s.Local(id)
}

// Local implements mailbox.Shards.
func (s *Shards) Local(id covey.ShardID) (storage.Reader, error) {
	if r, ok := s.cfg.Local(id); ok {
		return r, nil
	}
	return nil, covey.Errorf(covey.Unavailable, "shard %d has no replica on this node", id)
}

// Reachable returns nil if the shard has a reachable leader. It waits for one as Table.Leader does.
func (s *Shards) Reachable(ctx context.Context, id covey.ShardID) error {
	if err := s.cfg.Admit(ctx, id); err != nil {
		return err
	}
	_, err := s.cfg.Table.Leader(ctx, id)
	return err
}

// The first byte of a reply.
const (
	replyDone    = 0 // followed by the IDs in storage.Result.Undecided and the output of appendClaims
	replyMoved   = 1 // followed by the term and leader known to the replying node
	replyRefused = 2 // not applied; followed by the reason

	replyRedirected = 3 // replyDone with storage.Result.Redirected; since directory.LevelGrow
	replyOvertaken  = 4 // replyDone with storage.Result.Overtaken; since directory.LevelTeam
)

// serveTimeout limits a command from another node. It is longer than that node's own timeout.
const serveTimeout = 5 * time.Second

// Serve proposes a command that another node sent to this one as the shard's leader. It never
// forwards the command to a third node.
func (s *Shards) Serve(ctx context.Context, _ covey.NodeID, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	id := covey.ShardID(r.Uint32())
	if err := r.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	command := r.Raw(r.Len())
	res, err := s.propose(ctx, id, command)
	if err == nil {
		kind := byte(replyDone)
		switch {
		case res.Overtaken: // the delivery fails, so the caller need not wait for a redirect
			kind = replyOvertaken
		case res.Redirected:
			kind = replyRedirected
		}
		return appendClaims(storage.AppendDeliveryIDs([]byte{kind}, res.Undecided), command, res), nil
	}
	switch {
	case errors.Is(err, errNotLeader):
		leader, term := s.cfg.Table.Known(id)
		return wire.AppendUint(wire.AppendUint([]byte{replyMoved}, term), uint64(leader)), nil
	case errors.Is(err, covey.Unavailable): // returned as an error, Unavailable would look like a connection failure
		return wire.AppendBytes([]byte{replyRefused}, clip(err.Error())), nil
	}
	return nil, err
}

func (s *Shards) decodeReply(reply []byte, from covey.NodeID, id covey.ShardID) (*storage.Result, error) {
	r := wire.NewReader(reply)
	switch kind := r.Byte(); kind {
	case replyDone, replyRedirected, replyOvertaken:
		undecided := storage.ReadDeliveryIDs(r)
		if claims := readClaims(r); r.End() == nil && len(undecided) <= storage.MaxUndecided {
			return &storage.Result{Undecided: undecided, Outgoing: claims, Redirected: kind == replyRedirected, Overtaken: kind == replyOvertaken}, nil
		}
	case replyMoved:
		term, leader := r.Uint(), covey.NodeID(r.Uint())
		if r.End() == nil {
			if leader != from { // a node that names itself is about to transfer leadership
				s.cfg.Table.Disproved(id, from)
				s.cfg.Table.Learn(id, term, leader)
			}
			return nil, covey.Errorf(covey.Unavailable, "shard %d: %w: node %s", id, errNotLeader, from)
		}
	case replyRefused:
		reason := r.String()
		if r.End() == nil {
			return nil, covey.Errorf(covey.Unavailable, "node %s: %s", from, reason)
		}
	}
	// The node replied, so it received the command and may have applied it.
	return nil, covey.Errorf(covey.Unknown, "shard %d: node %s sent a malformed reply", id, from)
}

func clip(s string) string { return s[:min(len(s), 1024)] }

func appendRequest(b []byte, id covey.ShardID, frame []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(b, uint32(id)), frame...)
}

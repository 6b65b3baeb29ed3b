package cluster

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/replica"
)

// raftLinks carries the messages of this node's groups: one frame a peer for all
// groups, or a few where there is much.
type raftLinks struct{ net *peer.Net }

// Raft returns what carries the messages of this node's groups.
func (l *Links) Raft() replica.Transport { return raftLinks{l.Net} }

// Propose brings a command to the leader of a shard: see route.Config.Call.
func (l *Links) Propose(ctx context.Context, to covey.NodeID, request ...[]byte) ([]byte, error) {
	return l.Call(ctx, to, MethodPropose, request...)
}

// Send implements replica.Transport. What cannot be sent is lost, as on a network.
func (r raftLinks) Send(to covey.NodeID, messages []replica.Message) {
	var urgent []replica.Message
	messages = slices.DeleteFunc(messages, func(m replica.Message) bool {
		if m.Urgent() {
			urgent = append(urgent, m)
		}
		return m.Urgent()
	})
	postFrames(r.net.Post, to, messages)
	postFrames(r.net.PostUrgent, to, urgent)
}

func postFrames(post func(covey.NodeID, peer.Kind, ...[]byte), to covey.NodeID, messages []replica.Message) {
	for len(messages) > 0 {
		parts, rest, err := replica.EncodeMessages(messages)
		if err != nil {
			return
		}
		post(to, KindRaft, parts...)
		messages = rest
	}
}

// Fetch implements replica.Transport.
func (r raftLinks) Fetch(ctx context.Context, from covey.NodeID, req replica.SnapshotRequest) ([]byte, error) {
	return r.net.Call(ctx, from, MethodFetch, replica.AppendSnapshotRequest(nil, req))
}

// serveFetch answers Fetch on the node that offers the copy.
func (n *Member) serveFetch(_ context.Context, from covey.NodeID, request []byte) ([]byte, error) {
	req, err := replica.ParseSnapshotRequest(request)
	if err != nil {
		return nil, err
	}
	return n.host.ServeSnapshot(from, req)
}

// receive hands the messages of a frame to the host. What makes no sense is
// dropped; the peer has proved who it is, so it is a fault of a program and not an
// attack.
func (n *Member) receive(from covey.NodeID, frame []byte) {
	messages, err := replica.ParseMessages(frame)
	if err != nil {
		n.log.Warn("messages of Raft make no sense", "from", from.String(), "err", err)
		return
	}
	n.host.Step(from, messages)
}

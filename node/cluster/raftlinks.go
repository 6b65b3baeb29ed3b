package cluster

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/replica"
)

// raftLinks implements replica.Transport. It sends the messages of all groups to a peer in as few
// frames as possible.
type raftLinks struct{ net *peer.Net }

// Raft returns the transport for this node's Raft groups.
func (l *Links) Raft() replica.Transport { return raftLinks{l.Net} }

// Propose sends a command to a shard's leader; see route.Config.Call.
func (l *Links) Propose(ctx context.Context, to covey.NodeID, request ...[]byte) ([]byte, error) {
	return l.Call(ctx, to, MethodPropose, request...)
}

// Send implements replica.Transport. Messages that cannot be sent are dropped.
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

func (r raftLinks) Fetch(ctx context.Context, from covey.NodeID, req replica.SnapshotRequest) ([]byte, error) {
	return r.net.Call(ctx, from, MethodFetch, replica.AppendSnapshotRequest(nil, req))
}

// serveFetch handles MethodFetch on the node that offered the snapshot.
func (n *Member) serveFetch(_ context.Context, from covey.NodeID, request []byte) ([]byte, error) {
	req, err := replica.ParseSnapshotRequest(request)
	if err != nil {
		return nil, err
	}
	return n.host.ServeSnapshot(from, req)
}

// receive passes a frame's messages to the host. It drops a malformed frame: the peer is
// authenticated, so this is a bug and not an attack.
func (n *Member) receive(from covey.NodeID, frame []byte) {
	messages, err := replica.ParseMessages(frame)
	if err != nil {
		n.log.Warn("invalid Raft messages from a peer", "from", from.String(), "err", err)
		return
	}
	n.host.Step(from, messages)
}

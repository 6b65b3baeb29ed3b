package cluster

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/storage"
)

// AskAgain implements delivery.Config.AskNode: it asks a node which deliveries a message may be a
// resend of. An older node rejects MethodAgain with the same error as an overloaded one, so on any
// error AskAgain falls back to MethodApart, which lists deliveries whose senders are still
// connected.
func (l *Links) AskAgain(ctx context.Context, node covey.NodeID, d delivery.ResendQuestion) ([]covey.DeliveryID, error) {
	about := wire.AppendUint(d.Hash[:], uint64(d.Shard))
	req := storage.AppendDeliveryIDs(wire.AppendBool(about[:len(about):len(about)], d.HasMessageID), d.IDs)
	if ids, err := l.queryIDs(ctx, node, MethodAgain, req); err == nil {
		return ids, nil
	}
	connected, err := l.queryIDs(ctx, node, MethodApart, about)
	if err != nil || !d.HasMessageID {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(d.IDs), func(id covey.DeliveryID) bool { return slices.Contains(connected, id) }), nil
}

// queryIDs calls a method that returns delivery IDs.
func (l *Links) queryIDs(ctx context.Context, node covey.NodeID, m peer.Method, req []byte) ([]covey.DeliveryID, error) {
	b, err := l.Call(ctx, node, m, req)
	if err != nil {
		return nil, err
	}
	r := wire.NewReader(b)
	ids := storage.ReadDeliveryIDs(r)
	return ids, r.End()
}

// ServeDelivery handles other nodes' queries about deliveries that this node accepted.
func (l *Links) ServeDelivery(d *delivery.Service) {
	l.Handle(MethodAgain, func(_ context.Context, _ covey.NodeID, req []byte) ([]byte, error) { return serveAgain(d, req) })
	l.Handle(MethodApart, func(_ context.Context, _ covey.NodeID, req []byte) ([]byte, error) { return serveApart(d, req) })
}

// serveAgain handles MethodAgain.
func serveAgain(from *delivery.Service, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	var d delivery.ResendQuestion
	copy(d.Hash[:], r.Raw(len(d.Hash)))
	d.Shard, d.HasMessageID, d.IDs = covey.ShardID(r.Uint()), r.Bool(), storage.ReadDeliveryIDs(r)
	if err := r.End(); err != nil {
		return nil, err
	}
	return storage.AppendDeliveryIDs(nil, from.MayBeResendOf(d)), nil
}

// serveApart handles MethodApart, which older versions use.
func serveApart(from *delivery.Service, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	var hash [16]byte
	copy(hash[:], r.Raw(len(hash)))
	shard := r.Uint()
	if err := r.End(); err != nil {
		return nil, err
	}
	return storage.AppendDeliveryIDs(nil, from.NotResendOf(hash, covey.ShardID(shard))), nil
}

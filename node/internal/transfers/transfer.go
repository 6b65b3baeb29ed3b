package transfers

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// transferTimeout limits one transfer request, so that a leader that hangs is eventually replaced
// by the new one.
const transferTimeout = 20 * time.Second

// Transfer is a transfer.CallFunc. It passes a request to the shard's leader.
func (s *Service) Transfer(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
	if !feature.Transfer.On(s.cfg.Directory.Level()) || !levelAllows(s.cfg.Directory.Level(), request) {
		return nil, feature.Transfer.Denied() // transfer.Client would retry Unavailable
	}
	_, shards := s.cfg.Directory.Cluster()
	if shard == covey.DirectoryShard || uint32(shard) > shards {
		return nil, covey.Errorf(covey.Invalid, "unknown shard %d", shard)
	}
	if err := s.stoppedByDamage(shard); err != nil && !transfer.Writes(request) {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	leader, err := s.cfg.Table.Leader(ctx, shard)
	if err != nil {
		return nil, err
	}
	if leader == s.cfg.Self {
		return s.server.Serve(ctx, shard, request)
	}
	return s.cfg.Links.Call(ctx, leader, cluster.MethodTransfer, wire.AppendUint(nil, uint64(shard)), request)
}

// stoppedByDamage returns covey.Corrupt if damage has stopped a shard's only voter on this node. Unlike
// other outages, that does not end by itself, so a backup or export must continue without the shard.
func (s *Service) stoppedByDamage(shard covey.ShardID) error {
	if slices.ContainsFunc(s.cfg.Directory.Voters(shard), func(id covey.NodeID) bool { return id != s.cfg.Self }) {
		return nil
	}
	if leader, _ := s.cfg.Table.Known(shard); leader != 0 { // saves collecting the status of every shard
		return nil
	}
	for _, g := range s.cfg.Host.Status() {
		if g.Group == shard && damage.Is(g.Fault) {
			return covey.Errorf(covey.Corrupt, "shard %d has stopped (covey export may be able to read it once the node is stopped): %v", shard, g.Fault)
		}
	}
	return nil
}

// levelAllows reports whether all nodes know the records in a request. A backup from a newer cluster
// can have others, which only the upgraded replicas would store.
func levelAllows(level uint32, request []byte) bool {
	firstUnknown := storage.SnoozeRecord
	switch {
	case feature.WebPush.On(level):
		return true
	case feature.Snooze.On(level):
		firstUnknown = storage.PushRecord
	case !feature.SpamFilter.On(level):
		firstUnknown = storage.LessonRecord
	case !feature.Sieve.On(level):
		firstUnknown = storage.ScriptRecord
	}
	return !slices.ContainsFunc(transfer.RecordKinds(request), func(k storage.RecordKind) bool { return k >= firstUnknown })
}

// serveTransfer handles the request that Transfer forwards.
func (s *Service) serveTransfer(ctx context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	shard := r.Uint()
	if shard != uint64(covey.ShardID(shard)) {
		r.Fail("shard number")
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	// An older node forwards records that it does not know. The error is temporary, because this node
	// may also be about to learn that the level has been raised.
	request := r.Raw(r.Len())
	if !levelAllows(s.cfg.Directory.Level(), request) {
		return nil, feature.Transfer.Err()
	}
	return s.server.Serve(ctx, covey.ShardID(shard), request)
}

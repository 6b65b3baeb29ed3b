package transfers

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

func (s *Service) proposeAll(ctx context.Context, shard covey.ShardID, cmds []storage.Command) ([]*storage.Result, error) {
	if !feature.Routes.On(s.cfg.Directory.Level()) && slices.ContainsFunc(cmds, hasJournal) {
		return nil, feature.Routes.Denied()
	}
	if !feature.Collections.On(s.cfg.Directory.Level()) && slices.ContainsFunc(cmds, changesCollection) {
		return nil, feature.Collections.Denied()
	}
	adaptToLevel(cmds, s.cfg.Directory.Level())
	return s.cfg.Shards.ProposeAll(ctx, shard, cmds)
}

func changesCollection(cmd storage.Command) bool {
	_, writes := cmd.(storage.WriteObjects)
	box, _ := cmd.(storage.ImportMailbox)
	return writes || box.Use == storage.Collection
}

// hasJournal reports whether a command restores a journal entry, which an older replica cannot decode.
func hasJournal(cmd storage.Command) bool {
	d, ok := cmd.(storage.Deliver)
	return ok && d.Outgoing != nil && slices.ContainsFunc(d.Outgoing.Recipients, storage.Addressee.IsJournal)
}

// adaptToLevel removes the causes of queued recipients unless all replicas can decode them. They can come
// from the backup of a cluster that was upgraded before this one.
func adaptToLevel(cmds []storage.Command, level uint32) {
	if feature.WiderHolds.On(level) {
		return
	}
	for _, cmd := range cmds {
		d, ok := cmd.(storage.Deliver)
		if !ok || d.Outgoing == nil {
			continue
		}
		for i := range d.Outgoing.Recipients {
			d.Outgoing.Recipients[i].Forward.Cause = storage.Cause{}
		}
	}
}

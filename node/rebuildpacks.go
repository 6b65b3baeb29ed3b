package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// RebuildPacks runs storage.RebuildPacks in the data directory of a stopped node, on each shard that has
// no other replica. It returns a sentence for each pack that it has rebuilt and each shard that it has
// skipped or could not repair; Check then shows what is still damaged. It returns ErrLocked if a node is
// running there.
func RebuildPacks(ctx context.Context, dataDir string) (notes []string, err error) {
	f, err := openStoppedFolder(dataDir)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	log, err := seglog.Open(seglog.Config{Dir: f.Path("log"), Keep: -1})
	if err != nil {
		return nil, err
	}
	defer log.Close()
	for id, last := covey.ShardID(1), f.HighestShard(log.Groups()); id <= last && ctx.Err() == nil; id++ {
		if _, err := os.Stat(f.ShardPath(id)); err != nil {
			continue // Check reports a database that should be there
		}
		members, _ := log.Group(id).ConfState()
		replicas := slices.Concat(members.GetVoters(), members.GetVotersOutgoing(), members.GetLearners())
		if !slices.Equal(replicas, []uint64{uint64(f.ID)}) {
			notes = append(notes, fmt.Sprintf("shard %d: skipped, because another node has a replica, from which it can be repaired without loss", id))
			continue
		}
		rebuilt, err := rebuildPacksOf(ctx, f, log, id)
		for _, pack := range rebuilt {
			notes = append(notes, fmt.Sprintf("shard %d: rebuilt %s; these messages have lost the header fields that Covey added on delivery, and any snooze time", id, pack))
		}
		if errors.Is(err, covey.DiskFull) {
			notes = append(notes, fmt.Sprintf("shard %d: not repaired: %v; free disk space and retry", id, err))
		} else if err != nil && ctx.Err() == nil {
			notes = append(notes, fmt.Sprintf("shard %d: not repaired: %v; see docs/guides/damage.md before you run `covey restore`", id, err))
		}
	}
	return notes, ctx.Err()
}

func rebuildPacksOf(ctx context.Context, f *folder.Folder, log *seglog.Log, id covey.ShardID) ([]string, error) {
	st, err := storage.Open(storage.Config{Shard: id, Path: f.ShardPath(id), Log: log})
	if err != nil {
		return nil, err
	}
	rebuilt, err := storage.RebuildPacks(ctx, st)
	return rebuilt, errors.Join(err, st.Close())
}

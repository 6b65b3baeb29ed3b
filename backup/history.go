package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A shard's mark lists the manifests that belong to the shard's history, separated by spaces. IDs
// and MODSEQs are compared only with those of such a manifest, because a shard that was rolled back
// assigns them again to other mail.
const (
	startedPrefix = "started/" // not a manifest: the run that last began to read the shard

	// A mark keeps this many manifests of the repository, and as many unknown ones. Those may be in
	// a copy of the repository.
	marksKept = 4
)

// findBases finds the manifest that each shard can build on, and records in the shards that a run
// has started.
func (b *run) findBases(ctx context.Context, shards int) ([]*shardRun, error) {
	stored := map[string]bool{}
	for _, prefix := range []string{runsPrefix, checkpointsPrefix} {
		ids, err := b.repo.manifestIDs(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for _, id := range ids {
			stored[prefix+id] = true
		}
		if n := len(ids); prefix == runsPrefix && n > 0 && ids[n-1] > b.manifest.ID {
			b.result.Warnings = append(b.result.Warnings, fmt.Sprintf(
				"run %s is dated later than this one, so a restore would choose it by default; check the clocks", ids[n-1]))
		}
	}
	list := make([]*shardRun, shards)
	err := inParallel(shards, maxRequests, func(i int) error {
		s := &shardRun{run: b, id: covey.ShardID(i + 1)}
		list[i] = s
		names, err := s.readMark(ctx)
		if errors.Is(err, covey.Corrupt) {
			s.unverified = true
			return nil
		}
		if err == nil {
			s.history = trimHistory(names, stored)
			s.writeMark(ctx)
			s.started = s.markErr == nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	loaded := map[string]*manifest{}
	for _, s := range list {
		if s.unverified {
			if err := s.useLatestRun(ctx); err != nil {
				return nil, err
			}
		}
		for _, object := range s.history {
			if _, ok := loaded[object]; !ok && stored[object] {
				loaded[object], err = b.repo.getManifest(ctx, object)
				if err != nil && !isDamage(err) && !errors.Is(err, errTooNew) {
					return nil, err
				}
				if strings.HasPrefix(object, checkpointsPrefix) {
					b.checkpoints = append(b.checkpoints, object)
				}
			}
			if m := loaded[object]; m != nil && int(s.id) <= len(m.shards) {
				if err := s.useBase(ctx, m); err == nil {
					break
				} else if !isDamage(err) {
					return nil, err
				}
			}
		}
	}
	return list, nil
}

// trimHistory returns the manifests of a mark that are worth keeping, newest first.
func trimHistory(names []string, stored map[string]bool) []string {
	counts := map[bool]int{}
	return slices.DeleteFunc(names, func(name string) bool {
		if _, ok := runTime(path.Base(name)); !ok || strings.HasPrefix(name, startedPrefix) {
			return true
		}
		counts[stored[name]]++
		return counts[stored[name]] > marksKept
	})
}

func (s *shardRun) readMark(ctx context.Context) ([]string, error) {
	mark, err := s.run.cluster.Mail.BackupMark(ctx, s.id, s.run.repo.id)
	if err != nil {
		return nil, fmt.Errorf("shard %d: %w", s.id, err)
	}
	return strings.Fields(string(mark)), nil
}

// writeMark stores the mark with the given new manifests. A failure does not stop the run, because
// a cluster with a full disk needs its backup too. The next run then builds on an older manifest.
func (s *shardRun) writeMark(ctx context.Context, objects ...string) {
	b := s.run
	names := slices.Concat([]string{startedPrefix + b.manifest.ID}, objects, s.history)
	cmd := storage.MarkBackup{Repository: b.repo.id, Mark: []byte(strings.Join(names, " ")), Time: b.repo.now()}
	results, err := b.cluster.Mail.ApplyIdempotent(ctx, s.id, cmd)
	if err == nil {
		err = results[0].Err
	}
	s.markErr = err
}

// markShards adds a manifest to the mark of each shard, after checking that the shard has not been
// rolled back since the run started.
func (b *run) markShards(ctx context.Context, object string) error {
	return inParallel(len(b.shards), maxRequests, func(i int) error {
		s := b.shards[i]
		if !s.started {
			return nil
		}
		names, err := s.readMark(ctx)
		if errors.Is(err, covey.Corrupt) {
			s.markErr = err
			return nil
		}
		if err != nil {
			return err
		}
		if !slices.Contains(names, startedPrefix+b.manifest.ID) {
			return covey.Errorf(covey.Conflict, "shard %d was rolled back during the backup, or is being backed up to a copy of this repository; run the backup again", s.id)
		}
		s.writeMark(ctx, append([]string{object}, b.checkpoints...)...)
		return nil
	})
}

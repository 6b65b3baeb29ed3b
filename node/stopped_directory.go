package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// SalvageStopped is for a data directory for which OpenStopped has returned covey.Corrupt. It reads
// the directory database as far as possible, and FindAccount finds id:N even without it.
func SalvageStopped(ctx context.Context, dataDir string) (*Stopped, error) {
	s, err := openStoppedLog(dataDir)
	if err != nil {
		return nil, err
	}
	s.salvaging = true
	r := directoryReplay{end: math.MaxUint64}
	err = r.open(ctx, s)
	if errors.Is(err, covey.Corrupt) && r.reached > 0 {
		r.end = r.reached
		err = r.open(ctx, s)
	}
	if err != nil && !errors.Is(err, covey.Corrupt) {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// A directoryReplay is a partialReplay for the directory.
type directoryReplay struct {
	*directory.State
	end, reached uint64
}

func (r *directoryReplay) Apply(commands []seglog.Command) []any {
	for i, c := range commands {
		if c.Index < r.end {
			r.reached = c.Index
			r.State.Apply(commands[i : i+1])
		}
	}
	return make([]any, len(commands))
}

// open gives s a new copy of the directory.
func (r *directoryReplay) open(ctx context.Context, s *Stopped) error {
	path, err := s.copyDatabase(s.folder.Path("directory.db"))
	if err != nil {
		return err
	}
	if r.State, err = directory.OpenState(directory.Config{Path: path}); err != nil {
		return err
	}
	if err := replica.ApplyLog(ctx, s.log, covey.DirectoryShard, r); err != nil {
		_ = r.Close() // it is only a copy
		return err
	}
	s.state = r.State
	s.directory, err = directory.New(directory.ServiceConfig{State: s.state, Proposer: noProposals{}})
	return err
}

// findInShards uses the directory only to resolve an address, because it may have missed a move.
func (s *Stopped) findInShards(ctx context.Context, name string) (admin.Found, error) {
	const maxListed = 20 // per shard
	want := name
	if s.directory != nil {
		if found, err := s.findInDirectory(ctx, name); err == nil && found.Current != nil {
			want = fmt.Sprintf("id:%d", found.Current.ID)
		}
	}
	var list strings.Builder
	for shard, last := covey.ShardID(1), s.folder.HighestShard(s.log.Groups()); shard <= last; shard++ {
		ids, err := s.accountsWithData(ctx, shard)
		s.discardShards() // limits the temporary space to one shard
		for i, id := range ids {
			if fmt.Sprintf("id:%d", id) == want {
				return admin.Found{Current: &admin.Account{Address: name, ID: id, Shard: shard}}, nil
			}
			if i < maxListed {
				fmt.Fprintf(&list, " id:%d", id)
			}
		}
		if ctx.Err() != nil {
			return admin.Found{}, ctx.Err()
		}
		if err != nil && !errors.Is(err, covey.NotFound) {
			fmt.Fprintf(&list, " (cannot read all of shard %d: %v)", shard, err)
		}
	}
	return admin.Found{}, covey.Errorf(covey.NotFound, "found no mail for %s: without the directory database, specify the account as id:N. "+
		"On the restored server, `user list --json` shows the IDs, and accounts newer than the backup have higher ones. "+
		"The newest accounts with data, up to %d per shard:%s", name, maxListed, list.String())
}

// accountsWithData lists the accounts that a shard serves, newest first. With an error, the list is partial.
func (s *Stopped) accountsWithData(ctx context.Context, shard covey.ShardID) (ids []covey.AccountID, err error) {
	_, err = s.openShard(ctx, shard)
	if errors.Is(err, covey.Corrupt) {
		_, err = s.Salvage(ctx, shard)
	}
	if err != nil {
		return nil, err
	}
	st := s.shards[shard]
	highest, err := storage.HighestAccount(st)
	for id := highest; id > 0 && ctx.Err() == nil; id-- {
		usage, readErr := st.Account(id)
		if readErr != nil {
			err = readErr
			continue
		}
		collections, readErr := storage.Collections(st, id)
		if !errors.Is(readErr, storage.ErrMoved) && (usage.Messages > 0 || len(collections) > 0) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

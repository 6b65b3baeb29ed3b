package contents

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/storage"
)

// Host is the part of replica.Host that this package uses.
type Host interface {
	ReadIndex(context.Context, covey.ShardID) error
	Checkpoint(context.Context, covey.ShardID) error
}

// Local gives access to the databases of this node. All fields are required.
type Local struct {
	Directory *directory.State
	Replicas  *cluster.Replicas
	Host      Host
	Level     uint32                 // the highest cluster level that this node supports
	Fits      func(bytes int64) bool // reports whether there is disk space for a copy
}

func (l Local) database(id covey.ShardID) (inspect.Verifiable, error) {
	if id == covey.DirectoryShard {
		return directory.Inspector{State: l.Directory}, nil
	}
	st, ok := l.Replicas.Get(id)
	if !ok {
		return nil, covey.Errorf(covey.NotFound, "the node has no replica of shard %d", id)
	}
	db, err := storage.Inspect(st)
	if err != nil {
		return nil, err
	}
	return db.(inspect.Verifiable), nil
}

// Check verifies a copy of a shard's database; see inspect.Check.
func (l Local) Check(ctx context.Context, id covey.ShardID) ([]error, error) {
	db, err := l.database(id)
	if err != nil {
		return nil, err
	}
	found, err := inspect.Check(ctx, db, l.Fits)
	l.recoverIfFull(ctx, id, err)
	return found, err
}

// Verify reads every page and pack of a shard's database in place; see inspect.Verifiable.
func (l Local) Verify(ctx context.Context, id covey.ShardID) error {
	db, err := l.database(id)
	if err != nil {
		return err
	}
	err = db.Verify(ctx)
	l.recoverIfFull(ctx, id, err)
	return err
}

// AddChecksums rewrites a shard's database with page checksums; see inspect.Verifiable.
func (l Local) AddChecksums(ctx context.Context, id covey.ShardID) error {
	db, err := l.database(id)
	if err != nil {
		return err
	}
	err = db.AddChecksums(ctx)
	l.recoverIfFull(ctx, id, err)
	return err
}

// Checksummed reports whether a shard's database has page checksums.
func (l Local) Checksummed(id covey.ShardID) (bool, error) {
	db, err := l.database(id)
	if err != nil {
		return false, err
	}
	return inspect.Checksummed(db)
}

// Size returns the bytes in a shard's database and its write-ahead log.
func (l Local) Size(id covey.ShardID) (int64, error) {
	db, err := l.database(id)
	if err != nil {
		return 0, err
	}
	return inspect.Size(db)
}

// recoverIfFull handles the error of a copy. If its checkpoint failed, the state rejects reads until
// the Raft host recovers it, which the host does when its own checkpoint fails.
func (l Local) recoverIfFull(ctx context.Context, id covey.ShardID, err error) {
	if errors.Is(err, covey.DiskFull) {
		_ = l.Host.Checkpoint(ctx, id)
	}
}

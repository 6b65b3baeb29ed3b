package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/node/internal/packing"
	"github.com/covey-mail/covey/storage"
)

// An erasable is the database of a Raft group on this node.
type erasable struct {
	group  covey.ShardID
	path   string
	vacuum func(context.Context) error
}

func (n *Node) erasables() []erasable {
	list := []erasable{{covey.DirectoryShard, n.dataDir.Path("directory.db"), n.engine.state.Vacuum}}
	states := n.engine.replicas.Copy()
	for _, id := range slices.Sorted(maps.Keys(states)) {
		list = append(list, erasable{id, n.dataDir.ShardPath(id), func(ctx context.Context) error { return storage.Vacuum(ctx, states[id]) }})
	}
	return list
}

// eraseSpace returns the free bytes that eraseFiles needs. It copies one database at a time.
func (n *Node) eraseSpace() (int64, error) {
	var largest int64
	for _, db := range n.erasables() {
		size, err := n.vacuumSpace(db)
		if err != nil {
			return 0, err
		}
		largest = max(largest, size)
	}
	return largest, nil
}

// vacuumSpace returns the free bytes that are needed to rewrite a database. They include a margin,
// so that the copy does not make the node stop accepting mail; see disk.update.
func (n *Node) vacuumSpace(db erasable) (int64, error) {
	size := n.disk.reserveSize / 16
	for _, name := range []string{db.path, db.path + "-wal"} {
		info, err := n.sys.FS.Stat(name)
		if err == nil {
			size += info.Size()
		} else if !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
	}
	return size, nil
}

// eraseFiles removes purged content from the files outside the log: it deletes the text indexes and
// rewrites each database. It reports its progress in databases. For each file that may still hold
// such content, it returns a sentence that tells the operator what to do.
func (n *Node) eraseFiles(ctx context.Context, progress func(done, total int)) (skipped []string, err error) {
	resume, err := n.engine.upkeep.Converter.Pause(ctx) // its copy of a database would count as unerased
	if err != nil {
		return nil, err
	}
	defer resume()
	if err := n.engine.mailboxes.RemoveIndexes(ctx); err != nil {
		return nil, fmt.Errorf("remove the search indexes: %w", err)
	}
	list := n.erasables()
	for i, db := range list {
		progress(i, len(list))
		err := n.vacuum(ctx, db)
		_, here := n.engine.replicas.Get(db.group)
		switch {
		case err == nil:
		case ctx.Err() != nil || errors.Is(err, covey.DiskFull):
			return skipped, err
		case !here && db.group != covey.DirectoryShard: // it has just moved to another node
		case errors.Is(err, covey.InUse):
			skipped = append(skipped, db.path+" is being transferred to or from another node; erase again when that has finished")
		case errors.Is(err, storage.ErrCorruptPack):
			skipped = append(skipped, fmt.Sprintf("%s may still have headers of purged mail: %v", db.path, packing.WithRepair(err)))
		default:
			skipped = append(skipped, fmt.Sprintf("%s could not be rewritten (%v); check covey status, and erase again", db.path, packing.WithRepair(err)))
		}
	}
	progress(len(list), len(list))
	copies, err := n.unerasedCopies()
	return append(skipped, copies...), err
}

// vacuum rewrites one database.
func (n *Node) vacuum(ctx context.Context, db erasable) error {
	needed, err := n.vacuumSpace(db)
	if err != nil {
		return err
	}
	if free, _ := n.compactionSpace(); free < needed {
		return covey.Errorf(covey.DiskFull, "rewriting %s needs %s of free disk space, but only %s is available", db.path, bytesize.Format(needed), bytesize.Format(max(free, 0)))
	}
	if err = db.vacuum(ctx); errors.Is(err, covey.DiskFull) {
		// If the checkpoint was what failed, the state rejects reads until the Raft host recovers it,
		// which the host does when its own checkpoint fails.
		_ = n.engine.host.Checkpoint(ctx, db.group)
	}
	return err
}

// unerasedCopies deletes the databases that a repair has set aside, and describes the other copies in the
// data directory. Those are in use, or may be the only copy of some mail.
func (n *Node) unerasedCopies() (skipped []string, err error) {
	current := make(map[string]bool)
	for _, db := range n.erasables() {
		current[db.path], current[db.path+"-wal"] = true, true
		current[db.path+inspect.Suffix] = true // the vacuum removed any copy that is older
	}
	for _, dir := range []string{n.dataDir.Path(), n.dataDir.Path("shards")} {
		entries, err := n.sys.FS.ReadDir(dir)
		if err != nil {
			return skipped, err
		}
		for _, e := range entries {
			name, path := e.Name(), filepath.Join(dir, e.Name())
			isDatabase := strings.HasPrefix(name, "directory.db") || dir != n.dataDir.Path() && strings.Contains(name, ".db")
			switch {
			case strings.HasPrefix(name, "before-rejoin-"):
				skipped = append(skipped, path+" holds this node's mail from before it rejoined the cluster; delete it when you no longer need it")
			case isDatabase && strings.HasSuffix(name, damage.Suffix):
				if err := errors.Join(n.sys.FS.Remove(path), n.sys.FS.SyncDir(dir)); err != nil {
					return skipped, err
				}
			case isDatabase && !current[path]:
				skipped = append(skipped, path+" is a copy of a database; erase again when no replica is being transferred, and delete the file if it is still there")
			}
		}
	}
	return skipped, nil
}

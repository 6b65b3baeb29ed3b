package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/transfer"
)

// Stopped reads the mail in the data directory of a node that is not running. It shows everything
// that the node had written to its log, also after a crash.
//
// The log is applied to temporary copies of the databases, because its last entries may never have
// been committed, and the node must be able to rejoin its cluster afterwards. Message bodies are
// read in place. Stopped is not safe for concurrent use.
type Stopped struct {
	folder    *folder.Folder
	log       *seglog.Log
	temp      string
	state     *directory.State
	directory *directory.Service
	shards    stoppedShards
	salvaging bool // the directory is outdated or nil
}

// OpenStopped locks a data directory. It returns ErrLocked if a node is running there.
func OpenStopped(ctx context.Context, dataDir string) (*Stopped, error) {
	s, err := openStoppedLog(dataDir)
	if err != nil {
		return nil, err
	}
	r := directoryReplay{end: math.MaxUint64}
	if err := r.open(ctx, s); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// openStoppedLog returns a Stopped that has no directory yet.
func openStoppedLog(dataDir string) (_ *Stopped, err error) {
	s := &Stopped{shards: make(stoppedShards)}
	if s.folder, err = openStoppedFolder(dataDir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	if s.folder.Self.Cluster == "" {
		return nil, covey.Errorf(covey.NotFound, "the node in %s has never joined a cluster, so it has no mail", dataDir)
	}
	if s.log, err = seglog.Open(seglog.Config{Dir: s.folder.Path("log"), CacheBytes: -1}); err != nil {
		return nil, err
	}
	removeExportCopies(s.folder)
	if s.temp, err = os.MkdirTemp("", exportPrefix(s.folder)); err != nil {
		return nil, fmt.Errorf("create a temporary directory (set TMPDIR to move it): %w", err)
	}
	return s, nil
}

// exportPrefix begins the name of the directory with a node's temporary copies.
func exportPrefix(f *folder.Folder) string { return "covey-export-" + f.ID.String() + "-" }

// removeExportCopies deletes what a killed export has left in the data directory, which holds the
// temporary files in a container. The caller has the lock, so no export of this node is running.
func removeExportCopies(f *folder.Folder) {
	entries, _ := f.FS.ReadDir(f.Dir) // leftovers only waste space
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), exportPrefix(f)) {
			_ = os.RemoveAll(f.Path(e.Name()))
		}
	}
}

// Close deletes the temporary copies and unlocks the data directory.
func (s *Stopped) Close() error {
	s.discardShards()
	if s.state != nil {
		_ = s.state.Close() // it is only a copy
	}
	err := os.RemoveAll(s.temp)
	if s.log != nil {
		err = errors.Join(err, s.log.Close())
	}
	return errors.Join(err, s.folder.Close())
}

// copyDatabase copies a database with its write-ahead log and any half-installed snapshot, and
// returns the path of the copy.
func (s *Stopped) copyDatabase(path string) (string, error) {
	dir, name := filepath.Split(path)
	leftovers, _ := fs.Glob(os.DirFS(s.temp), name+"*") // the pattern is valid
	for _, old := range leftovers {
		if err := os.RemoveAll(filepath.Join(s.temp, old)); err != nil {
			return "", err
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), name) || e.IsDir() || strings.HasSuffix(e.Name(), "-shm") || strings.Contains(e.Name(), ".damaged") {
			continue
		}
		if err := copyToNewFile(filepath.Join(s.temp, e.Name()), filepath.Join(dir, e.Name())); err != nil {
			return "", fmt.Errorf("make a temporary copy of %s (set TMPDIR to move it): %w", e.Name(), err)
		}
	}
	return filepath.Join(s.temp, name), nil
}

func copyToNewFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// FindAccount is like the admin.FindAccount operation of a running node.
func (s *Stopped) FindAccount(ctx context.Context, name string) (found admin.Found, err error) {
	if s.salvaging {
		return s.findInShards(ctx, name)
	}
	return s.findInDirectory(ctx, name)
}

func (s *Stopped) findInDirectory(ctx context.Context, name string) (found admin.Found, err error) {
	var current directory.Account
	var retained []directory.Retained
	if digits, ok := strings.CutPrefix(name, "id:"); ok {
		id, parseErr := strconv.ParseUint(digits, 10, 63)
		if parseErr != nil {
			return found, covey.Errorf(covey.Invalid, "invalid account ID %.64q: expected id: and a number, such as id:42", name)
		}
		current, err = s.directory.ByID(ctx, covey.AccountID(id))
		if r, err := s.directory.RetainedByID(covey.AccountID(id)); err == nil {
			retained = append(retained, r)
		}
	} else {
		addr, parseErr := covey.ParseAddress(name)
		if parseErr != nil {
			return found, parseErr
		}
		if retained, err = s.directory.RetainedAt(addr); err == nil {
			current, err = s.directory.Lookup(ctx, addr)
		}
		if err == nil && undelete.MeansRemoved(addr, current, retained) {
			err = covey.NotFound
		}
	}
	for _, r := range retained {
		a := r.Account
		found.Removed = append(found.Removed, admin.Account{Address: a.Address.String(), ID: a.ID, Shard: a.Shard, Created: a.Created, Removed: r.Removed})
	}
	if err == nil {
		found.Current = &admin.Account{Address: current.Address.String(), ID: current.ID, Shard: current.Shard, Created: current.Created}
	} else if errors.Is(err, covey.NotFound) && len(retained) > 0 {
		err = nil
	}
	return found, err
}

// Source returns an account's mail. replicated reports whether other nodes also had the account's
// shard, and so may have accepted mail after this one stopped. The error is covey.NotFound if the
// node has no replica of the shard.
func (s *Stopped) Source(ctx context.Context, a transfer.Account) (_ transfer.Source, replicated bool, err error) {
	client, replicated, err := s.Client(ctx, a.Shard)
	if err != nil {
		return nil, false, err
	}
	return client.Source(a), replicated, nil
}

// Client is like Source, but returns a client that reads everything in a shard.
func (s *Stopped) Client(ctx context.Context, shard covey.ShardID) (_ *transfer.Client, replicated bool, err error) {
	members, _ := s.log.Group(shard).ConfState()
	if _, err := s.openShard(ctx, shard); err != nil {
		return nil, false, err
	}
	return s.mail(), len(members.GetVoters()) != 1 || members.GetVoters()[0] != uint64(s.folder.ID), nil
}

// openShard returns the temporary copy of a shard, or covey.NotFound if the node has no replica.
func (s *Stopped) openShard(ctx context.Context, id covey.ShardID) (storage.State, error) {
	if st := s.shards[id]; st != nil {
		return st, nil
	}
	st, err := s.openCopy(storage.Config{Shard: id})
	if err != nil {
		return nil, err
	}
	if s.log.Group(id).Empty() && st.Installed() == nil {
		err = covey.Errorf(covey.NotFound, "the account is in shard %d, and the node in %s has no replica of that shard; use the data directory of a node that has one", id, s.folder.Dir)
	} else {
		err = replica.ApplyLog(ctx, s.log, id, st)
	}
	if err != nil {
		_ = st.Close() // it is only a copy
		return nil, err
	}
	s.shards[id] = st
	return st, nil
}

// openCopy opens a new copy of a shard's database. It ignores cfg.Path.
func (s *Stopped) openCopy(cfg storage.Config) (storage.State, error) {
	path, err := s.copyDatabase(s.folder.ShardPath(cfg.Shard))
	if err != nil {
		return nil, err
	}
	cfg.Path = path
	return storage.Open(cfg)
}

// discardShards closes and deletes the temporary copies of the shards.
func (s *Stopped) discardShards() {
	for id, st := range s.shards {
		// Errors in saving the copies do not matter, and Close deletes what remains.
		_ = st.Close()
		_ = os.Remove(filepath.Join(s.temp, filepath.Base(s.folder.ShardPath(id))))
	}
	clear(s.shards)
}

// mail returns a client that reads the open shards.
func (s *Stopped) mail() *transfer.Client {
	mailboxes := mailbox.New(mailbox.Config{Shards: s.shards, Bodies: s.log, Uploads: mailbox.NewSequence(s.folder.ID, s.folder.Self.Boot)})
	client := transfer.NewClient(transfer.NewServer(transfer.ServerConfig{Shards: s.shards, Mailboxes: mailboxes}).Serve)
	client.RetryTimeout = 0
	return client
}

var errReadOnly = covey.Errorf(covey.Denied, "the node is stopped, so nothing can be changed")

// noProposals is the directory.Proposer of a stopped node.
type noProposals struct{}

func (noProposals) Propose(context.Context, covey.ShardID, []byte) (any, error) {
	return nil, errReadOnly
}

func (noProposals) ReadIndex(context.Context, covey.ShardID) error { return nil }

// stoppedShards implements mailbox.Shards for reading.
type stoppedShards map[covey.ShardID]storage.State

func (stoppedShards) Propose(context.Context, covey.ShardID, storage.Command) (*storage.Result, error) {
	return nil, errReadOnly
}

func (stoppedShards) ProposeOnce(context.Context, covey.ShardID, storage.Command) (*storage.Result, error) {
	return nil, errReadOnly
}

func (s stoppedShards) Read(_ context.Context, id covey.ShardID) (storage.Reader, error) {
	return s.Local(id)
}

func (s stoppedShards) Local(id covey.ShardID) (storage.Reader, error) {
	if st := s[id]; st != nil {
		return st, nil
	}
	return nil, covey.Errorf(covey.Unavailable, "shard %d is not open", id)
}

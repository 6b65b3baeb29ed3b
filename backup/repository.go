package backup

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
)

const (
	configName    = "covey-backup"
	configLayout  = "Covey backup repository\nformat %d\nid %s\nkey %s\n"
	configVersion = 1
	maxConfig     = 4096

	maxRequests = 16 // concurrent small requests to the store or the cluster
)

// sizes holds the parameters that tests reduce. None of them is part of the format.
type sizes struct {
	piece, listBlock int // bytes of a body per blob and block, and of lists per block
	pack             int // stored bytes per pack
	firstRead        int // bytes read with a pack's index
	pageMessages     int
	pageAccounts     int
	atomicMessages   int // changed messages in the first attempt to read an account in one request
	workers, uploads int // blocks being compressed, and packs being stored
	cache            int // bytes of blocks that a packReader keeps
	bodies           int // entries of each refCache

	checkpointInterval time.Duration
	lockLease          time.Duration
}

func defaultSizes() sizes {
	return sizes{
		piece: 512 << 10, listBlock: 128 << 10, pack: 8 << 20, firstRead: 64 << 10, pageMessages: 128, pageAccounts: 64, atomicMessages: 512,
		workers: min(runtime.GOMAXPROCS(0), 4), uploads: 2, cache: 16 << 20, bodies: 1 << 19,
		checkpointInterval: time.Minute, lockLease: 15 * time.Second,
	}
}

// lowMemory returns sizes that need about 16 MiB.
func (s sizes) lowMemory() sizes {
	s.pack, s.workers, s.uploads, s.cache, s.bodies = min(s.pack, 2<<20), 1, 1, min(s.cache, 1<<20), min(s.bodies, 1<<16)
	return s
}

// A Repository holds the backups of one or more clusters. It is safe for concurrent use.
type Repository struct {
	store Store
	key   *Key
	id    string
	sizes sizes
	now   func() time.Time

	configDamage error // why the config object had to be ignored, if it was
}

// ID returns the random ID that the repository got when it was created.
func (r *Repository) ID() string { return r.id }

// Exists reports whether the store holds a repository. It needs no key.
func Exists(ctx context.Context, store Store) (bool, error) {
	_, err := store.Get(ctx, configName, 0, maxConfig)
	if errors.Is(err, covey.NotFound) {
		ids, err := (&Repository{store: store}).manifestIDs(ctx, runsPrefix)
		return len(ids) > 0, err
	} else if err != nil && !isDamage(err) {
		return false, fmt.Errorf("read %s: %w", store, err)
	}
	return true, nil
}

// Create creates a repository in an empty store. It returns covey.Exists if the store is not empty.
func Create(ctx context.Context, store Store, key *Key) (*Repository, error) {
	err := store.List(ctx, "", func(o Object) error {
		if strings.HasPrefix(o.Name, configName+".") && strings.HasSuffix(o.Name, tempSuffix) {
			return nil // left by an interrupted Create
		}
		return covey.Errorf(covey.Exists, "it is not empty (it has %q); choose an empty or new destination", o.Name)
	})
	r := &Repository{store: store, key: key, id: randomHex(16), sizes: defaultSizes(), now: time.Now}
	if err == nil {
		err = r.putConfig(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("create a backup repository in %s: %w", store, err)
	}
	return r, nil
}

// Open opens a repository and changes nothing. It returns covey.NotFound if the store has none, and
// covey.Denied if the key is wrong.
func Open(ctx context.Context, store Store, key *Key) (*Repository, error) {
	r := &Repository{store: store, key: key, sizes: defaultSizes(), now: time.Now}
	var err error
	if r.id, err = r.getConfig(ctx); !isDamage(err) {
		if err != nil {
			return nil, err
		}
		return r, nil
	}
	// Every run repeats the ID, so the loss of this one object does not lose the repository.
	r.configDamage = err
	runs, err := r.manifests(ctx, runsPrefix)
	if err != nil {
		return nil, err
	}
	for _, m := range runs {
		if m.Err == nil {
			r.id = m.repository
			return r, nil
		}
	}
	if i := slices.IndexFunc(runs, (*manifest).TooNew); i >= 0 {
		return nil, runs[i].Err
	}
	if len(runs) == 0 && errors.Is(r.configDamage, covey.NotFound) {
		return nil, covey.Errorf(covey.NotFound, "there is no Covey backup in %s", store)
	}
	return nil, covey.Errorf(covey.Corrupt, "%s: %v, and no run can be read with this key", store, objectError(configName, r.configDamage))
}

// config returns the contents of the config object. The checksum tells corruption from a wrong key.
func config(version int, id, keyID string) string {
	text := fmt.Sprintf(configLayout, version, id, keyID)
	return fmt.Sprintf("%schecksum %08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

func (r *Repository) putConfig(ctx context.Context) error {
	return r.store.Put(ctx, configName, []byte(config(configVersion, r.id, r.key.ID())))
}

// getConfig checks the config object and returns the repository's ID.
func (r *Repository) getConfig(ctx context.Context) (id string, err error) {
	data, err := r.store.Get(ctx, configName, 0, maxConfig)
	if err != nil {
		return "", fmt.Errorf("read %s: %w", r.store, err)
	}
	var version int
	var keyID string
	_, err = fmt.Sscanf(string(data), configLayout, &version, &id, &keyID)
	switch {
	case err != nil || string(data) != config(version, id, keyID) || len(id) != 32:
		return "", covey.Errorf(covey.Corrupt, "wrong checksum")
	case version != configVersion:
		return "", covey.Errorf(covey.Invalid, "the backup in %s has format %d, which needs a newer version of Covey", r.store, version)
	case keyID != r.key.ID():
		return "", covey.Errorf(covey.Denied, "wrong key: the backup in %s is encrypted with key %.16q, not with key %q; use the key file that it was created with", r.store, keyID, r.key.ID())
	}
	return id, nil
}

// Progress describes how far an operation has come.
type Progress struct {
	Phase       string // for example "reading mail"
	Done, Total int    // shards, runs or packs of this phase
	Messages    int64  // messages that a run has read so far
	Bytes       int64  // bytes read so far
}

// A progressFunc receives progress reports, one at a time. It may be nil.
type progressFunc = func(Progress)

func notify(fn progressFunc, p Progress) {
	if fn != nil {
		fn(p)
	}
}

func randomHex(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// inParallel calls fn for 0 to n-1 on a limited number of goroutines. It starts no more calls after
// an error, and returns the first one.
func inParallel(n, limit int, fn func(i int) error) error {
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var wg sync.WaitGroup
	for range min(n, limit) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(n) && failure.Load() == nil; i = next.Add(1) - 1 {
				if err := fn(int(i)); err != nil {
					failure.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	if wg.Wait(); failure.Load() != nil {
		return *failure.Load()
	}
	return nil
}

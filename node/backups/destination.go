package backups

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/s3"
	"github.com/covey-mail/covey/internal/redact"
	"github.com/covey-mail/covey/node/admin"
)

// IsS3 reports whether a destination is in a bucket rather than a directory.
func IsS3(destination string) bool { return strings.HasPrefix(destination, s3.Scheme) }

// NewStore returns the store of a target. It does no I/O. Call CloseStore when done.
func NewStore(t admin.BackupTarget, secrets admin.BackupSecrets) (backup.Store, error) {
	return newStore(t, secrets, guardedStore{calls: make(chan struct{}, maxStoreCalls)})
}

// newStore completes g with the store of a target.
func newStore(t admin.BackupTarget, secrets admin.BackupSecrets, g guardedStore) (backup.Store, error) {
	if !IsS3(t.Destination) {
		if !filepath.IsAbs(t.Destination) {
			return nil, covey.Errorf(covey.Invalid, "backup destination %q is not an absolute path", redact.URL(t.Destination))
		}
		g.Store, g.timeout = backup.NewDirStore(t.Destination), fileTimeout
		return &g, nil
	}
	store, err := s3.New(t.Destination, s3.Config{
		Endpoint: t.Endpoint, Region: t.Region,
		Credentials: s3.Credentials{AccessKey: secrets.AccessKey, SecretKey: secrets.SecretKey, SessionToken: secrets.SessionToken},
	})
	if err != nil {
		return nil, err
	}
	g.Store = store
	return &g, nil
}

// CloseStore closes the idle connections of a store from NewStore.
func CloseStore(store backup.Store) {
	if s := bucketOf(store); s != nil {
		s.Close()
	}
}

// VersioningWarning returns advice if pruning cannot free space in a store from NewStore, and
// otherwise "". Call it after using the store; see s3.Store.VersioningWarning.
func VersioningWarning(ctx context.Context, store backup.Store) string {
	if s := bucketOf(store); s != nil {
		return s.VersioningWarning(ctx)
	}
	return ""
}

// bucketOf returns the S3 store behind a store from NewStore, or nil.
func bucketOf(store backup.Store) *s3.Store {
	if g, ok := store.(*guardedStore); ok {
		store = g.Store
	}
	s, _ := store.(*s3.Store)
	return s
}

// Open opens the repository with the given ID. It returns covey.NotFound if the store is empty or
// holds another repository, as under an unmounted mount point or on another node's disk.
func Open(ctx context.Context, store backup.Store, key *backup.Key, id string) (*backup.Repository, error) {
	const advice = "check that it is mounted, or start over with `covey backup set --to DEST --key-file FILE`"
	repo, err := backup.Open(ctx, store, key)
	switch {
	case errors.Is(err, covey.NotFound):
		return nil, covey.Errorf(covey.NotFound, "the cluster's backup repository is not in %s on this machine: %s", store, advice)
	case err == nil && repo.ID() != id:
		return nil, covey.Errorf(covey.NotFound, "%s on this machine holds repository %s, but the cluster's is %s: %s", store, repo.ID(), id, advice)
	}
	return repo, err
}

// Locked reports whether an operation failed because another process is using the repository.
func Locked(err error) bool { return errors.Is(err, covey.InUse) }

// openStored opens a repository with the secrets from the setting. The caller must close the store,
// even after an error. progress may be nil.
func (s *Service) openStored(ctx context.Context, t admin.BackupTarget, secrets admin.BackupSecrets, progress func()) (*backup.Repository, backup.Store, error) {
	key, err := backup.ParseKey(secrets.Key)
	if err != nil {
		return nil, nil, err
	}
	store, err := newStore(t, secrets, guardedStore{calls: s.storeCalls(t), progress: progress})
	if err != nil {
		return nil, nil, err
	}
	repo, err := Open(ctx, store, key, t.Repository)
	return repo, store, err
}

// storeCalls returns the tokens for the calls to a target. A new destination gets new ones, so that
// the calls that still hang on the previous one do not block it.
func (s *Service) storeCalls(t admin.BackupTarget) chan struct{} {
	s.callsMu.Lock()
	defer s.callsMu.Unlock()
	if s.calls == nil || s.callsTo != t {
		s.calls, s.callsTo = make(chan struct{}, maxStoreCalls), t
	}
	return s.calls
}

// checkWritable verifies that this process can open the repository, and create and delete objects.
func (s *Service) checkWritable(ctx context.Context, t admin.BackupTarget, secrets admin.BackupSecrets) error {
	ctx, cancel := context.WithTimeout(ctx, maxStall)
	defer cancel()
	_, store, err := s.openStored(ctx, t, secrets, nil)
	defer CloseStore(store)
	const name = "write-test.tmp"
	if err == nil {
		err = store.Put(ctx, name, []byte("ok\n"))
	}
	if err == nil {
		err = store.Delete(ctx, name)
	}
	return withSandboxHint(err, t.Destination)
}

// withSandboxHint adds advice to the errors that a node gets from a directory that the operator can
// use but the service cannot.
func withSandboxHint(err error, destination string) error {
	switch {
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; under systemd, add ReadWritePaths=-%s to the service with `systemctl edit covey`, and restart it", err, destination)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; the node's user must own %s and everything in it (chown -R), and under systemd it must be outside /home and /root", err, destination)
	}
	return err
}

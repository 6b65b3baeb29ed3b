package folder

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// A rejoin creates rejoiningName before it moves any file, and renames it to rejoinedName once the
// data directory has a new identity.
const (
	rejoiningName = "rejoin.incomplete"
	rejoinedName  = "rejoin.done"
)

// A Rejoin replaces the node in a data directory by a new one, and keeps the old one in a
// subdirectory. A subdirectory is on the same file system and needs no rights outside the data
// directory, which may be a mount point. Every step can be repeated.
type Rejoin struct {
	rejoinRecord
	Finished bool // the data directory has its new identity
	folder   *Folder
	marker   string // the file that holds the rejoinRecord
}

type rejoinRecord struct {
	Old    string   `json:"old"`              // name of the subdirectory
	Peers  []string `json:"peers"`            // peer addresses of the cluster
	Merged bool     `json:"merged,omitempty"` // the subdirectory has been read, so the operator may move it away
	Needed int64    `json:"needed,omitempty"` // if Merged: bytes of disk space that the new node needs
}

// BeginRejoin starts a Rejoin. Open rejects the data directory until that has finished.
func (f *Folder) BeginRejoin(peers []string) error { return f.newRejoin(peers, rejoiningName).save() }

func (f *Folder) newRejoin(peers []string, marker string) *Rejoin {
	base := "before-rejoin-" + f.ID.String()
	r := &Rejoin{rejoinRecord: rejoinRecord{Old: base, Peers: peers}, folder: f, marker: marker}
	for n := 2; exists(f.FS, r.OldDir()); n++ {
		r.Old = fmt.Sprintf("%s-%d", base, n)
	}
	return r
}

// Rejoining reports whether dir has a Rejoin that has not finished.
func Rejoining(fs durable.FS, dir string) bool { return exists(fs, filepath.Join(dir, rejoiningName)) }

// Rejoined reports whether a Rejoin has ever finished in dir.
func Rejoined(fs durable.FS, dir string) bool { return exists(fs, filepath.Join(dir, rejoinedName)) }

func exists(fs durable.FS, path string) bool {
	_, err := fs.Stat(path)
	return err == nil
}

// OpenRejoin locks a data directory and returns its latest Rejoin.
func OpenRejoin(fs durable.FS, dir string) (*Rejoin, error) {
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	r := &Rejoin{folder: &Folder{FS: fs, Dir: dir, lock: lock}, marker: rejoiningName}
	err = r.load()
	r.Finished = errors.Is(err, os.ErrNotExist)
	if r.Finished {
		r.marker = rejoinedName
		err = r.load()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read the state of the rejoin in %s: %w", dir, err), lock.Close())
	}
	return r, nil
}

// OldDir returns the path of the old node's data directory.
func (r *Rejoin) OldDir() string { return r.folder.Path(r.Old) }

// belongsToNode reports whether a file of the data directory is tied to the node's identity. The
// others, such as the cluster secret, certificates and the operator's own files, stay in place.
func belongsToNode(name string) bool {
	switch name {
	case "node.toml", "node.key", "log", "shards", restoredName, "excluded.json", "recovery.json", "renewal.json", "contact.json", "lineage.json", "retries.json", "scrub.json", "checks.json", "repairs.json", "erase.json":
		return true
	}
	return strings.HasPrefix(name, "directory.db")
}

// MoveAside moves the old node's files to OldDir.
func (r *Rejoin) MoveAside() error {
	f, old := r.folder, r.OldDir()
	if r.Merged {
		return nil
	}
	if err := f.FS.MkdirAll(old, 0o700); err != nil {
		return err
	}
	entries, err := f.FS.ReadDir(f.Dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if name := e.Name(); belongsToNode(name) {
			if err := f.FS.Rename(f.Path(name), filepath.Join(old, name)); err != nil {
				return fmt.Errorf("move the old data aside: %w", err)
			}
		}
	}
	return errors.Join(f.FS.SyncDir(old), f.FS.SyncDir(f.Dir))
}

// SetMerged records that the old node's mail has been merged, and how much space the new node needs.
func (r *Rejoin) SetMerged(needed int64) error {
	if r.Finished {
		return nil
	}
	r.Merged, r.Needed = true, needed
	return r.save()
}

// Finish gives the data directory a new identity, which joins the cluster at its first start. It
// requires SetMerged, which keeps MoveAside from taking the new identity for the old one.
func (r *Rejoin) Finish() error {
	f := r.folder
	if err := r.createIdentity(); err != nil {
		return err
	}
	if err := f.FS.Rename(f.Path(rejoiningName), f.Path(rejoinedName)); err != nil {
		return err
	}
	return f.FS.SyncDir(f.Dir)
}

func (r *Rejoin) createIdentity() error {
	f := r.folder
	if err := f.create(); err != nil {
		return err
	}
	f.Self.Peers = r.Peers
	return f.save()
}

// Close unlocks the data directory.
func (r *Rejoin) Close() error { return r.folder.Close() }

func (r *Rejoin) load() error {
	const maxSize = 1 << 20
	b, err := durable.ReadFile(r.folder.FS, r.folder.Path(r.marker), maxSize)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, &r.rejoinRecord)
}

func (r *Rejoin) save() error {
	b, err := json.Marshal(r.rejoinRecord)
	if err != nil {
		return err
	}
	return durable.WriteFile(r.folder.FS, r.folder.Path(r.marker), append(b, '\n'), 0o600)
}

// checkNotRejoining returns an error if dir has a Rejoin that has not finished.
func checkNotRejoining(fs durable.FS, dir string) error {
	_, err := fs.Stat(filepath.Join(dir, rejoiningName))
	if err == nil {
		return covey.Errorf(covey.Invalid, "the rejoin of the node in %s has not finished: run covey cluster rejoin again", dir)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

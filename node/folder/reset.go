package folder

import (
	"errors"
	"fmt"
	"os"
)

// resettingName holds the rejoinRecord of a reset until the data directory has a new identity.
const resettingName = "reset.incomplete"

// BeginReset makes the next Open replace a node that was removed from its cluster by a new one, which
// joins through the given peer addresses and never creates a cluster. This is a Rejoin without a merge.
// It returns the directory that will keep the old node's data.
func (f *Folder) BeginReset(peers []string) (oldDir string, err error) {
	r := f.newRejoin(peers, resettingName)
	return r.OldDir(), r.save()
}

// finishReset completes a reset, if one has begun. Every step can be repeated.
func (f *Folder) finishReset() error {
	r := &Rejoin{folder: f, marker: resettingName}
	err := r.load()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = r.reset()
	}
	if err != nil {
		return fmt.Errorf("replace the removed node in %s by a new one: %w", f.Dir, err)
	}
	return nil
}

func (r *Rejoin) reset() error {
	f := r.folder
	if err := r.MoveAside(); err != nil {
		return err
	}
	if err := r.SetMerged(0); err != nil {
		return err
	}
	if err := r.createIdentity(); err != nil {
		return err
	}
	if err := f.FS.Remove(f.Path(resettingName)); err != nil {
		return err
	}
	return f.FS.SyncDir(f.Dir)
}

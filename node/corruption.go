package node

import (
	"crypto/ed25519"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/folder"
)

// withCorruptionHint adds advice to an error about corrupt data. It covers both a cluster and a single
// node, because the files that would show which this is may be the corrupt ones.
func withCorruptionHint(err error) error {
	if !errors.Is(err, covey.Corrupt) {
		return err
	}
	return fmt.Errorf("%w: do not modify the data directory. If the other nodes work without this one, join a new node with an empty data directory, "+
		"and run `covey node replace OLD NEW`. If this is the main node of a pair, run `covey cluster takeover` on the standby. "+
		"If it is the only node, run `covey restore` with a new data directory. See \"A check found corruption\" in docs/guides/troubleshooting.md", err)
}

// checkNodeKey returns an error if the other nodes would reject this node's key. A flipped bit usually
// leaves a valid key, and a missing one is created again, so reading the file proves nothing.
func checkNodeKey(f *folder.Folder, dir *directory.Service, key ed25519.PublicKey) error {
	pinned, ok := dir.Pin(f.ID)
	if !ok || pinned.Equal(key) || len(dir.Nodes()) == 1 {
		return nil
	}
	return covey.Errorf(covey.Corrupt, "%s is damaged or was deleted: it is not the key with which node %s joined the cluster", f.Path("node.key"), f.ID)
}

package packing

import (
	"errors"
	"fmt"

	"github.com/covey-mail/covey/storage"
)

// WithRepair adds the repair to an error about a corrupt pack. It returns any other error unchanged.
func WithRepair(err error) error {
	if !errors.Is(err, storage.ErrCorruptPack) {
		return err
	}
	return fmt.Errorf("%w; if another node has this shard, Covey repairs it from there (see `covey status`); "+
		"otherwise stop the node and run `covey check --rebuild-packs`, or restore a backup with `covey restore`", err)
}

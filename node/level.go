package node

import (
	"errors"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/feature/storedlevel"
	"github.com/covey-mail/covey/node/folder"
)

// checkLevel returns an error that says what to install if a data directory is too new for this version.
func (sys System) checkLevel(f *folder.Folder) error {
	return storedlevel.CheckFile(sys.FS, sys.VFS, f.Path("directory.db"), sys.Level)
}

// foundsWithChecksums reports whether the node is creating a cluster that has page checksums. A new
// cluster starts at the level of its first node, so there is no older version to go back to.
func (sys System) foundsWithChecksums(f *folder.Folder) bool {
	return f.Self.Founding && feature.PageChecksums.On(sys.Level)
}

// openStoppedFolder locks an existing data directory, unless it is too new for this version.
func openStoppedFolder(dir string) (*folder.Folder, error) {
	sys := System{}.withDefaults()
	f, err := folder.OpenOld(sys.FS, dir)
	if err != nil {
		return nil, err
	}
	if err := sys.checkLevel(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

package folder

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

const (
	groupWrite  fs.FileMode = 0o020
	groupAccess fs.FileMode = 0o070
)

// makePrivate undoes a chmod -R g+rw of the data directory, which is what Kubernetes does to a volume
// for fsGroup. Covey never makes its identity group-writable, so that reveals it; read access that an
// operator has given to a group stays.
//
// The directory itself keeps its mode, because Kubernetes would otherwise repeat the change at every
// mount. Errors are ignored: the files of other users, such as lost+found, are not the node's to
// change, and a key that stays exposed is rejected when it is read.
func makePrivate(dir string) {
	identity := []string{filepath.Join(dir, "node.key"), filepath.Join(dir, "node.toml")}
	if !slices.ContainsFunc(identity, isGroupWritable) {
		return
	}
	// The trailing separator makes WalkDir follow a link to the data directory.
	root := dir + string(filepath.Separator)
	_ = filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && path != root && !slices.Contains(identity, path) {
			removeGroupAccess(path)
		}
		return nil
	})
	for _, path := range identity { // last, so that the next start continues after an interruption
		removeGroupAccess(path)
	}
}

func isGroupWritable(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&groupWrite != 0
}

func removeGroupAccess(path string) {
	info, err := os.Lstat(path)
	if err != nil || info.Mode()&groupWrite == 0 {
		return
	}
	if info.Mode().IsRegular() || info.IsDir() {
		_ = os.Chmod(path, info.Mode()&^groupAccess)
	}
}

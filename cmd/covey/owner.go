package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// restoreOwner changes the owner of all files in the data directory to the directory's owner,
// after root has run a node on it. Otherwise the service, which runs as that owner, could no longer
// start.
func restoreOwner(data string) error {
	dir, err := os.Stat(data)
	if errors.Is(err, fs.ErrNotExist) || os.Geteuid() != 0 {
		return nil
	}
	if err != nil {
		return err
	}
	uid, gid := ownerOf(dir)
	if uid == 0 {
		return nil
	}
	return eachForeign(data, uid, func(path string) error { return os.Lchown(path, uid, gid) })
}

// withOwnerHint adds a chown command to a permission error if a file in the data directory has a
// different owner than the directory.
func withOwnerHint(err error, data string) error {
	dir, statErr := os.Stat(data)
	if !errors.Is(err, fs.ErrPermission) || statErr != nil {
		return err
	}
	uid, _ := ownerOf(dir)
	found := ""
	_ = eachForeign(data, uid, func(path string) error { found = path; return fs.SkipAll })
	if found == "" {
		return err
	}
	return fmt.Errorf("%w: %s is not owned by %s, probably because the node was once started as root; run: chown -R %[3]s: %s", err, found, userName(uid), shellQuote(data))
}

// eachForeign calls fn for each file under data that uid does not own. It skips files that it
// cannot read.
func eachForeign(data string, uid int, fn func(path string) error) error {
	if real, err := filepath.EvalSymlinks(data); err == nil {
		data = real
	}
	return filepath.WalkDir(data, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		info, err := d.Info()
		if err != nil {
			return nil
		}
		if owner, _ := ownerOf(info); owner != uid {
			return fn(path)
		}
		return nil
	})
}

func ownerOf(info os.FileInfo) (uid, gid int) {
	st := info.Sys().(*syscall.Stat_t)
	return int(st.Uid), int(st.Gid)
}

func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return strconv.Itoa(uid)
}

package doctor

import (
	"fmt"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/covey-mail/covey/node/admin"
)

// CheckFiles checks that the node's user can read the files in Host.Files.
func (d *Doctor) CheckFiles() {
	for _, setting := range slices.Sorted(maps.Keys(d.Host.Files)) {
		if path := d.Host.Files[setting]; path != "" {
			d.checkReadable("config", setting, path)
		}
	}
}

// checkReadable opens a file as the node's user, because root can read files that the node cannot. It
// returns false if it has reported a problem.
func (d *Doctor) checkReadable(check, setting, path string) bool {
	var err error
	open := func() { err = tryOpen(path) }
	u := d.nodeUser()
	if u.uid == os.Geteuid() {
		open()
	} else if !runAs(u, open) {
		d.Add(check, admin.FindingSkipped, fmt.Sprintf("cannot tell whether user %s can read %s: run this command as that user", u.name, path), "")
	}
	if err != nil {
		d.Add(check, admin.FindingProblem, fmt.Sprintf("user %s cannot read %s, so the node cannot start: %v", u.name, setting, err),
			"correct the path, or give user "+u.name+" access to the file and to the directories above it")
	}
	return err == nil
}

func tryOpen(path string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe would block
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory", path)
	}
	return nil
}

// A unixUser has the IDs that decide which files a process can open.
type unixUser struct {
	name     string
	uid, gid int
	groups   []int
}

// nodeUser returns the owner of the running node's socket, or of a stopped node's data directory. If
// that does not exist, it returns the user of this process.
func (d *Doctor) nodeUser() unixUser {
	path := d.Host.Data
	if d.Status != nil {
		path = filepath.Join(path, admin.SocketName)
	}
	u := unixUser{uid: os.Geteuid()}
	if info, err := os.Stat(path); err == nil {
		owner := info.Sys().(*syscall.Stat_t)
		u = unixUser{uid: int(owner.Uid), gid: int(owner.Gid)}
	}
	u.name = strconv.Itoa(u.uid)
	account, err := user.LookupId(u.name)
	if err != nil { // usual in a container
		return u
	}
	u.name = account.Username
	if gid, err := strconv.Atoi(account.Gid); err == nil {
		u.gid = gid
	}
	groups, _ := account.GroupIds() // without them, the check is only stricter
	for _, group := range groups {
		if gid, err := strconv.Atoi(group); err == nil {
			u.groups = append(u.groups, gid)
		}
	}
	return u
}

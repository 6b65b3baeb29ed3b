package doctor

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// clockSynchronized reports whether an NTP client is disciplining the kernel's clock.
func clockSynchronized() (bool, error) {
	var t unix.Timex // no mode is set, so nothing is changed
	_, err := unix.Adjtimex(&t)
	return t.Status&unix.STA_UNSYNC == 0, err
}

// unsafeFileSystem returns the type of dir's file system if it is unsuitable for mail, or else "".
func unsafeFileSystem(dir string) string {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return ""
	}
	switch uint32(st.Type) {
	case unix.TMPFS_MAGIC:
		return "tmpfs"
	case unix.NFS_SUPER_MAGIC:
		return "NFS"
	}
	return ""
}

// runAs calls fn with the file permissions of another user, so that the kernel judges ACLs, links and
// parent directories. It returns false if this process may not do that.
func runAs(u unixUser, fn func()) bool {
	ran := make(chan bool)
	go func() {
		// These calls change only this thread. It stays locked, so no other goroutine ever runs on it.
		runtime.LockOSThread()
		if unix.Setgroups(u.groups) != nil || unix.Setfsgid(u.gid) != nil || unix.Setfsuid(u.uid) != nil {
			ran <- false
			return
		}
		uid, _ := unix.SetfsuidRetUid(-1) // setfsuid(2) does not report a lack of permission
		if uid == u.uid {
			fn()
		}
		ran <- uid == u.uid
	}()
	return <-ran
}

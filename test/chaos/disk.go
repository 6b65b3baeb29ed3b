package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants from linux/fs.h and xfs_fs.h. ext4 uses the same values.
const (
	fsIOCShutdown   = 0x8004587d
	shutdownNoFlush = 2
	fsIOCFreeze     = 0xc0045877
	fsIOCThaw       = 0xc0045878
)

const diskSize = 1 << 30

// format creates an empty disk for the host and mounts it. The old disk must not be in use.
func (h *host) format() error {
	f, err := os.Create(h.image)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Truncate(diskSize), f.Close()); err != nil {
		return err
	}
	if err := os.MkdirAll(h.mnt, 0o700); err != nil {
		return err
	}
	if err := sh("mkfs.ext4 -q -F -E lazy_itable_init=1,lazy_journal_init=1,nodiscard " + h.image); err != nil {
		return err
	}
	return h.mount()
}

func (h *host) mount() error { return sh("mount -o loop,noatime " + h.image + " " + h.mnt) }

func (h *host) umount() error {
	var err error
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
		if err = sh("umount " + h.mnt); err == nil {
			return nil
		}
		<-time.After(50 * time.Millisecond) // an exiting process may keep it busy for a moment
	}
	return err
}

// ioctl applies an ioctl to the host's file system.
func (h *host) ioctl(request uintptr, arg uint32) error {
	f, err := os.Open(h.mnt)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), request, uintptr(unsafe.Pointer(&arg))); errno != 0 {
		return fmt.Errorf("ioctl %#x on %s: %w", request, h.mnt, errno)
	}
	return nil
}

// cutDisk shuts down the file system. Unsynced data is lost, and all further writes fail.
func (h *host) cutDisk() error { return h.ioctl(fsIOCShutdown, shutdownNoFlush) }

// stallDisk blocks all writes until thawDisk is called.
func (h *host) stallDisk() error { return h.ioctl(fsIOCFreeze, 0) }
func (h *host) thawDisk() error  { return h.ioctl(fsIOCThaw, 0) }

// filler returns the path of the file that fills the disk. It is next to the data directory.
func (h *host) filler() string { return filepath.Join(h.mnt, "filler") }

// fill uses up the host's disk space, leaving only the given number of bytes free.
func (h *host) fill(spare int64) error {
	f, err := os.OpenFile(h.filler(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		if errors.Is(err, unix.ENOSPC) {
			return nil
		}
		return err
	}
	defer f.Close()
	for {
		var st unix.Statfs_t
		if err := unix.Statfs(h.mnt, &st); err != nil {
			return err
		}
		available := int64(st.Bfree)*st.Bsize - spare //nolint:unconvert // Bsize differs between machines
		if available < st.Bsize {
			return nil
		}
		info, err := f.Stat()
		if err != nil {
			return err
		}
		for n := available; n >= st.Bsize; n /= 2 { // the file system needs some blocks for metadata
			err = unix.Fallocate(int(f.Fd()), 0, info.Size(), n)
			if !errors.Is(err, unix.ENOSPC) {
				break
			}
		}
		if errors.Is(err, unix.ENOSPC) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// free undoes host.fill.
func (h *host) free() error {
	if err := os.Remove(h.filler()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// device returns the loop device's number in the format that blkio expects.
func (h *host) device() (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(h.mnt, &st); err != nil {
		return "", err
	}
	return fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev)), nil
}

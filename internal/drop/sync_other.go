//go:build !linux

package drop

import (
	"os"
	"syscall"
)

// syncFileSystem flushes all file systems. Since sync(2) may return early, it also waits for f.
func syncFileSystem(f *os.File) error {
	if err := syscall.Sync(); err != nil {
		return os.NewSyscallError("sync", err)
	}
	return f.Sync()
}

package sqlitedisk

import (
	"errors"
	"io"
	"path/filepath"
	"syscall"
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/covey-mail/covey/internal/durable"
)

// A file is a file that SQLite has open. SQLite never uses one file concurrently.
type file struct {
	durable.File
	name    string
	newName bool // the first sync also syncs the directory
	lock    *lock
	level   int32 // lock level, SQLITE_LOCK_NONE to SQLITE_LOCK_EXCLUSIVE; guarded by VFS.mu
}

func (v *VFS) fillMethods(c *lib.Tsqlite3_io_methods) {
	*c = lib.Tsqlite3_io_methods{
		FiVersion:               1, // no shared memory or mmap
		FxClose:                 pointer(v, v.close),
		FxRead:                  pointer(v, v.read),
		FxWrite:                 pointer(v, v.write),
		FxTruncate:              pointer(v, v.truncate),
		FxSync:                  pointer(v, v.sync),
		FxFileSize:              pointer(v, v.fileSize),
		FxLock:                  pointer(v, v.acquire),
		FxUnlock:                pointer(v, v.release),
		FxCheckReservedLock:     pointer(v, v.checkReserved),
		FxFileControl:           pointer(v, control),
		FxSectorSize:            pointer(v, sectorSize),
		FxDeviceCharacteristics: pointer(v, characteristics),
	}
}

func (v *VFS) fileAt(cfile uintptr) *file {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.files[cfile]
}

// close implements xClose.
func (v *VFS) close(tls *libc.TLS, cfile uintptr) int32 {
	v.release(tls, cfile, lib.SQLITE_LOCK_NONE)
	v.mu.Lock()
	f := v.files[cfile]
	delete(v.files, cfile)
	v.mu.Unlock()
	_ = f.Close() // it syncs nothing, so there is nothing to report
	return lib.SQLITE_OK
}

// read implements xRead.
func (v *VFS) read(_ *libc.TLS, cfile, buf uintptr, n int32, off int64) int32 {
	b := unsafe.Slice(at[byte](buf), n)
	k, err := v.fileAt(cfile).ReadAt(b, off)
	switch {
	case k == len(b):
		return lib.SQLITE_OK
	case err == nil || errors.Is(err, io.EOF):
		clear(b[k:])
		return lib.SQLITE_IOERR_SHORT_READ
	case errors.Is(err, syscall.EIO):
		return lib.SQLITE_IOERR_CORRUPTFS
	}
	return lib.SQLITE_IOERR_READ
}

// write implements xWrite.
func (v *VFS) write(_ *libc.TLS, cfile, buf uintptr, n int32, off int64) int32 {
	_, err := v.fileAt(cfile).WriteAt(unsafe.Slice(at[byte](buf), n), off)
	switch {
	case err == nil:
		return lib.SQLITE_OK
	case errors.Is(err, syscall.ENOSPC):
		return lib.SQLITE_FULL
	}
	return lib.SQLITE_IOERR_WRITE
}

// truncate implements xTruncate.
func (v *VFS) truncate(_ *libc.TLS, cfile uintptr, size int64) int32 {
	if err := v.fileAt(cfile).Truncate(size); err != nil {
		return lib.SQLITE_IOERR_TRUNCATE
	}
	return lib.SQLITE_OK
}

// sync implements xSync. Like the Unix VFS, it ignores a failure to sync the directory.
func (v *VFS) sync(_ *libc.TLS, cfile uintptr, _ int32) int32 {
	f := v.fileAt(cfile)
	if err := f.Sync(); err != nil {
		return lib.SQLITE_IOERR_FSYNC
	}
	if f.newName {
		f.newName = false
		_ = v.fs.SyncDir(filepath.Dir(f.name))
	}
	return lib.SQLITE_OK
}

// fileSize implements xFileSize.
func (v *VFS) fileSize(_ *libc.TLS, cfile, out uintptr) int32 {
	n, err := v.fileAt(cfile).Size()
	if err != nil {
		return lib.SQLITE_IOERR_FSTAT
	}
	*at[int64](out) = n
	return lib.SQLITE_OK
}

// control implements xFileControl. No opcode needs handling.
func control(*libc.TLS, uintptr, int32, uintptr) int32 { return lib.SQLITE_NOTFOUND }

// sectorSize implements xSectorSize. SQLite ignores it, given powersafe overwrite.
func sectorSize(*libc.TLS, uintptr) int32 { return 4096 }

// characteristics implements xDeviceCharacteristics.
func characteristics(*libc.TLS, uintptr) int32 {
	return lib.SQLITE_IOCAP_POWERSAFE_OVERWRITE | lib.SQLITE_IOCAP_SUBPAGE_READ
}

// A lock is the lock state of a database. VFS.mu guards it.
type lock struct {
	users  int   // files that hold SHARED or higher
	writer *file // the file that holds RESERVED or higher, or nil
	closed bool  // PENDING or EXCLUSIVE: no new readers
}

// acquire implements xLock.
func (v *VFS) acquire(_ *libc.TLS, cfile uintptr, want int32) int32 {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.files[cfile]
	l := f.lock
	switch {
	case f.level >= want:
		return lib.SQLITE_OK
	case want == lib.SQLITE_LOCK_SHARED:
		if l.closed {
			return lib.SQLITE_BUSY
		}
		l.users++
	case l.writer != nil && l.writer != f:
		return lib.SQLITE_BUSY
	default:
		l.writer, l.closed = f, want > lib.SQLITE_LOCK_RESERVED
		if want == lib.SQLITE_LOCK_EXCLUSIVE && l.users > 1 {
			f.level = lib.SQLITE_LOCK_PENDING
			return lib.SQLITE_BUSY
		}
	}
	f.level = want
	return lib.SQLITE_OK
}

// release implements xUnlock, to SQLITE_LOCK_SHARED or SQLITE_LOCK_NONE.
func (v *VFS) release(_ *libc.TLS, cfile uintptr, to int32) int32 {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.files[cfile]
	if f.level <= to {
		return lib.SQLITE_OK
	}
	if f.lock.writer == f {
		f.lock.writer, f.lock.closed = nil, false
	}
	if to == lib.SQLITE_LOCK_NONE {
		f.lock.users--
	}
	f.level = to
	return lib.SQLITE_OK
}

// checkReserved implements xCheckReservedLock.
func (v *VFS) checkReserved(_ *libc.TLS, cfile, out uintptr) int32 {
	v.mu.Lock()
	defer v.mu.Unlock()
	*at[int32](out) = boolToInt(v.files[cfile].lock.writer != nil)
	return lib.SQLITE_OK
}

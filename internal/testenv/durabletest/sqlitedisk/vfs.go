// Package sqlitedisk lets SQLite store its databases on a durable.FS, for tests. On a
// durabletest.Disk, a power cut then loses whatever SQLite did not sync.
//
// It is an SQLite VFS that mimics the Unix VFS that a node uses. It makes the same file system
// calls in the same order, including the directory sync at the first sync of a new log or journal,
// and returns the same error codes. It also declares powersafe overwrite, which durabletest.Disk
// honors: a write never changes neighboring bytes, even in a crash.
//
// It has no shared memory, so a database in WAL mode must use locking_mode = EXCLUSIVE, and it has
// no locks between processes. Unnamed temporary files, which SQLite uses for sorting, go to the
// operating system.
package sqlitedisk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/covey-mail/covey/internal/durable"
)

// A VFS is a file system that is registered with SQLite under a unique name. It is safe for
// concurrent use.
type VFS struct {
	fs    durable.FS
	name  string
	osVFS uintptr // the operating system's sqlite3_vfs

	// The C side: sqlite3_vfs, sqlite3_io_methods and the name.
	vfs, methods, cname uintptr
	funcs               []any // keeps the functions that they point to alive

	mu    sync.Mutex        // guards the fields below
	files map[uintptr]*file // open files, by the address of their sqlite3_file
	locks map[string]*lock  // by database path
}

// Register registers a file system with SQLite. The caller must call Close.
func Register(fsys durable.FS) (*VFS, error) {
	v := &VFS{fs: fsys, files: map[uintptr]*file{}, locks: map[string]*lock{}}
	tls := libc.NewTLS()
	defer tls.Close()
	v.osVFS = lib.Xsqlite3_vfs_find(tls, 0)
	if v.osVFS == 0 {
		return nil, errors.New("register with SQLite: no default VFS")
	}
	v.vfs = lib.Xsqlite3_malloc64(tls, lib.Tsqlite3_uint64(unsafe.Sizeof(lib.Tsqlite3_vfs{})))
	v.methods = lib.Xsqlite3_malloc64(tls, lib.Tsqlite3_uint64(unsafe.Sizeof(lib.Tsqlite3_io_methods{})))
	v.name = fmt.Sprintf("covey-%x", v.vfs) // the address makes the name unique
	var err error
	if v.cname, err = libc.CString(v.name); err != nil || v.vfs == 0 || v.methods == 0 {
		v.free(tls)
		return nil, errors.Join(errors.New("register with SQLite: no memory"), err)
	}
	v.fill()
	if rc := lib.Xsqlite3_vfs_register(tls, v.vfs, 0); rc != lib.SQLITE_OK {
		v.free(tls)
		return nil, fmt.Errorf("register with SQLite: code %d", rc)
	}
	return v, nil
}

// fill initializes the C structures.
func (v *VFS) fill() {
	c := at[lib.Tsqlite3_vfs](v.vfs)
	*c = *at[lib.Tsqlite3_vfs](v.osVFS) // inherit time, randomness and sleep
	c.FiVersion, c.FpNext, c.FpAppData, c.FzName = 1, 0, 0, v.cname
	osOpen := c.FxOpen
	c.FxOpen = pointer(v, opener(func(tls *libc.TLS, _, name, file uintptr, flags int32, out uintptr) int32 {
		if name == 0 || flags&lib.SQLITE_OPEN_DELETEONCLOSE != 0 {
			return (*(*opener)(unsafe.Pointer(&struct{ uintptr }{osOpen})))(tls, v.osVFS, name, file, flags, out)
		}
		return v.open(libc.GoString(name), file, flags, out)
	}))
	c.FxDelete = pointer(v, v.delete)
	c.FxAccess = pointer(v, v.access)
	c.FxFullPathname = pointer(v, v.fullPathname)
	v.fillMethods(at[lib.Tsqlite3_io_methods](v.methods))
}

// Name returns the value of the vfs= URI parameter that selects this file system.
func (v *VFS) Name() string { return v.name }

// Close unregisters the file system. If files are still open on it, it only returns an error.
func (v *VFS) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.files) > 0 {
		return fmt.Errorf("file system %s: %d files are open", v.name, len(v.files))
	}
	if v.vfs == 0 {
		return nil
	}
	tls := libc.NewTLS()
	defer tls.Close()
	rc := lib.Xsqlite3_vfs_unregister(tls, v.vfs)
	v.free(tls)
	if rc != lib.SQLITE_OK {
		return fmt.Errorf("file system %s: cannot unregister it: code %d", v.name, rc)
	}
	return nil
}

func (v *VFS) free(tls *libc.TLS) {
	lib.Xsqlite3_free(tls, v.vfs)
	lib.Xsqlite3_free(tls, v.methods)
	libc.Xfree(tls, v.cname)
	v.vfs, v.methods, v.cname = 0, 0, 0
}

// at converts a C address to a pointer.
func at[T any](p uintptr) *T { return *(**T)(unsafe.Pointer(&p)) }

// pointer returns f as a function pointer for the transpiled C code. v keeps f alive.
func pointer[F any](v *VFS, f F) uintptr {
	v.funcs = append(v.funcs, f)
	return *(*uintptr)(unsafe.Pointer(&f))
}

// An opener is the type of xOpen.
type opener = func(tls *libc.TLS, vfs, name, file uintptr, flags int32, out uintptr) int32

// open implements xOpen for a named file.
func (v *VFS) open(name string, cfile uintptr, flags int32, out uintptr) int32 {
	at[lib.Tsqlite3_file](cfile).FpMethods = 0 // so that SQLite does not close it if the open fails
	f := &file{name: name}
	var err error
	f.File, err = v.fs.Open(f.name, openFlags(flags), 0o600)
	if err != nil && !errors.Is(err, syscall.EISDIR) && flags&lib.SQLITE_OPEN_READWRITE != 0 {
		flags = flags&^(lib.SQLITE_OPEN_READWRITE|lib.SQLITE_OPEN_CREATE) | lib.SQLITE_OPEN_READONLY
		f.File, err = v.fs.Open(f.name, openFlags(flags), 0o600)
	}
	if err != nil {
		return lib.SQLITE_CANTOPEN
	}
	const logs = lib.SQLITE_OPEN_WAL | lib.SQLITE_OPEN_MAIN_JOURNAL | lib.SQLITE_OPEN_SUPER_JOURNAL
	f.newName = flags&lib.SQLITE_OPEN_CREATE != 0 && flags&logs != 0
	if out != 0 {
		*at[int32](out) = flags
	}
	v.add(cfile, f)
	at[lib.Tsqlite3_file](cfile).FpMethods = v.methods
	return lib.SQLITE_OK
}

// openFlags converts SQLite's open flags to those of os.OpenFile.
func openFlags(flags int32) int {
	mode := os.O_RDONLY
	if flags&lib.SQLITE_OPEN_READWRITE != 0 {
		mode = os.O_RDWR
	}
	if flags&lib.SQLITE_OPEN_CREATE != 0 {
		mode |= os.O_CREATE
	}
	if flags&lib.SQLITE_OPEN_EXCLUSIVE != 0 {
		mode |= os.O_EXCL
	}
	return mode
}

func (v *VFS) add(cfile uintptr, f *file) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.locks[f.name] == nil {
		v.locks[f.name] = new(lock)
	}
	f.lock = v.locks[f.name]
	v.files[cfile] = f
}

// delete implements xDelete.
func (v *VFS) delete(_ *libc.TLS, _, cname uintptr, syncDir int32) int32 {
	name := libc.GoString(cname)
	if err := v.fs.Remove(name); errors.Is(err, fs.ErrNotExist) {
		return lib.SQLITE_IOERR_DELETE_NOENT
	} else if err != nil {
		return lib.SQLITE_IOERR_DELETE
	}
	if syncDir&1 != 0 {
		if err := v.fs.SyncDir(filepath.Dir(name)); err != nil {
			return lib.SQLITE_IOERR_DIR_FSYNC
		}
	}
	return lib.SQLITE_OK
}

// access implements xAccess. As in the Unix VFS, an empty file counts as nonexistent.
func (v *VFS) access(_ *libc.TLS, _, cname uintptr, flags int32, out uintptr) int32 {
	st, err := v.fs.Stat(libc.GoString(cname))
	exists := err == nil && (flags != lib.SQLITE_ACCESS_EXISTS || !st.Mode().IsRegular() || st.Size() > 0)
	*at[int32](out) = boolToInt(exists)
	return lib.SQLITE_OK
}

// fullPathname implements xFullPathname.
func (v *VFS) fullPathname(_ *libc.TLS, _, cname uintptr, size int32, out uintptr) int32 {
	name, err := filepath.Abs(libc.GoString(cname))
	if err != nil || len(name) >= int(size) {
		return lib.SQLITE_CANTOPEN
	}
	b := unsafe.Slice(at[byte](out), size)
	b[copy(b, name)] = 0
	return lib.SQLITE_OK
}

func boolToInt(b bool) int32 {
	if b {
		return 1
	}
	return 0
}

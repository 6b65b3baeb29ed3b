package sqlitefile

import (
	"errors"
	"fmt"
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"
	"zombiezen.com/go/sqlite"
)

// wrapperPrefix is followed by the name of the wrapped VFS.
const wrapperPrefix = "checksums-"

// wrapVFS returns the name of a VFS that adds checksums to the named one, or to the default. It is
// registered on first use, and stays. If two calls race, both register one, and either works.
func wrapVFS(base string) (string, error) {
	_ = sqlite.ResultOK.Message() // initializes SQLite, which must not happen concurrently
	tls := libc.NewTLS()
	defer tls.Close()
	name := wrapperPrefix + base
	cname, err := libc.CString(name)
	if err != nil {
		return "", err
	}
	defer libc.Xfree(tls, cname)
	inner := findWrapped(tls, cname)
	if inner == 0 {
		return "", fmt.Errorf("unknown SQLite VFS %q", base)
	}
	if lib.Xsqlite3_vfs_find(tls, cname) != 0 {
		return name, nil
	}

	const size = unsafe.Sizeof(lib.Tsqlite3_vfs{})
	p := lib.Xsqlite3_malloc(tls, int32(size)+int32(len(name))+1)
	if p == 0 {
		return "", errors.New("register an SQLite VFS: out of memory")
	}
	v := at[lib.Tsqlite3_vfs](p)
	*v = *at[lib.Tsqlite3_vfs](lib.Xsqlite3_vfs_find(tls, 0)) // inherit time, randomness and sleep
	v.FzName = libc.Xstrcpy(tls, p+size, cname)
	v.FszOsFile = at[lib.Tsqlite3_vfs](inner).FszOsFile + int32(unsafe.Sizeof(file{}))
	v.FxOpen = cFunc(vfsOpen)
	v.FxDelete = cFunc(vfsDelete)
	v.FxAccess = cFunc(vfsAccess)
	v.FxFullPathname = cFunc(vfsFullPathname)
	return name, sqlite.ResultCode(lib.Xsqlite3_vfs_register(tls, p, 0)).ToError()
}

// findWrapped returns the VFS that the named wrapper wraps, or 0. The wrapper keeps no pointer to it,
// because a test's VFS is freed and its name may be reused.
func findWrapped(tls *libc.TLS, wrapperName uintptr) uintptr {
	name := wrapperName + uintptr(len(wrapperPrefix))
	if *at[byte](name) == 0 {
		name = 0
	}
	return lib.Xsqlite3_vfs_find(tls, name)
}

func wrapped(tls *libc.TLS, wrapper uintptr) (uintptr, *lib.Tsqlite3_vfs) {
	p := findWrapped(tls, at[lib.Tsqlite3_vfs](wrapper).FzName)
	return p, at[lib.Tsqlite3_vfs](p)
}

// An opener is the type of xOpen.
type opener = func(tls *libc.TLS, vfs, name, handle uintptr, flags int32, outFlags uintptr) int32

var vfsOpen opener = func(tls *libc.TLS, vfs, name, handle uintptr, flags int32, outFlags uintptr) int32 {
	p, inner := wrapped(tls, vfs)
	if rc := goFunc(opener(nil), inner.FxOpen)(tls, p, name, handle, flags, outFlags); rc != lib.SQLITE_OK {
		return rc
	}
	state := handle + uintptr(inner.FszOsFile)
	switch {
	case flags&lib.SQLITE_OPEN_MAIN_DB != 0:
		intercept(handle, state).initDatabase(tls, name)
	case flags&lib.SQLITE_OPEN_WAL != 0:
		intercept(handle, state).initWAL(lib.Xsqlite3_database_file_object(tls, name))
	}
	return lib.SQLITE_OK
}

func vfsDelete(tls *libc.TLS, vfs, name uintptr, syncDir int32) int32 {
	p, inner := wrapped(tls, vfs)
	return goFunc(vfsDelete, inner.FxDelete)(tls, p, name, syncDir)
}

func vfsAccess(tls *libc.TLS, vfs, name uintptr, flags int32, out uintptr) int32 {
	p, inner := wrapped(tls, vfs)
	return goFunc(vfsAccess, inner.FxAccess)(tls, p, name, flags, out)
}

func vfsFullPathname(tls *libc.TLS, vfs, name uintptr, size int32, out uintptr) int32 {
	p, inner := wrapped(tls, vfs)
	return goFunc(vfsFullPathname, inner.FxFullPathname)(tls, p, name, size, out)
}

// at converts a C address to a pointer.
func at[T any](p uintptr) *T { return *(**T)(unsafe.Pointer(&p)) }

func bytesAt(p uintptr, n int32) []byte { return unsafe.Slice(at[byte](p), n) }

// cFunc returns a function pointer for the transpiled C code. f must not be a closure, which the
// garbage collector would free.
func cFunc[F any](f F) uintptr { return *(*uintptr)(unsafe.Pointer(&f)) }

// goFunc is the inverse of cFunc. Its first argument only supplies the type.
func goFunc[F any](_ F, p uintptr) F { return *(*F)(unsafe.Pointer(&p)) }

package sqlitefile

import (
	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

const pageSize = pagesum.PageSize

// reserveParam is the URI parameter that gives the number of reserved bytes for VACUUM INTO.
const reserveParam = "reserve"

// A file is the state of an open database or write-ahead log (WAL). It follows the wrapped VFS's
// sqlite3_file in SQLite's memory, so it must hold no Go pointers. SQLite does not use the files of one
// connection concurrently.
type file struct {
	methods lib.Tsqlite3_io_methods // what SQLite calls; first, so that fileOf finds the rest
	inner   lib.Tsqlite3_io_methods // those of the wrapped VFS
	handle  uintptr                 // the sqlite3_file
	partner uintptr                 // the handle of a WAL's database, or of a database's open WAL

	format pagesum.Format // of a database; set from page 1, which SQLite reads before any other
	wal    walState
}

// intercept gives an open file its own table of methods. Those that are not replaced need no forwarding.
func intercept(handle, state uintptr) *file {
	c := at[lib.Tsqlite3_file](handle)
	inner := *at[lib.Tsqlite3_io_methods](c.FpMethods)
	f := at[file](state)
	*f = file{methods: inner, inner: inner, handle: handle}
	f.methods.FiVersion = min(inner.FiVersion, 2) // version 3 adds mmap, which would bypass xRead
	c.FpMethods = state
	return f
}

func fileOf(handle uintptr) *file { return at[file](at[lib.Tsqlite3_file](handle).FpMethods) }

func (f *file) read(tls *libc.TLS, buf uintptr, n int32, offset int64) int32 {
	rc := goFunc(databaseRead, f.inner.FxRead)(tls, f.handle, buf, n, offset)
	if rc == lib.SQLITE_IOERR_CORRUPTFS { // EIO
		return resultUnreadable
	}
	return rc
}

// readFull fails at the end of the file, where SQLite would continue with zeros.
func (f *file) readFull(tls *libc.TLS, buf uintptr, n int32, offset int64) int32 {
	rc := f.read(tls, buf, n, offset)
	if rc == lib.SQLITE_IOERR_SHORT_READ {
		return resultTruncated
	}
	return rc
}

func (f *file) write(tls *libc.TLS, buf uintptr, n int32, offset int64) int32 {
	return goFunc(databaseWrite, f.inner.FxWrite)(tls, f.handle, buf, n, offset)
}

func (f *file) initDatabase(tls *libc.TLS, name uintptr) {
	f.methods.FxRead = cFunc(databaseRead)
	f.methods.FxWrite = cFunc(databaseWrite)
	f.methods.FxSync = cFunc(databaseSync)

	// A vacuum writes page 1 last, so the format of its new file has to come from the name.
	const size = len(reserveParam) + 1
	param := tls.Alloc(size)
	defer tls.Free(size)
	copy(bytesAt(param, int32(size)), reserveParam+"\x00")
	switch lib.Xsqlite3_uri_int64(tls, name, param, -1) {
	case 0:
		f.format = pagesum.Plain
	case pagesum.Reserved:
		f.format = pagesum.Checksummed
	}
}

// learnFormat is called with page 1. Once the format is known, nothing on the disk can change it.
func (f *file) learnFormat(first []byte) {
	if f.format == pagesum.Unknown {
		f.format = pagesum.FormatOf(first)
	}
}

func databaseRead(tls *libc.TLS, handle, buf uintptr, n int32, offset int64) int32 {
	f := fileOf(handle)
	// SQLite peeks at the header before it recovers from a crash, which may have torn page 1. It then
	// reads the whole page.
	if f.format == pagesum.Plain || offset+int64(n) <= pagesum.HeaderSize {
		return f.read(tls, buf, n, offset)
	}
	within := offset % pageSize
	if within+int64(n) > pageSize {
		return lib.SQLITE_NOTADB // the header has the wrong page size
	}
	if n == pageSize {
		return f.readPage(tls, buf, offset)
	}
	// SQLite reads large values directly, without the reserved bytes.
	page := tls.Alloc(pageSize)
	defer tls.Free(pageSize)
	rc := f.readPage(tls, page, offset-within)
	copy(bytesAt(buf, n), bytesAt(page, pageSize)[within:])
	return rc
}

func (f *file) readPage(tls *libc.TLS, buf uintptr, offset int64) int32 {
	if rc := f.readFull(tls, buf, pageSize, offset); rc != lib.SQLITE_OK {
		return rc
	}
	page := at[[pageSize]byte](buf)
	if offset == 0 {
		f.learnFormat(page[:])
	}
	switch {
	case f.format == pagesum.Unknown:
		return lib.SQLITE_NOTADB
	case f.format == pagesum.Checksummed && !pagesum.Valid(page, offset):
		return resultBadPage
	}
	return lib.SQLITE_OK
}

func databaseWrite(tls *libc.TLS, handle, buf uintptr, n int32, offset int64) int32 {
	f := fileOf(handle)
	if offset == 0 {
		f.learnFormat(bytesAt(buf, n))
	}
	if f.format == pagesum.Plain {
		return f.write(tls, buf, n, offset)
	}
	if f.format == pagesum.Unknown || n != pageSize {
		return lib.SQLITE_NOTADB
	}
	if f.partner != 0 {
		if rc := fileOf(f.partner).beforeCheckpoint(tls); rc != lib.SQLITE_OK {
			return rc
		}
	}
	pagesum.Set(at[[pageSize]byte](buf), offset)
	return f.write(tls, buf, n, offset)
}

// databaseSync implements xSync. In WAL mode, SQLite calls it only at the end of a complete checkpoint.
func databaseSync(tls *libc.TLS, handle uintptr, flags int32) int32 {
	f := fileOf(handle)
	if rc := goFunc(databaseSync, f.inner.FxSync)(tls, handle, flags); rc != lib.SQLITE_OK {
		return rc
	}
	if f.format == pagesum.Checksummed && f.partner != 0 {
		fileOf(f.partner).afterCheckpoint(tls)
	}
	return lib.SQLITE_OK
}

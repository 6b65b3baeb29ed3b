package sqlitefile

import (
	"reflect"
	"time"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"
	"zombiezen.com/go/sqlite"
)

// A throttled connection rests for throttleRest after each throttleWork. Otherwise a long query keeps its
// processor for 10 ms at a time, which a delivery may have to wait for at each of its steps.
const (
	throttleWork = 250 * time.Microsecond
	throttleRest = time.Millisecond

	progressInterval = 200 // SQLite instructions between two readings of the clock
)

// Throttle limits the queries of conn to about a fifth of a core. The caller must call stop before it
// closes conn.
func Throttle(conn *sqlite.Conn) (stop func()) {
	const timeSize = 8
	handle := uintptr(reflect.ValueOf(conn).Elem().FieldByName("conn").Uint()) // the driver has no progress handler
	tls := libc.NewTLS()
	resumed := tls.Alloc(timeSize)
	*at[int64](resumed) = time.Now().UnixNano()
	lib.Xsqlite3_progress_handler(tls, handle, progressInterval, cFunc(restIfDue), resumed)
	return func() {
		lib.Xsqlite3_progress_handler(tls, handle, 0, 0, 0)
		tls.Free(timeSize)
		tls.Close()
	}
}

func restIfDue(_ *libc.TLS, arg uintptr) int32 {
	resumed := at[int64](arg)
	if time.Since(time.Unix(0, *resumed)).Abs() >= throttleWork {
		time.Sleep(throttleRest)
		*resumed = time.Now().UnixNano()
	}
	return lib.SQLITE_OK
}

package sqlitefile

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/internal/testenv/durabletest/sqlitedisk"
)

const (
	dbPath     = "/db"
	walPath    = "/db-wal"
	checkpoint = "PRAGMA wal_checkpoint(PASSIVE)"
	dropCache  = "PRAGMA shrink_memory"
	readAll    = "SELECT sum(n) FROM t WHERE hex(data) != ''"
)

// A creator is Create or CreateChecksummed.
type creator func(durable.FS, string) error

// A testDisk is a simulated disk with one database.
type testDisk struct {
	*durabletest.Disk
	t   *testing.T
	vfs string
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantDamage(t *testing.T, what string, err error) {
	t.Helper()
	if !damage.Is(Classify(err)) {
		t.Errorf("%s: got %v, want damage", what, err)
	}
}

func mount(t *testing.T, disk *durabletest.Disk) testDisk {
	t.Helper()
	vfs, err := sqlitedisk.Register(disk)
	must(t, err)
	t.Cleanup(func() { must(t, vfs.Close()) })
	return testDisk{disk, t, vfs.Name()}
}

// withRows returns a disk with a closed database. Each row has n = 1, and an overflow page.
func withRows(t *testing.T, create creator, rows int) testDisk {
	t.Helper()
	d := mount(t, durabletest.NewDisk())
	must(t, create(d, dbPath))
	conn := d.connect()
	must(t, errors.Join(fill(conn, rows, 6000), conn.Close()))
	return d
}

func fill(conn *sqlite.Conn, rows, size int) error {
	const insert = "WITH r(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM r WHERE i < %d) INSERT INTO t SELECT 1, printf('%%.*c', %d, 'x') FROM r"
	return execute(conn, "CREATE TABLE t (n, data)", fmt.Sprintf(insert, rows, size))
}

func execute(conn *sqlite.Conn, statements ...string) error {
	for _, sql := range statements {
		if err := sqlitex.ExecuteTransient(conn, sql, nil); err != nil {
			return err
		}
	}
	return nil
}

func setUp(conn *sqlite.Conn) error {
	return execute(conn, "PRAGMA locking_mode = EXCLUSIVE", "PRAGMA journal_mode = WAL", "PRAGMA synchronous = NORMAL", "PRAGMA wal_autocheckpoint = 0")
}

func (d testDisk) clone() testDisk { return mount(d.t, d.Clone()) }

func (d testDisk) connect() *sqlite.Conn {
	d.t.Helper()
	conn, err := Open(dbPath, d.vfs)
	must(d.t, err)
	d.t.Cleanup(func() { conn.Close() })
	must(d.t, setUp(conn))
	return conn
}

// query opens the database for one statement, and returns its result.
func (d testDisk) query(sql string) (int, error) {
	conn, err := Open(dbPath, d.vfs)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := setUp(conn); err != nil {
		return 0, err
	}
	stmt, err := conn.Prepare(sql)
	if err != nil {
		return 0, err
	}
	return sqlitex.ResultInt(stmt)
}

// wantSound checks the sum of column n, and then all pages.
func (d testDisk) wantSound(sum int) {
	d.t.Helper()
	if got, err := d.query(readAll); err != nil || got != sum {
		d.t.Fatalf("got the sum %d, error %v; want %d", got, err, sum)
	}
	must(d.t, d.verify())
}

func (d testDisk) file() durable.File {
	f, err := d.Open(dbPath, os.O_RDWR, 0)
	must(d.t, err)
	d.t.Cleanup(func() { f.Close() })
	return f
}

func (d testDisk) contents() []byte {
	data, err := durable.ReadFile(d, dbPath, 1<<30)
	must(d.t, err)
	return data
}

func (d testDisk) overwrite(offset int64, data []byte) {
	_, err := d.file().WriteAt(data, offset)
	must(d.t, err)
}

func (d testDisk) format() pagesum.Format { return pagesum.FormatOf(d.contents()) }

func (d testDisk) verify() error {
	return pagesum.Reader{File: d.file(), Size: int64(len(d.contents()))}.Verify(d.t.Context())
}

func (d testDisk) vacuum(addChecksums bool) error {
	v := Vacuum{FS: d, Path: dbPath, VFS: d.vfs, AddChecksums: addChecksums}
	if err := v.Copy(d.t.Context()); err != nil {
		return err
	}
	return v.Replace()
}

package sqlitefile

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

func TestEveryHeaderBitIsVerified(t *testing.T) {
	d := withRows(t, CreateChecksummed, 1)
	for i := int64(-pagesum.Reserved); i < pagesum.HeaderSize; i++ {
		offset := (i + pageSize) % pageSize
		for bit := range 8 {
			d.Flip(dbPath, offset, 1<<bit)
			_, err := d.query("PRAGMA user_version")
			wantDamage(t, fmt.Sprintf("byte %d, bit %d", offset, bit), err)
			d.Flip(dbPath, offset, 1<<bit)
		}
	}
	d.wantSound(1)
}

func TestDamageToAnyPageIsFound(t *testing.T) {
	sound := withRows(t, CreateChecksummed, 3)
	data := sound.contents()
	size := int64(len(data))
	for name, spoil := range map[string]func(d testDisk, page int64){
		"bit":          func(d testDisk, page int64) { d.Flip(dbPath, page+3000, 1) },
		"byte 20":      func(d testDisk, page int64) { d.Flip(dbPath, page+20, pagesum.Reserved) },
		"byte 16":      func(d testDisk, page int64) { d.Flip(dbPath, page+16, 0x30) },
		"zeroed":       func(d testDisk, page int64) { d.overwrite(page, make([]byte, pageSize)) },
		"first sector": func(d testDisk, page int64) { d.overwrite(page, make([]byte, 512)) },
		"last sector":  func(d testDisk, page int64) { d.overwrite(page+pageSize-512, make([]byte, 512)) },
		"misplaced":    func(d testDisk, page int64) { d.overwrite(page, data[(page+pageSize)%size:][:pageSize]) },
		"cut before":   func(d testDisk, page int64) { must(t, d.file().Truncate(max(page, 10))) },
		"cut within":   func(d testDisk, page int64) { must(t, d.file().Truncate(page+pageSize-1)) },
	} {
		for page := int64(0); page < size; page += pageSize {
			d := sound.clone()
			spoil(d, page)
			what := fmt.Sprintf("%s at %d", name, page)
			_, err := d.query(readAll)
			wantDamage(t, what+", query", err)
			wantDamage(t, what+", scan", d.verify())
			wantDamage(t, what+", vacuum", d.vacuum(false))
		}
	}
}

func TestFailedReadKeepsTransaction(t *testing.T) {
	eio := func(d testDisk) { d.Inject(durabletest.Fault{Op: durabletest.Read, Err: syscall.EIO}) }
	for name, tt := range map[string]struct {
		create creator
		spoil  func(testDisk)
	}{
		"checksum":              {CreateChecksummed, func(d testDisk) { d.Flip(dbPath, pageSize+9, 1) }},
		"truncation":            {CreateChecksummed, func(d testDisk) { must(t, d.file().Truncate(pageSize)) }},
		"EIO":                   {CreateChecksummed, eio},
		"EIO without checksums": {Create, eio},
	} {
		d := withRows(t, tt.create, 3)
		conn := d.connect()
		must(t, execute(conn, "BEGIN", "CREATE TABLE other (a)"))
		tt.spoil(d)
		wantDamage(t, name, execute(conn, readAll))
		if err := execute(conn, "INSERT INTO other VALUES (1)", "COMMIT"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestDamagedFrameNeverReachesDatabase(t *testing.T) {
	for _, recovered := range []bool{false, true} {
		for frame := range int64(4) {
			d := withRows(t, CreateChecksummed, 8)
			before := d.contents()
			conn := d.connect()
			must(t, execute(conn, "UPDATE t SET n = 0"))
			if recovered {
				d = d.clone()
				conn = d.connect()
			}
			d.Flip(walPath, walHeaderSize+frame*frameSize+3000, 1)
			wantDamage(t, "read", execute(conn, dropCache, readAll))
			wantDamage(t, "checkpoint", execute(conn, checkpoint))
			conn.Close()
			if !bytes.Equal(d.contents(), before) {
				t.Errorf("frame %d: the checkpoint changed the database", frame)
			}
			d.wantSound(8)
		}
	}
}

// A transaction that writes a page twice makes SQLite read its frames and compute their checksums again.
func TestCommitDoesNotRenewChecksumOfDamagedFrame(t *testing.T) {
	for _, within := range []int64{3, 3000} { // the page number, and the page
		d := withRows(t, CreateChecksummed, 100)
		conn := d.connect()
		must(t, execute(conn, "PRAGMA cache_size = 10", "BEGIN", "UPDATE t SET n = 0", "UPDATE t SET n = 1"))
		d.Flip(walPath, walHeaderSize+5*frameSize+within, 1)
		wantDamage(t, "commit", execute(conn, "COMMIT"))
	}
}

func TestDamagedWALDoesNotUndoCheckpoint(t *testing.T) {
	d := withRows(t, CreateChecksummed, 8)
	conn := d.connect()
	must(t, execute(conn, "UPDATE t SET n = 0 WHERE rowid = 1", "UPDATE t SET n = 2", checkpoint))
	killed := d.clone()
	killed.Flip(walPath, walHeaderSize+2*frameSize+100, 1)
	killed.wantSound(16)

	must(t, execute(conn, "UPDATE t SET n = 3"))
	d.clone().wantSound(24)
}

func TestWALRestoresTornFirstPage(t *testing.T) {
	for want, create := range map[pagesum.Format]creator{pagesum.Plain: Create, pagesum.Checksummed: CreateChecksummed} {
		d := withRows(t, create, 3)
		must(t, execute(d.connect(), "UPDATE t SET n = 2", "PRAGMA user_version = 1"))
		d = d.clone()
		d.overwrite(0, make([]byte, pageSize))
		d.wantSound(6)
		if got := d.format(); got != want {
			t.Errorf("got format %d, want %d", got, want)
		}
	}
}

// Spills, rollbacks, free pages, a full disk and crashes must never look like damage.
func TestNoFalseFindings(t *testing.T) {
	statements := []string{
		"BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s", checkpoint, "PRAGMA wal_checkpoint(TRUNCATE)", readAll,
		"UPDATE t SET n = n + 1", "DELETE FROM t WHERE rowid % 2 = 0", "DELETE FROM t WHERE rowid > 8", "INSERT INTO t SELECT * FROM t LIMIT 20",
	}
	random := rand.New(rand.NewPCG(1, 2))
	d := withRows(t, CreateChecksummed, 20)
	for round := range uint64(25) {
		conn := d.connect()
		must(t, execute(conn, "PRAGMA cache_size = 5", "PRAGMA journal_size_limit = 10000"))
		d.Inject(durabletest.Fault{Op: durabletest.Write, Err: syscall.ENOSPC, After: random.IntN(200)})
		for range 40 {
			sql := statements[random.IntN(len(statements))]
			switch err := execute(conn, sql); sqlite.ErrCode(err) {
			case sqlite.ResultOK, sqlite.ResultError, sqlite.ResultLocked, sqlite.ResultFull:
			default:
				t.Fatalf("round %d: %s: %v", round, sql, Classify(err))
			}
		}
		d.Heal()
		d.StopAfter(random.IntN(20))
		conn.Close()
		d.Crash(round)
		restarted := d.clone()
		_, err := restarted.query(readAll)
		must(t, errors.Join(err, restarted.verify()))
	}
}

func openWrapped(path string) (*sqlite.Conn, error) { return Open(path, "") }

func openPlain(path string) (*sqlite.Conn, error) { return sqlite.OpenConn(path, sqlite.OpenReadWrite) }

// writeRealFile returns the path of a closed database on the operating system's file system.
func writeRealFile(t testing.TB, create creator, open func(string) (*sqlite.Conn, error), rows int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	must(t, create(durable.OS(), path))
	conn, err := open(path)
	must(t, err)
	must(t, errors.Join(setUp(conn), fill(conn, rows, 300), conn.Close()))
	return path
}

func TestFileWithoutChecksumsIsAsPlainSQLiteWritesIt(t *testing.T) {
	got, err := os.ReadFile(writeRealFile(t, Create, openWrapped, 100))
	must(t, err)
	want, err := os.ReadFile(writeRealFile(t, Create, openPlain, 100))
	must(t, err)
	if !bytes.Equal(got, want) {
		t.Error("the files differ")
	}
}

func TestPlainSQLiteReadsButMustNotWrite(t *testing.T) {
	path := writeRealFile(t, CreateChecksummed, openWrapped, 100)
	conn, err := openPlain(path)
	must(t, err)
	if got, err := sqlitex.ResultText(conn.Prep("PRAGMA integrity_check")); err != nil || got != "ok" {
		t.Errorf("got %q, error %v", got, err)
	}
	run(t, conn, "UPDATE t SET n = 2")
	conn, err = OpenImmutable(path, "")
	must(t, err)
	defer conn.Close()
	wantDamage(t, "after a write", execute(conn, readAll))
}

func TestClassifyMarksOnlyDamage(t *testing.T) {
	for code, want := range map[sqlite.ResultCode]bool{
		sqlite.ResultCorrupt: true, sqlite.ResultNotADB: true, sqlite.ResultOK: false, sqlite.ResultFull: false, sqlite.ResultBusy: false,
		sqlite.ResultCantOpen: false, sqlite.ResultIOErrWrite: false, sqlite.ResultInterrupt: false,
	} {
		if err := Classify(code.ToError()); damage.Is(err) != want || sqlite.ErrCode(err) != code {
			t.Errorf("%v: got %v, want marked = %v", code, err, want)
		}
	}
}

// BenchmarkChecksums measures the worst case, in which nearly every access misses SQLite's cache.
func BenchmarkChecksums(b *testing.B) {
	const read, update = "SELECT n FROM t WHERE rowid = ?+0", "UPDATE t SET n = 1 - n WHERE rowid = ?+0"
	b.Run("read/without", func(b *testing.B) { benchmarkRandomRows(b, Create, openPlain, read) })
	b.Run("read/with", func(b *testing.B) { benchmarkRandomRows(b, CreateChecksummed, openWrapped, read) })
	b.Run("update/without", func(b *testing.B) { benchmarkRandomRows(b, Create, openPlain, update) })
	b.Run("update/with", func(b *testing.B) { benchmarkRandomRows(b, CreateChecksummed, openWrapped, update) })
}

func benchmarkRandomRows(b *testing.B, create creator, open func(string) (*sqlite.Conn, error), sql string) {
	const rows = 50_000
	conn, err := open(writeRealFile(b, create, open, rows))
	must(b, err)
	defer conn.Close()
	must(b, errors.Join(setUp(conn), execute(conn, "PRAGMA cache_size = -256", "BEGIN")))
	before := cpuNanoseconds(b)
	for i := 1; b.Loop(); i++ {
		if err := sqlitex.Execute(conn, sql, &sqlitex.ExecOptions{Args: []any{i*7919%rows + 1}}); err != nil {
			b.Fatal(err)
		}
		if i%1000 == 0 {
			must(b, execute(conn, "COMMIT", checkpoint, "BEGIN"))
		}
	}
	b.ReportMetric(float64(cpuNanoseconds(b)-before)/float64(b.N), "cpu-ns/op")
}

func cpuNanoseconds(b *testing.B) int64 {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return usage.Utime.Nano() + usage.Stime.Nano()
}

package storage_test

import (
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// Sizes of SQLite's file formats: https://www.sqlite.org/fileformat2.html.
const (
	pageSize      = 4096
	walHeader     = 32
	frameHeader   = 24
	interiorTable = 5
	interiorIndex = 2
)

// A tally counts which pages a shard writes: to the write-ahead log, and from there, at a
// checkpoint, to the database.
type tally struct {
	path  string
	salt  uint64         // of the log as it is now
	seen  int64          // frames of it
	log   map[uint32]int // how often each page was written to it
	file  map[uint32]int // and to the database
	since map[uint32]bool
}

func newTally(path string) *tally {
	return &tally{path: path, log: map[uint32]int{}, file: map[uint32]int{}, since: map[uint32]bool{}}
}

// look reads what is new in the log. There may be one commit between two looks.
func (w *tally) look(t testing.TB) {
	t.Helper()
	f, err := os.Open(w.path + "-wal")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	head := make([]byte, walHeader)
	if _, err := f.ReadAt(head, 0); err != nil {
		return // nothing was committed yet
	}
	if salt := binary.BigEndian.Uint64(head[16:]); salt != w.salt {
		w.checkpoint()
		w.salt, w.seen = salt, 0
	}
	for ; ; w.seen++ {
		frame := head[:frameHeader]
		_, err := f.ReadAt(frame, walHeader+w.seen*(frameHeader+pageSize))
		if err != nil || binary.BigEndian.Uint64(frame[8:]) != w.salt {
			return
		}
		page := binary.BigEndian.Uint32(frame)
		w.log[page]++
		w.since[page] = true
	}
}

// checkpoint notes that the log was copied into the database.
func (w *tally) checkpoint() {
	for page := range w.since {
		w.file[page]++
	}
	clear(w.since)
}

// tables returns the name of the table or index that each page belongs to. The database is
// closed.
func tables(t testing.TB, path string) map[uint32]string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := sqlite.OpenConn(path, sqlite.OpenReadOnly)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	of := map[uint32]string{1: "schema"}
	var walk func(page uint32, name string)
	walk = func(page uint32, name string) {
		of[page] = name
		b := data[(page-1)*pageSize : page*pageSize]
		if b[0] != interiorTable && b[0] != interiorIndex {
			return
		}
		for i := range int(binary.BigEndian.Uint16(b[3:])) {
			cell := binary.BigEndian.Uint16(b[12+2*i:])
			walk(binary.BigEndian.Uint32(b[cell:]), name)
		}
		walk(binary.BigEndian.Uint32(b[8:]), name)
	}
	err = sqlitex.ExecuteTransient(conn, "SELECT name, rootpage FROM sqlite_schema WHERE rootpage > 1", &sqlitex.ExecOptions{
		ResultFunc: func(s *sqlite.Stmt) error {
			walk(uint32(s.ColumnInt64(1)), s.ColumnText(0))
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return of
}

// perDelivery returns how many octets of the disk a delivery costs for each table and index,
// with "all" for their sum: n deliveries, to accounts in no order, each of which has some
// mail.
func perDelivery(t testing.TB, accounts, n int) map[string]float64 {
	t.Helper()
	cfg := storage.Config{Shard: 1, Path: filepath.Join(t.TempDir(), "shard"), Clock: func() time.Time { return noon }}
	s, err := storage.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	w, prepare, rnd := newTally(cfg.Path), deliveries(), rand.New(rand.NewPCG(1, 2))
	const step = 500
	deliver := func(n int, account func(i int) covey.AccountID) {
		for done := 0; done < n; done += step {
			s.Apply(prepare(min(step, n-done), func(i int) covey.AccountID { return account(done + i) }))
			w.look(t)
		}
		if _, err := s.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		w.look(t)
		w.checkpoint()
	}
	deliver(accounts, func(i int) covey.AccountID { return covey.AccountID(i + 1) })
	clear(w.log)
	clear(w.file)
	deliver(n, func(int) covey.AccountID { return covey.AccountID(rnd.IntN(accounts) + 1) })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	of, octets := tables(t, cfg.Path), map[string]float64{}
	count := func(page uint32, size int) {
		octets[of[page]] += float64(size) / float64(n)
		octets["all"] += float64(size) / float64(n)
	}
	for page, times := range w.log {
		count(page, times*(frameHeader+pageSize))
	}
	for page, times := range w.file {
		count(page, times*pageSize)
	}
	return octets
}

// BenchmarkWritten says what a delivery writes for each table and index, in a shard of
// 50,000 accounts.
func BenchmarkWritten(b *testing.B) {
	for name, octets := range perDelivery(b, 50_000, b.N) {
		b.ReportMetric(octets, name+"-B/op")
	}
}

// Each index whose keys come in no order costs some hundred octets more here, and KiB where
// there are many accounts. The figure is the same in every run, and the limit just above it.
func TestDeliveriesWriteLittle(t *testing.T) {
	t.Parallel()
	const limit = 2150
	if octets := perDelivery(t, 5000, 10_000); octets["all"] > limit || octets["message"] == 0 {
		t.Errorf("octets written for a delivery, by table: %v; want at most %d in all", octets, limit)
	}
}

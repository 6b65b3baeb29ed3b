package seglog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

// checkInfos compares Walk, Segment and Totals with each other, with the files, and with the groups'
// entries.
func checkInfos(l *Log) error {
	needed, horizon := needs{}, l.horizon()
	for _, id := range l.Groups() {
		g := l.Group(id)
		for i, s := range g.slots {
			index := g.prev.index + 1 + uint64(i)
			lacked := !g.aloneLocked() && index > g.Replicated() && s.segment >= horizon
			if lacked || index > g.applied {
				needed[s.segment] = needed[s.segment] || lacked
			}
		}
	}
	var want Totals
	for info := range l.Walk {
		if one, ok := l.Segment(info.Number); !ok || one != info || info != needed.fill(info) {
			return fmt.Errorf("Walk gives %+v, Segment gives %+v; want %+v", info, one, needed.fill(info))
		}
		if file, err := l.cfg.FS.Stat(l.path(info.Number)); err == nil && file.Size() != info.Disk {
			return fmt.Errorf("%+v, but the file has %d bytes", info, file.Size())
		}
		want.Segments++
		want.Size += info.Size
		want.Disk += info.Disk - info.Spare
		if info.Compressed {
			want.Compressed++
			want.CompressedSize += info.Size
			want.CompressedDisk += info.Disk
		}
	}
	if got := l.Totals(); got != want {
		return fmt.Errorf("totals %+v, want %+v", got, want)
	}
	return nil
}

// sealEach writes n entries of a group, each in a segment of its own.
func sealEach(t *testing.T, l *Log, id covey.ShardID, n uint64) {
	t.Helper()
	for range n {
		last, _ := l.Group(id).LastIndex()
		mustWrite(t, l, func(b *Batch) { b.Append(id, entries(1, last+1, last+1, 1000)) })
		if _, err := l.Seal(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWalkAllowsChanges(t *testing.T) {
	_, cfg := memory()
	l := openTest(t, cfg)
	sealEach(t, l, 1, 300)
	l.Applied(1, 300)
	want := uint64(1)
	for info := range l.Walk {
		if info.Number != want {
			t.Fatalf("segment %d, want %d", info.Number, want)
		}
		if want++; info.Number%3 == 0 {
			if err := l.Remove(info.Number); err != nil {
				t.Fatal(err)
			}
			sealEach(t, l, 2, 1)
		}
	}
	if want != 302 {
		t.Errorf("the walk ended with segment %d, want 301", want-1)
	}
	if _, ok := l.Segment(3); ok {
		t.Error("a removed segment is still described")
	}
	if err := checkInfos(l); err != nil {
		t.Error(err)
	}
	for range l.Walk {
		break // the runtime panics if Walk continues
	}
}

func TestSeal(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), SegmentSize: 16 << 10}
	l := openTest(t, cfg)
	seal := func(want uint64) {
		t.Helper()
		if n, err := l.Seal(); n != want || err != nil {
			t.Fatalf("Seal returned %d, %v; want %d", n, err, want)
		}
	}
	seal(1)
	mustWrite(t, l, func(b *Batch) { b.Append(1, entries(1, 1, 3, 100)) })
	seal(2)
	seal(2)
	if infos := l.Segments(); !infos[0].Sealed || infos[0].Modified.IsZero() || infos[1].Sealed || !infos[1].Modified.IsZero() {
		t.Errorf("%+v", infos)
	}
	l.Close()
	old := time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)
	if err := os.Chtimes(l.path(1), old, old); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, cfg)
	seal(2)
	if info, _ := l.Segment(1); !info.Modified.Equal(old) {
		t.Errorf("modified %v after a restart, want %v", info.Modified, old)
	}
}

func TestSealSurvivesPowerFailure(t *testing.T) {
	t.Parallel()
	for ops, done := 0, false; !done; ops++ {
		for seed := range uint64(8) {
			disk, cfg := memory()
			l := openTest(t, cfg)
			mustWrite(t, l, func(b *Batch) { b.Append(1, entries(1, 1, 3, 700)) })
			var b Batch
			b.Append(2, entries(1, 1, 1, 700))
			if err := l.Write(&b, Buffered); err != nil {
				t.Fatal(err)
			}
			disk.StopAfter(ops)
			_, err := l.Seal()
			if done = err == nil; !done && !errors.Is(err, durabletest.ErrPower) {
				t.Fatal(err)
			}
			disk.Crash(seed)
			l = openTest(t, cfg)
			wantEntries(t, l, 1, entries(1, 1, 3, 700))
			if done {
				wantEntries(t, l, 2, entries(1, 1, 1, 700))
			}
			if n, err := l.Seal(); n != 2 || err != nil {
				t.Fatalf("power failure after %d operations: Seal returned %d, %v; want 2", ops, n, err)
			}
			mustCompress(t, l, 1)
			if errs := Check(cfg); errs != nil {
				t.Fatal(errs)
			}
		}
	}
}

// Open reads an old segment only once, even if a quiet group has an entry in the oldest, unless a
// follower lacks that entry.
func TestOpenSkipsOldSegments(t *testing.T) {
	for _, replicated := range []uint64{0, 1} {
		disk, cfg := memory()
		cfg.Keep = 4 << 10
		l := openTest(t, cfg)
		sealEach(t, l, 1, 1)
		l.Applied(1, 1)
		l.Group(1).SetReplicated(replicated)
		for i := range uint64(40) {
			sealEach(t, l, 2, 1)
			l.Applied(2, i+1)
			if i%2 == 0 {
				mustCompress(t, l, i+1)
			}
		}
		l.Close()
		var mu sync.Mutex
		var reads []string
		cfg.FS = &durabletest.Watched{FS: disk, Read: func(name string) {
			mu.Lock()
			defer mu.Unlock()
			reads = append(reads, filepath.Base(name))
		}}
		l = openTest(t, cfg)
		if replicated == 0 {
			wantEntries(t, l, 1, entries(1, 1, 1, 1000))
			continue
		}
		for n := uint64(1); n <= 30; n++ {
			if own := slices.DeleteFunc(slices.Clone(reads), func(name string) bool { return name != segmentName(n) }); len(own) != 1 {
				t.Errorf("%d reads of segment %d, want 1", len(own), n)
			}
		}
	}
}

// A segment without needed entries still holds bodies, so its corrupt header is reported.
func TestOpenReportsOldestCorruptHeader(t *testing.T) {
	disk, cfg := memory()
	cfg.Keep = -1
	l := openTest(t, cfg)
	sealEach(t, l, 1, 100)
	l.Applied(1, 100)
	sealEach(t, l, 1, 1)
	l.Close()
	for n := uint64(40); n < 60; n++ {
		disk.Flip(l.path(n), 30, 1)
	}
	const want = "open log /log: segment 40: segment header does not match its checksum"
	if _, err := Open(cfg); !errors.Is(err, covey.Corrupt) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

package seglog

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

// openOn opens a log with l's configuration on another file system.
func openOn(t *testing.T, l *Log, fsys durable.FS) *Log {
	t.Helper()
	cfg := l.cfg
	cfg.FS = fsys
	return openTest(t, cfg)
}

func wantNoTemporaryFile(t *testing.T, l *Log) {
	t.Helper()
	if _, err := l.cfg.FS.Stat(l.path(1) + newSuffix); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the temporary file remains: %v", err)
	}
}

// wantUnharmed checks that a failed Compress left segment 1 as it was, and the log writable.
func wantUnharmed(t *testing.T, l *Log, want []byte) {
	t.Helper()
	wantNoTemporaryFile(t, l)
	if info, _ := l.Segment(1); info.Compressed || !bytes.Equal(readSegment(t, l, 1), want) {
		t.Fatalf("the segment changed: %+v", info)
	}
	mustWrite(t, l, func(b *Batch) { b.Append(2, entries(1, 1, 1, 10)) })
}

func TestCompressSurvivesPowerFailure(t *testing.T) {
	t.Parallel()
	ents := mixedEntries()
	disk, base, want := sealedLog(t, ents)
	for ops, done := 0, false; !done; ops++ {
		for seed := range uint64(4) {
			d := disk.Clone()
			l := openOn(t, base, d)
			d.StopAfter(ops)
			err := l.Compress(t.Context(), 1)
			if done = err == nil; !done && !errors.Is(err, durabletest.ErrPower) {
				t.Fatal(err)
			}
			d.Crash(seed)
			l = openOn(t, base, d)
			wantNoTemporaryFile(t, l)
			wantEntries(t, l, 1, ents)
			if info, _ := l.Segment(1); done && !info.Compressed || !bytes.Equal(readSegment(t, l, 1), want) {
				t.Fatalf("power failure after %d operations, seed %d: %+v, or wrong bytes", ops, seed, info)
			}
			if errs := Check(l.cfg); errs != nil {
				t.Fatal(errs)
			}
		}
	}
}

func TestCompressOnFullDisk(t *testing.T) {
	disk, l, want := sealedLog(t, mixedEntries())
	for free := int64(0); ; free += 9973 {
		disk.SetFree(free)
		err := l.Compress(t.Context(), 1)
		if err == nil && free > 0 {
			break
		}
		if !errors.Is(err, covey.DiskFull) {
			t.Fatalf("%d bytes free: %v, want DiskFull", free, err)
		}
		disk.SetFree(1 << 20) // for a write to the next segment, which Seal has not preallocated
		wantUnharmed(t, l, want)
	}
}

func TestCompressAfterIOError(t *testing.T) {
	disk, l, want := sealedLog(t, mixedEntries())
	l = openOn(t, l, disk) // faults match the name under which a file was opened
	for _, f := range []durabletest.Fault{
		{Op: durabletest.Open, Match: "*.new"},
		{Op: durabletest.Write, Match: "*.new", After: 2},
		{Op: durabletest.Read, Match: "*.log"},
		{Op: durabletest.Read, Match: "*.log", After: 3},
		{Op: durabletest.Read, Match: "*.new", After: 8},
		{Op: durabletest.Sync, Match: "*.new"},
		{Op: durabletest.Rename},
	} {
		f.Err = syscall.EIO
		disk.Inject(f)
		if err := l.Compress(t.Context(), 1); !errors.Is(err, syscall.EIO) {
			t.Fatalf("%+v: %v, want EIO", f, err)
		}
		wantUnharmed(t, l, want)
	}
	disk.Inject(durabletest.Fault{Op: durabletest.SyncDir, Err: syscall.EIO})
	if err := l.Compress(t.Context(), 1); !errors.Is(err, syscall.EIO) || l.Err() == nil {
		t.Errorf("failed fsync of the directory: %v; the log has %v", err, l.Err())
	}
	if !bytes.Equal(readSegment(t, l, 1), want) {
		t.Error("the segment's bytes changed")
	}
}

func TestCompressRejects(t *testing.T) {
	_, l, want := sealedLog(t, mixedEntries())
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for number, want := range map[uint64]error{1: context.Canceled, 2: covey.InUse, 3: covey.NotFound} {
		if err := l.Compress(canceled, number); !errors.Is(err, want) {
			t.Errorf("segment %d: %v, want %v", number, err, want)
		}
	}
	wantUnharmed(t, l, want)
	l.Close()
	if err := l.Compress(t.Context(), 1); !errors.Is(err, covey.Unavailable) {
		t.Errorf("after Close: %v", err)
	}
}

// Compress keeps the original if the new file does not read back the same.
func TestCompressComparesItsResult(t *testing.T) {
	disk, base, want := sealedLog(t, mixedEntries())
	for _, tt := range []struct {
		name   string
		offset int64
	}{{"1.log.new", 20}, {"1.log.new", preambleSize + 1}, {"1.log.new", 5000}, {"1.log", 5000}} {
		d := disk.Clone()
		var once sync.Once
		l := openOn(t, base, &durabletest.Watched{FS: d, Read: func(name string) {
			if strings.HasSuffix(name, newSuffix) {
				once.Do(func() { d.Flip("/log/000000000000000"+tt.name, tt.offset, 1) })
			}
		}})
		if err := l.Compress(t.Context(), 1); err == nil {
			t.Fatalf("%+v went unnoticed", tt)
		}
		if tt.name == "1.log" {
			d.Flip(l.path(1), tt.offset, 1)
		}
		wantUnharmed(t, l, want)
	}
}

func TestRemoveDuringCompress(t *testing.T) {
	disk, base, _ := sealedLog(t, mixedEntries())
	for _, during := range []string{"reading", "fsync"} {
		var l *Log
		remove := sync.OnceFunc(func() {
			if err := l.Remove(1); err != nil {
				t.Error(err)
			}
		})
		w := &durabletest.Watched{FS: disk.Clone()}
		w.Read = func(name string) {
			if during == "reading" && strings.HasSuffix(name, newSuffix) {
				remove()
			}
		}
		w.Before = func(op durabletest.Op, name string) {
			if op == durabletest.Sync && strings.HasSuffix(name, newSuffix) {
				remove()
			}
		}
		l = openOn(t, base, w)
		l.Applied(1, 100)
		if err := l.Compress(t.Context(), 1); !errors.Is(err, covey.NotFound) {
			t.Errorf("removed during %s: %v, want NotFound", during, err)
		}
		wantNoTemporaryFile(t, l)
		if _, err := w.Stat(l.path(1)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("removed during %s: the file is back: %v", during, err)
		}
		if err := checkInfos(l); err != nil {
			t.Error(err)
		}
	}
}

// A reader that opens the file just before it is unlinked must not keep it open.
func TestRemoveLeavesNoDescriptor(t *testing.T) {
	disk, base, _ := sealedLog(t, entries(1, 1, 1, 100))
	var l *Log
	var s *segment
	l = openOn(t, base, &durabletest.Watched{FS: disk, Before: func(op durabletest.Op, _ string) {
		if op == durabletest.Remove {
			l.readAt(s, make([]byte, 1), 0)
		}
	}})
	s = l.segments[0]
	l.Applied(1, 1)
	if err := l.Remove(1); err != nil || s.file != nil {
		t.Errorf("Remove returned %v and left the file %v", err, s.file)
	}
}

func TestReadsDuringCompressAndRemove(t *testing.T) {
	l := openTest(t, Config{Dir: t.TempDir(), SegmentSize: 16 << 10})
	const n = 40
	sealEach(t, l, 1, n)
	want := map[uint64][]byte{}
	for i := uint64(1); i <= n; i++ {
		want[i] = readSegment(t, l, i)
	}
	l.Applied(1, n)
	var current, removed atomic.Uint64
	current.Store(1)
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for i := current.Load(); i <= n; i = current.Load() {
				p := make([]byte, len(want[i]))
				err := l.Read(Extent{Segment: i, Length: uint32(len(p))}, p)
				if err == nil && bytes.Equal(p, want[i]) || errors.Is(err, covey.NotFound) && i <= removed.Load() {
					continue
				}
				t.Errorf("segment %d: wrong bytes: %v", i, err)
				return
			}
		})
	}
	for i := uint64(1); i <= n; i = current.Add(1) {
		err := l.Compress(t.Context(), i)
		if err == nil && i%2 == 0 {
			removed.Store(i)
			err = l.Remove(i)
		}
		if err != nil {
			t.Error(err)
		}
	}
	wg.Wait()
	fds, _ := os.ReadDir("/proc/self/fd") // Linux only
	for _, fd := range fds {
		if name, _ := os.Readlink("/proc/self/fd/" + fd.Name()); strings.HasPrefix(name, l.cfg.Dir) && strings.HasSuffix(name, "(deleted)") {
			t.Errorf("%s is still open", name)
		}
	}
}

func tableOf(t *testing.T, l *Log, number uint64) []block {
	t.Helper()
	f, err := l.open(l.find(number))
	if err != nil {
		t.Fatal(err)
	}
	table, err := f.(*compressedFile).loadTable()
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// A flipped bit in a preamble or table costs nothing, and one in a block costs that block. Only the
// header's block is needed to recover the entries.
func TestFlippedBitInCompressedSegment(t *testing.T) {
	t.Parallel()
	ents := mixedEntries()
	disk, base, want := sealedLog(t, ents)
	mustCompress(t, base, 1)
	info, _ := base.Segment(1)
	table := tableOf(t, base, 1)
	flips := map[int64]int{} // offset in the file -> block, or -1
	for i := int64(0); i < preambleSize+tableSize(table); i++ {
		flips[i], flips[info.Disk-1-i] = -1, -1
	}
	for i, k := range table {
		flips[int64(k.at)], flips[int64(k.at+k.stored/2)], flips[int64(k.at+k.stored-1)] = i, i, i
	}
	for offset, bad := range flips {
		disk.Flip(base.path(1), offset, 1<<(offset%8))
		if errs := Check(base.cfg); len(errs) != 1 || !errors.Is(errs[0], covey.Corrupt) {
			t.Fatalf("flip at %d: Check reports %v", offset, errs)
		}
		l, err := Open(base.cfg)
		if (bad == 0) != errors.Is(err, covey.Corrupt) || bad != 0 && err != nil {
			t.Fatalf("flip at %d, in block %d: %v", offset, bad, err)
		}
		if err == nil {
			wantOnlyBlockLost(t, l, table, bad, want)
			if last, _ := l.Group(1).LastIndex(); last != uint64(len(ents)) {
				t.Fatalf("flip at %d: %d entries", offset, last)
			}
			if err := l.Verify(1, 1); errors.Is(err, covey.Corrupt) != (bad > 0 && bad < len(table)-1) {
				t.Fatalf("flip at %d, in block %d: Verify returned %v", offset, bad, err)
			}
			l.Close()
		}
		disk.Flip(base.path(1), offset, 1<<(offset%8))
	}
}

func wantOnlyBlockLost(t *testing.T, l *Log, table []block, bad int, want []byte) {
	t.Helper()
	for i, k := range table {
		p := make([]byte, k.length)
		err := l.Read(Extent{Segment: 1, Offset: k.offset, Length: k.length}, p)
		if i == bad && covey.KindOf(err) != covey.Corrupt || i != bad && (err != nil || !bytes.Equal(p, want[k.offset:][:k.length])) {
			t.Fatalf("block %d is corrupt; reading block %d: %v", bad, i, err)
		}
	}
}

// If its entries are no longer kept, a compressed segment needs only one preamble for the log to
// open. Its bodies can then be repaired from another replica.
func TestOpenWithRuinedCompressedSegment(t *testing.T) {
	disk, l, _ := sealedLog(t, mixedEntries())
	l.SetKeep(0)
	l.Applied(1, 100)
	sealEach(t, l, 2, 1)
	mustCompress(t, l, 1)
	l.Close()
	f, err := disk.Open(l.path(1), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int64{50_000, preambleSize + 10} {
		if err := f.Truncate(size); err != nil {
			t.Fatal(err)
		}
		if err := openTest(t, l.cfg).Read(Extent{Segment: 1, Offset: 200_000, Length: 1}, []byte{0}); !errors.Is(err, covey.Corrupt) {
			t.Errorf("truncated to %d bytes: %v, want Corrupt", size, err)
		}
	}
	disk.Flip(l.path(1), 20, 1)
	if _, err := Open(l.cfg); !errors.Is(err, covey.Corrupt) || !errors.Is(err, errPreamble) {
		t.Errorf("without a preamble: %v", err)
	}
}

func TestCompressPreservesCorruption(t *testing.T) {
	ents := mixedEntries()
	disk, base, want := sealedLog(t, ents)
	for _, offset := range []int{5000, len(want) - 100, len(want) - 1} { // a record, the footer, the trailer
		d := disk.Clone()
		d.Flip(base.path(1), int64(offset), 1)
		l := openOn(t, base, d)
		before := readSegment(t, l, 1)
		mustCompress(t, l, 1)
		l = openOn(t, base, d)
		if !bytes.Equal(readSegment(t, l, 1), before) || len(Check(l.cfg)) != 1 {
			t.Errorf("flip at %d: the bytes changed, or Check reports %v", offset, Check(l.cfg))
		}
	}
}

func TestMissingSegmentAroundCompressed(t *testing.T) {
	disk, l, _ := sealedLog(t, entries(1, 1, 3, 100))
	sealEach(t, l, 1, 2)
	for n := uint64(1); n <= 3; n++ {
		mustCompress(t, l, n)
	}
	for n := uint64(1); n <= 4; n++ {
		cfg := l.cfg
		cfg.FS = disk.Clone()
		if err := cfg.FS.Remove(l.path(n)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(cfg); !errors.Is(err, covey.Corrupt) {
			t.Errorf("without segment %d: %v, want Corrupt", n, err)
		}
	}
}

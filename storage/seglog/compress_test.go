package seglog

import (
	"bytes"
	"encoding/base64"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

func noise(seed byte, n int) []byte {
	p := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(p)
	return p
}

// mixedEntries returns about 230 KiB of entries: text, then random bytes, then base64.
func mixedEntries() []*raftpb.Entry {
	list := entries(1, 1, 33, 7001)
	for i, e := range list[10:] {
		if e.Data = noise(byte(i), 7001); i >= 19 {
			e.Data = base64.StdEncoding.AppendEncode(nil, e.Data[:5000])
		}
	}
	return list
}

// sealedLog returns a log whose first segment is sealed and holds the entries, and that segment's
// bytes.
func sealedLog(t *testing.T, ents []*raftpb.Entry) (*durabletest.Disk, *Log, []byte) {
	t.Helper()
	disk, cfg := memory()
	cfg.CacheBytes = -1
	l := openTest(t, cfg)
	mustWrite(t, l, func(b *Batch) { b.Append(1, ents) })
	if n, err := l.Seal(); n != 2 || err != nil {
		t.Fatalf("Seal returned %d, %v; want 2", n, err)
	}
	return disk, l, readSegment(t, l, 1)
}

func readSegment(t *testing.T, l *Log, number uint64) []byte {
	t.Helper()
	info, _ := l.Segment(number)
	p := make([]byte, info.Size)
	if err := l.Read(Extent{Segment: number, Length: uint32(info.Size)}, p); err != nil {
		t.Fatal(err)
	}
	return p
}

func mustCompress(t *testing.T, l *Log, number uint64) {
	t.Helper()
	if err := l.Compress(t.Context(), number); err != nil {
		t.Fatal(err)
	}
}

func TestCompressKeepsEveryByte(t *testing.T) {
	ents := mixedEntries()
	disk, l, want := sealedLog(t, ents)
	mustCompress(t, l, 1)
	for range 2 {
		ops := disk.Ops()
		if mustCompress(t, l, 1); disk.Ops() != ops {
			t.Error("a compressed segment was written again")
		}
		file, err := disk.Stat(l.path(1))
		if err != nil {
			t.Fatal(err)
		}
		if info, _ := l.Segment(1); !info.Compressed || info.Size != int64(len(want)) || info.Disk != file.Size() || info.Disk > info.Size*3/4 {
			t.Errorf("%+v; the file has %d bytes, and had %d", info, file.Size(), len(want))
		}
		if !bytes.Equal(readSegment(t, l, 1), want) {
			t.Error("the segment's bytes changed")
		}
		rnd := rand.New(rand.NewPCG(1, 2))
		for range 300 {
			offset := rnd.IntN(len(want) + 1)
			p := make([]byte, min(rnd.IntN(1<<rnd.IntN(19)), len(want)-offset))
			if err := l.Read(Extent{Segment: 1, Offset: uint32(offset), Length: uint32(len(p))}, p); err != nil || !bytes.Equal(p, want[offset:][:len(p)]) {
				t.Fatalf("%d bytes at %d are wrong: %v", len(p), offset, err)
			}
		}
		wantEntries(t, l, 1, ents)
		if errs := Check(l.cfg); errs != nil {
			t.Error(errs)
		}
		disk.Crash(0)
		l = openTest(t, l.cfg)
	}
}

// Small reads of one block cost one disk read, and the cache stays within its limit.
func TestBlockCache(t *testing.T) {
	disk, base, want := sealedLog(t, entries(1, 1, maxCachedBlocks+5, blockSize))
	mustCompress(t, base, 1)
	var reads atomic.Int64
	l := openOn(t, base, &durabletest.Watched{FS: disk, Read: func(string) { reads.Add(1) }})
	reads.Store(0)
	p := make([]byte, 4000)
	for offset := 0; offset+len(p) < len(want); offset += len(p) {
		if err := l.Read(Extent{Segment: 1, Offset: uint32(offset), Length: uint32(len(p))}, p); err != nil || !bytes.Equal(p, want[offset:][:len(p)]) {
			t.Fatalf("wrong bytes at %d: %v", offset, err)
		}
	}
	if blocks := len(tableOf(t, l, 1)); int(reads.Load()) > blocks || len(l.decoder.recent) != maxCachedBlocks {
		t.Errorf("%d reads for %d blocks, of which %d are cached", reads.Load(), blocks, len(l.decoder.recent))
	}
}

// BenchmarkSmallRead reads 4 KiB of text at a time. Nearly every read misses the block cache.
func BenchmarkSmallRead(b *testing.B) {
	l, err := Open(Config{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	rnd := rand.New(rand.NewPCG(1, 2))
	words := rand.NewZipf(rnd, 1.1, 1, 1<<20) // shrinks about as much as mail does
	bodies := make([][]byte, 8000)
	for i := range bodies {
		for len(bodies[i]) < 4<<10 {
			bodies[i] = append(strconv.AppendUint(bodies[i], words.Uint64()*7919, 26), ' ')
		}
	}
	places, err := l.Hold().Append(bodies)
	if err == nil {
		_, err = l.Seal()
	}
	if err != nil {
		b.Fatal(err)
	}
	read := func(b *testing.B) {
		p := make([]byte, 5<<10)
		b.ReportAllocs()
		for b.Loop() {
			e := places[rnd.IntN(len(places))]
			if err := l.Read(e, p[:e.Length]); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.Run("plain", read)
	if err := l.Compress(b.Context(), 1); err != nil {
		b.Fatal(err)
	}
	b.Run("compressed", read)
}

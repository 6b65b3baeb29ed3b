package seglog

import (
	"bytes"
	"encoding/base64"
	"math/rand/v2"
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

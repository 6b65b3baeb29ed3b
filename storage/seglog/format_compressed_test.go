package seglog

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// sampleLog returns a log whose segment 3 is a file with the given bytes, and is not the newest.
func sampleLog(tb testing.TB, data []byte) (*Log, error) {
	tb.Helper()
	disk, cfg := memory()
	cfg.SegmentSize = 4 << 10
	err := errors.Join(disk.MkdirAll(cfg.Dir, 0o700),
		durable.WriteFile(disk, filepath.Join(cfg.Dir, segmentName(3)), data, 0o600),
		durable.WriteFile(disk, filepath.Join(cfg.Dir, segmentName(4)), (&header{number: 4}).encode(), 0o600))
	if err != nil {
		tb.Fatal(err)
	}
	return Open(cfg)
}

func compressedSample(tb testing.TB) []byte {
	tb.Helper()
	l, err := sampleLog(tb, sampleSegment())
	if err != nil {
		tb.Fatal(err)
	}
	defer l.Close()
	if err := l.Compress(tb.Context(), 3); err != nil {
		tb.Fatal(err)
	}
	data, err := durable.ReadFile(l.cfg.FS, l.path(3), 1<<20)
	if err != nil {
		tb.Fatal(err)
	}
	return data
}

// A newer zstd encoder may write other bytes, so the sample is only required to remain readable.
func TestGoldenCompressedOpens(t *testing.T) {
	path := filepath.Join("testdata", "segment-compressed.hex")
	if _, err := os.Stat(path); err != nil && *rewrite {
		golden(t, "segment-compressed", compressedSample(t))
	}
	dump, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	l, err := sampleLog(t, undump(t, dump))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if info, _ := l.Segment(3); !info.Compressed || !bytes.Equal(readSegment(t, l, 3), sampleSegment()) {
		t.Errorf("%+v does not decompress to the sample", info)
	}
	if errs := Check(l.cfg); errs != nil {
		t.Error(errs)
	}
}

func TestBlocksShrinkOrAreStoredUnchanged(t *testing.T) {
	random := noise(1, 3*blockSize)
	for _, tt := range []struct {
		name     string
		data     []byte
		min, max uint32
	}{
		{"random", random, blockSize, blockSize},
		{"base64", base64.StdEncoding.AppendEncode(nil, random), blockSize * 3 / 4, blockSize * 76 / 100},
	} {
		_, l, _ := sealedLog(t, []*raftpb.Entry{{Index: new(uint64(1)), Term: new(uint64(1)), Data: tt.data}})
		mustCompress(t, l, 1)
		if k := tableOf(t, l, 1)[2]; k.stored < tt.min || k.stored > tt.max {
			t.Errorf("%s: a block takes %d bytes, want %d to %d", tt.name, k.stored, tt.min, tt.max)
		}
	}
}

// resignCompressed corrects the checksums of a compressed segment as far as it can be parsed, or
// the fuzzer would reach nothing behind them.
func resignCompressed(data []byte) {
	le := binary.LittleEndian
	if len(data) < preambleSize {
		return
	}
	le.PutUint32(data[44:], crc32.Checksum(data[:44], castagnoli))
	p, err := parsePreamble(data)
	if err != nil {
		return
	}
	blocks := p.blocks()
	at := preambleSize + tableSize(blocks)
	if at > int64(len(data)) {
		return
	}
	for i := range blocks {
		k := &blocks[i]
		k.stored = le.Uint32(data[preambleSize+i*tableEntry:])
		if end := at + int64(k.stored); end <= int64(len(data)) {
			k.checksum, at = crc32.Checksum(data[at:end], castagnoli), end
		}
	}
	copy(data[preambleSize:], p.encodeTable(blocks))
}

func FuzzCompressed(f *testing.F) {
	sample := compressedSample(f)
	f.Add(sample, false)
	f.Add(sample, true)
	f.Add(sample[:len(sample)/2], true)
	f.Add((&preamble{number: 3, start: maxHeader, footer: maxSegment - 1, size: maxSegment}).encode(), true)
	f.Fuzz(func(t *testing.T, data []byte, resign bool) {
		if data = bytes.Clone(data); resign {
			resignCompressed(data)
		}
		l, err := sampleLog(t, data)
		if err != nil {
			if covey.KindOf(err) != covey.Corrupt {
				t.Fatalf("open: %v", err)
			}
			return
		}
		defer l.Close()
		info, _ := l.Segment(3)
		errs := Check(l.cfg)
		p := make([]byte, min(info.Size, 4*blockSize))
		for _, offset := range []int64{0, info.Size - int64(len(p))} {
			err := l.Read(Extent{Segment: 3, Offset: uint32(offset), Length: uint32(len(p))}, p)
			if err != nil && (covey.KindOf(err) != covey.Corrupt || errs == nil) {
				t.Fatalf("read: %v; Check reports %v", err, errs)
			}
		}
	})
}

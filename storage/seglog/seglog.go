// Package seglog implements a node's log: append-only segment files shared by all its Raft groups.
// Message bodies stay in the log for as long as they are referenced. format.go describes the
// format, and DESIGN.md the design.
//
// A Log has no consensus or mail logic. It provides a raft.Storage for each group, stores a batch
// of changes for many groups with one write and one fsync, and reports where an entry's bytes are
// stored. Writes go to the "active" segment; full segments are "sealed". Space is reclaimed in
// whole segments: the caller copies live bodies to the active segment with CopyBodies, reports its
// checkpoints with Applied, and calls Remove. A Hold protects segments that are being read, or are
// being filled with bodies from another node. Compress shrinks a sealed segment without changing
// the location of anything in it.
//
// Limits: 256 MiB per entry, 1 GiB per batch, 2 GiB per segment, 65,536 groups.
package seglog

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// A Config configures a Log. Only Dir is required.
//
// Keep is how many bytes of applied entries a group with several members keeps for lagging
// followers. Entries may be dropped sooner, once the log has grown past them by Keep times the
// number of groups. An entry counts as at least 1 KiB, which limits the index to 40 bytes per KiB.
type Config struct {
	Dir         string       // created if missing
	FS          durable.FS   // the default is the operating system's
	SegmentSize int64        // 4 KiB to 1 GiB; the default is 64 MiB
	Keep        int64        // see above; the default is 256 MiB, and a negative value keeps nothing
	CacheBytes  int64        // cache of recent entries of all groups; the default is 32 MiB, and a negative value disables it
	Logger      *slog.Logger // optional
}

func (c *Config) validate() error {
	if c.Dir == "" {
		return covey.Errorf(covey.Invalid, "open log: no directory given")
	}
	c.SegmentSize = cmp.Or(c.SegmentSize, 64<<20)
	c.Keep = cmp.Or(c.Keep, 256<<20)
	c.CacheBytes = cmp.Or(c.CacheBytes, 32<<20)
	if c.SegmentSize < 4<<10 || c.SegmentSize > maxSegment/2 {
		return covey.Errorf(covey.Invalid, "open log: segments of %d bytes, want 4 KiB to 1 GiB", c.SegmentSize)
	}
	if c.FS == nil {
		c.FS = durable.OS()
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// A Log is an open log. It is safe for concurrent use; writes are serialized.
//
// Lock order: compress, write, mu, Group.mu, files.mu.
type Log struct {
	cfg     Config
	decoder *decoder

	compress sync.Mutex // serializes Compress
	encoder  func() (*zstd.Encoder, error)

	write      sync.Mutex // serializes writes; guards the fields up to mu
	active     *segment   // receives the next batch; nil if one must be created first
	synced     int64      // durable length of the active segment
	items      []item     // entry records of the active segment
	newest     *segment   // the active segment, or the last one sealed
	generation uint64     // incremented for each batch checked; see Group.plan
	marks      Batch      // reused by Remove
	cache      cache
	files      files
	keep       atomic.Int64 // see SetKeep

	mu       sync.RWMutex // guards the following
	groups   map[covey.ShardID]*Group
	segments []*segment     // ascending
	sealed   Totals         // of the sealed segments
	held     map[uint64]int // number of Holds on each segment
	err      error          // the error that permanently disabled writing
	closed   bool

	failed chan struct{} // closed when err is set
}

// Open opens or creates the log in cfg.Dir. It truncates a tail torn by a crash, which never
// includes data that Write reported as durable. For corruption anywhere else it returns
// covey.Corrupt, with the location and what to do about it.
//
// When Open returns, everything visible through Group is on stable storage.
func Open(cfg Config) (*Log, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	l := &Log{cfg: cfg, groups: make(map[covey.ShardID]*Group), held: make(map[uint64]int), failed: make(chan struct{})}
	l.decoder, l.encoder = newDecoder(), sync.OnceValues(newEncoder)
	l.cache.limit = cfg.CacheBytes
	l.keep.Store(cfg.Keep)
	if err := l.recover(); err != nil {
		l.closeFiles()
		return nil, fmt.Errorf("open log %s: %w", cfg.Dir, err)
	}
	return l, nil
}

// Group returns a Raft group's part of the log, which is empty if nothing was written for it. It
// returns the same value for every call with that ID.
func (l *Log) Group(id covey.ShardID) *Group {
	l.mu.RLock()
	g := l.groups[id]
	l.mu.RUnlock()
	if g != nil {
		return g
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.groups[id]; g != nil {
		return g
	}
	g = &Group{id: id, log: l}
	l.groups[id] = g
	return g
}

// Groups returns the IDs of all groups that were written or requested, in ascending order.
func (l *Log) Groups() []covey.ShardID {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Sorted(maps.Keys(l.groups))
}

// Failed returns a channel that is closed when an error has permanently disabled writing. Err
// returns that error. Reads still work.
func (l *Log) Failed() <-chan struct{} { return l.failed }

// Err returns nil if the log accepts writes. Otherwise it returns the error that disabled writing,
// or covey.Unavailable after Close.
func (l *Log) Err() error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.err == nil && l.closed {
		return covey.Errorf(covey.Unavailable, "log is closed")
	}
	return l.err
}

// fail permanently disables writing, and returns the error that Err returns from now on.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		// The kind is Internal whatever the operation was, because this node itself has failed.
		l.err = covey.Errorf(covey.Internal, "log is read-only after a disk error: %w", err)
		l.cfg.Logger.Error("log is read-only after a disk error; no more writes will be acknowledged", "error", err)
		close(l.failed)
	}
	return l.err
}

// Close syncs the log, writes a sync marker, and closes the files. Groups and extents must not be
// read afterwards. Close is idempotent.
func (l *Log) Close() error {
	err := l.close()
	// A Compress fails at its next read. Wait until it has removed its temporary file.
	l.compress.Lock()
	defer l.compress.Unlock()
	return err
}

func (l *Log) close() error {
	l.write.Lock()
	defer l.write.Unlock()
	l.mu.RLock()
	done, failed := l.closed, l.err != nil
	l.mu.RUnlock()
	if done {
		return nil
	}
	var err error
	if !failed {
		err = l.writeSyncMarker()
	}
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.closeFiles()
	return err
}

func (l *Log) closeFiles() {
	l.mu.RLock()
	defer l.mu.RUnlock()
	l.files.mu.Lock()
	defer l.files.mu.Unlock()
	l.files.closed = true
	for _, s := range l.segments {
		l.files.closeLocked(s)
	}
}

func newSalt() (uint64, error) {
	var p [8]byte
	if _, err := io.ReadFull(rand.Reader, p[:]); err != nil {
		return 0, fmt.Errorf("salt: %w", err)
	}
	return binary.LittleEndian.Uint64(p[:]), nil
}

// An Extent locates a range of bytes in this node's log. It is meaningless on other nodes.
type Extent struct {
	Segment uint64 // number of the segment file
	Offset  uint32 // of the first byte, from the start of the uncompressed file
	Length  uint32 // in bytes
	Sum     uint32 // CRC32C (Castagnoli) of the bytes; 0 means unknown, and disables the check
}

// A Command is a committed command of a Raft group and its location in the log.
type Command struct {
	Index uint64
	Data  []byte // read-only, and valid only while it is being applied
	Place Extent // location of Data; Sum is not set
}

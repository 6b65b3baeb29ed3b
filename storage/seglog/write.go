package seglog

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// maxBatch limits the size of one Write, so that offsets fit in 32 bits.
const maxBatch = 1 << 30

// A Durability specifies what a Write waits for.
type Durability bool

const (
	Buffered Durability = false // the data is in the page cache
	Synced   Durability = true  // the data is on stable storage
)

// Write appends a batch with one write and, if Synced, one fsync (a few more when it starts a new
// segment). When it returns nil, the batch is visible through Group. If Synced, the batch and
// everything before it are on stable storage, so an empty Synced batch flushes earlier Buffered
// writes.
//
// On a full disk Write returns covey.DiskFull, and the same batch may be retried. It returns
// covey.Invalid if the batch leaves a gap in a group's indexes or has an entry below FirstIndex,
// and covey.TooBig if it exceeds a size limit. In these cases nothing is written. Any other error,
// such as a failed fsync, permanently disables writing: this and all later calls return it, with
// kind covey.Internal.
func (l *Log) Write(b *Batch, sync Durability) error {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	return l.put(b, sync)
}

// put is Write for callers that hold l.write.
func (l *Log) put(b *Batch, sync Durability) error {
	if !b.Empty() {
		b.seal()
		if err := l.check(b); err != nil {
			return err
		}
		if err := l.append(b); err != nil {
			return err
		}
	}
	if sync {
		if err := l.sync(); err != nil {
			return err
		}
	}
	if !b.Empty() {
		l.publish(b)
	}
	return nil
}

// check validates a batch against its groups' logs before anything is written.
func (l *Log) check(b *Batch) error {
	if len(b.buf) > maxBatch {
		return covey.Errorf(covey.TooBig, "write log: batch of %d bytes exceeds the limit of %d", len(b.buf), maxBatch)
	}
	l.generation++
	var g *Group
	for i := range b.changes {
		c := &b.changes[i]
		if c.length > c.kind.maxPayload() {
			return covey.Errorf(covey.TooBig, "write log: record of %d bytes exceeds the limit of %d", c.length, c.kind.maxPayload())
		}
		if c.kind == kindBodyCopy {
			continue
		}
		if g == nil || g.id != c.group {
			g = l.Group(c.group)
			g.beginCheck(l.generation)
		}
		if err := g.admit(&c.record); err != nil {
			return err
		}
	}
	return nil
}

// append writes a batch after the active segment's records.
func (l *Log) append(b *Batch) error {
	n := int64(len(b.buf))
	if err := l.reserve(n); err != nil {
		return err
	}
	s := l.active
	b.writeChecksums(s.salt, s.end, l.synced)
	if _, err := s.file.WriteAt(b.buf, s.end); err != nil {
		return l.rollBack(s, err)
	}
	for i := range b.changes {
		if c := &b.changes[i]; c.kind == kindEntry {
			l.items = append(l.items, itemOf(&c.record, s.end+c.at))
		}
	}
	l.mu.Lock()
	s.end += n
	l.mu.Unlock()
	return nil
}

// rollBack undoes a write that ran out of disk space, so that neither a later batch nor a crash can
// expose parts of it.
func (l *Log) rollBack(s *segment, cause error) error {
	if !durable.IsFull(cause) {
		return l.fail(fmt.Errorf("write segment %d at %d: %w", s.number, s.end, cause))
	}
	if err := errors.Join(s.file.Truncate(s.end), s.file.Sync()); err != nil {
		return l.fail(fmt.Errorf("roll back a write to segment %d at %d: %w", s.number, s.end, err))
	}
	l.setSize(s, s.end)
	l.synced = s.end
	return covey.Errorf(covey.DiskFull, "write segment %d: %w", s.number, cause)
}

// sync flushes the active segment to stable storage.
func (l *Log) sync() error {
	s := l.active
	if s == nil || l.synced == s.end {
		return nil
	}
	if err := s.file.Sync(); err != nil {
		return l.fail(fmt.Errorf("sync segment %d: %w", s.number, err))
	}
	l.synced = s.end
	return nil
}

// writeSyncMarker syncs the log, then writes and syncs a marker: an empty batch that records the
// durable length. Recovery can then tell corruption before the marker from a torn write.
func (l *Log) writeSyncMarker() error {
	if err := l.sync(); err != nil {
		return err
	}
	s := l.active
	if s == nil || s.end == s.start || s.marked == s.end || s.end+recordHeader > s.size {
		return nil
	}
	if err := l.append(&Batch{buf: make([]byte, recordHeader)}); err != nil {
		return err
	}
	s.marked = s.end
	return l.sync()
}

// reserve ensures that the active segment has space for n more bytes.
func (l *Log) reserve(n int64) error {
	if s := l.active; s != nil && s.end > s.start && s.end+n > s.start+l.cfg.SegmentSize {
		if err := l.seal(); err != nil {
			return err
		}
	}
	if l.active == nil {
		if err := l.startSegment(n, l.cfg.SegmentSize); err != nil {
			return err
		}
	}
	if err := l.allocate(n); err != nil {
		return err
	}
	spare := l.active.size - l.active.end - n
	if spare >= l.spareTarget()/2 { // so that few writes pay for an allocation
		return nil
	}
	if err := l.allocate(n + l.spareTarget()); !errors.Is(err, covey.DiskFull) {
		return err
	}
	return nil
}

// spareTarget is the space that the active segment keeps allocated after its records, so that mail
// can still be deleted when another program has filled the disk. It may extend past SegmentSize:
// sealing then frees it for the footer and the next segment.
func (l *Log) spareTarget() int64 { return min(l.cfg.SegmentSize/16, 1<<20) }

// allocateSpare gives a new segment space for n bytes and as much of spareTarget as fits.
func (l *Log) allocateSpare(n int64) error {
	for spare := l.spareTarget(); spare > 0; spare /= 2 {
		if err := l.allocate(n + spare); !errors.Is(err, covey.DiskFull) {
			return err
		}
	}
	return nil
}

// allocate extends the active segment, if necessary, to n bytes after its records.
func (l *Log) allocate(n int64) error {
	s := l.active
	if s.end+n <= s.size {
		return nil
	}
	if err := s.file.Allocate(s.end + n); err != nil {
		if durable.IsFull(err) {
			return covey.Errorf(covey.DiskFull, "extend segment %d: %w", s.number, err)
		}
		return l.fail(fmt.Errorf("extend segment %d: %w", s.number, err))
	}
	l.setSize(s, s.end+n)
	return nil
}

func (l *Log) setSize(s *segment, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.size = size
}

// Seal seals the active segment, unless it has no records, and starts the next. It returns the
// number of the first unsealed segment: everything that was written before the call is durable, and
// is in segments with lower numbers. The errors are those of Write.
//
// The next segment is preallocated only in part, because the caller is trying to free disk space.
func (l *Log) Seal() (uint64, error) {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.Err(); err != nil {
		return 0, err
	}
	if s := l.active; s != nil && s.end > s.start {
		if err := l.seal(); err != nil {
			return 0, err
		}
	}
	if l.active == nil {
		if err := l.startSegment(0, 0); err != nil {
			return 0, err
		}
	}
	return l.active.number, nil
}

// seal writes the active segment's footer and syncs it. The next segment is created only
// afterwards, so that only the newest segment can have a torn tail.
func (l *Log) seal() error {
	if err := l.sync(); err != nil {
		return err
	}
	s := l.active
	foot := encodeFooter(l.items, s.salt, s.end)
	size := s.end + int64(len(foot))
	// Truncate first, because the file must end with the trailer.
	if err := s.file.Truncate(s.end); err != nil {
		return l.fail(fmt.Errorf("seal segment %d: %w", s.number, err))
	}
	l.setSize(s, s.end)
	if _, err := s.file.WriteAt(foot, s.end); err != nil {
		return l.rollBack(s, err)
	}
	if err := s.file.Sync(); err != nil {
		return l.fail(fmt.Errorf("seal segment %d: %w", s.number, err))
	}
	l.mu.Lock()
	s.sealed, s.size, s.modified = true, size, time.Now().UnixNano()
	l.sealed.add(s, 1)
	l.mu.Unlock()
	l.files.add(s)
	l.active, l.synced, l.items = nil, 0, l.items[:0]
	return nil
}

// startSegment creates the next segment, with space for want bytes if possible, and otherwise for n.
// If the disk is full, it changes nothing on disk.
func (l *Log) startSegment(n, want int64) error {
	l.expire()
	states := l.states()
	h := header{number: 1, groups: states}
	if l.newest != nil {
		h.number, h.prevEnd = l.newest.number+1, l.newest.end
	}
	s, err := l.create(&h, want)
	if durable.IsFull(err) {
		// Fall back to a small segment, so that messages can still be deleted to free space.
		s, err = l.create(&h, n)
	}
	switch {
	case durable.IsFull(err):
		return covey.Errorf(covey.DiskFull, "create segment %d: %w", h.number, err)
	case err != nil:
		return l.fail(fmt.Errorf("create segment %d: %w", h.number, err))
	}
	for _, st := range states {
		g := l.Group(st.group)
		g.mu.Lock()
		g.persistedPrev = st.prev
		g.mu.Unlock()
	}
	if l.newest != nil {
		s.base = l.newest.position()
	}
	l.mu.Lock()
	l.segments = append(l.segments, s)
	l.mu.Unlock()
	l.active, l.newest, l.synced = s, s, s.end
	return l.allocateSpare(n)
}

// create creates a segment file with a new salt, and allocates the given size after the header.
func (l *Log) create(h *header, size int64) (*segment, error) {
	var err error
	if h.salt, err = newSalt(); err != nil {
		return nil, err
	}
	name := l.path(h.number)
	data := h.encode()
	f, err := l.cfg.FS.Open(name+newSuffix, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	n := int64(len(data))
	if err := l.finish(f, name, data, n+size); err != nil {
		return nil, errors.Join(err, f.Close(), l.discard(name+newSuffix))
	}
	return &segment{number: h.number, salt: h.salt, start: n, end: n, size: n + size, file: f}, nil
}

// finish allocates a new segment's blocks, writes its header, and gives the file its final name.
func (l *Log) finish(f durable.File, name string, head []byte, size int64) error {
	if err := f.Allocate(size); err != nil {
		return err
	}
	if _, err := f.WriteAt(head, 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := l.cfg.FS.Rename(name+newSuffix, name); err != nil {
		return err
	}
	return l.cfg.FS.SyncDir(l.cfg.Dir)
}

func (l *Log) discard(name string) error {
	if err := l.cfg.FS.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// states returns the state of each group for the header of a new segment.
func (l *Log) states() []groupState {
	var list []groupState
	for _, id := range l.Groups() {
		g := l.Group(id)
		g.mu.RLock()
		st := groupState{group: id, prev: g.prev, last: g.last(), hard: g.hard, conf: g.conf, confIndex: g.confIndex}
		g.mu.RUnlock()
		if st.last > 0 || st.hard != (hardState{}) || st.conf != nil {
			list = append(list, st)
		}
	}
	return list
}

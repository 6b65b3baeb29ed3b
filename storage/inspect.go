package storage

import (
	"context"
	"maps"
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inspect"
)

// Inspect returns the database of a State from Open, to be checked or digested without blocking the
// shard. A copy starts with a checkpoint, so after covey.DiskFull the State may need Recover, which
// the next Checkpoint reports.
func Inspect(st State) (inspect.Database, error) {
	s, ok := st.(*shard)
	if !ok || s.reopen == nil {
		return nil, noDatabaseError(st)
	}
	return inspector{s}, nil
}

// An inspector implements inspect.Verifiable.
type inspector struct{ s *shard }

var _ inspect.Verifiable = inspector{}

// original describes the database file. The caller must hold mu.
func (i inspector) original() inspect.Original {
	s := i.s
	d := s.m.t.(*database)
	return inspect.Original{FS: s.cfg.FS, Path: s.cfg.Path, VFS: s.cfg.VFS, Source: d.source, Conn: d.conn, Checkpoint: s.checkpoint}
}

func (i inspector) Applied() uint64 { return i.s.Applied() }

func (i inspector) Reserve(ctx context.Context, req inspect.Request) (*inspect.Copy, error) {
	s := i.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return nil, s.broken
	}
	return s.inspection.Reserve(ctx, i.original(), req)
}

func (i inspector) Digest(c *inspect.Copy) (inspect.Digest, error) {
	digest, err := contentsDefinition().Digest(c)
	return digest, i.report(err)
}

func (i inspector) Check(c *inspect.Copy) ([]error, error) {
	m, d := i.freeze(c)
	var found []error
	err := c.Read(func(ctx context.Context, conn *sqlite.Conn) error {
		conn.Limit(sqlite.LimitLength, maxRowBytes)
		d.conn = conn
		found = d.check(ctx, m)
		return d.err
	})
	if err != nil && covey.KindOf(err) != covey.Corrupt {
		return nil, err // a query that was cut short looks like missing rows
	}
	return found, i.report(err)
}

// freeze starts c, and clones the in-memory state that database.check compares with the tables. That
// is one bit per account, and caches of limited size.
func (i inspector) freeze(c *inspect.Copy) (*machine, *database) {
	s := i.s
	s.writeMu.Lock() // a copy made during a Vacuum would keep what that erases
	defer s.writeMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Start(i.original())

	d := &database{accountIDs: accountSet{}, unsavedUsage: usage{}, readOnly: true}
	d.layout = s.m.t.(*database).layout
	for n, page := range s.m.t.(*database).accountIDs {
		d.accountIDs[n] = new(*page)
	}
	m := newMachine(d)
	m.outgoing = s.m.outgoing
	m.uidIndexes.size = s.m.uidIndexes.size
	for id, index := range s.m.uidIndexes.byMailbox {
		m.uidIndexes.byMailbox[id] = &uidIndex{slices.Clone(index.uids), index.seenBelow, index.exact}
	}
	m.uploads.pending = s.m.uploads.pending
	for id, up := range s.m.uploads.byID {
		m.uploads.byID[id] = &upload{chunks: maps.Clone(up.chunks)}
	}
	return m, d
}

// segments returns a page of the keys of Live, in order. It may include newly emptied segments.
func (i inspector) segments(from uint64, limit int) (list []uint64, err error) {
	err = i.s.read(func() error {
		d := i.s.m.t.(*database)
		for number := range d.unsavedUsage {
			if number >= from {
				list = append(list, number)
			}
		}
		q := d.query("SELECT number FROM segment WHERE number >= ?+0 ORDER BY number LIMIT ?+0").int(int64(from)).int(int64(limit))
		for q.next() {
			list = append(list, uint64(q.intAt(0)))
		}
		return nil
	})
	slices.Sort(list)
	list = slices.Compact(list)
	return list[:min(limit, len(list))], err
}

package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// Snapshot implements State. A snapshot consists of a copy of the database file and the bodies that
// it refers to. The log segments with those bodies are kept until the snapshot is closed.
func (s *shard) Snapshot() (snapshot.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, ok := s.m.t.(*database)
	err := s.broken
	if err == nil && (!ok || s.cfg.Log == nil) {
		err = covey.Errorf(covey.Invalid, "the shard has no log or no database file")
	}
	var out snapshot.Snapshot
	if err == nil {
		out, err = s.copies.Open(s.m.meta.applied, func(n uint64) (snapshot.Copy, error) { return s.beginCopy(d, n) })
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot shard %d: %w", s.cfg.Shard, inspector{s}.report(err))
	}
	return out, nil
}

// beginCopy starts snapshot number n. It first runs a checkpoint, so that the database file
// contains the complete state. The file is not modified again until the copy has finished.
func (s *shard) beginCopy(d *database, n uint64) (snapshot.Copy, error) {
	s.inspection.Yield()
	if _, err := s.checkpoint(); err != nil {
		return snapshot.Copy{}, err
	}
	head := snapshot.Header{Group: s.cfg.Shard, Index: s.m.meta.applied, Hash: s.m.meta.hash}
	head.Pieces, head.PieceBytes = d.counter.total.Extents, d.counter.total.Bytes
	segments := slices.Collect(maps.Keys(d.live()))
	if d.err != nil {
		return snapshot.Copy{}, d.err
	}
	hold := s.cfg.Log.Hold(segments...)
	file, size, err := d.source.Copy(snapshot.CopyName(d.path, n))
	if err != nil {
		hold.Release()
		return snapshot.Copy{}, err
	}
	head.Database = size
	verify := d.layout.verifySnapshot
	return snapshot.Copy{
		Header: head, File: file, Release: hold.Release,
		Pieces:  &pieceReader{log: s.cfg.Log, file: file, shard: s},
		Verify:  func(ctx context.Context) error { return inspect.ReadFile(ctx, file.Name(), s.cfg.VFS, verify) },
		Damaged: s.cfg.Damaged,
	}, nil
}

// markInterval is the distance in bytes between seek marks in a pieceReader.
const markInterval = 1 << 20

// A pieceReader reads the part of a snapshot stream that comes from the log: one piece for each
// extent of a body or chunk. It is an io.ReaderAt that is optimized for sequential reads. So that
// it can seek backward, it saves its position in a 32-byte mark once per MiB.
type pieceReader struct {
	log   BodyLog
	shard *shard
	file  *snapshot.FileCopy
	w     *walk  // iterates over the copied database; nil until it is opened
	start int64  // stream offset of the current piece
	buf   []byte // the current piece with its header; empty if not read yet
	marks []mark // marks[n] is the piece that contains offset n*markInterval
}

type mark struct {
	start int64
	at    position
}

func (p *pieceReader) ReadAt(b []byte, off int64) (int, error) {
	if p.w == nil {
		if err := p.open(); err != nil {
			return 0, err
		}
	}
	n := 0
	for n < len(b) {
		p.seek(off + int64(n))
		if p.w.done() {
			if p.w.d.err != nil {
				return n, p.w.d.err
			}
			return n, io.EOF
		}
		if err := p.read(); err != nil {
			return n, err
		}
		n += copy(b[n:], p.buf[off+int64(n)-p.start:])
	}
	return n, nil
}

// open waits for the database copy to complete and opens it.
func (p *pieceReader) open() error {
	if _, err := p.file.Checksum(); err != nil {
		return err
	}
	name := p.file.Name()
	conn, err := sqlitefile.OpenImmutable(name, p.shard.cfg.VFS)
	if err != nil {
		return fmt.Errorf("open snapshot: %w", err)
	}
	p.w = newWalk(&database{conn: conn, path: name, source: snapshot.NewSource(nil, name)})
	p.addMarks()
	return nil
}

func (p *pieceReader) Close() error {
	if p.w == nil {
		return nil
	}
	return p.w.d.close()
}

func (p *pieceReader) size() int64 { return snapshot.PieceOverhead + int64(p.w.extent().Length) }

// seek moves to the piece that contains offset off, or to the end.
func (p *pieceReader) seek(off int64) {
	if i := min(off/markInterval, int64(len(p.marks))-1); i >= 0 {
		if m := p.marks[i]; off < p.start || m.start > p.start {
			p.start, p.buf = m.start, p.buf[:0]
			p.w.seek(m.at)
		}
	}
	for !p.w.done() && off >= p.start+p.size() {
		p.start += p.size()
		p.buf = p.buf[:0]
		p.w.next()
		p.addMarks()
	}
}

// addMarks adds the marks that fall within the current piece.
func (p *pieceReader) addMarks() {
	for !p.w.done() && int64(len(p.marks))*markInterval < p.start+p.size() {
		p.marks = append(p.marks, mark{p.start, p.w.position()})
	}
}

func (p *pieceReader) read() error {
	if len(p.buf) > 0 {
		return nil
	}
	e := p.w.extent()
	if e.Length == 0 || e.Length > snapshot.PieceSize {
		return covey.Errorf(covey.Corrupt, "%s: extent of %d bytes", p.w, e.Length)
	}
	b := snapshot.AppendPieceHeader(p.buf, snapshot.Intact, int(e.Length))
	b = append(b, make([]byte, e.Length)...)
	body := b[snapshot.PieceOverhead:]
	err := p.log.Read(e, body)
	if errors.Is(err, covey.Unavailable) {
		return err
	}
	if err != nil {
		// Returning an error would make it impossible to ever add a replica, so send the corrupt
		// body. The receiver keeps the original checksum, so it can detect the corruption and
		// repair the body from another replica.
		p.shard.cfg.Logger.Error("including a corrupt message body in the snapshot", "body", p.w.String(), "error", err)
		b[0] = byte(snapshot.Corrupt)
		if e.Sum = 0; p.log.Read(e, body) != nil {
			clear(body)
		}
	}
	p.buf = b
	return nil
}

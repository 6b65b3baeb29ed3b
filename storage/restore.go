package storage

import (
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/storage/seglog"
)

// A restore receives bodies in pieces of one extent each. It writes them to the log once it has
// buffered stageBytes or stagePieces, and commits whenever stageCommit pieces have been written.
const (
	stageBytes  = 1 << 20
	stagePieces = 1024
	stageCommit = 8192
)

// A restorer receives a snapshot of a shard without touching the current state. It writes the
// database under a temporary name (the staged database) and appends the bodies to the log. A
// seglog.Hold keeps compaction from removing the bodies until the staged database is installed.
type restorer struct {
	*snapshot.BaseRestorer
	shard *shard
	hold  *seglog.Hold
	head  snapshot.Header
	db    *snapshot.Staging
	m     *machine  // uses the staged database, once it is complete
	d     *database // the tables of m
	w     *walk     // positioned at the next expected piece

	buf         []byte // pieces not yet written to the log
	batch       []stagedPiece
	uncommitted int             // pieces written since the last commit
	to          []seglog.Extent // extents received so far for the current body
}

// A stagedPiece describes one piece in restorer.buf.
type stagedPiece struct {
	at   position
	size int
	sum  uint32
	last bool // this is the last part of its body
}

func (s *shard) Restore() (snapshot.Restorer, error) {
	r, err := s.restore()
	if err != nil {
		return nil, fmt.Errorf("restore shard %d: %w", s.cfg.Shard, err)
	}
	return r, nil
}

func (s *shard) restore() (*restorer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, s.broken
	case s.reopen == nil || s.cfg.Log == nil:
		return nil, covey.Errorf(covey.Invalid, "the shard has no log or no database file")
	case s.restoring != nil:
		return nil, covey.Errorf(covey.InUse, "a snapshot is already being received")
	}
	r := &restorer{shard: s, hold: s.cfg.Log.Hold(), db: snapshot.NewStaging(s.cfg.FS, s.cfg.Path)}
	r.BaseRestorer = snapshot.NewBaseRestorer(fmt.Sprintf("shard %d", s.cfg.Shard), r)
	s.restoring = r
	return r, nil
}

func (r *restorer) Begin(h snapshot.Header) error {
	if h.Group != r.shard.cfg.Shard {
		return covey.Errorf(covey.Corrupt, "the snapshot belongs to shard %d", h.Group)
	}
	if fits := r.shard.cfg.Fits; fits != nil && !fits(h.Size()) {
		return covey.Errorf(covey.DiskFull, "not enough disk space for a snapshot of %d bytes", h.Size())
	}
	r.head = h
	return r.db.Begin(h)
}

func (r *restorer) Database(p []byte) error {
	complete, err := r.db.Write(p)
	if complete {
		err = r.open()
	}
	return err
}

// open opens the staged database and clears the segment index and usage, which describe the sending
// node's log. The row in the "installed" table is replaced later, by Install.
func (r *restorer) open() error {
	cfg := r.shard.cfg.staged(r.db.Name())
	m, err := openMachine(cfg)
	if err != nil {
		return err
	}
	r.m, r.d = m, m.t.(*database)
	if m.meta.applied != r.head.Index || m.meta.hash != r.head.Hash {
		return covey.Errorf(covey.Corrupt, "the snapshot is at index %d with hash %x, but its header has index %d and hash %x",
			m.meta.applied, m.meta.hash, r.head.Index, r.head.Hash)
	}
	for _, table := range []string{"resident", "segment"} {
		r.d.change("DELETE FROM " + table).run()
	}
	r.d.counter = liveCounter{}
	r.w = newWalk(r.d)
	return r.d.err
}

func (r *restorer) Piece(c snapshot.Condition, p []byte) error {
	if r.w.done() {
		return errors.Join(r.d.err, covey.Errorf(covey.Corrupt, "more pieces than the database refers to"))
	}
	e := r.w.extent()
	switch {
	case int(e.Length) != len(p):
		return covey.Errorf(covey.Corrupt, "%s has %d bytes, want %d", r.w, len(p), e.Length)
	case c == snapshot.Intact && e.Sum != 0 && checksum(p) != e.Sum:
		return covey.Errorf(covey.Corrupt, "%s does not match its checksum", r.w)
	}
	r.batch = append(r.batch, stagedPiece{r.w.position(), len(p), e.Sum, r.w.last()})
	r.buf = append(r.buf, p...)
	if len(r.buf) >= stageBytes || len(r.batch) >= stagePieces {
		if err := r.flush(); err != nil {
			return err
		}
	}
	r.w.next()
	return r.d.err
}

// flush writes the buffered pieces to the log and records their locations in the staged database.
func (r *restorer) flush() error {
	bodies, rest := make([][]byte, len(r.batch)), r.buf
	for i, p := range r.batch {
		bodies[i], rest = rest[:p.size], rest[p.size:]
	}
	extents, err := r.hold.Append(bodies)
	if err != nil {
		return err
	}
	for i, e := range extents {
		p := r.batch[i]
		e.Sum = p.sum // keep the original checksum, even for a corrupt piece
		if p.at.body == 0 {
			r.d.setChunkExtent(r.w.chunks[p.at.part], e)
			continue
		}
		if r.to = append(r.to, e); p.last {
			r.d.setBodyExtents(p.at.body, r.to)
			r.to = r.to[:0]
		}
	}
	if r.uncommitted += len(r.batch); r.uncommitted >= stageCommit {
		r.d.commit(r.m)
		r.uncommitted = 0
	}
	r.buf, r.batch = r.buf[:0], r.batch[:0]
	return r.d.err
}

// setChunkExtent records where a snapshot's pending chunk is stored in this node's log.
func (d *database) setChunkExtent(c chunkRow, e seglog.Extent) {
	d.count(e, 1)
	d.scratch = appendExtents(d.scratch[:0], []seglog.Extent{e})
	d.change("UPDATE chunk SET extent = ? WHERE node = ?+0 AND boot = ?+0 AND seq = ?+0 AND n = ?+0").blob(d.scratch).
		int(int64(c.id.Node)).int(int64(c.id.Boot)).int(int64(c.id.Seq)).int(int64(c.n)).run()
}

func (r *restorer) Finish() error {
	if !r.w.done() {
		return covey.Errorf(covey.Corrupt, "%s is missing from the snapshot", r.w)
	}
	if err := r.flush(); err != nil {
		return err
	}
	// Sync the bodies before the database that refers to them.
	if err := r.shard.cfg.Log.Write(&seglog.Batch{}, seglog.Synced); err != nil {
		return err
	}
	r.d.commit(r.m)
	if s := r.d.queryText("PRAGMA quick_check(1)"); r.d.err == nil && s != "ok" {
		return covey.Errorf(covey.Corrupt, "database: %s", s)
	}
	if err := (packReader{r.d}).decodeAll(); err != nil {
		return err
	}
	d := r.d
	r.m, r.d, r.w, r.buf, r.batch = nil, nil, nil, nil, nil
	return r.closeStaged(d)
}

// closeStaged checkpoints, closes and syncs a staged database, leaving all its data in the main
// file.
func (r *restorer) closeStaged(d *database) error {
	if d.err == nil {
		d.checkpoint()
	}
	err := d.err
	if cerr := d.close(); err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	return r.db.Sync()
}

func (r *restorer) Drop() error {
	if r.d != nil {
		r.d.close() // the file is about to be deleted, so errors do not matter
	}
	r.m, r.d, r.w, r.buf, r.batch = nil, nil, nil, nil, nil
	return r.db.Drop()
}

// Leave implements snapshot.Target. It releases the hold on the received bodies. Compaction then
// reclaims them, unless the snapshot was installed.
func (r *restorer) Leave() {
	r.hold.Release()
	s := r.shard
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restoring == r {
		s.restoring = nil
	}
}

func (s *shard) Install(in snapshot.Restorer, meta []byte) error {
	r, ok := in.(*restorer)
	if !ok || r.shard != s || len(meta) > snapshot.MetaSize {
		return covey.Errorf(covey.Invalid, "install snapshot of shard %d: wrong restorer, or metadata too large (%d bytes)", s.cfg.Shard, len(meta))
	}
	err := r.Install(s.Applied(), func() error {
		if err := r.storeInstallMeta(meta); err != nil {
			return err
		}
		return s.replace()
	})
	if err == nil {
		s.cfg.Replaced()
	}
	return err
}

// storeInstallMeta stores Install's metadata in the "installed" table of the staged database.
func (r *restorer) storeInstallMeta(meta []byte) error {
	cfg := r.shard.cfg.staged(r.db.Name())
	d, err := openDatabase(cfg)
	if err != nil {
		return err
	}
	d.change("REPLACE INTO installed VALUES (1, ?)").blob(meta).run()
	d.commitTransaction()
	return r.closeStaged(d)
}

// replace switches the shard to the staged database. Readers block during the switch.
func (s *shard) replace() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return s.broken
	}
	m, err := s.swapFiles()
	if err != nil {
		s.broken = err
		return err
	}
	s.setMachine(m)
	s.broken = nil
	s.commands, s.entries, s.bytes, s.noCommitBefore = 0, 0, 0, time.Time{}
	return nil
}

// swapFiles replaces the database files and opens the new ones.
func (s *shard) swapFiles() (*machine, error) {
	if err := snapshot.Commit(s.cfg.FS, s.cfg.Path); err != nil {
		return nil, err
	}
	s.m.t.close() // the old database is discarded, so errors do not matter
	if err := snapshot.Finish(s.cfg.FS, s.cfg.Path); err != nil {
		return nil, err
	}
	return s.reopen()
}

func (s *shard) Installed() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.installed
}

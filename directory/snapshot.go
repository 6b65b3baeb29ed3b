package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/snapshot"
)

// Snapshot starts a snapshot of the current directory for another node. It must be called from the
// goroutine that calls Apply, and takes as long as a checkpoint. The file is then copied in the
// background, and concurrent snapshots share that copy. Snapshot returns covey.Limit if too many
// snapshots are open. After covey.DiskFull, call Recover, as after a failed checkpoint.
func (s *State) Snapshot() (snapshot.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.checkOpen()
	var out snapshot.Snapshot
	if err == nil {
		out, err = s.copies.Open(s.Applied(), s.beginCopy)
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot directory: %w", Inspector{s}.report(err))
	}
	return out, nil
}

// beginCopy starts snapshot number n. It first runs a checkpoint, so that the database file
// contains the complete state. The file is not modified until the copy has finished. The caller
// must hold mu.
func (s *State) beginCopy(n uint64) (snapshot.Copy, error) {
	s.inspection.Yield()
	index, err := s.checkpointLocked()
	if err != nil {
		return snapshot.Copy{}, err
	}
	_, hash := s.Hash()
	file, size, err := s.db.source.Copy(snapshot.CopyName(s.cfg.Path, n))
	if err != nil {
		return snapshot.Copy{}, err
	}
	head := snapshot.Header{Group: covey.DirectoryShard, Index: index, Hash: hash, Database: size}
	return snapshot.Copy{
		Header: head, File: file,
		Verify: func(ctx context.Context) error {
			return inspect.ReadFile(ctx, file.Name(), s.cfg.VFS, inspect.CheckStructure)
		},
		Damaged: func(err error) { _ = Inspector{s}.report(err) },
	}, nil
}

// A restorer receives a snapshot of the directory into a temporary (staged) database.
type restorer struct {
	*snapshot.BaseRestorer
	state *State
	head  snapshot.Header
	db    *snapshot.Staging
}

// Restore starts receiving a snapshot from another node, concurrently with other operations. It
// returns covey.InUse if a restore is already in progress.
func (s *State) Restore() (snapshot.Restorer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, fmt.Errorf("restore: %w", s.checkOpen())
	case s.restoring != nil:
		return nil, covey.Errorf(covey.InUse, "restore directory: a snapshot is already being received")
	}
	r := &restorer{state: s, db: snapshot.NewStaging(s.cfg.FS, s.cfg.Path)}
	r.BaseRestorer = snapshot.NewBaseRestorer("the directory", r)
	s.restoring = r
	return r, nil
}

func (r *restorer) Begin(h snapshot.Header) error {
	if h.Group != covey.DirectoryShard || h.Pieces != 0 {
		return covey.Errorf(covey.Corrupt, "not a directory snapshot: shard %d, %d pieces", h.Group, h.Pieces)
	}
	r.head = h
	return r.db.Begin(h)
}

func (r *restorer) Database(p []byte) error {
	_, err := r.db.Write(p)
	return err
}

func (r *restorer) Piece(snapshot.Condition, []byte) error {
	return covey.Errorf(covey.Corrupt, "unexpected piece in a directory snapshot")
}

func (r *restorer) Finish() error {
	return r.withDatabase(func(db *database) error { return classifySnapshotError(db.verify(r.head)) })
}

// withDatabase opens the staged database and calls f. On success, f's changes are on stable
// storage.
func (r *restorer) withDatabase(f func(*database) error) error {
	cfg := r.state.cfg.staged(r.db.Name())
	db, err := openDatabase(cfg)
	if err != nil {
		return classifySnapshotError(err)
	}
	if err = f(db); err == nil {
		err = db.checkpoint()
	}
	if err := errors.Join(err, db.close()); err != nil {
		return err
	}
	return r.db.Sync()
}

// classifySnapshotError assigns a kind to an unclassified error from a received database. Anything
// other than a local resource or I/O error is blamed on the snapshot and becomes covey.Corrupt.
func classifySnapshotError(err error) error {
	if err == nil || covey.KindOf(err) != covey.Internal {
		return err
	}
	switch sqlite.ErrCode(err).ToPrimary() {
	case sqlite.ResultFull:
		return covey.Errorf(covey.DiskFull, "%w", err)
	case sqlite.ResultIOErr, sqlite.ResultNoMem, sqlite.ResultBusy, sqlite.ResultCantOpen:
		return err
	}
	return covey.Errorf(covey.Corrupt, "%w", err)
}

// verify checks that a received database has the expected schema, is intact, and matches its
// header.
func (db *database) verify(h snapshot.Header) error {
	want, err := tablesOf(schema + strings.Join(migrations[:], ""))
	if err != nil {
		return err
	}
	got, err := db.tables()
	if err != nil {
		return err
	}
	if !slices.Equal(got, want) {
		return covey.Errorf(covey.Corrupt, "tables do not match format %d", format)
	}
	err = db.query("PRAGMA quick_check(1)", nil, func(q *sqlite.Stmt) error {
		if line := q.ColumnText(0); line != "ok" {
			return covey.Errorf(covey.Corrupt, "database: %s", line)
		}
		return nil
	})
	if err != nil {
		return err
	}
	m, err := db.loadMeta()
	if err == nil && (m.applied != h.Index || m.hash != h.Hash) {
		err = covey.Errorf(covey.Corrupt, "the snapshot is at index %d with hash %x, but its header has index %d and hash %x", m.applied, m.hash, h.Index, h.Hash)
	}
	if err == nil {
		_, err = db.loadDomains()
	}
	if err == nil {
		_, err = db.loadCluster()
	}
	if err == nil {
		_, err = db.loadRoutes()
	}
	if err == nil {
		_, err = db.loadRules()
	}
	if err == nil {
		_, err = db.loadCalendars()
	}
	return err
}

// tables returns the sorted SQL text of all tables and indexes.
func (db *database) tables() ([]string, error) {
	var list []string
	err := db.query("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL ORDER BY sql", nil, func(q *sqlite.Stmt) error {
		list = append(list, q.ColumnText(0))
		return nil
	})
	return list, err
}

// tablesOf returns the SQL text of the tables and indexes that script creates in an empty database.
func tablesOf(script string) ([]string, error) {
	conn, err := sqlite.OpenConn(":memory:", sqlite.OpenReadWrite, sqlite.OpenCreate, sqlite.OpenMemory)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := sqlitex.ExecuteScript(conn, script, nil); err != nil {
		return nil, err
	}
	return (&database{conn: conn}).tables()
}

func (r *restorer) Drop() error { return r.db.Drop() }

func (r *restorer) Leave() {
	s := r.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restoring == r {
		s.restoring = nil
	}
}

// Install replaces the directory with a snapshot received through Restore. It must be called from
// the goroutine that calls Apply. On success, the new state and the meta argument (at most
// snapshot.MetaSize bytes) are on stable storage, readers see the new state, and watchers have been
// notified.
//
// Install returns covey.Invalid for a snapshot older than Applied. After Invalid or DiskFull,
// nothing has changed. After any other error no more commands are applied, and the next OpenState
// finds either the old or the new state.
func (s *State) Install(in snapshot.Restorer, meta []byte) error {
	r, ok := in.(*restorer)
	if !ok || r.state != s || len(meta) > snapshot.MetaSize {
		return covey.Errorf(covey.Invalid, "install directory snapshot: wrong restorer, or metadata too large (%d bytes)", len(meta))
	}
	err := r.Install(s.Applied(), func() error {
		err := r.withDatabase(func(db *database) error { return db.exec("REPLACE INTO installed VALUES (1, ?)", meta) })
		if err != nil {
			return err
		}
		return s.replace()
	})
	if err == nil {
		s.notify()
	}
	return err
}

// replace switches to the staged database. Readers block during the switch.
func (s *State) replace() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return covey.Errorf(covey.Unavailable, "directory is closed")
	}
	before := s.Applied()
	if s.failed = s.swapFiles(); s.failed != nil {
		return s.failed
	}
	if after := s.Applied(); after > before {
		s.endings = append(s.endings, Ending{Before: after})
	}
	return nil
}

// swapFiles replaces the database files and loads the new ones.
func (s *State) swapFiles() error {
	if err := snapshot.Commit(s.cfg.FS, s.cfg.Path); err != nil {
		return err
	}
	s.db.close() // the old database is discarded, so errors do not matter
	if err := snapshot.Finish(s.cfg.FS, s.cfg.Path); err != nil {
		return err
	}
	db, err := openDatabase(s.cfg)
	if err != nil {
		return err
	}
	s.db, s.pending, s.commitAt = db, 0, commandsPerCommit
	return s.reload()
}

// Installed returns the meta argument of the last Install, or nil if no snapshot has been
// installed.
func (s *State) Installed() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.installed)
}

func (db *database) loadInstalled() (meta []byte, err error) {
	err = db.query("SELECT meta FROM installed", nil, func(q *sqlite.Stmt) error {
		if n := q.ColumnLen(0); n > 0 {
			meta = make([]byte, n)
			q.ColumnBytes(0, meta)
		}
		return nil
	})
	return meta, err
}

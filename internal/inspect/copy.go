package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// Suffix ends the file name of a copy. After a crash, snapshot.Recover removes it like any copy.
const Suffix = ".copy-check"

var errInterrupted = covey.Errorf(covey.InUse, "copying the database was interrupted by a snapshot, erasure, a shutdown or heavy writes")

// An Original is an open database file. It is valid while its state machine is locked.
type Original struct {
	FS        durable.FS
	Path, VFS string
	Source    *snapshot.Source
	Conn      *sqlite.Conn
	// Checkpoint moves the complete state into the file.
	Checkpoint func() (uint64, error)
}

// checkCopyable returns an error if a copy cannot start now.
func (o Original) checkCopyable(fits func(int64) bool) error {
	if o.Source.Copying() { // a checkpoint would leave the file as it is
		return covey.Errorf(covey.InUse, "the database is already being copied")
	}
	info, err := o.FS.Stat(o.Path)
	if err != nil {
		return err
	}
	// The checkpoint can add the write-ahead log to both the original and the copy.
	if size := info.Size() + 2*o.Source.LogSize(); !fits(size) {
		return covey.Errorf(covey.DiskFull, "not enough disk space for a copy of the database (%d bytes)", size)
	}
	return nil
}

// A Slot holds the copy of one database. The zero value is empty and ready for concurrent use.
type Slot struct{ current atomic.Pointer[Copy] }

// Reserve returns a copy that the caller must close, and that is canceled when ctx ends. It returns
// covey.InUse if the database is busy with another copy, and covey.DiskFull if a copy does not fit.
func (s *Slot) Reserve(ctx context.Context, o Original, req Request) (*Copy, error) {
	c := &Copy{slot: s, req: req, vfs: o.VFS}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	if !s.current.CompareAndSwap(nil, c) {
		c.cancel(nil)
		return nil, covey.Errorf(covey.InUse, "another check is reading the database")
	}
	if err := o.checkCopyable(req.Fits); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// MarkedBy returns the copy whose marker is the given command, or nil.
func (s *Slot) MarkedBy(command []byte) *Copy {
	if c := s.current.Load(); c != nil && bytes.Equal(c.req.Marker, command) {
		return c
	}
	return nil
}

// Yield stops a copy that is still reading the database file, so that the file can be checkpointed.
func (s *Slot) Yield() {
	if c := s.current.Load(); c != nil {
		c.stop()
	}
}

// Discard cancels the copy and removes its file.
func (s *Slot) Discard() error {
	if c := s.current.Load(); c != nil {
		return c.Close()
	}
	return nil
}

// A Copy is a temporary copy of a database. It is safe for concurrent use.
type Copy struct {
	slot   *Slot
	req    Request
	vfs    string
	ctx    context.Context // its cause is why the copy cannot be read
	cancel context.CancelCauseFunc

	mu       sync.Mutex // serializes Start and Close, and guards startErr
	startErr error
	file     atomic.Pointer[snapshot.FileCopy] // nil until Start
}

// Start runs a checkpoint and starts copying. Only the first call has an effect, since a marker may
// be applied twice. Read reports any error.
func (c *Copy) Start(o Original) {
	if !c.Pending() { // do not wait for a Close that is removing a large file
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.Pending() {
		return
	}
	err := c.start(o)
	if durable.IsFull(err) {
		err = covey.Errorf(covey.DiskFull, "%w", err)
	}
	if err != nil {
		c.startErr = err
		c.cancel(err)
	}
}

// StartError returns the error of Start, even if the copy was canceled meanwhile. After
// covey.DiskFull, the state machine may need to be recovered.
func (c *Copy) StartError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.startErr
}

func (c *Copy) start(o Original) error {
	if err := o.checkCopyable(c.req.Fits); err != nil {
		return err
	}
	if _, err := o.Checkpoint(); err != nil {
		return err
	}
	file, _, err := o.Source.Copy(o.Path + Suffix)
	c.file.Store(file)
	return err
}

// Pending reports whether the copy is still waiting for Start.
func (c *Copy) Pending() bool { return c.ctx.Err() == nil && c.file.Load() == nil }

func (c *Copy) stop() {
	if file := c.file.Load(); file != nil {
		file.Stop()
	}
}

// Read waits for the copying to finish, and calls read with a read-only connection to the copy. It
// returns covey.InUse if the copy was interrupted or never started, so that another may succeed.
func (c *Copy) Read(read func(context.Context, *sqlite.Conn) error) error {
	err := c.read(read)
	return cmp.Or(c.StartError(), context.Cause(c.ctx), err)
}

func (c *Copy) read(read func(context.Context, *sqlite.Conn) error) error {
	file := c.file.Load()
	if file == nil {
		return covey.Errorf(covey.InUse, "the replica skipped the index, as when it installs a snapshot")
	}
	defer context.AfterFunc(c.ctx, c.stop)()
	_, err := file.Checksum()
	if errors.Is(err, covey.Unavailable) {
		return errInterrupted
	}
	if err != nil {
		return err
	}
	return ReadFile(c.ctx, file.Name(), c.vfs, func(ctx context.Context, conn *sqlite.Conn) error {
		if c.req.Throttle {
			defer sqlitefile.Throttle(conn)()
		}
		return read(ctx, conn)
	})
}

// ReadFile calls read with a read-only connection to a complete copy of one of this node's databases.
// An error that means damage is marked; see package damage.
func ReadFile(ctx context.Context, path, vfs string, read func(context.Context, *sqlite.Conn) error) error {
	err := readFile(ctx, path, vfs, read)
	return cmp.Or(ctx.Err(), sqlitefile.Classify(err)) // a query that was cut short can look like damage
}

func readFile(ctx context.Context, path, vfs string, read func(context.Context, *sqlite.Conn) error) error {
	conn, err := sqlitefile.OpenImmutable(path, vfs)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetInterrupt(ctx.Done())
	for _, pragma := range []string{"trusted_schema = OFF", "cell_size_check = ON", "cache_size = -8192"} {
		if err := sqlitex.ExecuteTransient(conn, "PRAGMA "+pragma, nil); err != nil {
			return err
		}
	}
	return read(ctx, conn)
}

// Close interrupts Read, removes the file and frees the slot. It is idempotent.
func (c *Copy) Close() error {
	c.cancel(errInterrupted)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.slot.current.CompareAndSwap(c, nil)
	if file := c.file.Load(); file != nil {
		return file.Close()
	}
	return nil
}

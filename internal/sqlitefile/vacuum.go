package sqlitefile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

// A Vacuum replaces a database with a new file that holds only its current rows. Deleted rows
// otherwise stay readable in free pages, in the unused parts of pages, and in the write-ahead log.
//
// A plain VACUUM would need twice the space, part of it in the system's temporary directory, and
// would occupy the database's only connection.
type Vacuum struct {
	FS   durable.FS
	Path string
	VFS  string // as for Open

	// AddChecksums gives the new file checksums even if the old one has none.
	AddChecksums bool
}

// temp returns the name of the new file. After a crash, snapshot.Recover removes it like any copy.
func (v Vacuum) temp() string { return v.Path + ".copy-vacuum" }

// Copy writes the new file and syncs it. The database may be open, but must have been checkpointed,
// and the copy is valid only if the database does not change until Replace. After an error, which
// is covey.DiskFull if space ran out, no new file is left.
func (v Vacuum) Copy(ctx context.Context) error {
	err := v.Discard()
	if err == nil {
		err = v.copy(ctx)
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		err = ctx.Err()
	}
	return errors.Join(Classify(classifyFull(err)), v.Discard())
}

func classifyFull(err error) error {
	if durable.IsFull(err) || sqlite.ErrCode(err).ToPrimary() == sqlite.ResultFull {
		return covey.Errorf(covey.DiskFull, "%w", err)
	}
	return err
}

func (v Vacuum) copy(ctx context.Context) error {
	if err := Create(v.FS, v.temp()); err != nil {
		return err
	}
	from, err := OpenImmutable(v.Path, v.VFS)
	if err != nil {
		return err
	}
	from.SetInterrupt(ctx.Done())
	if err := errors.Join(v.copyRows(from), from.Close()); err != nil {
		return err
	}
	// Switching to WAL mode writes to the file, so do it while a full disk is still harmless.
	to, err := Open(v.temp(), v.VFS)
	if err != nil {
		return err
	}
	for _, pragma := range []string{"locking_mode = EXCLUSIVE", "journal_mode = WAL"} {
		if err == nil {
			err = sqlitex.ExecuteTransient(to, "PRAGMA "+pragma, nil)
		}
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	f, err := v.FS.Open(v.temp(), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), verifyNewFile(ctx, f), f.Close())
}

func (v Vacuum) copyRows(from *sqlite.Conn) error {
	checksummed, err := Checksummed(from)
	if err != nil {
		return err
	}
	reserved := 0
	if checksummed || v.AddChecksums {
		reserved = pagesum.Reserved
	}
	name, err := uri(v.temp(), v.VFS, url.Values{reserveParam: {strconv.Itoa(reserved)}})
	if err != nil {
		return err
	}
	// Otherwise a page that is freed again during the copy is never written, and has no checksum.
	if err := sqlitex.ExecuteTransient(from, "PRAGMA secure_delete = ON", nil); err != nil {
		return err
	}
	return sqlitex.ExecuteTransient(from, "VACUUM INTO ?", &sqlitex.ExecOptions{Args: []any{name}})
}

// verifyNewFile keeps a bad copy from replacing a sound database.
func verifyNewFile(ctx context.Context, f durable.File) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	pages := pagesum.Reader{File: f, Size: size}
	if err := pages.Verify(ctx); err != nil {
		return fmt.Errorf("verify the new file: %v", err) // not wrapped: the database itself is not damaged
	}
	return nil
}

// Discard removes the new file, if there is one.
func (v Vacuum) Discard() error {
	return errors.Join(v.remove(v.temp()), v.remove(v.temp()+"-wal"), v.remove(v.temp()+"-journal"))
}

func (v Vacuum) remove(name string) error {
	if err := v.FS.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Replace moves the new file over the database, which must be closed. A crash leaves one or the
// other, and both have the same rows. After covey.DiskFull the old file is in place and can be
// opened again. After any other error, the database must not be written to.
func (v Vacuum) Replace() error {
	dir := filepath.Dir(v.Path)
	// The old write-ahead log must be gone first, or SQLite would apply it to the new file.
	err := v.remove(v.Path + "-wal")
	if err == nil {
		err = v.FS.SyncDir(dir)
	}
	if err == nil {
		err = v.FS.Rename(v.temp(), v.Path)
	}
	if err != nil {
		return errors.Join(classifyFull(err), v.Discard())
	}
	if err := v.FS.SyncDir(dir); err != nil {
		return fmt.Errorf("sync %s: %v", dir, err) // not wrapped: it must not count as a full disk
	}
	return nil
}

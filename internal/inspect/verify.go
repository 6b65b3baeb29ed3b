package inspect

import (
	"context"
	"fmt"
	"time"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/sqlitefile"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

// Checksummed reports whether the pages of db have checksums.
func Checksummed(db Verifiable) (has bool, err error) {
	err = db.WithFile(func(o Original) error {
		has, err = sqlitefile.Checksummed(o.Conn)
		return err
	})
	return has, err
}

// Size returns the bytes in the file of db and in its write-ahead log.
func Size(db Verifiable) (size int64, err error) {
	err = db.WithFile(func(o Original) error {
		info, err := o.FS.Stat(o.Path)
		if err != nil {
			return err
		}
		size = info.Size() + o.Source.LogSize()
		return nil
	})
	return size, err
}

// InSteps calls step until it is done or fails. It pauses after each step for as long as that took, so
// that a lock which the steps need is free at least half of the time.
func InSteps(ctx context.Context, step func() (done bool, err error)) error {
	for ctx.Err() == nil {
		began := time.Now()
		if done, err := step(); done || err != nil {
			return err
		}
		ctxtime.Sleep(ctx, time.Since(began))
	}
	return ctx.Err()
}

// VerifyPages reads every page in the file of db; see pagesum.Reader. If a vacuum or a snapshot replaces
// the file meanwhile, it continues in the new one, which has just been verified in full.
func VerifyPages(ctx context.Context, db Verifiable) error {
	scan := pageScan{buf: make([]byte, pagesum.StepSize)}
	return InSteps(ctx, func() (bool, error) {
		err := db.WithFile(scan.step)
		return scan.done, err
	})
}

// A pageScan is the position of VerifyPages.
type pageScan struct {
	buf    []byte
	offset int64
	done   bool
}

// step runs a checkpoint at the start, which verifies the write-ahead log. It also runs one before it
// believes a finding, because a checkpoint that ran out of space leaves the file incomplete.
func (s *pageScan) step(o Original) error {
	if s.offset > 0 {
		if err := s.read(o); !damage.Is(err) {
			return err
		}
	}
	if _, err := o.Checkpoint(); err != nil {
		return err
	}
	return s.read(o)
}

func (s *pageScan) read(o Original) error {
	pages, err := o.Source.Pages()
	if err != nil {
		return err
	}
	n := min(pagesum.StepSize, max(pages.Size-s.offset, 0))
	if _, err := pages.ReadAt(s.buf[:n], s.offset); err != nil {
		return fmt.Errorf("verify %s: %w", o.Path, err)
	}
	s.offset += n
	s.done = s.offset >= pages.Size
	return nil
}

// CheckStructure verifies the B-trees of a database. A finding is marked; see package damage.
func CheckStructure(_ context.Context, conn *sqlite.Conn) error {
	return sqlitex.ExecuteTransient(conn, "PRAGMA quick_check(1)", &sqlitex.ExecOptions{ResultFunc: func(row *sqlite.Stmt) error {
		if line := row.ColumnText(0); line != "ok" {
			return damage.Mark(fmt.Errorf("the database is damaged: %s", line))
		}
		return nil
	}})
}

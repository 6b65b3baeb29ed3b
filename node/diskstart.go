package node

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	sqlite3 "modernc.org/sqlite/lib"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/durable"
)

const (
	restartSpace = 64 << 10 // enough for a start that has little to replay
	advisedSpace = 4 << 20  // what the operator is asked to free after a start has failed
)

// A restartReserve is the part of the start reserve that a start on a full disk leaves for later ones.
// A program that keeps filling the disk takes whatever is released, so the file only ever shrinks.
// Its methods ignore errors, because the start may succeed anyway, and reports it if space is missing.
type restartReserve struct {
	fs   durable.FS
	path string
}

// ration frees space for one start: three quarters of the start reserve if its file exists, and otherwise
// restartSpace.
func (r restartReserve) ration(startReserve string) {
	first := r.fs.Rename(startReserve, r.path) == nil
	info, err := r.fs.Stat(r.path)
	if err != nil {
		return
	}
	keep := info.Size() - restartSpace
	if first {
		keep = min(keep, info.Size()/4)
	}
	if keep <= 0 || r.truncate(keep) != nil {
		r.remove()
	}
}

func (r restartReserve) truncate(size int64) error {
	f, err := r.fs.Open(r.path, os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Sync(), f.Close())
}

func (r restartReserve) remove() { _ = r.fs.Remove(r.path) }

// withSpaceHint adds how much to free if a start has failed for lack of disk space. It names totals, because
// deleting files may first refill the blocks that the file system keeps for root.
func withSpaceHint(err error, cfg Config, space func(dir string) (int64, error)) error {
	if !isOutOfSpace(err) {
		return err
	}
	free, _ := space(cfg.Node.Data) // 0 if the directory could not be created
	toStart := free + advisedSpace
	toAccept := max(toStart, cfg.Limits.DiskReserve+cfg.Limits.DiskReserve/8)
	return fmt.Errorf("%w: stop any program that is filling the disk, and free space until %s are available to start, or %s to accept mail; do not delete files in %s",
		err, bytesize.Format(toStart), bytesize.Format(toAccept), cfg.Node.Data)
}

func isOutOfSpace(err error) bool {
	var database interface{ Code() int }
	if errors.As(err, &database) && database.Code() == sqlite3.SQLITE_FULL {
		return true
	}
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) { // these count as DiskFull too
		return false
	}
	return durable.IsFull(err) || errors.Is(err, covey.DiskFull)
}

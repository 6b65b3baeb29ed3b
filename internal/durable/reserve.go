package durable

import (
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
)

// A Reserve is a placeholder file that is deleted when the disk is full, because freeing disk space
// often requires some free space first. It is safe for concurrent use.
type Reserve struct {
	fs   FS
	name string
	size int64

	mu   sync.Mutex // guards held and serializes the methods
	held bool
}

// NewReserve returns a reserve of size bytes in the named file. It does no I/O; Hold creates the
// file.
func NewReserve(fsys FS, name string, size int64) *Reserve {
	return &Reserve{fs: fsys, name: name, size: size}
}

// Hold reserves the space: it creates or reuses the file, and returns nil once its full size is
// allocated on disk. If space is short, it removes the file and returns covey.DiskFull.
func (r *Reserve) Hold() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held {
		return nil
	}
	err := r.create()
	if err == nil {
		r.held = true
		return nil
	}
	// A partial reserve would only take space from other writes.
	err = errors.Join(fmt.Errorf("reserve %s: %w", r.name, err), removeIfExists(r.fs, r.name))
	if IsFull(err) {
		return &covey.Error{Kind: covey.DiskFull, Err: err}
	}
	return err
}

func (r *Reserve) create() error {
	f, err := r.fs.Open(r.name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(r.fill(f), f.Close()); err != nil {
		return err
	}
	return r.fs.SyncDir(filepath.Dir(r.name))
}

// fill makes the file occupy its full size. On file systems that do not preallocate (ext3, ZFS), it
// writes incompressible data. It writes the first reserveMark bytes last, so nonzero bytes there
// show that the file is complete.
func (r *Reserve) fill(f File) error {
	if err := errors.Join(f.Allocate(r.size), f.Sync()); err != nil {
		return err
	}
	if filled, err := r.filled(f); filled || err != nil {
		return err
	}
	var seed [32]byte
	cryptorand.Read(seed[:])
	noise := rand.NewChaCha8(seed)
	for _, part := range [][2]int64{{min(reserveMark, r.size), r.size}, {0, min(reserveMark, r.size)}} {
		for from, to := part[0], part[1]; from < to; {
			block := make([]byte, min(reserveBlock, to-from))
			_, _ = noise.Read(block) // never fails
			if _, err := f.WriteAt(block, from); err != nil {
				return err
			}
			from += int64(len(block))
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

const (
	reserveMark  = 512     // bytes at the start that are written last
	reserveBlock = 1 << 20 // bytes written at a time
)

// filled reports whether the whole file is backed by disk blocks. The block count can be too low or
// out of date, so filled also checks for the bytes that fill writes last.
func (r *Reserve) filled(f File) (bool, error) {
	info, err := r.fs.Stat(r.name)
	if err != nil {
		return false, err
	}
	if used, known := diskUsage(info); !known || used >= r.size {
		return true, nil
	}
	mark := make([]byte, min(reserveMark, r.size))
	if _, err := f.ReadAt(mark, 0); err != nil {
		return false, err
	}
	return slices.ContainsFunc(mark, func(b byte) bool { return b != 0 }), nil
}

// Exists reports whether the file exists and is fully allocated, so that Hold needs no more space.
func (r *Reserve) Exists() bool {
	f, err := r.fs.Open(r.name, os.O_RDWR, 0o600)
	if err != nil {
		return false
	}
	filled := false
	size, err := f.Size()
	if err == nil && size >= r.size {
		filled, err = r.filled(f)
	}
	return errors.Join(err, f.Close()) == nil && filled
}

// Release removes the file to free its space.
func (r *Reserve) Release() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = false
	if err := removeIfExists(r.fs, r.name); err != nil {
		return fmt.Errorf("release reserve: %w", err)
	}
	return r.fs.SyncDir(filepath.Dir(r.name))
}

// Held reports whether the space is reserved.
func (r *Reserve) Held() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.held
}

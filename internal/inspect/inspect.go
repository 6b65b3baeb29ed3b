// Package inspect reads a temporary copy of a state machine's database, so that checking it or
// computing a digest of its contents does not block the state machine.
//
// The state machine pauses for one checkpoint, and the file is then copied in the background, as for
// a snapshot. The packages that own the databases define what is checked and digested.
//
// A database has at most one such copy. Snapshots and erasure take precedence and cancel it.
// Verifying its pages needs no copy.
package inspect

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

const (
	// MaxAttempts limits how often a copy is started when other work keeps interrupting it.
	MaxAttempts = 4
	// RetryInterval is the delay between attempts, and between requests to a busy database.
	RetryInterval = 500 * time.Millisecond
)

// A Request asks for a copy of a database.
type Request struct {
	// Marker is an encoded command. If it is set, the copy starts when that command has been applied.
	Marker []byte
	// Fits reports whether the disk has space for the given number of additional bytes.
	Fits func(bytes int64) bool
	// Throttle reads the copy about five times more slowly, so that clients hardly notice.
	Throttle bool
}

// A Database is the database of a running state machine.
type Database interface {
	// Applied returns the index of the last command applied.
	Applied() uint64
	// Reserve returns a copy that has not started yet; see Slot.Reserve.
	Reserve(context.Context, Request) (*Copy, error)
	// Digest returns the digest of a copy that its marker has started.
	Digest(*Copy) (Digest, error)
	// Check starts a copy that has no marker, and returns the violations of invariants in it.
	Check(*Copy) ([]error, error)
}

// A Verifiable is a Database with access to its pages. Every Database of this module is one. The methods
// cannot be added to Database, which storage.Inspect makes part of the public API.
type Verifiable interface {
	Database

	// WithFile calls a function while the state machine is locked, unless that has failed or is closed.
	WithFile(func(Original) error) error
	// Verify runs a checkpoint, and then reads every page and decodes every pack, in place and in short
	// steps. A finding is a marked error; see package damage.
	Verify(context.Context) error
	// AddChecksums rewrites the database with page checksums, and needs space for a copy. Check the
	// database first, or old damage gets a valid checksum. It returns covey.InUse during a snapshot.
	AddChecksums(context.Context) error
}

// Check verifies a copy of db, waiting as long as db is busy with another copy. An error means that
// the check did not finish. It is covey.DiskFull if there is no space for the copy, and covey.InUse
// if every attempt was interrupted.
func Check(ctx context.Context, db Database, fits func(bytes int64) bool) ([]error, error) {
	for attempts := 0; ; {
		c, err := db.Reserve(ctx, Request{Fits: fits})
		if err == nil {
			attempts++
			found, err := db.Check(c)
			err = errors.Join(err, c.Close())
			if !errors.Is(err, covey.InUse) || attempts == MaxAttempts {
				return found, err
			}
		} else if !errors.Is(err, covey.InUse) {
			return nil, err
		}
		if !ctxtime.Sleep(ctx, RetryInterval) {
			return nil, ctx.Err()
		}
	}
}

package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// maxLookups limits the attempts to locate a body that compaction keeps moving.
const maxLookups = 4

// A BodyError identifies a corrupt body. CheckBodies returns it wrapped in an error of kind
// covey.Corrupt.
type BodyError struct {
	Body covey.BodyID
	Err  error
}

// Error implements error.
func (e *BodyError) Error() string { return fmt.Sprintf("body %d: %v", e.Body, e.Err) }

// Unwrap returns the cause.
func (e *BodyError) Unwrap() error { return e.Err }

// A Part identifies one extent of a body (not a MIME part), with the length and checksum needed to
// verify a copy from another replica. A part has at most ChunkSize bytes. Parts are identical on
// all replicas, although their locations differ.
type Part struct {
	Body   covey.BodyID
	N      int // zero-based index
	Length uint32
	Sum    uint32
}

// Matches reports whether b has the part's length and checksum.
func (p Part) Matches(b []byte) bool { return len(b) == int(p.Length) && checksum(b) == p.Sum }

// ReadPart returns part n of a body, to be sent to a replica whose own copy is corrupt. It returns
// NotFound if the part or the body does not exist.
func ReadPart(state Reader, log BodyLog, id covey.BodyID, n int) ([]byte, error) {
	for range maxLookups {
		extents, err := state.Body(id)
		if err != nil {
			return nil, err
		}
		if n < 0 || n >= len(extents) {
			return nil, covey.Errorf(covey.NotFound, "part %d of body %d, which has %d", n, id, len(extents))
		}
		p := make([]byte, extents[n].Length)
		if err = log.Read(extents[n], p); err == nil {
			return p, nil
		}
		if !errors.Is(err, covey.NotFound) {
			return nil, fmt.Errorf("part %d of body %d: %w", n, id, err)
		}
	}
	return nil, covey.Errorf(covey.Unavailable, "body %d is being moved by compaction", id)
}

// A Repair replaces one shard's corrupt bodies with copies from other replicas.
type Repair struct {
	State State
	Log   *seglog.Log // holds the bodies of State

	// Fetch retrieves a part from another replica. The result is verified before use.
	Fetch func(context.Context, Part) ([]byte, error)
}

// Body repairs a body. It replaces the parts that are unreadable or fail their checksums, and
// returns the number replaced. It returns NotFound if the body no longer exists, and Corrupt if a
// fetched part is corrupt too. It may run concurrently with all other operations.
//
// On success, the new parts have been synced to the log. The shard's reference to them becomes
// durable at its next checkpoint.
func (r Repair) Body(ctx context.Context, id covey.BodyID) (int, error) {
	hold := r.Log.Hold()
	defer hold.Release() // runs only after the shard refers to the new parts
	var before []seglog.Extent
	for range maxLookups {
		extents, err := r.State.Body(id)
		if err != nil {
			return 0, err
		}
		p := corruptBody{id: id, extents: extents, stable: slices.Equal(extents, before), hold: hold}
		to, n, err := r.replaceCorrupt(ctx, p)
		if before = extents; errors.Is(err, errMoved) {
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("repair body %d: %w", id, err)
		}
		if n == 0 {
			return 0, nil
		}
		if err := r.State.Move([]Move{{Resident{Body: id, Extents: extents}, to}}); err != nil {
			return 0, err
		}
		if current, err := r.State.Body(id); err != nil || slices.Equal(current, to) {
			return n, err
		}
	}
	return 0, covey.Errorf(covey.Unavailable, "repair body %d: it is being moved by compaction", id)
}

// errMoved indicates that a body was moved after it was looked up.
var errMoved = errors.New("moved")

// A corruptBody is a body under repair, with its extents at the time of the lookup.
type corruptBody struct {
	id      covey.BodyID
	extents []seglog.Extent
	stable  bool // two lookups agreed, so a missing segment means data loss, not a move
	hold    *seglog.Hold
}

// replaceCorrupt replaces the corrupt parts of a body. It returns the body's new extents and the
// number of parts replaced.
func (r Repair) replaceCorrupt(ctx context.Context, p corruptBody) (to []seglog.Extent, n int, err error) {
	to = slices.Clone(p.extents)
	for i, e := range p.extents {
		err := r.Log.Read(e, make([]byte, e.Length))
		switch {
		case err == nil:
			continue
		case errors.Is(err, covey.NotFound) && !p.stable:
			return nil, 0, errMoved
		case errors.Is(err, covey.Unavailable):
			return nil, 0, err
		}
		if to[i], err = r.replace(ctx, p, i); err != nil {
			return nil, 0, fmt.Errorf("part %d: %w", i, err)
		}
		n++
	}
	if n > 0 {
		err = r.Log.Write(&seglog.Batch{}, seglog.Synced)
	}
	return to, n, err
}

// replace fetches a part and appends it to the log.
func (r Repair) replace(ctx context.Context, p corruptBody, part int) (seglog.Extent, error) {
	e := p.extents[part]
	want := Part{p.id, part, e.Length, e.Sum}
	b, err := r.Fetch(ctx, want)
	if errors.Is(err, covey.NotFound) { // callers would take NotFound to mean that the body was deleted on this node
		err = covey.Errorf(covey.Unavailable, "%v", err)
	}
	if err != nil {
		return e, err
	}
	if !want.Matches(b) {
		return e, covey.Errorf(covey.Corrupt, "the %d bytes fetched do not match the checksum", len(b))
	}
	extents, err := p.hold.Append([][]byte{b})
	if err != nil {
		return e, err
	}
	return extents[0], nil
}

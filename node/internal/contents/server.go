package contents

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/node/internal/packing"
)

const (
	// stepTimeout limits each step whose time does not depend on the size of the shard.
	stepTimeout = 15 * time.Second
	// reservationTimeout frees a copy whose digest is never requested, as when the caller has crashed.
	reservationTimeout = time.Minute
)

// A step is what a request asks a replica to do. The values are part of the protocol.
type step string

const (
	stepReserve step = "reserve" // start a copy when the marker is applied
	stepDigest  step = "digest"  // the marker is committed: return the digest, and remove the copy
	stepRelease step = "release" // cancel the other steps
)

type request struct {
	Step   step   `json:"step"`
	Marker marker `json:"marker"`
}

// A server does this node's part in comparisons.
type server struct {
	local Local

	mu       sync.Mutex // guards reserved
	reserved map[marker]reservation
}

type reservation struct {
	db     inspect.Database
	copy   *inspect.Copy
	expiry *time.Timer
}

func (s *server) serve(ctx context.Context, req request) (inspect.Digest, error) {
	switch req.Step {
	case stepReserve:
		return inspect.Digest{}, s.reserve(ctx, req.Marker)
	case stepDigest:
		d, err := s.digest(ctx, req.Marker)
		return d, errors.Join(packing.WithRepair(err), s.release(ctx, req.Marker))
	case stepRelease:
		return inspect.Digest{}, s.release(ctx, req.Marker)
	}
	return inspect.Digest{}, covey.Errorf(covey.Invalid, "unknown step %.32q", req.Step)
}

func (s *server) reserve(ctx context.Context, m marker) error {
	db, err := s.local.database(m.Shard)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // the reservation outlives the request
	c, err := db.Reserve(ctx, inspect.Request{Marker: m.encode(), Fits: s.local.Fits, Throttle: m.Throttle})
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// A file that cannot be removed now is removed at the next start.
	expiry := time.AfterFunc(reservationTimeout, func() { _ = s.release(ctx, m) })
	s.reserved[m] = reservation{db, c, expiry}
	return nil
}

// digest has no timeout. If the caller dies, its link breaks, which ends ctx.
func (s *server) digest(ctx context.Context, m marker) (inspect.Digest, error) {
	s.mu.Lock()
	r, ok := s.reserved[m]
	s.mu.Unlock()
	if !ok || !r.expiry.Stop() {
		return inspect.Digest{}, covey.Errorf(covey.InUse, "the node has restarted, or waited too long for the other replicas")
	}
	defer context.AfterFunc(ctx, func() { _ = r.copy.Close() })()
	if err := s.catchUp(ctx, m.Shard, r); err != nil {
		return inspect.Digest{}, err
	}
	return r.db.Digest(r.copy)
}

// catchUp waits until the replica has passed the marker, as long as it makes progress.
func (s *server) catchUp(ctx context.Context, id covey.ShardID, r reservation) error {
	for r.copy.Pending() {
		before := r.db.Applied()
		readCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		err := s.local.Host.ReadIndex(readCtx, id)
		cancel()
		if err == nil {
			break
		}
		if r.db.Applied() == before && r.copy.Pending() {
			return fmt.Errorf("the replica has not caught up from index %d: %w", before, err)
		}
	}
	return nil
}

func (s *server) release(ctx context.Context, m marker) error {
	s.mu.Lock()
	r, ok := s.reserved[m]
	delete(s.reserved, m)
	s.mu.Unlock()
	if !ok {
		return nil
	}
	r.expiry.Stop()
	err := r.copy.Close()
	s.local.recoverIfFull(ctx, m.Shard, r.copy.StartError())
	return err
}

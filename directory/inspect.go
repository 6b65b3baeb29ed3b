package directory

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inspect"
)

// An Inspector checks or digests a copy of a State's database, without blocking the State. A copy
// starts with a checkpoint, so after covey.DiskFull the State may need Recover, which the next
// Checkpoint reports.
type Inspector struct{ State *State }

// original describes the database file. The caller must hold mu.
func (i Inspector) original() inspect.Original {
	s := i.State
	return inspect.Original{FS: s.cfg.FS, Path: s.cfg.Path, VFS: s.cfg.VFS, Source: s.db.source, Conn: s.db.conn, Checkpoint: s.checkpointLocked}
}

// Applied implements inspect.Database.
func (i Inspector) Applied() uint64 { return i.State.Applied() }

// Reserve implements inspect.Database.
func (i Inspector) Reserve(ctx context.Context, req inspect.Request) (*inspect.Copy, error) {
	s := i.State
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	return s.inspection.Reserve(ctx, i.original(), req)
}

// Digest implements inspect.Database.
func (i Inspector) Digest(c *inspect.Copy) (inspect.Digest, error) {
	digest, err := contentsDefinition().Digest(c)
	return digest, i.report(err)
}

// Check implements inspect.Database.
func (i Inspector) Check(c *inspect.Copy) ([]error, error) {
	frozen, addresses := i.freeze(c)
	var found []error
	report := func(format string, args ...any) { found = append(found, fmt.Errorf(format, args...)) }
	err := c.Read(func(_ context.Context, conn *sqlite.Conn) error {
		frozen.db = &database{conn: conn}
		return classifySnapshotError(frozen.checkTables(addresses, report))
	})
	if err != nil && covey.KindOf(err) != covey.Corrupt {
		return nil, err // a query that was cut short looks like missing rows
	}
	return found, i.report(err)
}

// freeze starts c, and clones the in-memory state that checkTables compares with the tables. The
// address cache is too large for that, so it is compared while it changes.
func (i Inspector) freeze(c *inspect.Copy) (*State, addressCheck) {
	s := i.State
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Start(i.original())

	frozen := &State{meta: s.meta, cluster: s.cluster, texts: s.texts, admins: s.admins}
	frozen.routes.Store(s.routes.Load())
	frozen.rules.Store(s.rules.Load())
	frozen.domains = maps.Clone(s.domains)
	frozen.shares = &shareTable{rows: maps.Clone(s.shares.rows)}
	frozen.calendars = &calendarTable{byOwner: calendarIndex[covey.AccountID]{}}
	for owner, list := range s.calendars.byOwner {
		frozen.calendars.byOwner[owner] = slices.Clone(list)
	}
	addresses := s.newAddressCheck()
	addresses.changing = true
	return frozen, addresses
}

package collection

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/booking"
	"github.com/covey-mail/covey/internal/damage"
)

// MergeOptions are the settings of Store.Merge. The zero value adds what is missing.
type MergeOptions struct {
	// Select chooses among the source's entries, which include the properties. Nil selects all.
	Select func(*Entry) (bool, error)

	// Replace decides whether the source's version of an object replaces the destination's. With
	// KeepDeletions, current may be a tombstone. Nil replaces nothing.
	Replace func(source, current *Entry) bool

	// Rename chooses the destination of a collection, and may change its properties. Objects are then
	// looked for only there.
	Rename func(Key, *Properties) Key

	KeepDeletions bool // do not add what the destination is known to have deleted
	DryRun        bool

	// Report receives the result for each selected entry. An error ends the merge. It may be nil.
	Report func(Merged) error
}

// Merged is the result for one entry of the source.
type Merged struct {
	*Entry
	Key     Key     // in the source
	Outcome Outcome // 0 if Err is set
	Err     error   // the entry is unreadable, or the destination does not accept it
}

// A MergeReport counts objects by outcome.
type MergeReport struct {
	Added, Present, Different, Replaced, Removed, Failed int64

	Collections int64 // that were created
	Bytes       int64 // of the added objects
	Err         error // the first Merged.Err
}

// Merge adds the collections and objects of another store. Objects are compared by UID, in all
// collections of their kind. It ignores the quota, parses nothing, copies no tombstones, and keeps the
// properties that a collection already has. What it adds takes the place of an identical deleted copy.
// It can be repeated, and the report is valid even after an error.
func (s *Store) Merge(ctx context.Context, from *Store, o MergeOptions) (MergeReport, error) {
	m := &merge{MergeOptions: o, from: from, to: s}
	sources, err := from.Stored(ctx)
	if err != nil || len(sources) == 0 {
		return m.report, err
	}
	if err := m.findDeleted(ctx); err != nil {
		return m.report, err
	}
	if o.Rename == nil {
		if err := m.findMoved(ctx, sources); err != nil {
			return m.report, err
		}
	}
	for _, c := range sources {
		if err := (&collectionMerge{merge: m, source: c}).run(ctx); err != nil {
			return m.report, err
		}
		c.index = nil // so that the cache can free it
	}
	return m.report, nil
}

// An identity is what all versions of an object have in common. Properties have a zero uid.
type identity struct {
	kind Kind
	uid  digest
}

// A merge is one call of Store.Merge.
type merge struct {
	MergeOptions
	from, to *Store
	deleted  map[identity][]Deleted // in the destination, newest first
	moved    map[identity]Key       // where the destination has an object, but the source does not
	report   MergeReport
}

func (m *merge) findDeleted(ctx context.Context) error {
	m.deleted = map[identity][]Deleted{}
	return m.to.EachDeleted(ctx, 0, func(d Deleted) error {
		id := identity{d.Key.Kind, d.uid}
		m.deleted[id] = append(m.deleted[id], d)
		return nil
	})
}

// findMoved leaves out what both sides have in one collection, because a UID may be in several.
func (m *merge) findMoved(ctx context.Context, sources []*Collection) error {
	m.moved = map[identity]Key{}
	list, err := m.to.Stored(ctx)
	if err != nil {
		return err
	}
	for _, c := range list {
		entries, err := c.Entries(ctx)
		if err != nil {
			return err
		}
		c.index = nil
		if source, _ := find(sources, c.Key); source != nil {
			err = source.inspect(ctx, func(x *view) {
				entries = slices.DeleteFunc(entries, func(e *Entry) bool { return x.byUID(e.uid) != nil })
			})
			source.index = nil
		}
		if err != nil {
			return err
		}
		for _, e := range entries {
			m.moved[identity{c.Kind, e.uid}] = c.Key
		}
	}
	return nil
}

func (m *merge) replaces(source, current *Entry) bool {
	return m.Replace != nil && m.Replace(source, current)
}

// concernsOneEntry reports whether a merge can continue after an error.
func concernsOneEntry(err error) bool {
	kind := covey.KindOf(err)
	rejected := errors.Is(err, ErrComponent) || errors.Is(err, booking.ErrRefused)
	return damage.IsBadItem(err) || kind == covey.NotFound || kind == covey.Limit || rejected
}

func (m *merge) record(r Merged) error {
	switch {
	case r.Err != nil && !concernsOneEntry(r.Err):
		return r.Err
	case r.Err != nil:
		r.Outcome = 0
		m.report.Failed++
		m.report.Err = cmp.Or(m.report.Err, r.Err)
	case r.IsCollection():
	case r.Outcome == Added:
		m.report.Added++
		m.report.Bytes += r.Size
	case r.Outcome == Present:
		m.report.Present++
	case r.Outcome == Different:
		m.report.Different++
	case r.Outcome == Replaced:
		m.report.Replaced++
	case r.Outcome == Removed:
		m.report.Removed++
	}
	if m.Report == nil {
		return nil
	}
	return m.Report(r)
}

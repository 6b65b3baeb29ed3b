package collection

import (
	"context"

	"github.com/covey-mail/covey"
)

// Compare is a dry run of Merge for a caller that may then delete the source. A merge cannot notice an
// object that its listing leaves out, so Compare returns Corrupt unless it has seen as many objects as
// the source's counters show, or Unavailable if a concurrent change explains that. o.Select must be nil.
func (s *Store) Compare(ctx context.Context, from *Store, o MergeOptions) (MergeReport, error) {
	before, err := from.Stored(ctx)
	if err != nil {
		return MergeReport{}, err
	}
	listed := map[Key]int{}
	counting := o
	counting.DryRun = true
	counting.Report = func(r Merged) error {
		if !r.IsCollection() {
			listed[r.Key]++
		}
		if o.Report == nil {
			return nil
		}
		return o.Report(r)
	}
	report, err := s.Merge(ctx, from, counting)
	if err != nil {
		return report, err
	}
	return report, from.checkListed(ctx, before, listed)
}

func (s *Store) checkListed(ctx context.Context, before []*Collection, listed map[Key]int) error {
	after, err := s.Stored(ctx)
	if err != nil {
		return err
	}
	for _, c := range after {
		if listed[c.Key] == c.Len() {
			continue
		}
		was, _ := find(before, c.Key)
		unchanged := was != nil && was.box.ID == c.box.ID && was.box.UIDNext == c.box.UIDNext
		if !unchanged {
			return errBusy
		}
		return covey.Errorf(covey.Corrupt, "calendar or address book %.100q has %d items, but %d were listed", c.Name, c.Len(), listed[c.Key])
	}
	return nil
}

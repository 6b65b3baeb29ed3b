package meeting

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
)

const (
	// splitsKey is in the properties of the default calendar. It lists the recent parts that were filed only
	// because they continue a series. The stored parts cannot be counted instead, because their organizer can
	// move or unlink them. Each entry is ORGANIZER/UID@TIME with hashed names, and spaces separate them.
	splitsKey = "covey/splits"

	splitWindow        = 30 * 24 * time.Hour
	maxOrganizerSplits = 20
	maxSplits          = 100
)

var errTooManySplits = errors.New("too many splits")

// admitSplit reports whether the later part of a series may be filed. It counts the part unless the author
// could file it anyway.
func (s *Service) admitSplit(ctx context.Context, a *arrival, who author) (bool, error) {
	welcome, err := s.filesUnasked(ctx, a, who)
	if err != nil && !damage.IsBadItem(err) {
		return false, err
	}
	if welcome {
		return true, nil
	}
	organizer, _ := itip.OrganizerOf(a.message)
	err = a.store.SetProperties(ctx, defaultCalendar, func(p *collection.Properties) (err error) {
		p.Other[splitsKey], err = addSplit(p.Other[splitsKey], organizer.Key().String(), a.uid(), s.cfg.Now())
		return err
	})
	switch {
	case errors.Is(err, errTooManySplits):
		return false, nil
	case damage.IsBadItem(err), errors.Is(err, covey.Limit): // damaged or full properties must not end a series
		return true, nil
	}
	return err == nil, err
}

// addSplit returns the next value for splitsKey, or errTooManySplits. A retry replaces its own entry.
func addSplit(list, organizer, uid string, now time.Time) (string, error) {
	prefix := fmt.Sprintf("%.6x/", sha256.Sum256([]byte(organizer)))
	id := fmt.Sprintf("%s%.12x", prefix, sha256.Sum256([]byte(uid)))
	entries := []string{id + "@" + now.UTC().Format(time.RFC3339)}
	for entry := range strings.FieldsSeq(list) {
		other, stamp, _ := strings.Cut(entry, "@")
		at, err := time.Parse(time.RFC3339, stamp)
		if err == nil && other != id && now.Sub(at) < splitWindow {
			entries = append(entries, entry)
		}
	}
	list = strings.Join(entries, " ")
	if len(entries) > maxSplits || strings.Count(list, prefix) > maxOrganizerSplits {
		return "", errTooManySplits
	}
	return list, nil
}

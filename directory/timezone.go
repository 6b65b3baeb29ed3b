package directory

import (
	"cmp"
	"context"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/timezone"
)

// textTimeZone is the named text that holds the cluster's time zone. It is not set for UTC.
const textTimeZone = "time-zone"

// TimeZone returns the name of the zone in which Sieve scripts compare dates. It is UTC until all
// nodes support another.
func (s *Service) TimeZone() string {
	if !feature.TimeZone.On(s.Level()) {
		return timezone.UTC
	}
	return cmp.Or(s.Text(textTimeZone), timezone.UTC)
}

// SetTimeZone sets the cluster's time zone to an IANA name or a POSIX TZ rule. An empty name means UTC.
func (s *Service) SetTimeZone(ctx context.Context, name string) error {
	if _, err := timezone.Load(cmp.Or(name, timezone.UTC)); err != nil {
		return err
	}
	if err := feature.TimeZone.Require(s.Level()); err != nil {
		return err
	}
	if name == timezone.UTC {
		name = ""
	}
	return s.SetText(ctx, textTimeZone, name)
}

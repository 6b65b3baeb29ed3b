package meeting

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
)

const (
	// unfiledKey is in the properties of the default calendar. It lists the versions of the last messages
	// that were not filed, so that mail which they have overtaken does not file an outdated meeting.
	// Each is an unfiledPrefix and an itip.Mark, and spaces separate them.
	unfiledKey = "covey/unfiled"
	maxUnfiled = 32 // only mail that is still in flight matters
)

// unfiledPrefix includes the author, so that nobody can keep another's meeting out.
func unfiledPrefix(a *arrival, who author) string {
	name := who.from.Key().String()
	if who.account.ID != 0 {
		name = fmt.Sprint(who.account.ID)
	}
	return fmt.Sprintf("%.12x/", sha256.Sum256([]byte(name+"\n"+a.uid())))
}

// overtaken reports whether a later message about the meeting was not filed.
func (a *arrival) overtaken(ctx context.Context, who author) (bool, error) {
	if a.method == itip.Reply || !feature.Scheduling.On(a.level) {
		return false, nil
	}
	c, err := a.store.Collection(ctx, defaultCalendar)
	if err != nil {
		return false, err
	}
	p, err := c.Properties(ctx)
	if damage.IsBadItem(err) { // which must not stop all updates
		return false, nil
	}
	_, rest, found := strings.Cut(p.Other[unfiledKey], unfiledPrefix(a, who))
	mark, _, _ := strings.Cut(rest, " ")
	return found && itip.Mark(mark).After(a.message), err
}

// noteUnfiled remembers a message that is not overtaken. Strangers cause no write.
func (s *Service) noteUnfiled(ctx context.Context, a *arrival, who author) error {
	if a.method == itip.Reply || !feature.Scheduling.On(a.level) {
		return nil
	}
	if known, err := s.knowsAuthor(ctx, a, who); !known {
		return err
	}
	prefix := unfiledPrefix(a, who)
	err := a.store.SetProperties(ctx, defaultCalendar, func(p *collection.Properties) error {
		list := strings.Fields(p.Other[unfiledKey])
		list = slices.DeleteFunc(list, func(entry string) bool { return strings.HasPrefix(entry, prefix) })
		list = append(list, prefix+string(itip.MarkOf(a.message)))
		p.Other[unfiledKey] = strings.Join(list[max(0, len(list)-maxUnfiled):], " ")
		return nil
	})
	if errors.Is(err, covey.OverQuota) || errors.Is(err, covey.Limit) { // a retry would only delay other mail
		return nil
	}
	return err
}

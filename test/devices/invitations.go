package devices

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// Invitations are the meetings to which one user invites one colleague. They are not safe for concurrent use.
type Invitations struct {
	guest    string
	report   func(Violation, string)
	calendar string // the organizer's
	serial   int

	owed   map[string]bool   // by title; true once it has been seen to arrive
	titles map[string]string // of the objects in the guest's calendar, by name
}

// NewInvitations returns the invitations to an address, which must get no others.
func NewInvitations(guest string, report func(Violation, string)) *Invitations {
	return &Invitations{guest: guest, report: report, owed: make(map[string]bool), titles: make(map[string]string)}
}

var titlePattern = regexp.MustCompile(`meeting-\d+`)

// Invite creates a meeting. After an error, nothing is expected of it.
func (v *Invitations) Invite(ctx context.Context, organizer davclient.Client) error {
	if v.calendar == "" {
		homes, err := organizer.Discover(ctx)
		if err != nil {
			return err
		}
		v.calendar = homes.Calendars + "default/"
	}
	v.serial++
	title := fmt.Sprint("meeting-", v.serial)
	event := davclient.Event(title, title, "ORGANIZER:mailto:"+organizer.User, "ATTENDEE:mailto:"+v.guest)
	_, err := organizer.Put(ctx, v.calendar+title, event, "")
	if err == nil {
		v.owed[title] = false
	} else if !isOutage(err) {
		v.report(Untruthful, err.Error())
	}
	return err
}

// Verify checks the guest's calendar and the texts of their mail. It returns the number of invitations
// that have arrived since the last call, and an error while others have not.
func (v *Invitations) Verify(ctx context.Context, guest davclient.Client, mail []string) (arrived int, err error) {
	homes, err := guest.Discover(ctx)
	if err != nil {
		return 0, err
	}
	calendar := homes.Calendars + "default/"
	list, err := guest.List(ctx, calendar)
	if err != nil {
		return 0, err
	}
	var events []string
	for name := range list {
		if v.titles[name] == "" {
			resp, err := guest.Get(ctx, calendar+name)
			if err != nil {
				return 0, err
			}
			v.titles[name] = titlePattern.FindString(resp.Body)
		}
		events = append(events, v.titles[name])
	}
	return v.compare(countTitles(mail), countTitles(events))
}

func countTitles(texts []string) map[string]int {
	counts := make(map[string]int)
	for _, text := range texts {
		counts[titlePattern.FindString(text)]++
	}
	return counts
}

func (v *Invitations) compare(mail, events map[string]int) (arrived int, err error) {
	for title, seen := range v.owed {
		found := fmt.Sprintf("%s has %d messages and %d events for %s", v.guest, mail[title], events[title], title)
		missing := mail[title] == 0 || events[title] == 0
		switch {
		case mail[title] > 1 || events[title] > 1:
			v.report(Duplicated, found)
			delete(v.owed, title)
		case missing && seen:
			v.report(Lost, found)
			delete(v.owed, title)
		case missing:
			err = errors.New(found)
		case !seen:
			v.owed[title] = true
			arrived++
		}
	}
	return arrived, err
}

// ForgetPending expects nothing more of the invitations that have not been seen to arrive.
func (v *Invitations) ForgetPending() {
	maps.DeleteFunc(v.owed, func(_ string, seen bool) bool { return !seen })
}

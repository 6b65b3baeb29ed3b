package webmail

import (
	"cmp"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/calendar"
	"github.com/covey-mail/covey/webmail/display"
)

// An invitation stays as it came, whatever its organizer has sent since. So its card looks for later versions of the
// event where they are, mostly: among the latest messages of the Inbox, the Archive, the Trash and the folder that is open.
const (
	maxEventScan        = 1000    // messages of a folder whose summaries are read for that
	maxCalendarMessages = 100     // of those messages, the latest, whose calendars are read
	maxCalendarBytes    = 2 << 20 // bytes of these
	maxVersions         = 2000    // events in them
)

// An eventVersion is an event as a message has it.
type eventVersion struct {
	calendar.Event
	url string // of the message
}

// An eventUpdate is what the card of an event tells of a later version.
type eventUpdate struct {
	Text string
	URL  string
	all  bool // it is about the whole event, and not about one time of several
}

// findUpdate returns what there is to tell of an event; nil for nothing, also if that cannot be found out.
func (p *threadRenderer) findUpdate(e *calendar.Event) *eventUpdate {
	if e.UID == "" || e.Cancelled() || e.Method == "REPLY" || guessUse(&p.box) == storage.Junk {
		return nil
	}
	if !p.versionsLoaded {
		var err error
		if p.versions, err = p.eventVersions(); err != nil {
			p.v.s.log.Debug("it is not known whether an event has changed", "err", err)
		}
		p.versionsLoaded = true
	}
	all := func(v *eventVersion) int {
		if v.Instance == "" || v.Instance == e.Instance {
			return 1
		}
		return 0
	}
	var last *eventVersion
	for i := range p.versions {
		v := &p.versions[i]
		if v.Overtakes(e) && (last == nil || cmp.Or(all(v)-all(last), cmp.Compare(v.Sequence, last.Sequence), v.Stamp.Compare(last.Stamp)) > 0) {
			last = v
		}
	}
	if last == nil {
		return nil
	}
	n := &eventUpdate{Text: "This has changed since.", URL: last.url, all: all(last) > 0}
	switch {
	case n.all && last.Cancelled():
		n.Text = "This has been cancelled since."
	case last.Cancelled():
		n.Text = "One time of this has been cancelled since."
	case !n.all:
		n.Text = "One time of this has changed since."
	}
	return n
}

// A calendarMessage is a message that brings a calendar.
type calendarMessage struct {
	view *mailbox.View
	msg  storage.Message // without its summary
}

// eventVersions returns the events of the latest messages that have some.
func (s *folderView) eventVersions() ([]eventVersion, error) {
	boxes, err := s.v.mailboxes()
	if err != nil {
		return nil, err
	}
	names := []string{s.box.Name, storage.Inbox, specialFolderName(boxes, storage.Archive), specialFolderName(boxes, storage.Trash)}
	slices.Sort(names)
	var found []calendarMessage
	for _, name := range slices.Compact(names) {
		view, err := s.v.mail.Open(s.v.r.Context(), name)
		if errors.Is(err, covey.NotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		defer view.Close() // there are four at most
		if found, err = s.calendarMessages(view, found); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(found, func(a, b calendarMessage) int { return b.msg.Date.Compare(a.msg.Date) })
	var list []eventVersion
	left := int64(maxCalendarBytes)
	for _, m := range found[:min(len(found), maxCalendarMessages)] {
		src, box := sourceOf(s.v.r.Context(), m.view, &m.msg), m.view.Mailbox()
		at := anchorOf(storage.Located{Mailbox: box.ID, UID: m.msg.UID})
		sum, _, err := s.summary(storage.Located{Mailbox: box.ID, UID: m.msg.UID})
		if errors.Is(err, covey.NotFound) {
			continue
		}
		if err != nil {
			return list, err
		}
		for _, f := range display.Choose(sum, display.Want{}).Invitations {
			if left -= f.Part.BodySize; left < 0 || len(list) >= maxVersions {
				return list, nil
			}
			r, err := f.Open(src)
			if err != nil {
				return list, err
			}
			file, err := calendar.Parse(r, f.Part.Param("charset"))
			if err != nil {
				return list, err
			}
			for _, e := range file.Events {
				e.Guests = nil // they may be many
				list = append(list, eventVersion{e, messageURL(box.Name, m.msg.UID, "at", at)})
			}
		}
	}
	return list, nil
}

// calendarMessages adds those of a folder to a list.
func (s *folderView) calendarMessages(view *mailbox.View, list []calendarMessage) ([]calendarMessage, error) {
	uids := lastUIDs(view.Within([]storage.UIDRange{{First: 1, Last: 1<<32 - 1}}), maxEventScan)
	if len(uids) == 0 {
		return list, nil
	}
	err := view.Messages(s.v.r.Context(), storage.Query{UIDs: uids, Summary: true}, func(m *storage.Message) error {
		if sum, err := message.DecodeBrief(m.Summary); err == nil && sum.Root != nil && display.HasCalendar(sum.Root) {
			one := calendarMessage{view, *m}
			one.msg.Summary = nil
			list = append(list, one)
		}
		return nil // one that is damaged tells nothing
	})
	return list, err
}

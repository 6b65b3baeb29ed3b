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
	mostRecent    = 1000    // messages of a folder whose summaries are read for that
	mostCalendars = 100     // of those messages, the latest, whose calendars are read
	maxCalendars  = 2 << 20 // bytes of these
	maxVersions   = 2000    // events in them
)

// A version is an event as a message has it.
type version struct {
	calendar.Event
	url string // of the message
}

// A newer is what the card of an event tells of a later version.
type newer struct {
	Text string
	URL  string
	all  bool // it is about the whole event, and not about one time of several
}

// newer returns what there is to tell of an event; nil for nothing, also if that cannot be found out.
func (p *printer) newer(e *calendar.Event) *newer {
	if e.UID == "" || e.Cancelled() || e.Method == "REPLY" || likeness(&p.box) == storage.Junk {
		return nil
	}
	if !p.looked {
		var err error
		if p.versions, err = p.allVersions(); err != nil {
			p.v.s.log.Debug("it is not known whether an event has changed", "err", err)
		}
		p.looked = true
	}
	all := func(v *version) int {
		if v.Instance == "" || v.Instance == e.Instance {
			return 1
		}
		return 0
	}
	var last *version
	for i := range p.versions {
		v := &p.versions[i]
		if v.Overtakes(e) && (last == nil || cmp.Or(all(v)-all(last), cmp.Compare(v.Sequence, last.Sequence), v.Stamp.Compare(last.Stamp)) > 0) {
			last = v
		}
	}
	if last == nil {
		return nil
	}
	n := &newer{Text: "This has changed since.", URL: last.url, all: all(last) > 0}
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

// A bringer is a message that brings a calendar.
type bringer struct {
	view *mailbox.View
	msg  storage.Message // without its summary
}

// allVersions returns the events of the latest messages that have some.
func (s *shelf) allVersions() ([]version, error) {
	boxes, err := s.v.boxes()
	if err != nil {
		return nil, err
	}
	names := []string{s.box.Name, storage.Inbox, nameFor(boxes, storage.Archive), nameFor(boxes, storage.Trash)}
	slices.Sort(names)
	var found []bringer
	for _, name := range slices.Compact(names) {
		view, err := s.v.mail.Open(s.v.r.Context(), name)
		if errors.Is(err, covey.NotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		defer view.Close() // there are four at most
		if found, err = s.bringers(view, found); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(found, func(a, b bringer) int { return b.msg.Date.Compare(a.msg.Date) })
	var list []version
	left := int64(maxCalendars)
	for _, m := range found[:min(len(found), mostCalendars)] {
		src, box := sourceOf(s.v.r.Context(), m.view, &m.msg), m.view.Mailbox()
		at := sheetKey(storage.Located{Mailbox: box.ID, UID: m.msg.UID})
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
				list = append(list, version{e, messageURL(box.Name, m.msg.UID, "at", at)})
			}
		}
	}
	return list, nil
}

// bringers adds those of a folder to a list.
func (s *shelf) bringers(view *mailbox.View, list []bringer) ([]bringer, error) {
	uids := latest(view.Within([]storage.UIDRange{{First: 1, Last: 1<<32 - 1}}), mostRecent)
	if len(uids) == 0 {
		return list, nil
	}
	err := view.Messages(s.v.r.Context(), storage.Query{UIDs: uids, Summary: true}, func(m *storage.Message) error {
		if sum, err := message.DecodeBrief(m.Summary); err == nil && sum.Root != nil && display.HasCalendar(sum.Root) {
			one := bringer{view, *m}
			one.msg.Summary = nil
			list = append(list, one)
		}
		return nil // one that is damaged tells nothing
	})
	return list, err
}

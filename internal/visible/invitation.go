package visible

import (
	"io"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

// maxInvitation is the number of bytes of a calendar part that are searched.
const maxInvitation = 256 << 10

// invitation visits the texts and people of a calendar part's events, which a page shows as cards.
func (w *walker) invitation(l Leaf) (bool, error) {
	r, err := w.read(l)
	if err != nil {
		return false, err
	}
	file, err := io.ReadAll(io.LimitReader(r, maxInvitation))
	if err != nil {
		return false, err
	}
	var nesting ical.Nesting
	for p := range ical.Properties(string(file), l.Part.Param("charset")) {
		switch {
		case p.Name == "BEGIN":
			nesting.Begin(strings.ToUpper(p.Value))
		case p.Name == "END":
			nesting.End(strings.ToUpper(p.Value))
		case nesting.Current() == "VEVENT":
			if found, err := w.eventProperty(p); found || err != nil {
				return found, err
			}
		}
	}
	return false, nil
}

func (w *walker) eventProperty(p ical.Property) (bool, error) {
	switch p.Name {
	case "SUMMARY", "LOCATION", "DESCRIPTION", "COMMENT":
		return w.text(strings.NewReader(ical.Text(p.Value)))
	case "ORGANIZER", "ATTENDEE":
		_, address, _ := strings.Cut(p.Value, ":") // after "mailto"
		return w.label(p.CommonName() + " <" + address + ">"), nil
	}
	return false, nil
}

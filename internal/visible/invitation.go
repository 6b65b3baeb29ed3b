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
	text, people := eventTexts(string(file), l.Part.Param("charset"))
	if w.label(people) {
		return true, nil
	}
	return w.text(strings.NewReader(text))
}

// eventTexts returns the texts of a calendar's events, and the names and addresses of their participants.
func eventTexts(file, charset string) (text, people string) {
	var texts, names strings.Builder
	var nesting ical.Nesting
	for p := range ical.Properties(file, charset) {
		switch {
		case p.Name == "BEGIN":
			nesting.Begin(strings.ToUpper(p.Value))
		case p.Name == "END":
			nesting.End(strings.ToUpper(p.Value))
		case nesting.Current() != "VEVENT":
		case p.Name == "SUMMARY", p.Name == "LOCATION", p.Name == "DESCRIPTION", p.Name == "COMMENT":
			texts.WriteString(ical.Text(p.Value) + "\n")
		case p.Name == "ORGANIZER", p.Name == "ATTENDEE":
			_, address, _ := strings.Cut(p.Value, ":") // after "mailto"
			names.WriteString(p.CommonName() + " <" + address + ">\n")
		}
	}
	return texts.String(), names.String()
}

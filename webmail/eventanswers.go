package webmail

import (
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/eventedit"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/meeting"
)

type guestRow struct {
	eventedit.Guest
	Status      string // PARTSTAT
	Undelivered bool
	Unknown     bool // the guest may have answered, even if Status has no answer
	Note        string
	Proposal    *eventLink
}

func guestRowsOf(v *request, event *ical.Component) (rows []guestRow) {
	organizer := eventedit.GuestOf(event.Line("ORGANIZER"))
	for l := range event.All("ATTENDEE") {
		row := guestRow{Guest: eventedit.GuestOf(l), Status: strings.ToUpper(l.Param("PARTSTAT"))}
		class, _, _ := strings.Cut(l.Param("SCHEDULE-STATUS"), ".")
		row.Undelivered = class == "3" || class == "5" // RFC 6638 section 3.2.9
		row.Unknown = isList(v.s.cfg.Directory, v.account, row.Address)
		row.Room = row.Room || isRoom(v, row.Address)
		if row.Address == "" || !strings.EqualFold(row.Address, organizer.Address) {
			rows = append(rows, row)
		}
	}
	return rows
}

// isRoom reports whether an address is that of a room in the user's domain. Many clients set no CUTYPE.
func isRoom(v *request, guest string) bool {
	address, err := covey.ParseSender(guest)
	if err != nil || !strings.EqualFold(address.Domain, v.account.Address.Domain) {
		return false
	}
	a, err := v.s.cfg.Directory.Lookup(v.r.Context(), address)
	return err == nil && directory.Rooms{Directory: v.s.cfg.Directory}.Has(a.ID)
}

// isList reports whether a guest is a local list, whose members answer under their own addresses.
func isList(dir *directory.Service, user directory.Account, guest string) bool {
	address, err := covey.ParseSender(guest)
	if err != nil || !meeting.IsLocal(dir, user, address) {
		return false
	}
	alias, err := dir.Alias(address)
	return err == nil && (len(alias.Targets) > 1 || alias.Options&directory.List != 0)
}

// guestRows returns the guests with the answers that the user may see. Answers reach only the organizer's
// copy, so those in another copy are as old as the last invitation.
func (v eventHandler) guestRows(e *openEvent) []guestRow {
	rows := guestRowsOf(v.request, e.Component)
	if e.organizes() || len(rows) == 0 {
		return rows
	}
	isOwn := func(g guestRow) bool { return e.invited() && strings.EqualFold(g.Address, e.role.Address.String()) }
	in := calendars.Invitation{Object: e.object, Instance: e.Instance, Zone: v.zone()}
	reserve := func(n int64) error { return v.reserve(ical.ParseMemory(len(e.object.Data)) + n) }
	current, err := v.calendars().OrganizersVersion(v.r.Context(), in, reserve)
	if err == nil {
		return withOwnRow(guestRowsOf(v.request, current), rows, isOwn)
	}
	// The page does not depend on another account. What an external organizer reported is the best there is.
	for i, row := range rows {
		rows[i].Unknown = !isOwn(row)
		passedOn := row.Room && row.declined() // guests get a room's refusal as an update
		if rows[i].Unknown && !passedOn && !errors.Is(err, calendars.ErrExternal) {
			rows[i].Status = ""
		}
	}
	return rows
}

// withOwnRow takes the guest's own answer from their copy, because it may still be on its way.
func withOwnRow(current, stored []guestRow, isOwn func(guestRow) bool) []guestRow {
	from := slices.IndexFunc(stored, isOwn)
	if from < 0 {
		return current
	}
	to := slices.IndexFunc(current, isOwn)
	if to < 0 { // a member of a list
		return append(current, stored[from])
	}
	current[to] = stored[from]
	return current
}

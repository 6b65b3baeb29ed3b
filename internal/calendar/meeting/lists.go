package meeting

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/wire"
)

// The versions of the encoded lists. In version 2, each member ends with member.answered.
const (
	listsVersion         = 1
	answeredListsVersion = 2
)

// maxMembers limits the sum of the sizes of a meeting's lists.
const maxMembers = 3 * directory.MaxMembers

// A member is someone who was invited through a list.
type member struct {
	address covey.Address
	binding       // zero for an external address
	joined  int64 // replies with a lower SEQUENCE are about an earlier invitation

	// answered is set for the only member of an alias, because moving the meeting resets the answer itself.
	answered bool
}

func (m member) hasAnswered() bool { return m.answered }

// identity returns what stays the same when the account is renamed.
func (m member) identity() member {
	if m.account != 0 {
		return member{binding: m.binding}
	}
	return member{address: m.address.Key()}
}

// lists has the members of the local lists in a meeting, by the attendee's address. It is nil for a version
// that was imported, or stored before members were recorded.
type lists map[covey.Address][]member

func (l lists) addresses() []covey.Address {
	return slices.SortedFunc(maps.Keys(l), func(a, b covey.Address) int { return cmp.Compare(a.String(), b.String()) })
}

func appendAddress(b []byte, a covey.Address) []byte {
	return wire.AppendBytes(wire.AppendBytes(b, a.Local), a.Domain)
}

func readAddress(r *wire.Reader) covey.Address {
	return covey.Address{Local: r.String(), Domain: r.String()}
}

// encode uses the lowest version that can hold l.
func (l lists) encode() []byte {
	version := byte(listsVersion)
	for _, members := range l {
		if slices.ContainsFunc(members, member.hasAnswered) {
			version = answeredListsVersion
		}
	}
	b := []byte{version}
	for _, address := range l.addresses() {
		b = wire.AppendList(appendAddress(b, address), l[address], func(b []byte, m member) []byte {
			b = wire.AppendUint(appendAddress(b, m.address), uint64(m.account))
			b = wire.AppendInt(wire.AppendInt(b, m.since), m.joined)
			if version == answeredListsVersion {
				b = wire.AppendBool(b, m.answered)
			}
			return b
		})
	}
	return b
}

// decodeLists reads the lists in an object's private data.
func decodeLists(data []byte) (lists, error) {
	fields, err := decodePrivate(data)
	if err != nil || len(fields.lists) == 0 {
		return nil, err
	}
	r := wire.NewReader(fields.lists)
	version := r.Byte()
	if version != listsVersion && version != answeredListsVersion {
		r.Fail("unknown version of a meeting's lists")
	}
	const minMemberSize = 5
	l := lists{}
	for r.Len() > 0 && r.Err() == nil {
		address := readAddress(r)
		var members []member
		for range r.Count(minMemberSize) {
			m := member{address: readAddress(r), binding: binding{covey.AccountID(r.Uint()), r.Int()}, joined: r.Int()}
			if version == answeredListsVersion {
				m.answered = r.Bool()
			}
			members = append(members, m)
		}
		l[address] = members
	}
	return l, r.End()
}

// joined returns member.joined by identity.
func (l lists) joined() map[member]int64 {
	all := make(map[member]int64)
	for _, members := range l {
		for _, m := range members {
			all[m.identity()] = m.joined
		}
	}
	return all
}

// A resolution is what the local addresses that are bound to no account stand for today.
type resolution struct {
	dir       *directory.Service
	organizer directory.Account
	previous  lists

	lists   lists
	unknown map[covey.Address]bool
	partial bool // an address that reaches someone is missing from lists
}

// resolve looks up the lists among the attendees of the calendars, which may be nil.
func (s *Service) resolve(ctx context.Context, organizer directory.Account, people participants, previous lists, cals ...*ical.Component) (*resolution, error) {
	r := &resolution{dir: s.cfg.Directory, organizer: organizer, previous: previous, lists: lists{}, unknown: make(map[covey.Address]bool)}
	total := 0
	for _, cal := range cals {
		for _, address := range itip.Attendees(cal) {
			if bound, local := people[address.Key()]; !local || bound.account != 0 || r.lists[address] != nil {
				continue
			}
			if err := r.add(ctx, address); err != nil {
				return nil, err
			}
			if _, resolved := r.lists[address]; !resolved && !r.unknown[address] {
				r.partial = true
			}
			total += len(r.lists[address])
			if total > maxMembers {
				return nil, itip.ErrLimit
			}
		}
	}
	return r, nil
}

// add leaves out a list that the organizer could never send to, so that the mail to it fails with a notice.
func (r *resolution) add(ctx context.Context, address covey.Address) error {
	previous, wasList := r.previous[address]
	if wasList {
		r.lists[address] = nil
	}
	x, err := r.dir.Members(ctx, address)
	switch {
	case errors.Is(err, covey.NotFound), errors.Is(err, covey.Denied):
		r.unknown[address] = true
		return nil
	case errors.Is(err, covey.Limit):
		if wasList {
			r.lists[address] = previous
		}
		return nil
	case err != nil:
		return err
	}
	members := membersOf(x)
	for i, m := range members {
		if (directory.Hosting{Directory: r.dir}).PendingFor(r.organizer, m.address) {
			members[i].binding = binding{}
		}
	}
	open, err := r.mayInvite(ctx, address, x)
	if !open { // those who have the meeting still hear of its changes
		invited := lists{address: previous}.joined()
		members = slices.DeleteFunc(members, func(m member) bool {
			_, ok := invited[m.identity()]
			return !ok
		})
	}
	if open || wasList {
		r.lists[address] = members
	}
	return err
}

// mayInvite reports whether an address is a list through which the organizer can invite further members.
func (r *resolution) mayInvite(ctx context.Context, address covey.Address, x directory.Expansion) (bool, error) {
	if isPersonal(r.dir, address, x) { // a list that has shrunk, or the next owner of its address
		_, wasList := r.previous[address]
		_, err := r.dir.Alias(address)
		if errors.Is(err, covey.NotFound) {
			return false, nil
		}
		return wasList, err
	}
	for _, alias := range x.Restricted {
		err := r.dir.CheckAuthor(ctx, alias, r.organizer.ID, r.organizer.Address)
		if errors.Is(err, covey.Denied) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}

// isPersonal reports whether an address belongs to one account, unlike a list with one member.
func isPersonal(dir *directory.Service, address covey.Address, x directory.Expansion) bool {
	return len(x.Accounts) == 1 && len(x.External) == 0 && dir.KnownOwner(x.Accounts[0].ID, address)
}

func membersOf(x directory.Expansion) (members []member) {
	for _, a := range x.Accounts {
		members = append(members, member{address: a.Address.Key(), binding: bindingOf(a)})
	}
	for _, f := range x.External {
		members = append(members, member{address: f.To.Key()})
	}
	return members
}

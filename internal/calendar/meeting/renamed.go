package meeting

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
)

// followRenames gives local recipients the participants' present addresses. A guest without a copy has no
// bindings, and would take a former address for its next owner. Other servers keep the addresses that they know.
// The messages are divided even without a rename, because their positions must not change between attempts.
func (s *Service) followRenames(ctx context.Context, a *Announcement) error {
	if a.Legacy || len(a.Messages) == 0 {
		return nil
	}
	renamed, err := s.renamesIn(ctx, a)
	if err != nil {
		return err
	}
	isLocal := func(to covey.Address) bool { return IsLocal(s.cfg.Directory, a.owner, to) }
	readdress := itip.Readdresser(renamed)
	var messages []itip.Message
	for _, external := range a.Messages {
		local := external
		local.To = slices.DeleteFunc(slices.Clone(local.To), func(to covey.Address) bool { return local.Redundant || !isLocal(to) })
		if len(renamed) > 0 {
			local.Calendar = readdress(local.Calendar)
		}
		external.To = slices.DeleteFunc(external.To, isLocal)
		messages = append(messages, local, external)
	}
	a.Messages = slices.DeleteFunc(messages, func(m itip.Message) bool { return len(m.To) == 0 })
	return nil
}

// underPresentAddress returns an earlier copy with the owner's address in place of those that were theirs.
func (a *arrival) underPresentAddress(cal *ical.Component, own itip.Match) *ical.Component {
	renamed := make(map[covey.Address]covey.Address)
	for _, address := range itip.Attendees(cal) {
		if own(address) {
			renamed[address] = a.Owner.Address
		}
	}
	return itip.Readdresser(renamed)(cal)
}

// renamesIn returns the present address for each one in the meeting that its account has lost.
func (s *Service) renamesIn(ctx context.Context, a *Announcement) (map[covey.Address]covey.Address, error) {
	renamed := make(map[covey.Address]covey.Address)
	for address := range a.named {
		account := a.people[address.Key()].account
		if account == 0 || s.cfg.Directory.KnownOwner(account, address) {
			continue
		}
		present, err := s.Destination(ctx, a, address)
		if err != nil && !errors.Is(err, ErrGone) {
			return nil, err
		}
		if present != address {
			renamed[address] = present
		}
	}
	return renamed, nil
}

package meeting

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

const participantsVersion = collection.BindingsVersion

// ErrGone means that the account that an address in a meeting stood for no longer exists.
var ErrGone = covey.Errorf(covey.NotFound, "the participant's account has been removed")

// A binding says whom a local address stood for when it was added to a meeting.
type binding struct {
	account covey.AccountID // 0 for a list or an unknown address

	// since is the Unix time of the account's creation, because an ID may repeat after a restore.
	// Without an account, it is the time of the addition.
	since int64
}

func bindingOf(a directory.Account) binding { return binding{a.ID, a.Created.Unix()} }

// participants is the private data of a meeting, by covey.Address.Key. It has no external addresses.
type participants map[covey.Address]binding

// match selects the addresses that stand for an account.
func (p participants) match(a directory.Account) itip.Match {
	return func(address covey.Address) bool { return p[address.Key()] == bindingOf(a) }
}

// addressesIn returns the attendees and the organizer of a calendar, which may be nil.
func addressesIn(cal *ical.Component) []covey.Address {
	organizer, ok := itip.OrganizerOf(cal)
	if !ok {
		return nil
	}
	return append(itip.Attendees(cal), organizer)
}

// encode returns the private data for one version of the meeting.
func (p participants) encode(cal *ical.Component) []byte {
	b := []byte{participantsVersion}
	for _, address := range addressesIn(cal) {
		key := address.Key()
		if bound, ok := p[key]; ok {
			b = appendAddress(b, key)
			b = wire.AppendInt(wire.AppendUint(b, uint64(bound.account)), bound.since)
		}
	}
	return b
}

// decode adds the bindings in an object's private data. An imported object has none.
func (p participants) decode(data []byte) error {
	fields, err := decodePrivate(data)
	if err != nil {
		return err
	}
	return collection.EachBinding(fields.people, func(address covey.Address, account covey.AccountID, since int64) {
		p[address] = binding{account, since}
	})
}

// participantsFor returns the stored bindings, and binds the other addresses of the calendars as they are now.
// An organizer's address that the author shares with others stands for the author.
func (s *Service) participantsFor(ctx context.Context, author directory.Account, private []byte, cals ...*ical.Component) (participants, error) {
	return viewpoint{s, author}.participants(ctx, author, private, cals...)
}

// participants is like participantsFor, for a calendar whose owner need not be the author.
func (v viewpoint) participants(ctx context.Context, author directory.Account, private []byte, cals ...*ical.Component) (participants, error) {
	p := participants{}
	if err := p.decode(private); err != nil {
		return nil, err
	}
	if err := v.unbindLeavers(ctx, p); err != nil {
		return nil, err
	}
	for _, cal := range cals {
		addresses := addressesIn(cal)
		for _, address := range addresses {
			if _, bound := p[address.Key()]; bound || !IsLocal(v.s.cfg.Directory, v.owner, address) {
				continue
			}
			if len(p) > 2*(itip.MaxAttendees+1) { // of two versions
				return nil, itip.ErrLimit
			}
			var claimant directory.Account
			if organizer := addresses[len(addresses)-1]; address == organizer {
				claimant = author
			}
			b, err := v.s.bind(ctx, address, claimant)
			if err != nil {
				return nil, err
			}
			p[address.Key()] = b
		}
	}
	return p, nil
}

// bind looks up a local address. The claimant, unless it is zero, is preferred among its owners.
func (s *Service) bind(ctx context.Context, address covey.Address, claimant directory.Account) (binding, error) {
	x, err := s.expand(ctx, address)
	byAccount := feature.Scheduling.On(s.cfg.Directory.Level())
	if len(x.Accounts) == 1 && (!byAccount || isPersonal(s.cfg.Directory, address, x)) {
		return bindingOf(x.Accounts[0]), nil
	}
	if len(x.Accounts) > 0 && claimant.ID != 0 {
		if owns, err := s.cfg.Directory.Owns(ctx, claimant.ID, address); owns || err != nil {
			return bindingOf(claimant), err
		}
	}
	return binding{since: s.cfg.Now().Unix()}, err
}

// expand returns nobody for an address that gets no mail.
func (s *Service) expand(ctx context.Context, address covey.Address) (directory.Expansion, error) {
	x, err := s.cfg.Directory.Members(ctx, address)
	if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) || errors.Is(err, covey.Limit) {
		return directory.Expansion{}, nil
	}
	return x, err
}

// Destination returns the address at which a recipient of an announcement gets mail today, or ErrGone.
func (s *Service) Destination(ctx context.Context, a *Announcement, address covey.Address) (covey.Address, error) {
	bound, ok := a.people[address.Key()]
	if !ok {
		return address, nil
	}
	v := viewpoint{s, a.owner}
	if left, err := v.hasLeft(ctx, address, bound); left || err != nil { // a member of a list
		return address, err
	}
	if bound.account == 0 {
		current, err := s.cfg.Directory.Lookup(ctx, address)
		if err == nil && current.Created.After(time.Unix(bound.since, 0)) {
			return address, ErrGone
		}
		return address, nil
	}
	// The address may have become a list, whose other members were never invited.
	x, err := s.expand(ctx, address)
	if err != nil {
		return address, err
	}
	if len(x.Accounts) == 1 && bindingOf(x.Accounts[0]) == bound && !v.isPending(address) {
		return address, nil
	}
	renamed, err := s.accountOf(ctx, bound)
	if errors.Is(err, ErrGone) {
		return address, ErrGone
	}
	return renamed.Address, err
}

// AccountAt returns the account that a local address stands for in a stored meeting, or ErrGone.
func (s *Service) AccountAt(ctx context.Context, o collection.Object, address covey.Address) (directory.Account, error) {
	people := participants{}
	err := people.decode(o.Private)
	bound, ok := people[address.Key()]
	if err == nil && !ok {
		bound, err = s.bind(ctx, address, directory.Account{})
	}
	if err != nil {
		return directory.Account{}, err
	}
	return s.accountOf(ctx, bound)
}

// accountOf returns the account behind a binding, or ErrGone.
func (s *Service) accountOf(ctx context.Context, bound binding) (directory.Account, error) {
	a, err := s.cfg.Directory.ByID(ctx, bound.account)
	if errors.Is(err, covey.NotFound) || err == nil && bindingOf(a) != bound {
		return directory.Account{}, ErrGone
	}
	return a, err
}

func (p participants) hasExternalOrganizer(cal *ical.Component) bool {
	organizer, ok := itip.OrganizerOf(cal)
	_, local := p[organizer.Key()]
	return ok && !local
}

// parseObject returns the content and the participants of an object in the owner's calendar.
func (s *Service) parseObject(ctx context.Context, owner directory.Account, o collection.Object) (*ical.Component, participants, error) {
	cal, err := ical.Parse(o.Data)
	if err != nil {
		return nil, nil, err
	}
	people, err := s.participantsFor(ctx, owner, o.Private, cal)
	return cal, people, err
}

package meeting

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
)

// An arrival is a Mail together with the owner's copy of the meeting.
type arrival struct {
	Mail
	content
	people  participants
	invited bool // a request or cancellation names the owner, or a list with the owner

	store     *collection.Store
	key       collection.Key
	name      string
	stored    collection.Object // zero if there is no copy
	old       *ical.Component   // nil if there is no copy
	private   private           // to be stored; at first that of the copy
	level     uint32            // of the cluster
	deleted   time.Time         // when the owner last deleted a copy, if that is known
	recovered bool              // the copy was deleted, and the organizer has not heard of its return
	result    itip.Applied      // see receive
	note      []byte            // for the outbox, if answers are sent again or passed on
	quiet     bool              // the note is only for a notice

	room    bool      // the owner answers by itself, and inherits no answers; see roomDesk
	checked time.Time // when the room was found free
}

// withArrival calls fn, and starts over if the copy was changed meanwhile. The author may be zero.
func (s *Service) withArrival(ctx context.Context, store *collection.Store, m Mail, author directory.Account, fn func(*arrival) error) error {
	ctx, held, err := s.reserveArrival(ctx, store, m)
	if err != nil {
		return err
	}
	defer held.Release()
	read, err := readMessage(m.Data)
	if err != nil {
		return err
	}
	if IsLocal(s.cfg.Directory, m.Owner, m.From) { // a local address may get a new owner
		m.From = covey.Address{}
	}
	for range maxAttempts {
		a := &arrival{Mail: m, content: read, store: store}
		a.level = s.cfg.Directory.Level()
		if err := s.findCopy(ctx, a); err != nil {
			return err
		}
		if err := s.identify(ctx, a, author); err != nil {
			return err
		}
		if err := fn(a); !errors.Is(err, collection.ErrCondition) {
			return err
		}
	}
	return errBusy
}

// findCopy looks for the meeting in all calendars. It prefers a copy in which the owner has a part to one
// that was handed over by someone who left.
func (s *Service) findCopy(ctx context.Context, a *arrival) error {
	calendars, err := a.store.List(ctx, collection.Calendar)
	if err != nil {
		return err
	}
	uid := a.uid()
	a.key = calendars[0].Key
	if a.name, err = nameFor(ctx, calendars[0], uid); err != nil {
		return err
	}
	for _, c := range calendars {
		e, err := c.LookupUID(ctx, uid)
		if errors.Is(err, collection.ErrNoObject) {
			continue
		} else if err != nil {
			return err
		}
		if a.stored, err = c.Read(ctx, e); err != nil {
			return err
		}
		a.key, a.name = c.Key, e.Name
		if a.private, err = decodePrivate(a.stored.Private); err != nil {
			return err
		}
		a.recovered = a.private.recoveredAt(c.PositionOf(a.stored.Entry))
		a.old, a.people, err = s.parseObject(ctx, a.Owner, a.stored)
		if err != nil || itip.PartOf(a.old, a.me()).Role != itip.None {
			return err
		}
	}
	a.deleted, err = lastDeletion(ctx, a.store, a.name)
	return err
}

// identify binds the message's addresses that the copy does not have.
func (s *Service) identify(ctx context.Context, a *arrival, author directory.Account) (err error) {
	known := a.people
	if a.people, err = (viewpoint{s, a.Owner}).participants(ctx, author, known.encode(a.old), a.message); err != nil {
		return err
	}
	received := a.Received.Unix()
	imported := a.Owner.Created.Unix() > received // so it may be older than all accounts
	for address, bound := range a.people {
		if _, ok := known[address]; !ok && !imported && bound.since > received {
			a.people[address] = binding{since: received}
		}
	}
	own := a.Owner.Address.Key()
	a.people[own] = cmp.Or(a.people[own], bindingOf(a.Owner)) // for a member of a list
	if a.method != itip.Reply {
		a.invited, err = s.invites(ctx, a.message, a.people, a.Owner)
	}
	return err
}

func (a *arrival) me() itip.Match { return a.people.match(a.Owner) }

func (a *arrival) incoming(sender itip.Match) itip.Incoming {
	in := itip.Incoming{Message: a.message, Me: a.me(), Sender: sender, Now: a.Received}
	if a.invited || a.method == itip.Request {
		in.Member = a.Owner.Address
	}
	return in
}

// deletedSince reports whether the owner has deleted the meeting and not been invited again.
func (a *arrival) deletedSince() bool {
	if a.deleted.IsZero() {
		return false
	}
	const clockSkew = time.Minute
	stamp, _ := ical.ParseTime(a.events[0].Line("DTSTAMP").Value())
	later := stamp.Clock.After(a.deleted) && stamp.Clock.Before(a.Received.Add(clockSkew))
	return a.method != itip.Request || !later
}

// commit ignores the quota, which has admitted the message.
func (a *arrival) commit(ctx context.Context, applied itip.Applied) (err error) {
	if applied.Calendar, err = a.withAlarms(ctx, applied.Calendar); err != nil {
		return err
	}
	put := collection.Put{Key: a.key, Name: a.name, Data: applied.Calendar.Encode(), If: collection.IfAbsent, IgnoreQuota: true}
	put.Announce = a.note
	put.Quiet = a.quiet
	put.Now = a.checked
	a.rememberSender(applied.Calendar)
	a.private.people = a.people.encode(applied.Calendar)
	a.private.current = a.old == nil || a.note != nil && !a.quiet
	put.Seal = a.private.seal(a.level)
	put.ScheduleTag = scheduleTag(put.Data)
	if a.old != nil {
		put.If = collection.IfETag(a.stored.ETag())
	}
	if applied.AnswersOnly {
		put.ScheduleTag = cmp.Or(a.stored.ScheduleTag(), put.ScheduleTag)
	}
	_, err = a.store.Put(ctx, put)
	if errors.As(err, new(*collection.UIDConflict)) { // a client has just filed it under another name
		return collection.ErrCondition
	}
	return err
}

var plainUID = regexp.MustCompile(`^[\w@.-]{1,200}$`)

// nameFor derives a name from the UID, because a tombstone has only the name. It prefers UID.ics, where
// some clients store their answer without looking for the event.
func nameFor(ctx context.Context, c *collection.Collection, uid string) (string, error) {
	if plainUID.MatchString(uid) {
		_, err := c.Lookup(ctx, uid+".ics")
		if errors.Is(err, collection.ErrNoObject) {
			return uid + ".ics", nil
		} else if err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%.16x.ics", sha256.Sum256([]byte(uid))), nil
}

package meeting

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
)

// A Change stores or deletes a calendar object on behalf of a user.
type Change struct {
	Owner, Actor  directory.Account // Actor differs in a shared calendar; zero means Owner
	Key           collection.Key
	Name          string
	Data          []byte // nil deletes
	If            collection.Condition
	IfScheduleTag string // without quotes; if it differs, the error is collection.ErrCondition
	NoReply       bool   // Schedule-Reply: F

	// Origin is the private data of the object that Data was split from or restores. Its addresses keep
	// standing for the same accounts.
	Origin []byte

	// Predecessor is the content of the series that Data was split from. Answers stay where the times do.
	Predecessor []byte

	// ActorStore has the Actor's own calendars. Without it, the Actor cannot stand in as ORGANIZER.
	ActorStore *collection.Store

	// Invalid has the lines that a repair has left out of Data. The user gets them back in a notice.
	Invalid []string
}

func (c *Change) holds(current *collection.Entry) bool {
	if c.IfScheduleTag != "" && (current == nil || current.ScheduleTag() != c.IfScheduleTag) {
		return false
	}
	return c.If == nil || c.If(current)
}

// A Result describes the stored object. It is zero after a deletion.
type Result struct {
	collection.Written
	ScheduleTag string
	Rewritten   bool // the stored bytes are not Change.Data
}

// A DuplicateError means that another of the owner's calendars has the meeting. It is the precondition
// unique-scheduling-object-resource of RFC 6638 section 3.2.4.1.
type DuplicateError struct {
	Key  collection.Key
	Name string
}

// Error implements error.
func (e *DuplicateError) Error() string { return "the meeting is already in another calendar" }

// Unwrap returns the kind.
func (e *DuplicateError) Unwrap() error { return covey.Exists }

// Apply carries out a change. Once it has succeeded, the participants will be told. The errors are those of
// collection.Store.Put and itip.Prepare, and *DuplicateError.
func (s *Service) Apply(ctx context.Context, store *collection.Store, c Change) (Result, error) {
	ctx, held, err := s.reserveChange(ctx, store, c)
	if err != nil {
		return Result{}, err
	}
	defer held.Release()
	if len(c.Data) > collection.MaxObjectSize {
		return Result{}, collection.ErrTooBig
	}
	if c.Data != nil { // a deletion has to work on a full disk
		if err := s.guardRoom(ctx, store, c.Owner); err != nil {
			return Result{}, err
		}
	}
	if c.Key.Kind != collection.Calendar || !hasOrganizer(c.Data) && len(c.Invalid) == 0 {
		result, err := s.applyPlain(ctx, store, c)
		if !errors.Is(err, errMeeting) {
			return result, err
		}
	}
	if c.Data != nil {
		if _, err := ical.Describe(c.Data); err != nil {
			return Result{}, err
		}
	}
	return s.revise(ctx, store, c, func(r *revision) error {
		if err := r.mergeUpload(ctx, store); err != nil {
			return err
		}
		if err := r.recordLosses(); err != nil {
			return err
		}
		merged := r.Roster != nil && r.roleIn(r.Old) == itip.Attendee
		if c.IfScheduleTag != "" && r.New != nil && !merged {
			r.New = itip.MergeAnswers(r.Change)
		}
		if r.Old != nil || r.New == nil {
			return nil
		}
		return r.resume(ctx, store)
	})
}

// hasOrganizer reports whether an object may be a meeting, without parsing it.
func hasOrganizer(data []byte) bool {
	name := []byte("ORGANIZER")
	for line := range bytes.Lines(data) {
		if len(line) > len(name) && bytes.EqualFold(line[:len(name)], name) {
			return true
		}
	}
	return false
}

var errMeeting = errors.New("the stored object may be a meeting")

// applyPlain carries out a change that needs no scheduling, or returns errMeeting.
func (s *Service) applyPlain(ctx context.Context, store *collection.Store, c Change) (result Result, err error) {
	meeting := false
	condition := func(current *collection.Entry) bool {
		if current != nil && c.Key.Kind == collection.Calendar {
			data, err := store.Version(ctx, current)
			damaged := damage.IsBadItem(err) // the user must be able to get rid of it
			meeting = hasOrganizer(data) || err != nil && !damaged
		}
		return !meeting && c.holds(current)
	}
	if c.Data == nil {
		err = store.Delete(ctx, c.Key, c.Name, condition)
	} else {
		result.Written, err = store.Put(ctx, collection.Put{Key: c.Key, Name: c.Name, Data: c.Data, If: condition, Now: s.cfg.Now()})
	}
	if meeting {
		return Result{}, errMeeting
	}
	return result, err
}

// A revision is one attempt to replace the stored version of a meeting.
type revision struct {
	itip.Change
	request     Change
	stored      collection.Object // zero if there is none
	people      participants
	private     private // to be stored; at first that of the stored version
	level       uint32  // of the cluster
	ignoreQuota bool
	discards    bool // the user must be told of private.discarded
	quiet       bool // the note, if any, is only for rooms
	resumed     bool // a new object may continue a deleted meeting

	losses   []itip.Discarded // what the change fails to do
	newLists []covey.Address  // see followAliases
}

// revise carries out a change after adjust has seen it, and starts over if another one comes between.
func (s *Service) revise(ctx context.Context, store *collection.Store, c Change, adjust func(*revision) error) (Result, error) {
	ctx, held, err := s.reserveRevision(ctx, store, c)
	if err != nil {
		return Result{}, err
	}
	defer held.Release()
	for range maxAttempts {
		r, err := s.newRevision(ctx, store, c)
		if err != nil {
			return Result{}, err
		}
		if err := adjust(r); err != nil {
			return Result{}, err
		}
		if err := s.remind(ctx, store, r); err != nil {
			return Result{}, err
		}
		if err := s.checkUnique(ctx, store, r); err != nil {
			return Result{}, err
		}
		if err := s.plan(ctx, store, r); err != nil {
			return Result{}, err
		}
		result, err := r.commit(ctx, store)
		if !errors.Is(err, collection.ErrCondition) {
			return result, err
		}
	}
	return Result{}, errBusy
}

func (s *Service) newRevision(ctx context.Context, store *collection.Store, c Change) (*revision, error) {
	stored, err := store.Get(ctx, c.Key, c.Name)
	creates := errors.Is(err, collection.ErrNoObject) && c.Data != nil
	if err != nil && !creates {
		return nil, err
	}
	if !c.holds(stored.Entry) {
		return nil, collection.ErrCondition
	}
	r := &revision{request: c, stored: stored, level: s.cfg.Directory.Level()}
	if r.private, err = decodePrivate(stored.Private); err != nil {
		return nil, err
	}
	if feature.Scheduling.On(r.level) || r.private.extended {
		r.Roster = &itip.Roster{}
		r.RoomUpdates = feature.RoomUpdates.On(r.level)
	}
	r.Now = s.cfg.Now().UTC().Truncate(time.Second)
	if r.Old, err = parseVersion(stored.Data); err != nil {
		return nil, err
	}
	if r.New, err = parseVersion(c.Data); err != nil {
		return nil, err
	}
	if err := s.organizeAsOwner(ctx, store, r); err != nil {
		return nil, err
	}
	r.people, err = s.participantsFor(ctx, c.Owner, stored.Private, r.Old, r.New)
	if err != nil {
		return nil, err
	}
	r.Me = r.people.match(c.Owner)
	r.Rooms = r.people.rooms(s.cfg.Directory)
	r.RoomName = r.people.roomNames(s.cfg.Directory)
	if s.rooms().Has(c.Owner.ID) {
		r.insistOnReply()
	}
	return r, r.inherit(c.Origin)
}

// parseVersion returns nil for a version that does not exist.
func parseVersion(data []byte) (*ical.Component, error) {
	if data == nil {
		return nil, nil
	}
	return ical.Parse(data)
}

func (r *revision) roleIn(cal *ical.Component) itip.Role { return itip.PartOf(cal, r.Me).Role }

// checkUnique checks only an object that becomes a meeting, so that imported duplicates stay editable.
func (s *Service) checkUnique(ctx context.Context, store *collection.Store, r *revision) error {
	if r.roleIn(r.Old) != itip.None || r.roleIn(r.New) == itip.None {
		return nil
	}
	info, err := ical.Describe(r.New.Encode())
	if err != nil {
		return err
	}
	calendars, err := store.List(ctx, collection.Calendar)
	if err != nil {
		return err
	}
	for _, c := range calendars {
		e, err := c.LookupUID(ctx, info.UID)
		if errors.Is(err, collection.ErrNoObject) || c.Key == r.request.Key {
			continue
		} else if err != nil {
			return err
		}
		o, err := c.Read(ctx, e)
		if err != nil {
			return covey.Errorf(covey.Unavailable, "read another copy of the meeting: %v", err)
		}
		role, err := s.Role(ctx, r.request.Owner, o)
		if err != nil {
			return err
		}
		if role.Role != itip.None {
			return &DuplicateError{c.Key, e.Name}
		}
	}
	return nil
}

// commit fails with collection.ErrCondition if the object is no longer the one that was read.
func (r *revision) commit(ctx context.Context, store *collection.Store) (_ Result, err error) {
	if r.New != nil {
		if r.New, err = itip.Prepare(r.Change); err != nil {
			return Result{}, err
		}
	}
	c := r.request
	put := collection.Put{Key: c.Key, Name: c.Name, If: collection.IfAbsent, IgnoreQuota: r.ignoreQuota, Now: r.Now}
	if r.stored.Entry != nil {
		put.If = collection.IfETag(r.stored.ETag())
	}
	if put.Announce, err = r.note(); err != nil {
		return Result{}, err
	}
	if r.New == nil {
		return Result{}, store.DeleteAndAnnounce(ctx, c.Key, c.Name, put.If, put.Announce)
	}
	put.Data = r.New.Encode()
	r.private.people = r.people.encode(r.New)
	fresh := r.MinSequence == 0 && (r.Old == nil || r.roleIn(r.New) == itip.Organizer)
	r.private.current = fresh || !r.quiet
	r.rememberBooker()
	put.Seal = r.private.seal(r.level)
	if r.roleIn(r.New) != itip.None {
		put.ScheduleTag = scheduleTag(put.Data)
	}
	written, err := store.Put(ctx, put)
	return Result{written, put.ScheduleTag, !bytes.Equal(put.Data, c.Data)}, err
}

// scheduleTag returns the tag for a version that changes more than the answers of others.
func scheduleTag(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:8])
}

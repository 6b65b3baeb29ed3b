// Package calendars gives a user the calendars that they own or that are shared with them, and the names
// and busy times of their colleagues. Webmail and CalDAV both use it, so rights and the hiding of private
// events are decided in one place.
package calendars

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// reachTimeout limits how long another account's outage delays a request, for each shard.
const reachTimeout = 3 * time.Second

// Errors, in addition to those of packages collection and meeting.
var (
	ErrReadOnly     = covey.Errorf(covey.Denied, "%w", covey.Bound("this calendar is shared with you for reading only"))
	ErrPrivate      = covey.Errorf(covey.Denied, "%w", covey.Bound("only the owner of a calendar can create or change private events"))
	ErrMeetingCopy  = covey.Errorf(covey.Denied, "%w", covey.Bound("a meeting cannot be copied, or moved to another person's calendar"))
	ErrNotColleague = covey.Errorf(covey.Denied, "the address is not that of a colleague")
)

// Config configures a Service.
type Config struct {
	Directory   *directory.Service
	Mailboxes   *mailbox.Service
	Collections *collection.Service
	Meetings    *meeting.Service
	Logger      *slog.Logger // optional

	// Remote reaches the shards for which Leads is false. Both are nil on a single node.
	Remote *transfer.Client
	Leads  func(covey.ShardID) bool

	// Backend, if set, replaces Mailboxes as the local storage of calendars.
	Backend func(directory.Account) collection.Backend
}

// A Service opens calendars. It is safe for concurrent use.
type Service struct {
	cfg    Config
	rights directory.Calendars
	books  bookCache
	hidden hiddenCache
	limits *limitLog

	expanding sync.Mutex // lets Busy hold ical.TimelineMemory only once per node; never held during I/O
}

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, rights: directory.CalendarsOf(cfg.Directory), limits: newLimitLog(cfg.Logger)}
}

func (s *Service) localStore(a directory.Account) *collection.Store {
	if s.cfg.Backend != nil {
		return s.cfg.Collections.Open(s.cfg.Backend(a))
	}
	return s.cfg.Collections.Open(mailbox.Objects{Account: s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)})
}

func (s *Service) storeOf(a directory.Account) *collection.Store {
	if s.cfg.Remote == nil || s.cfg.Leads(a.Shard) {
		return s.localStore(a)
	}
	objects := transfer.Objects{Client: s.cfg.Remote, Account: transfer.Account{ID: a.ID, Shard: a.Shard}, Quota: a.Quota}
	if s.cfg.Directory.Settings().KeepDeleted > 0 {
		objects.Retain = storage.Retention{Time: time.Now(), Limit: directory.DeletedMail{Directory: s.cfg.Directory}.Limit(a.ID, a.Quota)}
	}
	return s.cfg.Collections.Open(objects)
}

// A User is one user's view of the calendars. It belongs to one request, and is not safe for concurrent use.
type User struct {
	s       *Service
	account directory.Account
	store   *collection.Store
	down    sync.Map // the error for each covey.ShardID that has timed out

	ownerNames map[covey.AccountID]string // see namesOfOwners; nil until it is needed
}

// Meetings returns the service through which calendars are changed.
func (s *Service) Meetings() *meeting.Service { return s.cfg.Meetings }

// For returns the view of a user whose shard has a replica on this node. It does no I/O.
func (s *Service) For(user directory.Account) *User {
	return &User{s: s, account: user, store: s.localStore(user)}
}

// List returns the user's own calendars, the default first, and then the Shared ones.
func (u *User) List(ctx context.Context) ([]*Calendar, error) {
	own, err := u.store.List(ctx, collection.Calendar)
	if err != nil {
		return nil, err
	}
	list := make([]*Calendar, len(own))
	for i, c := range own {
		if list[i], err = u.own(ctx, c); err != nil {
			return nil, err
		}
	}
	shared, err := u.Shared(ctx)
	return append(list, shared...), err
}

// Open returns the calendar with an ID, or collection.ErrNoCollection if the user has no access to one
// or has not picked it.
func (u *User) Open(ctx context.Context, id string) (*Calendar, error) {
	if owner, name, ok := collection.ParseSharedName(id); ok {
		c, err := u.openShared(ctx, owner, name)
		if c != nil && !c.Shown() { // some clients keep a calendar for as long as its URL works
			return nil, collection.ErrNoCollection
		}
		return c, err
	}
	c, err := u.store.Collection(ctx, calendarKey(id))
	if err != nil {
		return nil, err
	}
	return u.own(ctx, c)
}

func calendarKey(name string) collection.Key {
	return collection.Key{Kind: collection.Calendar, Name: name}
}

func (u *User) own(ctx context.Context, c *collection.Collection) (*Calendar, error) {
	p, err := c.Properties(ctx)
	return &Calendar{ID: c.Name, Owner: u.account, Key: c.Key, Properties: p, Writable: true, user: u, store: u.store, listed: c}, err
}

// reach lists the calendars of any account. Its errors are temporary. It may be called concurrently.
func (u *User) reach(ctx context.Context, owner directory.Account) ([]*collection.Collection, error) {
	if err, down := u.down.Load(owner.Shard); down {
		return nil, err.(error)
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	list, err := u.s.storeOf(owner).List(ctx, collection.Calendar)
	if err == nil {
		return list, nil
	}
	err = covey.Errorf(covey.Unavailable, "read calendars in shard %d: %v", owner.Shard, err)
	if ctx.Err() != nil {
		u.down.Store(owner.Shard, err)
	}
	return nil, err
}

// Drop deletes one of the user's own calendars and its shares. Its meetings are first canceled or declined
// (RFC 6638 section 3.2.3.2) with the options of each. The token is that of collection.Store.Drop.
func (u *User) Drop(ctx context.Context, c *collection.Collection, token string, each meeting.Change) error {
	if c.Name == collection.DefaultName {
		return collection.ErrDefault
	}
	entries, err := c.Entries(ctx)
	if err != nil {
		return err
	}
	each.Owner, each.Actor = u.account, u.account
	each.Key = c.Key
	for _, e := range entries {
		if e.ScheduleTag() == "" || !e.MayOverlap(time.Now(), time.Time{}) {
			continue
		}
		each.Name = e.Name
		token = "" // the deletion changes it
		if _, err := u.s.cfg.Meetings.Apply(ctx, u.store, each); err != nil && !errors.Is(err, collection.ErrNoObject) {
			return err
		}
	}
	if err := u.s.rights.Forget(ctx, u.account.ID, c.Name); err != nil {
		return err
	}
	return u.store.Drop(ctx, c.Key, token)
}

// Unannounced is meeting.Service.Unannounced for the user's own calendars.
func (u *User) Unannounced(ctx context.Context) (meeting.Recovery, error) {
	return u.s.cfg.Meetings.Unannounced(ctx, u.store, u.account)
}

// AnnounceRecovered is meeting.Service.AnnounceRecovered for the user's own calendars.
func (u *User) AnnounceRecovered(ctx context.Context) (meeting.Recovery, error) {
	return u.s.cfg.Meetings.AnnounceRecovered(ctx, u.store, u.account)
}

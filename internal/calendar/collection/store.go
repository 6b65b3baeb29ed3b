// Package collection stores an account's calendars and address books. Each is a hidden mailbox, and each
// event, task or contact (an "object") is a message in it, so they are replicated, backed up, moved and
// erased like mail. DESIGN.md has the layout.
//
// Only ErrNoCollection and ErrNoObject mean that something does not exist. A front end must treat an
// error that it does not know as temporary, because clients delete their copies after a 404.
package collection

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/keylimit"
	"github.com/covey-mail/covey/storage"
)

// Limits.
const (
	MaxObjectSize     = 4 << 20
	MaxObjects        = 50_000 // per collection
	MaxCollections    = 100    // per account and kind
	MaxPropertiesSize = 64 << 10
	MaxCollectionName = 200 // bytes
	MaxObjectName     = 255 // bytes
)

// Errors. Invalid content gives those of ical.Describe and vcard.Describe.
var (
	ErrNoCollection = covey.Errorf(covey.NotFound, "%w", covey.Bound("no such calendar or address book"))
	ErrNoObject     = covey.Errorf(covey.NotFound, "%w", covey.Bound("no such event or contact"))
	ErrExists       = covey.Errorf(covey.Exists, "%w", covey.Bound("the calendar or address book already exists"))
	ErrCondition    = covey.Errorf(covey.Conflict, "%w", covey.Bound("it was changed on another device"))
	ErrName         = covey.Errorf(covey.Invalid, "%w", covey.Bound("the name is too long or has an invalid character"))
	ErrComponent    = covey.Errorf(covey.Invalid, "%w", covey.Bound("the calendar does not accept this kind of entry"))
	ErrNoUID        = covey.Errorf(covey.Invalid, "%w", covey.Bound("the vCard has no UID"))
	ErrDefault      = covey.Errorf(covey.Denied, "%w", covey.Bound("the default calendar and address book cannot be deleted"))
	ErrTooBig       = covey.Errorf(covey.TooBig, "%w", covey.Boundf("an event or contact can have at most %d MiB", MaxObjectSize>>20))
	ErrFull         = covey.Errorf(covey.Limit, "%w", covey.Boundf("a calendar or address book can have at most %d entries", MaxObjects))
	ErrTooMany      = covey.Errorf(covey.Limit, "%w", covey.Boundf("an account can have at most %d calendars and as many address books", MaxCollections))
	ErrProperties   = covey.Errorf(covey.Limit, "%w", covey.Bound("the properties of the calendar or address book are too large"))
	ErrToken        = covey.Errorf(covey.Invalid, "invalid or expired sync token")

	errBusy = covey.Errorf(covey.Unavailable, "too many concurrent changes")
)

// A Kind is the type of a collection. The values are stored.
type Kind byte

// The kinds.
const (
	Calendar    Kind = 'c'
	AddressBook Kind = 'a'
)

// DefaultName is the name of the calendar and the address book that every account has. They are listed
// from the start, and stored on first use.
const DefaultName = "default"

// A Key identifies a collection within an account.
type Key struct {
	Kind Kind
	Name string // a path segment of its URL, unescaped
}

func (k Key) mailboxName() string { return storage.CollectionMark + string(rune(k.Kind)) + k.Name }

func validName(name string, limit int) bool {
	if name == "" || name == "." || name == ".." || len(name) > limit {
		return false
	}
	return utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// A Backend reaches the hidden mailboxes of one account. mailbox.Objects documents the methods, and
// transfer.Objects implements them too.
type Backend interface {
	Owner() (covey.AccountID, covey.ShardID)
	Collections(context.Context) ([]storage.Mailbox, error)
	FirstUnseen(context.Context, covey.MailboxID) (covey.UID, error)
	Messages(context.Context, covey.MailboxID, storage.UIDRange, func(*storage.Message) error) error
	Body(context.Context, covey.BodyID) ([]byte, error)
	Retained(ctx context.Context, after uint64, limit int) ([]storage.Retained, error)
	AccountQuota() int64
	Write(ctx context.Context, cmd storage.WriteObjects, body io.Reader) error
}

// A Service holds what the stores of one cluster share on a node. It is safe for concurrent use.
type Service struct {
	level   func() uint32
	cache   *cache
	writers *keylimit.Limiter[covey.AccountID] // concurrent writes would only conflict
}

// NewService returns a Service that caches indexes up to the given size. The function returns the
// cluster level.
func NewService(cacheBytes int64, level func() uint32) *Service {
	const waitTimeout = 20 * time.Second
	return &Service{level, newCache(cacheBytes), keylimit.New[covey.AccountID](1, waitTimeout)}
}

// Open returns the store of an account. It does no I/O.
func (s *Service) Open(b Backend) *Store { return &Store{s, b} }

// Open returns a store with a cache of its own, for one job. The backend must reject writes during an
// upgrade, as transfer.Objects does.
func Open(b Backend) *Store {
	const cacheBytes = 32 << 20
	return NewService(cacheBytes, feature.Collections.Level).Open(b)
}

// A Store holds the collections of one account. It is safe for concurrent use. After covey.Unknown, a
// change may have been applied.
type Store struct {
	service *Service
	backend Backend
}

// List returns the collections of a kind, the default first and the others by name.
func (s *Store) List(ctx context.Context, kind Kind) ([]*Collection, error) {
	boxes, err := s.backend.Collections(ctx)
	if err != nil {
		return nil, err
	}
	list := []*Collection{{Key: Key{kind, DefaultName}, store: s}}
	for _, box := range boxes {
		name, ok := strings.CutPrefix(box.Name, Key{Kind: kind}.mailboxName())
		if ok && name == DefaultName {
			list[0].box = box
		} else if ok {
			list = append(list, &Collection{Key: Key{kind, name}, store: s, box: box})
		}
	}
	return list, nil
}

// Stored returns the calendars and address books to which anything was ever written.
func (s *Store) Stored(ctx context.Context) (all []*Collection, _ error) {
	for _, kind := range []Kind{Calendar, AddressBook} {
		list, err := s.List(ctx, kind)
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return slices.DeleteFunc(all, func(c *Collection) bool { return !c.Stored() }), nil
}

// Collection returns a collection, or ErrNoCollection.
func (s *Store) Collection(ctx context.Context, key Key) (*Collection, error) {
	list, err := s.List(ctx, key.Kind)
	if err != nil {
		return nil, err
	}
	return find(list, key)
}

func find(list []*Collection, key Key) (*Collection, error) {
	if i := slices.IndexFunc(list, func(c *Collection) bool { return c.Key == key }); i >= 0 {
		return list[i], nil
	}
	return nil, ErrNoCollection
}

// Get returns the current version of an object.
func (s *Store) Get(ctx context.Context, key Key, name string) (Object, error) {
	c, err := s.Collection(ctx, key)
	if err != nil {
		return Object{}, err
	}
	e, err := c.Lookup(ctx, name)
	if err != nil {
		return Object{}, err
	}
	return c.Read(ctx, e)
}

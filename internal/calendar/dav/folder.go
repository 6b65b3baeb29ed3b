package dav

import (
	"context"
	"errors"

	usercal "github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
)

// A role says what a collection in a home is, or is a set of roles. Objects have that of their collection.
type role uint8

const (
	ordinary role = 1 << iota // also everything above the collections
	shared                    // another account's calendar
	inbox
	outbox
	colleagues
)

func (l location) role() role {
	switch {
	case l.tree == addressBooks && l.collection == collection.ColleaguesName:
		return colleagues
	case l.tree != calendars:
		return ordinary
	case l.collection == collection.InboxName:
		return inbox
	case l.collection == collection.OutboxName:
		return outbox
	}
	if _, _, ok := collection.ParseSharedName(l.collection); ok {
		return shared
	}
	return ordinary
}

func (l location) plays(roles role) bool { return l.role()&roles != 0 }

// contents reads the objects of a collection in any role. collection.Collection documents the methods.
type contents interface {
	Len() int
	Token() string
	Entries(context.Context) ([]*collection.Entry, error)
	Lookup(ctx context.Context, name string) (*collection.Entry, error)
	Read(context.Context, *collection.Entry) (collection.Object, error)
	Changes(ctx context.Context, since string, limit int) (collection.Changes, error)
}

// A folder is a collection with what the request has read about it.
type folder struct {
	contents
	stored     *collection.Collection // if this is nil, properties is set
	shared     *usercal.Calendar      // in that role
	properties *collection.Properties
	zone       *ical.TimeZone
}

func storedFolder(c *collection.Collection) *folder { return &folder{contents: c, stored: c} }

func sharedFolder(c *usercal.Calendar) *folder {
	p := c.Properties
	p.Title = c.Label()
	return &folder{contents: c, shared: c, properties: &p}
}

// openFolder returns the collection at or above a location in one of the user's homes.
func (q *request) openFolder(l location) (*folder, error) {
	switch l.role() {
	case shared:
		c, err := q.view.Open(q.Context(), l.collection)
		if err != nil {
			return nil, err
		}
		return sharedFolder(c), nil
	case colleagues:
		book, err := q.view.Colleagues()
		return &folder{contents: book, properties: &collection.Properties{Title: q.user.Address.Domain}}, err
	case outbox:
		return storedFolder(new(collection.Collection)), nil
	}
	c, err := q.user.store.Collection(q.Context(), l.key())
	return storedFolder(c), err
}

// homeMembers lists a home, the user's own collections first. It fails while the owner of a shared
// calendar cannot be reached, because clients would delete one that is not listed.
func (q *request) homeMembers(home *resource) (list []*resource, _ error) {
	add := func(name string, f *folder) {
		list = append(list, &resource{location: home.child(name), owner: home.owner, folder: f})
	}
	own, err := home.owner.store.List(q.Context(), home.tree.kind)
	if err != nil {
		return nil, err
	}
	for _, c := range own {
		add(c.Name, storedFolder(c))
	}
	builtIn := []string{collection.ColleaguesName}
	if home.tree == calendars {
		builtIn = []string{collection.InboxName, collection.OutboxName}
		others, err := q.view.Shared(q.Context())
		if err != nil {
			return nil, err
		}
		for _, c := range others {
			if c.Err != nil {
				return nil, c.Err
			}
			add(c.ID, sharedFolder(c))
		}
	}
	for _, name := range builtIn {
		f, err := q.openFolder(home.child(name))
		if err == nil {
			add(name, f)
		} else if !errors.Is(err, collection.ErrNoCollection) {
			return nil, err
		}
	}
	return list, nil
}

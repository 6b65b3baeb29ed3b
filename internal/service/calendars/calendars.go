// Package calendars gives a user the calendars that they own or that are shared with them, and the busy
// times of their colleagues. Webmail and CalDAV both use it, so rights and the hiding of private events
// are decided in one place.
package calendars

import (
	"context"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/service/collection"
	"github.com/covey-mail/covey/mailbox"
)

// Config configures a Service.
type Config struct {
	Directory   *directory.Service
	Mailboxes   *mailbox.Service
	Collections *collection.Service
}

// A Service opens calendars. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg} }

// A User is one user's view of the calendars. It belongs to one request.
type User struct {
	cfg     *Config
	account directory.Account
	store   *collection.Store
}

// For returns the view of a user whose shard has a replica on this node. It does no I/O.
func (s *Service) For(user directory.Account) *User {
	mail := s.cfg.Mailboxes.Account(user.ID, user.Shard, user.Quota)
	return &User{&s.cfg, user, s.cfg.Collections.Open(mailbox.Objects{Account: mail})}
}

// List returns the user's calendars, the default first.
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
	return list, nil
}

// Open returns the calendar with an ID, or collection.ErrNoCollection.
func (u *User) Open(ctx context.Context, id string) (*Calendar, error) {
	c, err := u.store.Collection(ctx, collection.Key{Kind: collection.Calendar, Name: id})
	if err != nil {
		return nil, err
	}
	return u.own(ctx, c)
}

func (u *User) own(ctx context.Context, c *collection.Collection) (*Calendar, error) {
	p, err := c.Properties(ctx)
	return &Calendar{ID: c.Name, Owner: u.account, Key: c.Key, Properties: p, Writable: true, store: u.store, listed: c}, err
}

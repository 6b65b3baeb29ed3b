package queues

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// This file finds whose queued mail a name refers to. Held mail outlives the account that wrote it.

// An Author is one user of an account, which may have been removed.
type Author struct {
	ID      covey.AccountID
	Current directory.Account    // zero for a former user
	Former  directory.FormerHold // set for a former user who has left held mail
	Since   time.Time            // when the account was handed over to this user, if the previous one has held mail
}

// Limit restricts a request to the author's mail.
func (a Author) Limit(r *admin.OutgoingRequest) {
	r.Author = a.ID
	if a.Since.After(r.Since) {
		r.Since = a.Since
	}
	if end := a.Former.HandedOver; !end.IsZero() && (r.Until.IsZero() || end.Before(r.Until)) {
		r.Until = end
	}
}

// Author returns the user that an address or id:N refers to. An address refers to its current user, if it
// has one. The ID of an account that was handed over refers to the former user while that one has held mail.
func (s *Service) Author(ctx context.Context, name string) (Author, error) {
	current, retained, err := s.cfg.Undelete.Lookup(ctx, name)
	if err != nil && !errors.Is(err, covey.NotFound) {
		return Author{}, err
	}
	holds := s.cfg.Directory.FormerHolds()
	if current.ID != 0 {
		i := slices.IndexFunc(holds, func(h directory.FormerHold) bool { return h.Account == current.ID })
		switch {
		case i < 0:
			return Author{ID: current.ID, Current: current}, nil
		case name == naming.AccountID(current.ID) && !holds[i].HandedOver.IsZero():
			return Author{ID: current.ID, Former: holds[i]}, nil
		}
		return Author{ID: current.ID, Current: current, Since: holds[i].HandedOver}, nil
	}
	found := make(map[covey.AccountID]directory.FormerHold)
	for _, r := range retained {
		found[r.ID] = directory.FormerHold{}
	}
	for _, h := range holds {
		if _, ok := found[h.Account]; ok || name == h.Address || name == naming.AccountID(h.Account) {
			found[h.Account] = h
		}
	}
	if len(found) > 1 {
		return Author{}, covey.Errorf(covey.Invalid, "several removed accounts had the address %s: specify one as id:N", name)
	}
	for id, h := range found {
		return Author{ID: id, Former: h}, nil
	}
	return Author{}, err
}

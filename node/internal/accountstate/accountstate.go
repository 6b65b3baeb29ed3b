// Package accountstate explains what the state of an account means for an admin operation: what depends
// on the account, when a change will take effect, and what to do about a rejection. It changes nothing.
// Its notices name no routes, so that they can be shown to a domain admin.
package accountstate

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory     *directory.Service
	SendsHostMail func(directory.Account) bool
}

// A Service explains the states of accounts. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg} }

// A Use is a job for which the cluster depends on an account. It completes "the account is".
type Use string

// The uses.
const (
	Archive  Use = "the archive of a journal route"
	Device   Use = "the sender of a device route"
	HostMail Use = "the sender of host mail"
)

// Uses returns what depends on a current or removed account.
func (s *Service) Uses(a directory.Account) (uses []Use) {
	// An account that is deleted from SQL or LDAP loses its route, but still has the reports.
	bound := func(r routing.Route) bool {
		lost := r.Account == routing.LostAccount && r.Archive == a.Address
		return r.Account == a.ID || lost
	}
	routes := s.cfg.Directory.Routes()
	if slices.ContainsFunc(routes.Of(routing.Journal), bound) {
		uses = append(uses, Archive)
	}
	if slices.ContainsFunc(routes.Of(routing.Device), bound) {
		uses = append(uses, Device)
	}
	if s.cfg.SendsHostMail(a) {
		uses = append(uses, HostMail)
	}
	return uses
}

// IsArchive reports whether a current or removed account is the archive of a journal route.
func (s *Service) IsArchive(ctx context.Context, id covey.AccountID) (bool, error) {
	if id == 0 || !s.cfg.Directory.Routes().Has(routing.Journal) {
		return false, nil
	}
	a, err := s.cfg.Directory.ByID(ctx, id)
	if errors.Is(err, covey.NotFound) {
		var removed directory.Retained
		removed, err = s.cfg.Directory.RetainedByID(id)
		a = removed.Account
	}
	if err != nil {
		return false, err
	}
	return slices.Contains(s.Uses(a), Archive), nil
}

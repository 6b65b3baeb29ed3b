package directory

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/routing"
)

// Routes returns the route table in the local replica. It takes no lock, so it can be called for each message.
func (s *Service) Routes() *routing.Table { return s.state.routes.Load() }

// A RouteEditor changes the route table and Account.OnOldServer. It is safe for concurrent use.
type RouteEditor struct{ s *Service }

// RouteEditor returns the editor of the route table.
func (s *Service) RouteEditor() RouteEditor { return RouteEditor{s} }

// Set normalizes a route and stores it; see SetRoute. Its password must already be encrypted.
func (e RouteEditor) Set(ctx context.Context, c SetRoute) error {
	r, err := routing.Normalize(c.Route)
	if err != nil {
		return err
	}
	if r.Hop.User != "" && r.Hop.Password == "" {
		return covey.Errorf(covey.Invalid, "the login of route %s needs a password", r.Name())
	}
	if r.Kind == routing.Journal && r.Account == 0 && !dryrun.Is(ctx) {
		e.s.prefetch(ctx, r.Archive)
	}
	c.Route = r
	err = e.s.submit(ctx, c)
	if errors.Is(err, dryrun.ErrValid) && c.Replace && e.has(r) {
		return dryrun.ErrUnchanged
	}
	return err
}

// has reports whether the table already contains exactly this route.
func (e RouteEditor) has(r routing.Route) bool {
	old, _ := e.s.Routes().Get(r.Kind, r.Match)
	r.AccountCreated = old.AccountCreated
	return equalRoutes(r, old)
}

// Remove removes a route, whose Match may be in any spelling. It returns NotFound if there is none.
func (e RouteEditor) Remove(ctx context.Context, c RemoveRoute) (err error) {
	if c.Match, err = routing.NormalizeMatch(c.Kind, c.Match); err != nil {
		return err
	}
	return e.s.submit(ctx, c)
}

// Reseal replaces each encrypted password with the result of calling reseal on it. A password that is
// changed concurrently keeps its new value.
func (e RouteEditor) Reseal(ctx context.Context, reseal func(sealed string) string) error {
	var list []resealedPassword
	for _, r := range e.s.Routes().All() {
		if r.Hop.Password == "" {
			continue
		}
		if sealed := reseal(r.Hop.Password); sealed != r.Hop.Password {
			list = append(list, resealedPassword{Was: r.Hop.Password, Sealed: sealed})
		}
	}
	for batch := range slices.Chunk(list, maxResealedPasswords) {
		if err := e.s.proposeDumped(ctx, resealRoutes{batch}); err != nil { // checks the lengths
			return err
		}
	}
	return nil
}

package routes

import (
	"context"
	"errors"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
)

// watchArchive returns a function that adds notices if a journal's archive has changed in the meantime.
func (s *Service) watchArchive(ctx context.Context, kind routing.Kind, match string) func() {
	if kind != routing.Journal {
		return func() {}
	}
	before, _ := s.cfg.Directory.Routes().ForDomain(kind, match)
	return func() {
		after, _ := s.cfg.Directory.Routes().ForDomain(kind, match)
		s.cfg.States.NoteArchiveChange(ctx, before.Account, after.Account)
	}
}

// reportOutcome says what happens to a report of a journal route.
func reportOutcome(dir *directory.Service, r routing.Route) string {
	const delivered = "gets a journal report"
	if r.Account == 0 {
		return delivered
	}
	removed, _ := dir.Removed(r.Account) // it is only advice
	switch {
	case removed || r.Account == routing.LostAccount:
		return "has been removed, so its journal report stays queued"
	case errors.Is(dir.CheckMigrating(r.Account), directory.ErrMigrating):
		return "is being migrated, so its journal report stays queued until it has moved from the old server"
	}
	return delivered
}

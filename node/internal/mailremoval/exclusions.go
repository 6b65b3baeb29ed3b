package mailremoval

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// checkExclusions looks for the folders that a query excludes in one page of accounts. A misspelled
// -in:Archiv would exclude nothing, so no match is returned until each has been seen in some account.
//
// It returns the cursor from which to look further, or "" if the search can begin. That takes one page
// unless the folder is rare.
func (s *Service) checkExclusions(ctx context.Context, sc *scope, query string, at cursor) (next string, err error) {
	accounts, more, err := sc.next(ctx, at)
	if err != nil {
		return "", err
	}
	// A leader of an earlier release ignores FindFolders and searches, which changes nothing.
	replies := s.dispatch(ctx, task{Step: searchStep, Query: query, FindFolders: true}, accounts)
	for _, a := range accounts {
		r := replies.of(a)
		if r.notStarted {
			more = true
			break
		}
		at.ID = a.ID
		at.Incomplete = at.Incomplete || r.Failed
		if a.skipped || r.Failed {
			continue
		}
		at.Missing = slices.DeleteFunc(at.Missing, func(name string) bool { return !slices.Contains(r.LacksFolders, name) })
	}
	switch {
	case len(at.Missing) == 0:
		return "", nil
	case more:
		return at.String(), nil
	}
	names := `"` + strings.Join(at.Missing, `" or "`) + `"`
	if at.Incomplete {
		return "", covey.Errorf(covey.Unavailable, "some accounts are unavailable, and none of the others has a folder %s to exclude; check the name, or repeat the command", names)
	}
	return "", covey.Errorf(covey.Invalid, "none of the selected accounts has a folder %s, which -in: is meant to spare; check the name", names)
}

// findFolders reports which of the excluded folders an account lacks.
func (w *worker) findFolders(a target) (r result, err error) {
	boxes, err := w.reader.Mailboxes(a.ID)
	if err != nil {
		return r, err
	}
	excluded := w.query.Excluded
	excluded.SetFolders(boxes)
	r.LacksFolders = slices.DeleteFunc(slices.Clone(excluded.Names), excluded.Exists)
	return r, nil
}

// emptyPage returns a page of a search that has not begun to match.
func emptyPage(next string) admin.MailMatches {
	return admin.MailMatches{Matches: []admin.MailMatch{}, Next: next}
}

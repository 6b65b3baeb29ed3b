package webmail

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/service/mailquery"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// A query is a parsed search.
type query struct {
	lang       *i18n.Language // of folder labels
	match      *search.Query
	folders    []mailquery.FolderTerm
	highlights highlights
	inside     string   // see mailquery.Query.InsideWords
	unknown    []string // see mailquery.Query.UnknownOperators
	grouped    bool     // one result per conversation
}

// missingFolder returns the first folder name in the query that does not exist, or "" if all exist.
func (q *query) missingFolder(all []mailbox.Folder) string {
	for _, t := range q.folders {
		if t.Name != "" && !slices.ContainsFunc(all, func(f mailbox.Folder) bool { return f.Exists && hasName(q.lang, &f.Mailbox, t.Name) }) {
			return t.Name
		}
	}
	return ""
}

// asksFor reports whether the query explicitly includes a folder, by name or with in:anywhere.
func (q *query) asksFor(box *storage.Mailbox) bool {
	return slices.ContainsFunc(q.folders, func(t mailquery.FolderTerm) bool { return !t.Negated && (t.Name == "" || hasName(q.lang, box, t.Name)) })
}

// hasName reports whether name is the folder's name or display label, ignoring case. The English label
// works in every language, like the operators.
func hasName(lang *i18n.Language, box *storage.Mailbox, name string) bool {
	return strings.EqualFold(box.Name, name) || strings.EqualFold(labelOf(nil, box.Name), name) || strings.EqualFold(labelOf(lang, box.Name), name)
}

// parseQuery parses the text of the search box, and returns nil if it is empty. Dates use
// now.Location(), and isOwn reports which addresses match "me". Syntax errors are returned as userError.
func parseQuery(lang *i18n.Language, s string, now time.Time, isOwn func(covey.Address) bool) (*query, error) {
	q := &query{lang: lang}
	parsed, err := mailquery.Parse(s, mailquery.Options{
		Lang:      lang,
		Now:       now,
		IsOwn:     isOwn,
		HasName:   func(box *storage.Mailbox, name string) bool { return hasName(lang, box, name) },
		Highlight: q.highlights.add,
	})
	if syntax, ok := errors.AsType[mailquery.SyntaxError](err); ok {
		status := http.StatusBadRequest
		if len(s) > mailquery.MaxLength {
			status = http.StatusRequestEntityTooLarge
		}
		return nil, userError{Status: status, Text: string(syntax)}
	}
	if parsed.Match == nil {
		return nil, err
	}
	q.match = parsed.Match
	q.folders = parsed.Folders
	q.inside = parsed.InsideWords
	q.unknown = parsed.UnknownOperators
	return q, nil
}

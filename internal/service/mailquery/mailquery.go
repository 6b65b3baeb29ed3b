// Package mailquery parses searches for mail in Gmail's syntax, for webmail and for admins. Package search
// evaluates them.
//
// All terms must match, unless they are joined by OR or enclosed in braces. Parentheses group terms,
// quotes form a phrase, and a leading hyphen negates a term. See parser.operator for name:value terms.
// Text matches what a reader sees, from the start of a word; *text also matches inside one.
// A query has at most MaxLength bytes and MaxTerms terms.
//
// Parse is lenient: it ignores empty terms, closes what is left open, and searches for anything else as
// text. ParseStrict rejects all of that, because its queries select mail for removal, and it
// selects less than Parse where the meaning of a term is in doubt (see parser.spare).
package mailquery

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// The limits of a query.
const (
	MaxLength = 500 // bytes
	MaxTerms  = 20
)

// Options describe the user who searches. All fields except Lang are required.
type Options struct {
	Lang *i18n.Language // of error messages; English if nil
	Now  time.Time      // dates are in its location

	IsOwn   func(covey.Address) bool                     // reports whether an address matches "me"
	HasName func(box *storage.Mailbox, name string) bool // reports whether a folder matches in:name

	// Highlight is called for each text that a match may contain, with the name of its operator, if any.
	Highlight func(operator string, text *message.Needle)
}

// A Query is a parsed search.
type Query struct {
	Match   *search.Query // nil if the query is empty or invalid
	Folders []FolderTerm

	// InsideWords is the same query with its words matching inside other words too. It is empty if that would
	// make no difference.
	InsideWords string

	UnknownOperators []string         // words before a colon that are searched for as text
	MonthTerms       []MonthTerm      // ages in m, which an admin may have meant as minutes
	Excluded         *ExcludedFolders // set only by ParseStrict
}

// A MonthTerm is a term such as newer_than:30m.
type MonthTerm struct {
	Text   string
	Cutoff time.Time
}

// A SyntaxError says what is wrong with a query, in the user's language.
type SyntaxError string

// Error returns the text.
func (e SyntaxError) Error() string { return string(e) }

// Parse parses a user's search.
func Parse(s string, o Options) (Query, error) {
	p := parser{Options: o, input: s}
	return p.parse()
}

// ParseStrict parses an admin's search, with dates in now.Location(). A full address in from:, to:, cc: or
// bcc: matches only that address. All errors are covey.Invalid.
func ParseStrict(s string, now time.Time) (Query, error) {
	p := parser{Options: Options{Now: now, HasName: hasNameOrUse}, input: s, strict: true}
	p.result.Excluded = new(ExcludedFolders)
	q, err := p.parse()
	if err != nil {
		return Query{}, covey.Errorf(covey.Invalid, "invalid query: %w", err)
	}
	return q, nil
}

package mailquery

import (
	"slices"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/search"
)

// spare returns the query for a term. For a removal it also takes the term's broad meaning, and chooses
// whichever selects less: a term must match in both meanings, and a negated term excludes what matches in
// either. So -rent spares "current", and -has:attachment spares signed mail. Scripts that remove mail rely on
// the broad meanings, which earlier releases had, and must never remove more after an upgrade.
func (p *parser) spare(meaning, broad *search.Query) *search.Query {
	switch {
	case !p.strict:
		return meaning
	case p.isNegated():
		return search.Or(meaning, broad)
	}
	return search.And(meaning, broad)
}

// substringQuery returns the broad meaning of a text term: the text occurs anywhere, as in IMAP's SEARCH.
func substringQuery(name string, text *message.Needle) *search.Query {
	switch name {
	case "":
		return search.Text(text)
	case "body":
		return search.Body(text)
	case "filename":
		return hasFilePart(func(p *message.Part) bool { return text.In(p.FileName()) })
	}
	return search.Header(name, text)
}

// hasFilePart returns the query for messages with a part that is declared as an attachment or may be
// one, and satisfies the predicate.
func hasFilePart(test func(*message.Part) bool) *search.Query {
	return search.Summary(func(s *message.Summary) bool { return slices.ContainsFunc(s.Root.Attachments(), test) })
}

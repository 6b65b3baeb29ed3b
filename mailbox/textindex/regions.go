package textindex

import "github.com/covey-mail/covey/internal/message"

// A Scope selects the parts of a message to search.
type Scope uint8

const (
	All    Scope = iota // the top-level header and the body
	Header              // the top-level header
	Body                // the body

	// These scopes cover what a reader sees. They can be searched only with Query.Bare.
	Visible     // the subject, names, addresses, file names and displayed text
	VisibleText // the displayed text
)

// A regionSet has one bit for each message.Region. A message is listed under a term only once, with the set
// of the regions in which it has that term, so text that is in two regions needs no more space than in one.
type regionSet uint8

const (
	inHeader       regionSet = 1 << message.InHeader
	inBody         regionSet = 1 << message.InBody
	inVisibleLabel regionSet = 1 << message.InVisibleLabel
	inVisibleText  regionSet = 1 << message.InVisibleText

	visibleRegions = inVisibleLabel | inVisibleText
	allRegions     = inHeader | inBody | visibleRegions
)

func (s Scope) regions() regionSet {
	switch s {
	case Header:
		return inHeader
	case Body:
		return inBody
	case Visible:
		return visibleRegions
	case VisibleText:
		return inVisibleText
	}
	return inHeader | inBody
}

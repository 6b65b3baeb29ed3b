package mailquery

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/visible"
	"github.com/covey-mail/covey/mailbox/search"
)

// maxShortWord is the number of letters up to which a term matches only a whole word. Otherwise "Tim" would
// find "time".
const maxShortWord = 3

// A term is one condition of a query, without its hyphen.
type term struct {
	name   string // the operator in lower case; empty for plain text
	value  string // without quotes and asterisks
	offset int    // of the value in the query

	inside bool // written as *value
	prefix bool // written as value*
}

// isField reports whether name is a searchable header field.
func isField(name string) bool { return name == "subject" || isAddressField(name) }

// takesText reports whether the value of an operator is text to search for.
func takesText(name string) bool {
	return name == "" || name == "body" || name == "filename" || isField(name)
}

// textTerm returns the query for text in a header field, a file name, the body or the whole message.
func (p *parser) textTerm(t term) (*search.Query, error) {
	if q, err := p.addressTerm(t); q != nil || err != nil {
		return q, err
	}
	isOperator := takesText(t.name)
	if !isOperator {
		if err := p.unknownOperator(t); err != nil {
			return nil, err
		}
		t = term{value: t.name + ":" + t.value, prefix: t.prefix}
	}
	anywhere, err := message.NewUnaccentedNeedle(t.value)
	if err != nil {
		return nil, err
	}
	if anywhere.Folded() == "" {
		return nil, p.ifStrict("%q has no text to search for", t.value)
	}
	text := anywhere.Within(t.bounds())
	p.highlight(t.name, text)
	// A part of an address is another address: "joann@example.org" must not stand in for Ann's.
	if isOperator && !p.isNegated() && text.Bounds()&message.WordStart != 0 && !strings.Contains(t.value, "@") {
		p.wordOffsets = append(p.wordOffsets, t.offset)
	}
	return p.spare(textQuery(t.name, text), substringQuery(t.name, anywhere)), nil
}

func textQuery(name string, text *message.Needle) *search.Query {
	switch name {
	case "":
		return search.Visible(text)
	case "body":
		return search.VisibleText(text)
	case "filename":
		return search.Content(func(s *message.Summary, src message.Source) (bool, error) {
			return visible.MatchFileName(s, src, text)
		})
	}
	return search.Header(name, text)
}

// bounds returns where in a word the term may match.
func (t term) bounds() message.Bounds {
	letters := 0
	for _, r := range norm.NFC.String(t.value) {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			letters++
		}
	}
	switch {
	case t.inside:
		return 0
	case t.prefix, letters > maxShortWord, t.name == "filename": // filename:doc finds plan.docx
		return message.WordStart
	}
	return message.WordStart | message.WordEnd
}

func (p *parser) highlight(name string, text *message.Needle) {
	if !p.strict && !p.isNegated() && name != "filename" {
		p.Highlight(name, text)
	}
}

// unknownOperator rejects a term such as subjekt:lunch, or records it. The start of a URL or a time of day is
// not meant as an operator.
func (p *parser) unknownOperator(t term) error {
	if p.strict {
		return SyntaxError(fmt.Sprintf("unknown operator %q; to search for %q as text, put it in quotes", t.name+":", t.name+":"+t.value))
	}
	isWord := strings.ContainsFunc(t.name, unicode.IsLetter)
	if isWord && !strings.HasPrefix(t.value, "//") && !slices.Contains(p.result.UnknownOperators, t.name) {
		p.result.UnknownOperators = append(p.result.UnknownOperators, t.name)
	}
	return nil
}

// insideWords returns the query with an asterisk before each term that matches only at the start of a word.
// It returns "" if there is no such term, or if the result would be too long.
func (p *parser) insideWords() string {
	if len(p.wordOffsets) == 0 || len(p.input)+len(p.wordOffsets) > MaxLength {
		return ""
	}
	query := p.input
	for _, at := range slices.Backward(p.wordOffsets) {
		query = query[:at] + "*" + query[at:]
	}
	return query
}

// hasAttachment returns the query for the messages that have a paperclip in a list.
func hasAttachment() *search.Query {
	mayHave := search.Summary(func(s *message.Summary) bool { return visible.HidesFiles(s.Root) || visible.HasFiles(s.Root) })
	isPlain := search.Summary(func(s *message.Summary) bool { return !visible.HidesFiles(s.Root) })
	return search.And(mayHave, search.Or(isPlain, search.Content(visible.ListsFiles)))
}

package mailquery

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey/mailbox/search"
)

// A parser parses one query. Its methods return a nil query for an empty term.
type parser struct {
	Options
	strict    bool
	input     string
	rest      string // the end of input that is not parsed yet
	terms     int
	negations int // number of enclosing "-" operators
	result    Query

	wordOffsets []int // in input, of the terms that an asterisk would widen
}

func (p *parser) parse() (Query, error) {
	if len(p.input) > MaxLength {
		return Query{}, SyntaxError(p.Lang.N(MaxLength, "Your search is too long. The limit is {n} character.", "Your search is too long. The limit is {n} characters."))
	}
	p.rest = p.input
	match, err := p.group("", "")
	p.result.Match = match
	p.result.InsideWords = p.insideWords()
	return p.result, err
}

// isNegated reports whether a match of the current term counts against a message.
func (p *parser) isNegated() bool { return p.negations%2 == 1 }

// ifStrict returns an error for something that only lenient parsing accepts.
func (p *parser) ifStrict(format string, args ...any) error {
	if !p.strict {
		return nil
	}
	return SyntaxError(fmt.Sprintf(format, args...))
}

// group parses terms up to the closing bracket given in end, or until the input runs out. Text
// terms without an operator search the given header field, if any.
func (p *parser) group(end, field string) (*search.Query, error) {
	var terms []*search.Query
	keyword := "" // OR or AND, if it still needs a term
	for or := false; ; {
		p.rest = strings.TrimLeftFunc(p.rest, unicode.IsSpace)
		if p.rest == "" || end != "" && strings.HasPrefix(p.rest, end) {
			break
		}
		joins := len(terms) > 0 && (keyword == "" || !p.strict)
		if after, ok := cutKeyword(p.rest, "OR"); ok && joins {
			p.rest, keyword = after, "OR"
			or = true
			continue
		}
		if after, ok := cutKeyword(p.rest, "AND"); ok && joins { // terms are joined by AND anyway
			if p.strict && end == "}" {
				return nil, SyntaxError("braces join terms with OR; use parentheses for AND")
			}
			p.rest, keyword = after, "AND"
			continue
		}
		keyword = ""
		switch t, err := p.term(end, field); {
		case err != nil:
			return nil, err
		case t == nil:
		case or:
			terms[len(terms)-1], or = search.Or(terms[len(terms)-1], t), false
		default:
			terms = append(terms, t)
		}
	}
	var closed bool
	p.rest, closed = strings.CutPrefix(p.rest, end)
	switch {
	case p.strict && !closed:
		return nil, SyntaxError("a closing " + end + " is missing")
	case p.strict && keyword != "":
		return nil, danglingKeyword(keyword)
	case len(terms) == 0 && end == "":
		return nil, p.ifStrict("it is empty")
	case len(terms) == 0:
		return nil, p.ifStrict("a pair of brackets is empty")
	case len(terms) == 1:
		return terms[0], nil
	case end == "}":
		return search.Or(terms...), nil
	}
	return search.And(terms...), nil
}

var brackets = map[byte]string{'(': ")", '{': "}"}

// term parses a single term or a group, with an optional leading hyphen.
func (p *parser) term(end, field string) (*search.Query, error) {
	if p.rest[0] != '-' || wordEnd(p.rest[1:], "-"+end) == 0 { // a lone or double hyphen is text
		return p.positiveTerm(end, field)
	}
	p.rest = p.rest[1:]
	p.negations++
	t, err := p.positiveTerm(end, field)
	p.negations--
	if t == nil || err != nil {
		return nil, err
	}
	return search.Not(t), nil
}

// positiveTerm parses a term without a leading hyphen.
func (p *parser) positiveTerm(end, field string) (*search.Query, error) {
	name := ""
	_, _, quoted := cutPhrase(p.rest)
	if i := wordEnd(p.rest, `"({:`+end); !quoted && !hasWildcard(p.rest) && i > 0 && strings.HasPrefix(p.rest[i:], ":") {
		name, p.rest = strings.ToLower(p.rest[:i]), p.rest[i+1:]
	}
	if p.rest != "" && brackets[p.rest[0]] != "" && (name == "" || name == "body" || isField(name)) {
		closing := brackets[p.rest[0]]
		p.rest = p.rest[1:]
		return p.group(closing, cmp.Or(name, field))
	}
	if p.terms++; p.terms > MaxTerms {
		return nil, SyntaxError(p.Lang.T("Your search has too many terms. The limit is {limit}.", strconv.Itoa(MaxTerms)))
	}
	t := term{name: cmp.Or(name, field), offset: len(p.input) - len(p.rest)}
	if err := p.value(&t, end, name); err != nil {
		return nil, err
	}
	return p.operator(t)
}

// value parses the value of a term. The name is that of its own operator, without that of a group around it.
func (p *parser) value(t *term, end, name string) error {
	typed := p.rest
	t.inside = takesText(t.name) && hasWildcard(p.rest)
	if t.inside {
		p.rest = p.rest[1:]
	}
	value, rest, quoted := cutPhrase(p.rest)
	if !quoted {
		i := wordEnd(p.rest, end)
		value, rest = p.rest[:i], p.rest[i:]
	}
	typed = typed[:len(typed)-len(rest)]
	p.rest = rest
	t.value = value
	if p.strict {
		if t.inside && !strings.Contains(value, "@") { // *@example.org would also select example.org.evil
			typed = typed[1:]
		}
		return checkValue(name, typed)
	}
	word, hasStar := strings.CutSuffix(value, "*")
	if hasStar && !quoted && takesText(t.name) && strings.Trim(word, "*") != "" {
		t.value = word
		t.prefix = true
	}
	return nil
}

// hasWildcard reports whether s starts with an asterisk that stands for the start of a word. Before other
// punctuation, an asterisk is text.
func hasWildcard(s string) bool {
	rest, found := strings.CutPrefix(s, "*")
	if !found {
		return false
	}
	first, _ := utf8.DecodeRuneInString(rest)
	_, _, quoted := cutPhrase(rest)
	return quoted || first == '@' || unicode.In(first, unicode.L, unicode.M, unicode.N)
}

// checkValue rejects a value, as it was typed, that is probably not meant as text.
func checkValue(name, typed string) error {
	// A phrase that is not closed would include the space.
	if _, rest, quoted := cutPhrase(typed + " "); quoted {
		if rest == "" {
			return SyntaxError("a closing quotation mark is missing")
		}
		return nil
	}
	switch {
	case name == "message-id" && strings.HasPrefix(typed, "<"): // an ID may contain braces and quotes
	case strings.ContainsAny(typed, "(){}") || WithoutQuotes(typed) != typed:
		return SyntaxError(fmt.Sprintf("%q has a stray bracket or quotation mark; to search for it as text, put it in quotes", typed))
	case name != "message-id" && strings.Contains(typed, "*"):
		return SyntaxError(fmt.Sprintf("a search has no wildcards except for * before a word, so write from:@example.org for a domain; to search for %q as text, put it in quotes", typed))
	case name != "":
	case typed == "OR", typed == "AND":
		return danglingKeyword(typed)
	case typed == "NOT", strings.HasPrefix(typed, "-"):
		return SyntaxError(fmt.Sprintf("to exclude a term, put one hyphen directly before it; to search for %q as text, put it in quotes", typed))
	}
	return nil
}

func danglingKeyword(keyword string) error {
	return SyntaxError(keyword + " needs a term on each side")
}

package vcard

import (
	"bufio"
	"io"
	"slices"
	"strings"
)

// An Ending says how a card in a file ended.
type Ending uint8

// The endings.
const (
	Complete Ending = iota // with its END line, or where the next card began
	Embedded               // inside another card
	CutOff                 // with the file
)

// Scan reads the cards in an untidy file, in which BEGIN and END lines may be missing. For each card
// it calls add with a new T and each line, cut to limit bytes, and then yield. A malformed line has
// no name. It returns the number of lines outside any card, and only errors from r or yield.
func Scan[T any](r io.Reader, limit int, add func(*T, Property), yield func(*T, Ending) error) (stray int, _ error) {
	lines := lineReader{r: bufio.NewReader(r), limit: limit}
	s := scanner[T]{add: add, yield: yield}
	for s.err == nil {
		p, err := lines.next()
		switch {
		case err == io.EOF:
			s.emit(Complete, &s.unclosed, &s.closed)
			s.emit(CutOff, &s.open)
			return s.stray, s.err
		case err != nil:
			return s.stray, err
		case p.Name != "":
			s.property(p)
		case strings.Trim(p.Value, " \t\x00\x1a") == "":
		case s.open != nil:
			add(s.open, p)
		default:
			s.stray++
		}
	}
	return s.stray, s.err
}

// A scanner groups properties into cards. If a card begins inside another, the outer card either
// lacks its END or embeds the inner one. The line after the inner card shows which is the case.
type scanner[T any] struct {
	add        func(*T, Property)
	yield      func(*T, Ending) error
	err        error // the first error from yield
	open       *T    // the card that receives properties
	unclosed   *T    // the card that was still open when the next one began
	closed     *T    // the inner card, once its END has been read
	afterAgent bool  // the last property was AGENT, whose value is a card in version 2.1
	inAgent    bool
	stray      int
}

func (p Property) opensAgent() bool { return p.Name == "AGENT" && strings.TrimSpace(p.Value) == "" }

func (s *scanner[T]) property(p Property) {
	afterAgent := s.afterAgent
	s.afterAgent = p.opensAgent()
	switch {
	case s.inAgent:
		s.inAgent = !p.delimits("END")
		return
	case p.delimits("BEGIN") && afterAgent:
		s.inAgent = true
		return
	case p.delimits("BEGIN"):
		s.emit(Complete, &s.unclosed, &s.closed)
		s.unclosed, s.open = s.open, new(T)
		return
	case s.closed != nil: // the outer card continues
		s.emit(Embedded, &s.closed)
		s.open, s.unclosed = s.unclosed, nil
	case s.open == nil && slices.Contains([]string{"VERSION", "FN", "N", "EMAIL"}, p.Name):
		s.open = new(T)
	}
	switch {
	case s.open == nil:
		s.stray++
	case !p.delimits("END"):
		s.add(s.open, p)
	case s.unclosed != nil:
		s.closed, s.open = s.open, nil
	default:
		s.emit(Complete, &s.open)
	}
}

// emit yields the cards that are not nil, and sets them to nil.
func (s *scanner[T]) emit(end Ending, cards ...**T) {
	for _, card := range cards {
		if *card != nil && s.err == nil {
			s.err = s.yield(*card, end)
		}
		*card = nil
	}
}

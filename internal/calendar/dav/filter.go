package dav

import (
	"cmp"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/ical"
)

const (
	maxFilterElements = 128
	maxPatternBytes   = 4 << 10
)

// A filter is a comp-filter, prop-filter or param-filter element of either protocol.
type filter struct {
	name      string // in uppercase
	undefined bool   // it matches if nothing has the name
	all       bool   // every test must pass, not just one

	period               *ical.Range
	texts                []textMatch
	comps, props, params []*filter
}

// parseFilter parses the filter element of a query. The result has no name.
func parseFilter(body *element, t *tree) (*filter, error) {
	e := body.child(t.prefix + "filter")
	if e.descendants() > maxFilterElements {
		return nil, violates(t.prefix+"supported-filter", "the filter is too complex")
	}
	return parseTests(e, t)
}

func parseTests(e *element, t *tree) (f *filter, err error) {
	test := cmp.Or(e.attr("test"), t.test)
	f = &filter{
		name:      strings.ToUpper(e.attr("name")),
		undefined: e.child(t.prefix+"is-not-defined") != nil,
		all:       test == "allof",
	}
	invalid := violates(t.badFilter, "invalid filter")
	lists := map[string]*[]*filter{"C:comp-filter": &f.comps, t.prefix + "prop-filter": &f.props, t.prefix + "param-filter": &f.params}
	for _, child := range e.elements() {
		if child.name == "C:time-range" {
			period, ok := parseRange(child)
			if !ok || f.period != nil {
				return nil, violates(t.badFilter, "invalid time-range")
			}
			f.period = &period
		}
		list := lists[child.name]
		if list == nil {
			continue
		}
		inner, err := parseTests(child, t)
		if err != nil || inner.name == "" {
			return nil, cmp.Or[error](err, invalid)
		}
		*list = append(*list, inner)
	}
	f.texts, err = parseTextMatches(e, t)
	if f.undefined && f.tests() > 0 || !f.all && test != "anyof" {
		return nil, invalid
	}
	return f, err
}

// parseRange reads the attributes start and end, of which one may be missing.
func parseRange(e *element) (r ical.Range, ok bool) {
	for name, field := range map[string]*time.Time{"start": &r.Start, "end": &r.End} {
		if e.attr(name) == "" {
			continue
		}
		t, err := time.Parse("20060102T150405Z", e.attr(name))
		if err != nil {
			return r, false
		}
		*field, ok = t, true
	}
	return r, ok && (e.attr("end") == "" || r.End.After(r.Start))
}

func (f *filter) tests() int {
	n := len(f.texts) + len(f.comps) + len(f.props) + len(f.params)
	if f.period != nil {
		n++
	}
	return n
}

// verdict combines the results of f's tests.
func (f *filter) verdict(results []bool) bool {
	return combine(results, f.all, func(passed bool) bool { return passed })
}

// matchesAny applies f to everything that has its name.
func matchesAny[T any](f *filter, named iter.Seq[T], results func(T) []bool) bool {
	for item := range named {
		if f.undefined {
			return false
		}
		if f.verdict(results(item)) {
			return true
		}
	}
	return f.undefined
}

// testProperty returns the results of f's tests on the values and parameters of a property.
func (f *filter) testProperty(values []string, param func(name string) []string) (results []bool) {
	for _, m := range f.texts {
		results = append(results, m.matches(values...))
	}
	for _, p := range f.params {
		found := param(p.name)
		passed := (found == nil) == p.undefined
		results = append(results, passed && combine(p.texts, true, func(m textMatch) bool { return m.matches(found...) }))
	}
	return results
}

// searchObjects visits the objects that a query covers. The default depth is not 0, as RFC 3253 has it:
// a client that forgot the header would conclude that the collection is empty.
func searchObjects(q *request, top *resource, visit func(*resource) error) error {
	depth, err := q.depth(infinity)
	if err != nil {
		return err
	}
	return q.walk(top, depth, func(r *resource) error {
		if !r.is(atObject) || top.is(atHome) && r.plays(inbox) {
			return nil
		}
		return visit(r)
	})
}

// runQuery responds with the objects that match, up to a limit. A corrupt object matches, so that it does
// not look deleted.
func runQuery(q *request, top *resource, body *element, matches func(*resource) (bool, error)) error {
	s, selectionErr := parseSelection(q, body)
	limit, limitErr := parseLimit(body, top.tree.prefix)
	if err := cmp.Or(selectionErr, limitErr); err != nil {
		return err
	}
	truncated := errors.New("truncated")
	count := 0
	q.out.beginMultistatus()
	err := searchObjects(q, top, func(r *resource) error {
		found, err := matches(r)
		if !found && !errors.Is(err, covey.Corrupt) {
			return err
		}
		if count == limit {
			return truncated
		}
		count++
		return s.respond(q, r, r.path())
	})
	if errors.Is(err, truncated) {
		q.out.printFailure(top.path(), errTooMuch.status, errTooMuch.condition)
		return nil
	}
	return err
}

// parseObject loads and parses a stored object. It reserves memory for evaluating it too.
func parseObject[T any](q *request, r *resource, parse func([]byte) (*T, error)) (*T, error) {
	if err := q.load(r); err != nil {
		return nil, err
	}
	if err := q.memory.borrow(q.Context(), 2*parseMemory(r.data)); err != nil {
		return nil, err
	}
	parsed, err := parse(r.data)
	if err != nil {
		return nil, q.noteCorruption(r, covey.Errorf(covey.Corrupt, "parse stored object: %v", err))
	}
	return parsed, nil
}

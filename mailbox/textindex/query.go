package textindex

import (
	"bytes"
	"context"
	"slices"
	"strings"
)

// maxParts is how many parts of a long needle (search text) are looked up. The rest of the needle
// is checked when the messages are read.
const maxParts = 6

// A plan describes the lookup of a needle: each part must occur in some term of the message.
type plan struct {
	parts [][]byte // a zero byte marks a required term boundary
	exact bool     // a message that has all parts contains the needle
	bare  bool     // ignore accents in terms
}

// planFor returns the plan for a query. It has no parts if the needle contains only separators.
func planFor(q Query) plan {
	t := []byte(q.Needle)
	if q.WordStart {
		t = slices.Insert(t, 0, ' ')
	}
	if q.WordEnd {
		t = append(t, ' ')
	}
	p := plan{bare: q.Bare}
	for r, ok := next(t, 0); ok; r, ok = next(t, r.end) {
		w := t[r.start:r.end]
		if r.class == wide {
			pairs(w, func(pair []byte) { p.parts = append(p.parts, slices.Clone(pair)) })
			continue
		}
		if len(w) > stride { // may span several terms, so look up each end separately
			p.parts = append(p.parts, slices.Clone(w[:stride]), slices.Clone(w[len(w)-stride:]))
			continue
		}
		var part []byte
		if r.start > 0 {
			part = append(part, 0)
		}
		part = append(part, w...)
		if r.end < len(t) {
			part = append(part, 0)
		}
		p.parts = append(p.parts, part)
	}
	p.exact = len(p.parts) == 1 && len(bytes.Trim(p.parts[0], "\x00")) == len(q.Needle)
	// Longer parts are usually more selective.
	slices.SortStableFunc(p.parts, func(a, b []byte) int { return len(b) - len(a) })
	p.parts = slices.CompactFunc(p.parts, bytes.Equal)
	p.parts = p.parts[:min(len(p.parts), maxParts)]
	return p
}

// lookUp returns the rows of a segment that contain every part within scope. With All, the parts
// may be spread over header and body.
func (s *segment) lookUp(ctx context.Context, pg *page, p plan, scope Scope) (rowSet, error) {
	sets := make([]rowSet, len(p.parts))
	for i := range sets {
		sets[i] = newRowSet(s.rows)
	}
	for i := range s.blocks {
		k := &s.blocks[i]
		if k.regions&scope.regions() == 0 {
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := s.load(pg, k); err != nil {
			return nil, err
		}
		if p.bare {
			if err := pg.stripAccents(); err != nil {
				return nil, err
			}
		}
		for n, part := range p.parts {
			if err := s.find(pg, part, sets[n]); err != nil {
				return nil, err
			}
		}
	}
	for _, other := range sets[1:] {
		for i := range other {
			sets[0][i] &= other[i]
		}
	}
	return sets[0], nil
}

// Indexed reports whether an index can narrow down a search for a folded needle.
func Indexed(needle string) bool {
	_, ok := next([]byte(strings.TrimSpace(needle)), 0)
	return ok
}

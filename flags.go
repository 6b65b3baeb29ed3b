package covey

import (
	"slices"
	"strings"
)

// Limits on keywords (RFC 9051 section 2.3.2), checked wherever flags are accepted as input.
const (
	MaxKeywords      = 64  // per message
	MaxKeywordLength = 100 // bytes
)

// A SystemFlags is a set of the system flags of RFC 9051 section 2.3.2. The bit values are stored
// on disk and must not change.
type SystemFlags uint8

const (
	Seen SystemFlags = 1 << iota
	Answered
	Flagged
	Deleted
	Draft
)

// Flags are the permanent flags of one message.
type Flags struct {
	System   SystemFlags
	Keywords []string // in their original case; sorted and unique ignoring case; nil if empty
}

// NewFlags returns a Flags with the given system flags and keywords. It sorts the keywords, removes
// duplicates and does not retain the slice.
func NewFlags(system SystemFlags, keywords ...string) Flags {
	f := Flags{System: system}
	for _, k := range keywords {
		f.addKeyword(k)
	}
	return f
}

func (f *Flags) addKeyword(k string) {
	i, found := slices.BinarySearchFunc(f.Keywords, k, compareFold)
	if !found {
		f.Keywords = slices.Insert(f.Keywords, i, k)
	}
}

func compareFold(a, b string) int {
	return strings.Compare(strings.ToLower(a), strings.ToLower(b))
}

// Has reports whether f contains keyword k, ignoring case.
func (f Flags) Has(k string) bool {
	_, found := slices.BinarySearchFunc(f.Keywords, k, compareFold)
	return found
}

// Equal reports whether f and g are the same set.
func (f Flags) Equal(g Flags) bool {
	return f.System == g.System && slices.EqualFunc(f.Keywords, g.Keywords, strings.EqualFold)
}

// With returns the union of f and g. It modifies neither.
func (f Flags) With(g Flags) Flags {
	out := Flags{System: f.System | g.System, Keywords: slices.Clone(f.Keywords)}
	for _, k := range g.Keywords {
		out.addKeyword(k)
	}
	return out
}

// Without returns the flags of f that are not in g. It modifies neither.
func (f Flags) Without(g Flags) Flags {
	out := Flags{System: f.System &^ g.System}
	for _, k := range f.Keywords {
		if !g.Has(k) {
			out.Keywords = append(out.Keywords, k)
		}
	}
	return out
}

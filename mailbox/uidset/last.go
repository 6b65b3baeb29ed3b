package uidset

import (
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// Last returns a new set with the n highest UIDs in set.
func Last(set []storage.UIDRange, n int) []storage.UIDRange {
	var out []storage.UIDRange
	for i := len(set) - 1; i >= 0 && n > 0; i-- {
		r := set[i]
		if size := int(r.Last-r.First) + 1; size > n {
			r.First = r.Last - covey.UID(n) + 1
		}
		n -= int(r.Last-r.First) + 1
		out = append(out, r)
	}
	slices.Reverse(out)
	return out
}

package storage

import (
	"cmp"
	"slices"

	"github.com/covey-mail/covey"
)

// appendUID appends uid, which must be greater than all UIDs in list, to a sorted list of ranges.
func appendUID(list []UIDRange, uid covey.UID) []UIDRange {
	if n := len(list); n > 0 && list[n-1].Last+1 == uid {
		list[n-1].Last = uid
		return list
	}
	return append(list, UIDRange{uid, uid})
}

// normalize clips UID ranges to 1..last and returns them sorted and disjoint. Reversed ranges are
// treated as empty. It does not modify its argument.
func normalize(list []UIDRange, last covey.UID) []UIDRange {
	var out []UIDRange
	for _, r := range list {
		r = UIDRange{max(r.First, 1), min(r.Last, last)}
		if r.First <= r.Last {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b UIDRange) int { return cmp.Compare(a.First, b.First) })
	return mergeSorted(out)
}

// mergeSorted merges overlapping and adjacent ranges in place. The list must be sorted by First.
func mergeSorted(list []UIDRange) []UIDRange {
	n := 0
	for _, r := range list {
		if n > 0 && uint64(r.First) <= uint64(list[n-1].Last)+1 {
			list[n-1].Last = max(list[n-1].Last, r.Last)
			continue
		}
		list[n] = r
		n++
	}
	return list[:n]
}

// complement returns the UIDs in 1..last that are not in the given ranges, which must be sorted and
// disjoint.
func complement(list []UIDRange, last covey.UID) []UIDRange {
	var out []UIDRange
	next := covey.UID(1)
	for _, r := range list {
		if r.First > next {
			out = append(out, UIDRange{next, r.First - 1})
		}
		next = r.Last + 1
	}
	if next <= last {
		out = append(out, UIDRange{next, last})
	}
	return out
}

// Subtract returns the UIDs that are in the first list but not in the second. Each range in the
// second must lie within one range of the first. Both must be sorted and disjoint. Neither is
// modified.
func Subtract(runs, removed []UIDRange) []UIDRange {
	out := make([]UIDRange, 0, len(runs)+len(removed))
	for _, r := range runs {
		for len(removed) > 0 && removed[0].First <= r.Last {
			if g := removed[0]; g.First > r.First {
				out = append(out, UIDRange{r.First, g.First - 1})
			}
			r.First = removed[0].Last + 1
			removed = removed[1:]
		}
		if r.First <= r.Last {
			out = append(out, r)
		}
	}
	return out
}

// intersect returns the UIDs that are in both lists, which must be sorted and disjoint.
func intersect(a, b []UIDRange) []UIDRange {
	var out []UIDRange
	for len(a) > 0 && len(b) > 0 {
		both := UIDRange{max(a[0].First, b[0].First), min(a[0].Last, b[0].Last)}
		if both.First <= both.Last {
			out = append(out, both)
		}
		if a[0].Last < b[0].Last {
			a = a[1:]
		} else {
			b = b[1:]
		}
	}
	return out
}

func countUIDs(list []UIDRange) int {
	n := 0
	for _, r := range list {
		n += int(r.Last-r.First) + 1
	}
	return n
}

// Take splits a list of ranges into the first n UIDs (head) and the rest (tail). If there are fewer
// than n, head contains them all. It does not modify its argument.
func Take(runs []UIDRange, n uint32) (head, tail []UIDRange) {
	var have uint32
	for i, r := range runs {
		size := uint32(r.Last-r.First) + 1
		if have+size < n {
			have += size
			continue
		}
		cut := r.First + covey.UID(n-have) - 1
		head = append(slices.Clone(runs[:i]), UIDRange{r.First, cut})
		if cut == r.Last {
			return head, runs[i+1:]
		}
		tail = slices.Clone(runs[i:])
		tail[0].First = cut + 1
		return head, tail
	}
	return runs, nil
}

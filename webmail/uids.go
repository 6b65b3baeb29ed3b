package webmail

import (
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// maxRanges bounds the number of UID ranges in a parameter.
const maxRanges = 2000

// parseRanges parses a list of UIDs and ranges such as 3,5-9, as written by rangesText.
func parseRanges(s string) ([]storage.UIDRange, error) {
	var list []storage.UIDRange
	for item := range strings.SplitSeq(s, ",") {
		first, last, isRange := strings.Cut(item, "-")
		if !isRange {
			last = first
		}
		a, aerr := strconv.ParseUint(first, 10, 32)
		b, berr := strconv.ParseUint(last, 10, 32)
		if aerr != nil || berr != nil || a == 0 || b < a || len(list) == maxRanges {
			return nil, covey.Errorf(covey.Invalid, "invalid UID list; expected a value like 3,5-9")
		}
		list = append(list, storage.UIDRange{First: covey.UID(a), Last: covey.UID(b)})
	}
	return uidset.Normalize(list), nil
}

func rangesText(list []storage.UIDRange) string {
	var b []byte
	for i, r := range list {
		if i > 0 {
			b = append(b, ',')
		}
		if b = strconv.AppendUint(b, uint64(r.First), 10); r.Last > r.First {
			b = strconv.AppendUint(append(b, '-'), uint64(r.Last), 10)
		}
	}
	return string(b)
}

// countUIDs returns the number of UIDs in list.
func countUIDs(list []storage.UIDRange) (n int) {
	for _, r := range list {
		n += int(r.Last-r.First) + 1
	}
	return n
}

// lastUIDs returns the last n UIDs of a list.
func lastUIDs(list []storage.UIDRange, n int) []storage.UIDRange {
	var out []storage.UIDRange
	for i := len(list) - 1; i >= 0 && n > 0; i-- {
		r := list[i]
		if size := int(r.Last-r.First) + 1; size > n {
			r.First = r.Last - covey.UID(n) + 1
		}
		n -= int(r.Last-r.First) + 1
		out = append(out, r)
	}
	slices.Reverse(out)
	return out
}

package webmail

import (
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// maxRanges bounds the ranges of UIDs in a parameter.
const maxRanges = 2000

// parseRanges reads what rangesText writes: UIDs and ranges of them, such as 3,5-9.
func parseRanges(s string) ([]storage.UIDRange, error) {
	var list []storage.UIDRange
	for one := range strings.SplitSeq(s, ",") {
		first, last, both := strings.Cut(one, "-")
		if !both {
			last = first
		}
		a, aerr := strconv.ParseUint(first, 10, 32)
		b, berr := strconv.ParseUint(last, 10, 32)
		if aerr != nil || berr != nil || a == 0 || b < a || len(list) == maxRanges {
			return nil, covey.Errorf(covey.Invalid, "UIDs: want such as 3,5-9")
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

// countUIDs returns how many UIDs there are.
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

package webmail

import (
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

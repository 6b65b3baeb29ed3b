package webmail

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

func TestRanges(t *testing.T) {
	list, err := parseRanges("9,3-5,4,6,20-20")
	want := []storage.UIDRange{{First: 3, Last: 6}, {First: 9, Last: 9}, {First: 20, Last: 20}}
	if d := cmp.Diff(want, list); d != "" || err != nil {
		t.Errorf("(-want +got), error %v:\n%s", err, d)
	}
	if got := rangesText(list); got != "3-6,9,20" || uidset.Count(list) != 6 {
		t.Errorf("%q, %d UIDs", got, uidset.Count(list))
	}
	if got := rangesText(uidset.Last(list, 4)); got != "5-6,9,20" {
		t.Errorf("the latest four are %q", got)
	}
	for _, bad := range []string{"", "0", "5-3", "x", "1-", "4294967296", "1,,2"} {
		if got, err := parseRanges(bad); covey.KindOf(orNil(err)) != covey.Invalid {
			t.Errorf("%q: %v, error %v", bad, got, err)
		}
	}
}

func FuzzRanges(f *testing.F) {
	f.Add("3,5-9")
	f.Fuzz(func(t *testing.T, s string) {
		if list, err := parseRanges(s); err == nil {
			again, err := parseRanges(rangesText(list))
			if d := cmp.Diff(list, again); d != "" || err != nil {
				t.Errorf("(-want +got), error %v:\n%s", err, d)
			}
		}
	})
}

package imapd

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// Arguments that are missing, wrong or too many: nothing is done.
func TestMalformedArguments(t *testing.T) {
	c := start(t, nil).selected(t, "alice")
	for _, in := range []string{
		"noop x", "select", "select x y", "select (x)", "create x (use)", "create x ()", "rename x", "status x", "status x ()", "status x (frob)",
		`append x "yesterday" {1+}` + "\r\nx", `append x (\Seen)`, `append x " 1-Jan-0000 00:04:05 +0100" {1+}` + "\r\nx", "copy 1", "copy x y", "uid expunge",
		`select "x`, `select "\x"`, `select "x"y`, "xfrob", "uid noop", "select x{", "list x", `list "" * return`, "lsub x",
	} {
		c.want("BAD", "%s", in)
	}
	if got := c.ok(`LIST "" x`); len(got) != 0 {
		t.Errorf("got %q", got)
	}
}

func ranges(n ...covey.UID) []storage.UIDRange {
	var out []storage.UIDRange
	for i := 0; i < len(n); i += 2 {
		out = append(out, storage.UIDRange{First: n[i], Last: n[i+1]})
	}
	return out
}

func TestResolveSets(t *testing.T) {
	for _, tt := range []struct {
		set  string
		last uint32
		want []storage.UIDRange
	}{
		{"1", 5, ranges(1, 1)}, {"3:1", 5, ranges(1, 3)}, {"*", 5, ranges(5, 5)}, {"2:*", 5, ranges(2, 5)}, {"9:*", 5, ranges(5, 9)},
		{"*:2", 5, ranges(2, 5)}, {"5,1,3:4", 9, ranges(1, 1, 3, 5)}, {"1:4294967295,7", 9, ranges(1, math.MaxUint32)}, {"1:*", 0, nil}, {"*", 0, nil},
		{"4,2", 0, ranges(2, 2, 4, 4)}, {"4294967295,4294967294", 9, ranges(math.MaxUint32-1, math.MaxUint32)},
	} {
		c := cursor{s: []byte(tt.set)}
		set := c.set()
		if err := c.end(); err != nil {
			t.Fatalf("%s: %v", tt.set, err)
		}
		got := set.resolve(tt.last)
		if len(got)+len(tt.want) > 0 && !cmp.Equal(got, tt.want) {
			t.Errorf("%s of %d: got %v, want %v", tt.set, tt.last, got, tt.want)
		}
	}
}

func TestRanges(t *testing.T) {
	all := ranges(1, 3, 5, 5, 8, 10)
	if got := uidset.Count(all); got != 7 {
		t.Errorf("count: %d", got)
	}
	for uid, want := range map[covey.UID]bool{0: false, 1: true, 3: true, 4: false, 5: true, 7: false, 10: true, 11: false} {
		if got := uidset.Contains(all, uid); got != want {
			t.Errorf("contains %d: %t", uid, got)
		}
	}
	if d := cmp.Diff(ranges(2, 3, 9, 9), uidset.Intersect(all, ranges(2, 4, 6, 7, 9, 9))); d != "" {
		t.Errorf("intersect: %s", d)
	}
	for n, want := range map[uint32][2][]storage.UIDRange{
		1: {ranges(1, 1), ranges(2, 3, 5, 5, 8, 10)},
		3: {ranges(1, 3), ranges(5, 5, 8, 10)},
		4: {ranges(1, 3, 5, 5), ranges(8, 10)},
		6: {ranges(1, 3, 5, 5, 8, 9), ranges(10, 10)},
		7: {all, nil},
		9: {all, nil},
	} {
		head, tail := storage.Take(all, n)
		if len(tail) == 0 {
			tail = nil
		}
		if d := cmp.Diff(want, [2][]storage.UIDRange{head, tail}); d != "" {
			t.Errorf("take %d (-want +got):\n%s", n, d)
		}
	}
	if d := cmp.Diff(ranges(1, 3, 5, 5, 8, 10), all); d != "" {
		t.Errorf("the argument was changed: %s", d)
	}
}

// appendDateTime writes what package time would.
func TestDateTime(t *testing.T) {
	zones := []*time.Location{time.UTC, time.FixedZone("", 5*3600+45*60), time.FixedZone("", -9*3600-30*60), time.FixedZone("", -59), time.FixedZone("", 14*3600)}
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 20_000 {
		when := time.Unix(random.Int64N(300<<30)-65<<30, 0).In(zones[i%len(zones)])
		if got, want := string(appendDateTime(nil, when)), when.Format(dateTimeLayout); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// A tag may have a bracket in it, but no plus (RFC 3501 section 9, "tag").
func TestTags(t *testing.T) {
	c := start(t, nil).login(t, "alice")
	for tag, want := range map[string]string{"a]1": "a]1 OK", "[x": "[x OK", "a+1": "* BAD", "a(1": "* BAD"} {
		c.send(tag + " NOOP\r\n")
		if got := c.line(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", tag, got, want)
		}
	}
}

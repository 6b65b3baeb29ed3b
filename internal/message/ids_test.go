package message

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// plainKeys returns the keys of ids without angle brackets, separated by a blank.
func plainKeys(ids string) (keys []Key) {
	for id := range strings.FieldsSeq(ids) {
		keys = append(keys, keyOf([]byte(id)))
	}
	return keys
}

// TestIDs has fields as people's programs write them, in the order of what is odd.
func TestIDs(t *testing.T) {
	for _, tt := range []struct{ value, want string }{
		{"<a@b>", "a@b"},
		{"<a@b> <c@d>\t<e@f>", "a@b c@d e@f"},
		{"<a@b><c@d>,<e@f>", "a@b c@d e@f"},
		{"<a@b> (Al's note of Monday) <c@d>", "a@b c@d"},
		{"(Al <al@x>) <a@b>", "a@b"},
		{"<a@b> (open <c@d>", "a@b"},
		{"a@b", "a@b"},
		{"a@b c@d, e@f", "a@b c@d e@f"},
		{"a@b> <c@d> e@f", "c@d"},
		{"a@b>", "a@b"},
		{"<a@b <c@d>", "a@b c@d"},
		{"<a@b", "a@b"},
		{"<long \tid@ex \tample.org>", "longid@example.org"}, // folded in the middle
		{" < a@b > ", "a@b"},
		{`<"a"@b>`, "a@b"},
		{`<"a\"\\>b"@c> <d@e>`, `a"\>b@c d@e`},
		{`<a"b@c> <d"@e>`, `a"b@c d"@e`},
		{`<"open@b>`, `"open@b`},
		{"<a@[192.0.2.1]>", "a@[192.0.2.1]"},
		{"<a(1)@b>", "a(1)@b"},
		{"=?utf-8?q?=3Clong=40example=2Eorg=3E?=", "long@example.org"}, // Python's email
		{"=?us-ascii?Q?=3Cfirst=5Fha?= =?us-ascii?Q?lf=40example=2Eorg=3E?=", "first_half@example.org"},
		{"<no-at> <@b> <a@> <> <c@d>", "c@d"},
		{"", ""},
		{"your message of Monday", ""},
		{"your message to al@example.org", ""},
		{"<<<>>>", ""},
		{`"`, ""},
		{"(", ""},
	} {
		var l idList
		l.scan(tt.value)
		var got []Key
		if l.n > 0 {
			got = l.keys()
		}
		want := plainKeys(tt.want)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.value, diff)
		}
		first := Key(0)
		if len(want) > 0 {
			first = want[0]
		}
		if got := IDKey(tt.value); got != first {
			t.Errorf("IDKey(%s) = %d, want the first id's", tt.value, got)
		}
	}
	if IDKey(`<"a b"@c>`) != keyOf([]byte("a b@c")) {
		t.Error("a blank in quotes does not belong to the id")
	}
}

// TestAnswered: In-Reply-To names one message, whatever else is in it.
func TestAnswered(t *testing.T) {
	for value, want := range map[string]string{
		"<1@x>":       "1@x",
		"<1@x> <2@x>": "1@x",
		"1@x":         "1@x",
		`<1@x> (Al's message of "Monday, 1 Jan <2@x>")`:                      "1@x",
		`<1@x> from "Al" at Jan 1, 99 12:00:00 pm`:                           "1@x",
		`Your message of "Fri, 1 Jan 1999 12:00:00 +0100." <1@x>`:            "1@x",
		`Message from Al <al@example.org> of "Fri, 1 Jan 1999." <1@x>`:       "1@x",
		`"Al" <al@example.org>'s message of Friday <1@x>`:                    "1@x",
		"Message from al@example.org":                                        "",
		strings.Repeat("word <a@b> ", 2*MaxParents) + "<1@x>":                "1@x",
		strings.Repeat("<1@x> ", 1) + strings.Repeat("<a@b> ", 2*MaxParents): "1@x",
	} {
		if diff := cmp.Diff(plainKeys(want), inReplyToKeys(value)); diff != "" {
			t.Errorf("%.80s (-want +got):\n%s", value, diff)
		}
	}
}

// TestManyParents: of a long thread the first message is known, and the latest ones.
func TestManyParents(t *testing.T) {
	for n := 1; n < 3*MaxParents; n++ {
		var value strings.Builder
		var want []string
		for i := range n {
			fmt.Fprintf(&value, " <%d@x>", i)
			if i == 0 || i > n-MaxParents {
				want = append(want, fmt.Sprintf("%d@x", i))
			}
		}
		var l idList
		l.scan(value.String())
		if diff := cmp.Diff(plainKeys(strings.Join(want, " ")), l.keys()); diff != "" {
			t.Fatalf("%d ids (-want +got):\n%s", n, diff)
		}
	}
}

// TestLongIDs would not end if a field took more than linear time.
func TestLongIDs(t *testing.T) {
	const n = 1 << 20
	for _, part := range []string{"<", ">", "(", ")", `"`, `<"`, `<"\`, "<a@b>", "a@b ", "<a@b", " ", "< ", "=?", `<"a"`} {
		IDKey(strings.Repeat(part, n))
		inReplyToKeys(strings.Repeat(part, n) + ">")
	}
}

func FuzzIDs(f *testing.F) {
	for _, s := range []string{
		"<a@b> <c@d>", `<"a b"@c>`, `<"a\"b" @c`, "a@b, c@d", "x <a @b> (c <d@e>)", "=?utf-8?q?=3Ca=40b=3E?=", `<"@>`, "<\"\\",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, value string) {
		var l idList
		if l.scan(value); l.n == 0 {
			if k := IDKey(value); k != 0 || inReplyToKeys(value) != nil {
				t.Fatalf("%q has no ids, and one of key %d", value, k)
			}
			return
		}
		keys := l.keys()
		if len(keys) != min(l.n, MaxParents) || l.n > len(value) {
			t.Fatalf("%d keys of %d ids in %q", len(keys), l.n, value)
		}
		for _, k := range append(keys, inReplyToKeys(value)...) {
			if k == 0 || k >= 1<<63 {
				t.Fatalf("key %d in %q", k, value)
			}
		}
		if k := IDKey(value); k != keys[0] {
			t.Fatalf("IDKey(%q) is not that of the first id", value)
		}
	})
}

package rules

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

func parse(t testing.TB, text string) *message.Summary {
	t.Helper()
	s, err := message.Parse(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// newsletter has encoded words, a list and several recipients.
const newsletter = "From: =?utf-8?q?Zo=C3=AB_M=C3=BCller?= <zoe@shop.example>\r\n" +
	"To: Alice <alice@example.org>, team@example.org\r\nCc: Bob <Bob@Example.org>\r\n" +
	"Subject: =?utf-8?b?0JfQsNC60LDQtyDihJYgNQ==?=\r\nList-Id: \"Go =?utf-8?q?f=C3=BCr?= alle\" <go.lists.example>\r\n\r\nx\r\n"

func TestConditions(t *testing.T) {
	sum := parse(t, newsletter)
	m := Mail{Header: &sum.Header, Heading: &sum.Heading}
	for _, c := range []struct {
		when Condition
		want bool
	}{
		{Condition{Part: From, Text: "zoe@"}, true},
		{Condition{Part: From, Text: "ZOË MÜLLER"}, true},
		{Condition{Part: From, Text: "zoe"}, true}, // a letter is a part of one with an accent, as in a search
		{Condition{Part: From, Text: "müller <zoe@shop"}, true},
		{Condition{Part: From, Text: "alice"}, false},
		{Condition{Part: From, Is: true, Text: "zoe@shop.example"}, true},
		{Condition{Part: From, Is: true, Text: "Zoë Müller"}, true},
		{Condition{Part: From, Is: true, Text: "zoe@shop"}, false},
		{Condition{Part: To, Text: "team@"}, true},
		{Condition{Part: To, Is: true, Text: "bob@example.org"}, true}, // in Cc
		{Condition{Part: To, Text: "zoe"}, false},
		{Condition{Part: Subject, Text: "заказ"}, true}, // Заказ № 5
		{Condition{Part: Subject, Is: true, Text: "ЗАКАЗ  № 5 "}, true},
		{Condition{Part: Subject, Is: true, Text: "Заказ"}, false},
		{Condition{Part: List, Is: true, Text: "go.lists.example"}, true},
		{Condition{Part: List, Text: "Für Alle"}, true},
		{Condition{Part: List, Text: "rust"}, false},
		{Condition{Part: lastPart, Text: "x"}, false},
		{Condition{Part: From, Text: " "}, false},
	} {
		out := Set{{When: []Condition{c.when}, Star: true}}.Apply(m)
		if got := out.Rules > 0; got != c.want {
			t.Errorf("%+v holds: %v, want %v", c.when, got, c.want)
		}
	}
	long := parse(t, "Subject: "+strings.Repeat("long ", 300)+"end\r\n\r\n")
	for text, want := range map[string]int{"LONG end": 1, "short": 0} {
		if out := (Set{{When: []Condition{{Part: Subject, Text: text}}}}).Apply(Mail{Header: &long.Header, Heading: &long.Heading}); out.Rules != want {
			t.Errorf("%q in a long subject: %d, want %d", text, out.Rules, want)
		}
	}
	plain := parse(t, "From: a@b\r\n\r\n")
	for _, p := range []Part{To, List, Subject} {
		if out := (Set{{When: []Condition{{Part: p, Text: "x"}}}}).Apply(Mail{Header: &plain.Header, Heading: &plain.Heading}); out.Rules > 0 {
			t.Errorf("part %d of a message without it has an x", p)
		}
	}
}

// However long a text is, it is brought into the form that is compared once, and not for each
// condition: a message would keep the shard's leader busy for seconds.
func TestLongTextOnce(t *testing.T) {
	set := make(Set, MaxRules)
	for i := range set {
		set[i] = Rule{When: []Condition{{Part: Subject, Text: "nobody"}}}
	}
	allocations := func(subject string) float64 {
		sum := parse(t, "Subject: "+subject+"\r\n\r\n")
		return testing.AllocsPerRun(10, func() { set.Apply(Mail{Header: &sum.Header, Heading: &sum.Heading}) })
	}
	if short, long := allocations("short"), allocations(strings.Repeat("long ", 300)); long > short+MaxRules/2 {
		t.Errorf("%v allocations with a long subject, %v with a short one", long, short)
	}
}

func TestRules(t *testing.T) {
	sum := parse(t, newsletter)
	m := Mail{Header: &sum.Header, Heading: &sum.Heading}
	yes, no := Condition{Part: From, Text: "zoe"}, Condition{Part: From, Text: "nobody"}
	for name, c := range map[string]struct {
		set  Set
		want Outcome
	}{
		"none":               {nil, Outcome{}},
		"no conditions":      {Set{{Folder: "a"}}, Outcome{}},
		"all":                {Set{{When: []Condition{yes, no}, Folder: "a"}, {When: []Condition{yes, yes}, Folder: "b"}}, Outcome{"b", 0, 1}},
		"any":                {Set{{When: []Condition{no, no}, Any: true, Folder: "a"}, {When: []Condition{no, yes}, Any: true, Folder: "b"}}, Outcome{"b", 0, 1}},
		"the first ends it":  {Set{{When: []Condition{yes}, Star: true}, {When: []Condition{yes}, Folder: "b"}}, Outcome{"", covey.Flagged, 1}},
		"an exception":       {Set{{When: []Condition{yes}}, {When: []Condition{yes}, Folder: "b"}}, Outcome{"", 0, 1}},
		"unless it goes on":  {Set{{When: []Condition{yes}, Star: true, GoOn: true}, {When: []Condition{yes}, Folder: "b", Read: true}}, Outcome{"b", covey.Flagged | covey.Seen, 2}},
		"the first folder":   {Set{{When: []Condition{yes}, Folder: "a", GoOn: true}, {When: []Condition{yes}, Folder: "b"}}, Outcome{"a", 0, 2}},
		"one that is off":    {Set{{When: []Condition{yes}, Folder: "a", Off: true}, {When: []Condition{yes}, Folder: "b"}}, Outcome{"b", 0, 1}},
		"none of them holds": {Set{{When: []Condition{no}, Folder: "a"}}, Outcome{}},
	} {
		if d := cmp.Diff(c.want, c.set.Apply(m)); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}

// full has a filter with everything.
var full = Set{
	{When: []Condition{{Part: From, Is: true, Text: "a@b"}, {Part: List, Text: "ü"}}, Off: true, Folder: "Lists/go", Star: true},
	{When: []Condition{{Part: Subject, Text: "x"}}, Any: true, Read: true, GoOn: true},
}

func TestEncode(t *testing.T) {
	b, err := full.Encode()
	if err != nil {
		t.Fatal(err)
	}
	// What lies in records of earlier programs must stay readable.
	const golden = "\x01\x02\x05\x08Lists/go\x02\x80\x03a@b\x02\x02ü\x1a\x00\x01\x03\x01x"
	if string(b) != golden {
		t.Errorf("encoded as %q, want %q", b, golden)
	}
	back, err := Decode(b)
	if d := cmp.Diff(full, back); d != "" || err != nil {
		t.Errorf("decoded, error %v (-want +got):\n%s", err, d)
	}
	for i := range b {
		if _, err := Decode(b[:i]); !errors.Is(err, covey.Corrupt) {
			t.Errorf("cut at %d: %v", i, err)
		}
	}
}

func TestRefile(t *testing.T) {
	set := Set{{}, {Folder: "Work"}, {Folder: "Work/2025/May"}, {Folder: "Workshop"}, {Folder: "Old/Work"}}
	if set.Refile("", "x") || set.Refile("Work", "Work") || set.Refile("May", "x") || !set.Refile("Work", "Jobs/All") {
		t.Error("it is not told whether a filter went to the folder")
	}
	want := Set{{}, {Folder: "Jobs/All"}, {Folder: "Jobs/All/2025/May"}, {Folder: "Workshop"}, {Folder: "Old/Work"}}
	if d := cmp.Diff(want, set); d != "" {
		t.Errorf("filters (-want +got):\n%s", d)
	}
}

func TestCheck(t *testing.T) {
	one := Condition{Text: "x"}
	many := make(Set, MaxRules)
	for i := range many {
		many[i] = Rule{When: []Condition{one}}
	}
	if _, err := many.Encode(); err != nil {
		t.Error(err)
	}
	long := make(Set, MaxRules)
	for i := range long {
		long[i] = Rule{When: []Condition{{Text: strings.Repeat("x", MaxText)}}}
	}
	for name, s := range map[string]Set{
		"too many":            append(many, many[0]),
		"no condition":        {{Folder: "a"}},
		"blank":               {{When: []Condition{{Text: " "}}}},
		"too many conditions": {{When: make([]Condition, MaxConditions+1)}},
		"a long text":         {{When: []Condition{{Text: strings.Repeat("x", MaxText+1)}}}},
		"a long folder":       {{When: []Condition{one}, Folder: strings.Repeat("x", maxFolder+1)}},
		"all together":        long,
	} {
		_, err := s.Encode()
		if covey.BoundOf(err, "") == "" {
			t.Errorf("%s: %v, want a sentence for the user", name, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	b, err := full.Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte{setVersion, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Decode(b)
		if err != nil {
			return
		}
		again, err := s.Encode()
		if err != nil {
			if covey.KindOf(err) == covey.TooBig { // a record may be a little longer than what is written now
				return
			}
			t.Fatal(err)
		}
		back, err := Decode(again)
		if d := cmp.Diff(s, back); d != "" || err != nil {
			t.Errorf("encoded and decoded again, error %v (-want +got):\n%s", err, d)
		}
	})
}

package differing

import (
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// comparison has a character for each node: "=" is equal, "x" differs, and "?" was not compared.
func comparison(replicas string) admin.Comparison {
	states := map[rune]string{'=': admin.ContentsOK, 'x': admin.ContentsDiffer, '?': admin.ContentsNotCompared}
	c := admin.Comparison{Shard: 10, NoMajority: !strings.Contains(replicas, "=")}
	for i, r := range replicas {
		c.Replicas = append(c.Replicas, admin.ComparedReplica{Node: covey.NodeID(i + 1).String(), State: states[r], Differs: r == 'x'})
	}
	return c
}

func TestMarks(t *testing.T) {
	type nodes = []covey.NodeID
	all := nodes{1, 2, 3}
	for _, tt := range []struct {
		comparisons   string
		members, want nodes // the first member leads
	}{
		{"x==", all, nodes{1}},
		{"x==,===", all, nil},
		{"x==,?==", all, nodes{1}},
		{"x==,", all, nodes{1}},
		{"x==,xx?", all, nodes{1}},
		{"==x,==", all, nil},
		{"x==", nodes{2, 3, 4}, nil},
		{"xx", nodes{1, 2}, nodes{2}},
		{"xx", nodes{2, 1}, nodes{1}},
		{"xx", nodes{3, 2}, nil},
		{"xx?,x==", all, nodes{1}},
		{"xx?,?==", all, nodes{1}},
		{"x==,xx?,x?x", all, nodes{1}},
	} {
		m := Marks{}
		for replicas := range strings.SplitSeq(tt.comparisons, ",") {
			m.Update(comparison(replicas))
			m = Parse(m.String())
		}
		if got := m.Among(10, tt.members, tt.members[0]); !slices.Equal(got, tt.want) {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestTextIsBounded(t *testing.T) {
	m := Marks{}
	for id := range covey.ShardID(2 * maxMarks) {
		m.set(directory.MaxShards-id, covey.NodeID(math.MaxUint64).String(), Outvoted)
	}
	if text := m.String(); len(text) > directory.MaxText || len(Parse(text)) != maxMarks {
		t.Errorf("got %d marks in %d bytes", len(Parse(text)), len(text))
	}
}

func FuzzParse(f *testing.F) {
	f.Add("1 0a outvoted\nx\n0 0b disputed more")
	f.Fuzz(func(t *testing.T, text string) {
		want := Parse(text).String()
		if got := Parse(want).String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

func TestCountCopies(t *testing.T) {
	// Each letter is a node, and upper case means down. In a shard, a mark follows a node that is
	// a learner (+) or does not respond to the leader (?).
	for _, tt := range []struct {
		nodes, shards string
		replicas      int
		want          string
	}{
		{"a", "a a a", 3, "1 0 []"},
		{"ab", "ab+ a b", 3, "1 0 [1 2]"},
		{"ab", "ab+ a b", 1, "1 0 []"},
		{"abc", "abc a b", 1, "1 0 []"},
		{"aBc", "abc a b", 1, "0 0 [2]"},
		{"abc", "abc abc abc", 3, "3 1 []"},
		{"abC", "abc abc abc", 3, "2 0 [1 2]"},
		{"abc", "abc abc abc?", 3, "2 0 [2]"},
		{"abc", "abc ab+c+ abc", 3, "1 0 [1]"},
		{"abc", "ab+c+ abc abc", 3, "3 0 []"},
		{"abcd", "abc abc bcd", 5, "3 1 [1 2]"},
		{"abcde", "abcde abcde", 5, "5 2 []"},
		{"abcdE", "abcde abcde", 5, "4 1 [1]"},
	} {
		up := map[string]bool{}
		for _, n := range tt.nodes {
			up[strings.ToLower(string(n))] = n >= 'a'
		}
		var shards []admin.Shard
		for id, text := range strings.Fields(tt.shards) {
			sh := admin.Shard{ID: covey.ShardID(id)}
			for i, n := range text {
				if rest := text[i+1:]; n >= 'a' {
					sh.Replicas = append(sh.Replicas, admin.Replica{Node: string(n), Learner: strings.HasPrefix(rest, "+"), Silent: strings.HasPrefix(rest, "?")})
				}
			}
			shards = append(shards, sh)
		}
		if r := countCopies(shards, up, tt.replicas); fmt.Sprint(r.Copies, r.Failures, r.Short) != tt.want {
			t.Errorf("%+v: got %+v", tt, r)
		}
	}
}

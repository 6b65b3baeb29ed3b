package directory_test

import (
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

// The last three takeovers are kept whole, even with the most shards that a node supports and the
// longest numbers. Older ones must give their texts back, or the limit on texts is reached.
func TestTakeoversOfTheLargestCluster(t *testing.T) {
	const shards, count = 16_384, 10
	s := directorytest.New(t)
	var all []directory.Takeover
	for i := range uint64(count) {
		next := directory.Takeover{Former: covey.ClusterID{byte(i + 1)}, Main: covey.NodeID(i + 1), Time: time.Unix(int64(i), 0).UTC(), NextAccount: s.NextAccountID()}
		for id := range uint64(shards + 1) {
			next.Ends = append(next.Ends, directory.LogEnd{Index: math.MaxUint64 - id, Term: math.MaxUint64 - i, Sum: math.MaxUint32})
		}
		next.Survivors = []covey.NodeID{100}
		for age := uint64(1500); age > 0; age-- {
			next.Seen = append(next.Seen, directory.NodeStart{Node: ^covey.NodeID(0), Boot: math.MaxUint64 - age, Nonce: math.MaxUint64})
		}
		all = append(all, next)
		if err := s.RecordTakeover(t.Context(), next); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.RecordTakeover(t.Context(), all[count-1]); err != nil { // as after a crash
		t.Fatal(err)
	}
	for i, want := range all {
		want.Seen = want.Seen[500:]
		if i < count-3 {
			want = directory.Takeover{}
		}
		if got := s.Survivors(all[i].Former); !cmp.Equal(got, want.Survivors) {
			t.Errorf("takeover %d: survivors %v, want %v", i, got, want.Survivors)
		}
		if got, ok := s.Takeover(all[i].Former); ok != (want.Main != 0) || !cmp.Equal(got, want) {
			t.Errorf("takeover %d: found %v, main node %d, %d shards", i, ok, got.Main, len(got.Ends))
		}
	}
}

package cluster

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/folder"
)

func FuzzLeaders(f *testing.F) {
	f.Add(encodeLeaders([]ledShard{{0, 2, 7}, {folder.MaxShards, 1 << 60, 8}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := decodeLeaders(b)
		if err != nil {
			return
		}
		retryInterval, err := decodeLeaders(encodeLeaders(list))
		if d := cmp.Diff(list, retryInterval, cmp.AllowUnexported(ledShard{})); d != "" || err != nil {
			t.Errorf("(-want +got), error %v:\n%s", err, d)
		}
	})
}

package route

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A sender learns what it has claimed at another node. Replies to the commands that earlier
// versions forward keep their format.
func TestClaimsAreReturned(t *testing.T) {
	want := []storage.Selection{{Message: 7, Recipients: []uint32{0, 300}}, {Message: 1 << 40, Recipients: []uint32{2}}}
	nodes := cluster(2, func(covey.NodeID) Groups {
		return fakeGroups(func([]byte) (any, error) { return &storage.Result{Outgoing: want}, nil })
	})
	nodes[1].cfg.Table.Learn(shard, 4, 2)
	res, err := nodes[1].Propose(t.Context(), shard, storage.Attempt{Node: 1, Time: time.Now(), Messages: want})
	if err != nil || !cmp.Equal(res.Outgoing, want) {
		t.Errorf("claimed %+v, %v; want %+v", res, err, want)
	}
	outcome := storage.Encode(storage.Outcome{Node: 1, Time: time.Now()})
	reply, err := nodes[2].Serve(t.Context(), 1, appendRequest(nil, shard, outcome))
	if err != nil || !bytes.Equal(reply, []byte{replyDone, 0}) {
		t.Errorf("reply to an Outcome: %x, %v", reply, err)
	}
}

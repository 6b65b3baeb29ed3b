package nodetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestEraseReportsFormerMainNodeAndQueue(t *testing.T) {
	takesLongOrRaces(t)
	opts, _ := withRemoteDomain(t)
	p := newSplitPair(t, opts.Configure)
	former := p.old.Name()
	p.split()
	p.takeOver() // holds outbound mail
	if err := submitToAll(p.survivor, "queued"); err != nil {
		t.Fatal(err)
	}
	p.WaitFor("the local deliveries", func() bool {
		return !slices.ContainsFunc(p.survivor.Status().Shards, func(s admin.Shard) bool { return s.Queued > 0 })
	})
	got := compact(t, p.survivor, admin.CompactRequest{Erase: true})
	wantJobs(t, got, 1)
	if got.QueuedMessages != 1 || len(got.FormerMainNodes) != 1 || !strings.HasPrefix(got.FormerMainNodes[0], former+" (") {
		t.Errorf("got %+v, want 1 queued message and former main node %s", got, former)
	}

	p.rejoin()
	p.old.Start()
	paired(p.Cluster, p.survivor, p.old)
	got = compact(t, p.survivor, admin.CompactRequest{Erase: true})
	if got.QueuedMessages != 1 || len(got.FormerMainNodes) > 0 {
		t.Errorf("after the rejoin: got %+v, want 1 queued message and no former main node", got)
	}
}

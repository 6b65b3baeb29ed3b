package backups

import (
	"errors"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

func (c *testCluster) request() {
	c.t.Helper()
	if s, err := c.nodes[0].Request(c.t.Context()); err != nil || s.Requested == nil {
		c.t.Fatalf("request: %+v, %v", s, err)
	}
}

func TestRequestMakesOneRun(t *testing.T) {
	c := newTestCluster(t)
	c.level = directory.LevelPeople
	next := *c.advance(0).Next
	c.request()
	c.request()
	if s := c.advance(0); s.Requested != nil || !s.Next.Equal(next) {
		t.Errorf("after the requested run: %+v", s)
	}
	c.advance(time.Minute)
	c.wantRuns(2)

	c.dead = 2 // the node that has made the runs
	c.request()
	c.advance(0)
	c.wantRuns(3)
}

func TestRequestDuringARunMakesAnother(t *testing.T) {
	c := newTestCluster(t)
	c.level = directory.LevelPeople
	c.nodes[1].step(t.Context())
	c.request()
	<-c.nodes[1].job.done
	c.advance(0)
	c.wantRuns(2)
}

func TestRequestEndsTheBackoff(t *testing.T) {
	c := newTestCluster(t)
	c.level = directory.LevelPeople
	c.advance(0)
	c.dumpErr = errors.New("no directory")
	c.request()
	if s := c.advance(0); !s.Failing || s.Requested == nil {
		t.Fatalf("after a failed run: %+v", s)
	}
	c.dumpErr = nil
	for _, n := range c.nodes {
		n.retryAt, n.failedWith, n.failedFor = c.now.Add(maxRetry), c.mustSetting().Since, n.lastRequest().ID
	}
	c.advance(0)
	c.wantRuns(1)
	c.request()
	c.advance(0)
	c.wantRuns(2)
}

func TestRequestIsRejected(t *testing.T) {
	c := newTestCluster(t)
	want := func(kind covey.Kind) {
		t.Helper()
		if _, err := c.nodes[0].Request(t.Context()); !errors.Is(err, kind) {
			t.Errorf("got %v, want %v", err, kind)
		}
	}
	want(covey.Unavailable)
	c.level, c.id = directory.LevelPeople, covey.ClusterID{2} // a restored cluster
	want(covey.Conflict)
	c.set(admin.BackupRequest{State: admin.BackupOff})
	want(covey.NotFound)
}

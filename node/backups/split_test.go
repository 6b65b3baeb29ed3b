package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

func TestBothSidesReportSplit(t *testing.T) {
	former, successor := newTestCluster(t), newTestCluster(t)
	successor.id = covey.ClusterID{2}
	successor.parents = []directory.Ancestor{{Cluster: former.id.String(), Recovered: new(true)}}
	successor.set(admin.BackupRequest{
		Target:  &admin.BackupTarget{Destination: former.dest, Repository: former.repo.ID()},
		Secrets: &admin.BackupSecrets{Key: former.key.Marshal()},
	})
	expect := func(status admin.BackupStatus, want string) {
		t.Helper()
		got := strings.Join(status.Problems, "\n")
		if status.LastGood == nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Fatalf("got %+v, want a run and the problem %q", status, want)
		}
	}
	expect(successor.advance(0), "")
	expect(former.advance(0), "`covey cluster rejoin` here")
	status := successor.advance(time.Hour)
	expect(status, "covey cluster rejoin there")

	successor.joined = status.LastGood.Split.Started.Add(time.Second)
	expect(successor.advance(0), "")
	former.joined = successor.joined
	expect(former.advance(0), "`covey cluster rejoin` here")
}

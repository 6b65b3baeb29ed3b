package status

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestOnlyAnUnfinishedRepairIsAProblem(t *testing.T) {
	for state, problems := range map[string]int{admin.RepairDamaged: 1, admin.RepairCopying: 1, admin.RepairDone: 0} {
		s := admin.Status{
			Peers:  []admin.Peer{{Node: "a1", Hostname: "mail1"}},
			Shards: []admin.Shard{{Repairs: []admin.Repair{{Node: "a1", State: state, Cause: "bad page"}}}},
		}
		addRepairs(&s)
		if len(s.Repairs) != 1 || len(s.Warnings) != 1 || len(s.Problems) != problems {
			t.Fatalf("%s: got %+v", state, s)
		}
		if line := s.Warnings[0].Line(); !strings.Contains(line, "the directory on node mail1") || !strings.Contains(line, "bad page") {
			t.Errorf("%s: got %q", state, line)
		}
	}
}

func TestShardWithoutQuorumIsUnavailable(t *testing.T) {
	var f admin.Finding
	noteStoppedQuorum(&f, []admin.Shard{
		{ID: 1, Replicas: []admin.Replica{{Stopped: true}, {}, {}}},
		{ID: 2, Replicas: []admin.Replica{{Stopped: true}, {Stopped: true}, {}, {Learner: true}}},
	})
	if !strings.HasPrefix(f.Message, "shard 2: unavailable") || f.Status != admin.FindingProblem {
		t.Errorf("got %+v", f)
	}
}

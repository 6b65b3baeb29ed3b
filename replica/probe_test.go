package replica

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

// A live voter is not exchanged for a new node while another voter is dead, even if that
// one responded an instant ago. The dead voter itself can be replaced.
func TestLiveVoterStaysWhileAnotherIsSilent(t *testing.T) {
	inCluster(t, 4, 3, func(c *cluster) {
		leader := c.leader(0, 1, 2, 3)
		change := func(changes ...MemberChange) error {
			if err := leader.host.ProbeVoters(c.t.Context(), 0, changes); err != nil {
				return err
			}
			return leader.host.ChangeMembers(c.t.Context(), 0, changes)
		}
		if err := change(MemberChange{4, Learner}); err != nil {
			c.t.Fatal(err)
		}
		leader.mustPropose(0, "one")
		advance(c.t, time.Second)
		live, dead := c.others(leader.id)[0], c.others(leader.id)[1]
		if err := leader.host.ProbeVoters(c.t.Context(), 0, []MemberChange{{4, Voter}, {live, Removed}}); err != nil {
			c.t.Errorf("while all voters respond: %v", err)
		}
		c.node(dead).crash(0)
		for _, role := range []Role{Removed, Learner} {
			wantKind(c.t, "replace the live voter", change(MemberChange{4, Voter}, MemberChange{live, role}), covey.Unavailable)
		}
		if err := change(MemberChange{4, Voter}, MemberChange{dead, Removed}); err != nil {
			c.t.Errorf("replace the dead voter: %v", err)
		}
		c.node(4).crash(0)
		leader.mustPropose(0, "two")
	})
}

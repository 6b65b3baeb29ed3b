package recovery

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

func TestPlanWithDamagedReplica(t *testing.T) {
	logUpTo := func(index uint64) replica.LogState {
		return replica.LogState{LastTerm: 2, LastIndex: index, Voters: []covey.NodeID{1, 2, 3, 4, 5}}
	}
	for name, tt := range map[string]struct {
		first   Copy
		source  covey.NodeID
		warning string
	}{
		"equal logs":          {Copy{LogState: logUpTo(10), Damaged: true}, 2, ""},
		"it has more":         {Copy{LogState: logUpTo(11), Damaged: true}, 1, "damaged database"},
		"stopped, and behind": {Copy{LogState: logUpTo(9), Damaged: true, Failed: true}, 2, ""},
		"stopped, with more":  {Copy{LogState: logUpTo(11), Damaged: true, Failed: true}, 2, "newer changes"},
	} {
		all := reports{
			1: {Copies: map[covey.ShardID]Copy{1: tt.first}},
			2: {Copies: map[covey.ShardID]Copy{1: {LogState: logUpTo(10)}}},
		}
		source, warning := all.planShard(1).Voters[0], all.damageWarning(1)
		if source != tt.source || !strings.Contains(warning, tt.warning) || (warning == "") != (tt.warning == "") {
			t.Errorf("%s: got node %d and %q, want node %d and %q", name, source, warning, tt.source, tt.warning)
		}
	}
}

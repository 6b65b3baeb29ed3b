package moves

import (
	"testing"

	"github.com/covey-mail/covey/directory"
)

func TestShardAdviceIgnoresDrainingNodes(t *testing.T) {
	members := []directory.Node{{ID: 1, State: directory.Active}, {ID: 2, State: directory.Active}, {ID: 3, State: directory.Draining}}
	if advice := shardAdvice(members, 2); advice != "" {
		t.Errorf("two active nodes with two shards get advice: %s", advice)
	}
	if shardAdvice(members, 1) == "" {
		t.Error("two active nodes with one shard get no advice")
	}
}

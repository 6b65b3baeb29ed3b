package node

import (
	"math"
	"testing"
)

func TestDetectedMemory(t *testing.T) {
	const unset, gib = math.MaxInt64, 1 << 30
	for name, test := range map[string]struct {
		cgroup  uint64
		runtime int64
		machine uint64
		want    int64
	}{
		"cgroup":                  {gib, unset, 8 * gib, gib},
		"GOMEMLIMIT":              {0, 2 * gib, 8 * gib, 2 * gib},
		"the lower of both":       {gib, 2 * gib, 8 * gib, gib},
		"no limit":                {0, unset, 8 * gib, 4 * gib},
		"more than the machine":   {64 * gib, unset, 8 * gib, 4 * gib},
		"nothing known":           {0, unset, 0, unknownMemory},
		"too little to be useful": {0, 1 << 20, 8 * gib, minMemory},
	} {
		if got := detectedMemory(test.cgroup, test.runtime, test.machine); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
	if got := (LimitsConfig{Memory: 3 * gib}).MemoryLimit(); got != 3*gib {
		t.Errorf("[limits] memory of 3 GiB gives %d", got)
	}
}

// What is handed out, with the floors of each cache, stays within the budget.
func TestSharesFitTheBudget(t *testing.T) {
	for _, total := range []int64{256 << 20, 512 << 20, 2 << 30, 64 << 30} {
		for _, shards := range []int64{1, 16, 64} {
			b := newBudgets(total)
			e := b.engineSizes(int(shards))
			sum := b.connections.Stats().Limit + b.requests.Stats().Limit + b.uploads.Stats().Limit + b.proposals.Stats().Limit + b.outbound.Stats().Limit +
				e.logCache + e.inbound + shards*(e.apply+2*e.shardCache+int64(e.mailboxes)<<10) + 2*e.directoryCache + int64(e.addresses+512*e.directoryRows)
			if sum > total+total/32 {
				t.Errorf("%d MiB and %d shards: %d MiB are handed out", total>>20, shards, sum>>20)
			}
		}
	}
}

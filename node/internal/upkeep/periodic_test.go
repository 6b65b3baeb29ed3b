package upkeep

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/replica"
)

func TestChecksRunOncePerPeriod(t *testing.T) {
	for name, disturb := range map[string]func(*testCluster){
		"undisturbed": func(*testCluster) {},
		"elections":   func(c *testCluster) { c.leader = c.leader%3 + 1 },
		"restarts": func(c *testCluster) {
			for _, n := range c.nodes {
				n.stop()
				n.start((*Service).RunChecks)
			}
		},
	} {
		withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
			c.start((*Service).RunChecks)
			for range 20 {
				c.pass(period / 10)
				disturb(c)
			}
			for _, n := range c.nodes {
				if len(n.verified) != 2 || c.comparisons != 2 {
					t.Errorf("%s: checks at %v and %d comparisons, want two of each", name, n.verified, c.comparisons)
				}
				n.wantWarning("")
			}
		})
	}
}

func TestMissedChecksAreMadeUpOnce(t *testing.T) {
	withCluster(t, 1, 0, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		for want := range 3 {
			n.start((*Service).RunChecks)
			c.pass(time.Minute)
			n.stop()
			if len(n.verified) != want || c.comparisons > 0 {
				t.Errorf("got %d checks and %d comparisons, want %d and none", len(n.verified), c.comparisons, want)
			}
			c.pass(5 * period)
		}
	})
}

func TestScheduleIsNotStoredBeforeItsLevel(t *testing.T) {
	withCluster(t, 1, 0, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		c.level--
		n.start((*Service).RunChecks)
		c.pass(period)
		if _, err := os.Stat(n.path); !errors.Is(err, fs.ErrNotExist) || len(n.verified) != 1 {
			t.Errorf("got %d checks and error %v, want a check and no file", len(n.verified), err)
		}
	})
}

func TestSkippedTasksWarnUntilTheyRun(t *testing.T) {
	withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
		leader, full, down := c.nodes[0], c.nodes[1], c.nodes[2]
		full.checkErr = covey.DiskFull
		down.down = true
		c.start((*Service).RunChecks)
		c.pass(period)
		full.stop()
		full.start((*Service).RunChecks)
		full.wantWarning("shard 1: the periodic check was skipped")
		leader.wantWarning("shard 1: the periodic comparison was skipped")

		full.checkErr = nil
		down.down = false
		c.leader = down.id
		c.pass(period / 10)
		full.wantWarning("")
		leader.wantWarning("")
	})
}

func TestDifferenceIsMarkedUntilRepair(t *testing.T) {
	withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
		n := c.nodes[1]
		n.differs = true
		c.start((*Service).RunChecks)
		c.pass(period)
		if len(c.marks) != 1 || n.finding != nil || c.comparisons > 2 {
			t.Errorf("got marks %v and finding %v after %d comparisons, want only a mark", c.marks, n.finding, c.comparisons)
		}
		n.differs = false
		n.generation++
		n.noDigest = true // the first attempt fails
		c.pass(maxPollInterval)
		n.noDigest = false
		c.waitFor("the mark is removed", func() bool { return len(c.marks) == 0 })
	})
}

func TestSlotsAreSpreadOut(t *testing.T) {
	const shards = 64
	s, now := schedule{self: 0x1234567890abcdef, period: period}, time.Now()
	var waits []time.Duration
	for id := range covey.ShardID(shards) {
		waits = append(waits, s.slotAfter(taskID{id, localCheck}, now).Sub(now))
	}
	slices.Sort(waits)
	for i, wait := range waits[1:] {
		if waits[i] <= 0 || wait > period || wait-waits[i] < period/shards/3 {
			t.Errorf("slots in %v and %v", waits[i], wait)
		}
	}
}

// No file can postpone a check, or keep a warning about a replica that is gone.
func FuzzSchedule(f *testing.F) {
	f.Add(`[{"shard":1,"kind":"check","due":"2999-01-01T00:00:00Z"},{"shard":7,"kind":"check","warning":"x"}]`)
	f.Add(`[{"shard":1,"ki`)
	f.Add(`null`)
	f.Fuzz(func(t *testing.T, text string) {
		synctest.Test(t, func(t *testing.T) {
			s := schedule{period: period, tasks: map[taskID]task{}}
			_ = s.decode([]byte(text))
			s.update([]replica.Status{{Group: 1}})
			<-time.After(period)
			if _, due := s.next([]taskID{{1, localCheck}}); !due || len(s.tasks) != 2 {
				t.Errorf("got %v", s.tasks)
			}
		})
	})
}

package upkeep

import (
	"context"
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
)

var (
	errPage      = damage.Mark(errors.New("bad page"))
	errViolation = errors.New("wrong count")
)

func (n *testNode) check() (found []error, err error) {
	n.c.unlocked(func() { found, err = n.service.Check(n.c.t.Context(), n.c.shard) })
	return found, err
}

func TestViolationIsDamageOnlyIfOthersPass(t *testing.T) {
	for name, tc := range map[string]struct {
		voters, learners int
		changeLast       func(*testNode)
		warning          string
	}{
		"others pass":           {3, 0, func(*testNode) {}, ""},
		"standby passes":        {1, 1, func(*testNode) {}, ""},
		"extra standby is down": {3, 1, func(n *testNode) { n.down = true }, ""},
		"single node":           {1, 0, func(*testNode) {}, "no other replica"},
		"one fails too":         {3, 0, func(n *testNode) { n.violations = []error{errViolation} }, "fails the check too"},
		"one is down":           {3, 0, func(n *testNode) { n.down = true }, "is down"},
		"one is damaged":        {3, 0, func(n *testNode) { n.finding = errPage }, "is damaged"},
		"one cannot check":      {3, 0, func(n *testNode) { n.checkErr = covey.DiskFull }, "no repair was started"},
		"standby is empty":      {1, 1, func(n *testNode) { n.empty = true }, "being copied"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, tc.voters, tc.learners, func(t *testing.T, c *testCluster) {
				n := c.nodes[0]
				n.violations = []error{errViolation}
				tc.changeLast(c.nodes[len(c.nodes)-1])
				if found, err := n.check(); len(found) != 1 || err != nil {
					t.Errorf("got %v, %v; want the violation", found, err)
				}
				if damage.Is(n.finding) != (tc.warning == "") {
					t.Errorf("reported %v", n.finding)
				}
				n.wantWarning(tc.warning)

				n.violations = nil
				if _, err := n.check(); err != nil || n.finding != nil {
					t.Errorf("after a clean check: finding %v, error %v", n.finding, err)
				}
				n.wantWarning("")
			})
		})
	}
}

func TestMarkedFindingNeedsNoOtherReplica(t *testing.T) {
	for name, change := range map[string]func(*testNode){
		"page":                func(n *testNode) { n.pageErr = errPage },
		"page, without space": func(n *testNode) { n.pageErr, n.checkErr = errPage, covey.DiskFull },
		"error of the copy":   func(n *testNode) { n.checkErr = errPage },
		"among violations":    func(n *testNode) { n.violations = []error{errViolation, errPage} },
	} {
		withCluster(t, 1, 0, func(t *testing.T, c *testCluster) {
			n := c.nodes[0]
			change(n)
			found, err := n.check()
			if len(found) == 0 || err != nil || !errors.Is(n.finding, errPage) {
				t.Errorf("%s: got %v, %v, and reported %v", name, found, err, n.finding)
			}
		})
	}
}

func TestUnfinishedCheckChangesNoFinding(t *testing.T) {
	for name, change := range map[string]func(n, other *testNode){
		"too new":  func(n, _ *testNode) { n.pageErr = covey.Corrupt },
		"no space": func(n, _ *testNode) { n.checkErr = covey.DiskFull },
		"replaced while its pages are read": func(n, _ *testNode) {
			n.pageErr = errPage
			n.onCheck = func() { n.generation++ }
		},
		"replaced while the others check": func(n, other *testNode) {
			n.violations = []error{errViolation}
			other.onCheck = func() { n.generation++ }
		},
	} {
		withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
			n, earlier := c.nodes[0], errors.New("earlier")
			n.finding = earlier
			change(n, c.nodes[2])
			found, err := n.check()
			if len(found) > 0 || err == nil || !errors.Is(n.finding, earlier) {
				t.Errorf("%s: got %v, %v, and reported %v", name, found, err, n.finding)
			}
		})
	}
}

func TestCheckInPlace(t *testing.T) {
	for result, want := range map[error]bool{errViolation: true, covey.DiskFull: false, covey.Unavailable: false} {
		withCluster(t, 3, 0, func(t *testing.T, c *testCluster) {
			n := c.nodes[0]
			var err error
			c.unlocked(func() {
				_, err = n.service.CheckInPlace(t.Context(), c.shard, func(context.Context) []error { return []error{result} })
			})
			if damage.Is(n.finding) != want || (err == nil) != want {
				t.Errorf("%v: reported %v, error %v", result, n.finding, err)
			}
		})
	}
}

package mailrules_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

func TestRulesInACluster(t *testing.T) {
	servertest.TakesLong(t)
	c := nodetest.Started(t, 3, nodetest.Options{Shards: 1})
	c.Settle()
	nodes := c.Nodes()
	headers := append(slices.Repeat([]string{"A: " + strings.Repeat("<", mailrule.MaxValue-3)}, mailrule.MaxRuleValues-1), "A: b")
	large := admin.Rule{Name: "large", Action: "junk", RuleConditions: admin.RuleConditions{Headers: headers}}
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { _, errs[i] = nodetest.Run(t.Context(), n, ops.RuleAdd, admin.RuleRequest{Rule: large}) })
	}
	wg.Wait()
	if errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, covey.Exists) }); len(errs) != 1 || errs[0] != nil {
		t.Fatalf("of concurrent additions, one must succeed: %v", errs)
	}

	trial := admin.Rule{Name: "trial", Action: "reject", Text: "No", LogOnly: true, RuleConditions: admin.RuleConditions{Headers: []string{"Subject: won*"}}}
	for i, n := range nodes {
		nodetest.MustRun(t, n, ops.RuleAdd, admin.RuleRequest{Rule: trial, Before: "large", Replace: true})
		if err := n.Send(nodetest.Users()[0], fmt.Sprint("won", i)); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(matches int64, incomplete bool) {
		t.Helper()
		c.WaitFor(fmt.Sprintf("the list has %d matches, with incomplete = %v", matches, incomplete), func() bool {
			list, err := nodetest.Run(t.Context(), nodes[0], ops.RuleList, admin.Empty{})
			return err == nil && len(list.Rules) == 2 && list.Rules[0].Matches == matches && list.Incomplete == incomplete
		})
	}
	expect(3, false)
	nodes[2].Kill()
	expect(2, true)
	nodes[2].Start()
	c.Settle()
	if list := nodetest.MustRun(t, nodes[2], ops.RuleList, admin.Empty{}); len(list.Rules) != 2 || !slices.Equal(list.Rules[1].Headers, headers) {
		t.Errorf("%d rules after a restart", len(list.Rules))
	}
}

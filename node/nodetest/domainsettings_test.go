package nodetest

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
)

func TestDomainSettingsSurviveRollingUpgrade(t *testing.T) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		c := New(t, Options{Shards: 2})
		for range 3 {
			n := c.Node()
			n.Level = directory.LevelDomainSettings - 1
			n.Start()
		}
		c.Settle()
		const name = "a.example"
		first := c.nodes[0]
		MustRun(t, first, ops.DomainAdd, admin.Name{Name: name})
		MustRun(t, first, ops.DomainRequire, admin.RequireRequest{Domain: name, TwoFactor: true})
		MustRun(t, first, ops.DomainLanguage, admin.LanguageRequest{Domain: name, Language: "de"})
		MustRun(t, first, ops.DomainColleagues, admin.ColleaguesRequest{Domain: name, Colleagues: true})
		limits := admin.SendLimits{Hourly: 1, Daily: 2, Bounces: 3}
		MustRun(t, first, ops.SendingSetLimits, admin.SendLimitsRequest{Name: name, Hourly: new(1), Daily: new(2), Bounces: new(3)})
		expect := func(when string) {
			t.Helper()
			for _, n := range c.Nodes() {
				got := MustRun(t, n, ops.SendingShow, admin.Name{Name: name}).Limits
				if diff := cmp.Diff(limits, got); diff != "" {
					t.Fatalf("%s: limits on node %d (-want +got):\n%s", when, n.number, diff)
				}
				domains := MustRun(t, n, ops.DomainList, admin.Empty{})
				if !slices.Contains(domains, admin.Domain{Name: name, RequireTwoFactor: true, Language: "de", Colleagues: true}) {
					t.Fatalf("%s: node %d has %+v", when, n.number, domains)
				}
			}
		}
		for _, n := range c.Nodes() {
			n.Stop()
			n.Level = 0
			n.Start()
			c.Settle()
			limits.Daily++
			MustRun(t, n, ops.SendingSetLimits, admin.SendLimitsRequest{Name: name, Daily: &limits.Daily})
			expect(fmt.Sprintf("after the upgrade of node %d", n.number))
		}
		c.WaitFor("the cluster level rises", func() bool { return first.Status().ClusterLevel == directory.Level })
		expect("after the conversion")

		for value := 10; value < 20; value++ {
			var changes sync.WaitGroup
			for i, r := range []admin.SendLimitsRequest{{Hourly: &value}, {Daily: &value}, {Bounces: &value}} {
				r.Name = name
				changes.Go(func() {
					if _, err := Run(t.Context(), c.nodes[i], ops.SendingSetLimits, r); err != nil {
						t.Error(err)
					}
				})
			}
			changes.Wait()
			limits = admin.SendLimits{Hourly: value, Daily: value, Bounces: value}
			expect("after concurrent changes")
		}
		expectContents(t, first, 3, nil)
	})
}

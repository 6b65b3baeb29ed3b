package nodetest

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
)

func TestPlanIsExactAcrossNodes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 3, Options{Replicas: 3})
		plan := map[string]string{option.MaxAccounts: "6", option.MaxAliases: "4", option.TotalQuota: "8MiB", option.DefaultQuota: "1MiB"}
		MustRun(t, c.nodes[0], ops.DomainAddWithOptions, admin.DomainRequest{Domain: "c.example", Options: plan})
		address := func(prefix string, i int) string { return fmt.Sprintf("%s%d@c.example", prefix, i) }

		// race sends concurrent requests to all nodes, of which exactly want must fit.
		race := func(what string, requests, want int, request func(n *Node, i int) error) {
			var accepted atomic.Int32
			var wg sync.WaitGroup
			for i := range requests {
				wg.Go(func() {
					if err := request(c.nodes[i%3], i); err == nil {
						accepted.Add(1)
					} else if !errors.Is(err, covey.Limit) {
						t.Errorf("%s: request %d: %v", what, i, err)
					}
				})
			}
			wg.Wait()
			if got := int(accepted.Load()); got != want {
				t.Fatalf("%s: %d requests were accepted, want %d", what, got, want)
			}
		}
		addAccount := func(prefix string) func(*Node, int) error {
			return func(n *Node, i int) error {
				_, err := Run(t.Context(), n, ops.UserAdd, admin.UserRequest{Address: address(prefix, i), NoPassword: true})
				return err
			}
		}
		race("first accounts", 4, 4, addAccount("u"))
		race("more accounts", 9, 2, addAccount("v"))
		race("quotas", 4, 2, func(n *Node, i int) error {
			_, err := Run(t.Context(), n, ops.UserSet, admin.UserRequest{Address: address("u", i), Quota: new(int64(2 << 20))})
			return err
		})
		race("aliases", 12, 4, func(n *Node, i int) error {
			_, err := Run(t.Context(), n, ops.AliasAdd, admin.Alias{Address: address("a", i), Targets: []string{address("u", 0)}})
			return err
		})
		want := admin.DomainUsage{Accounts: 6, Aliases: 4, AssignedBytes: 8 << 20}
		for _, n := range c.Nodes() {
			page := MustRun(t, n, ops.DomainSearch, ops.DomainQuery{Only: []string{"c.example"}, Limit: 1, Usage: true})
			if got := *page.Domains[0].Usage; got != want {
				t.Errorf("node %d reports %+v, want %+v", n.number, got, want)
			}
		}
	})
}

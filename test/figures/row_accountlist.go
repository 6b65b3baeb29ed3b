package main

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

var accountListRow = row{
	name: "accountlist",
	what: "first page of the account list and of a prefix search with 1,000,000 accounts, relative to 1,000",
	run:  runAccountList,
}

// runAccountList requests pages from two nodes alternately, over their admin sockets. The prefix
// sorts last, which is the worst case for a scan, and fills a page on both nodes.
func runAccountList(ctx context.Context, l *lab) (figures []figure, err error) {
	const pageSize, requests = 50, 200
	var clients []*admin.Client
	for _, n := range []int{1000, l.fullOrShort(1_000_000, 2000)} {
		s, err := l.covey(ctx, nil)
		if err != nil {
			return nil, err
		}
		l.logf("importing %d accounts", n)
		accounts := append(thirdparty.Accounts("user", n-2*pageSize), thirdparty.Accounts("zoe", 2*pageSize)...)
		if _, err := s.node.Covey(ctx, thirdparty.Lines(accounts), "user", "import", "-"); err != nil {
			return nil, err
		}
		c := admin.NewClient(s.node.Data)
		defer c.Close()
		clients = append(clients, c)
	}
	for _, query := range []struct{ name, prefix string }{
		{"account list", ""}, {"prefix search", "zoe"}, {"prefix search in one domain", "zoe@" + thirdparty.Domain},
	} {
		var millis [2][]float64
		for i := range 2 * requests {
			began := time.Now()
			page, err := ops.UserList.Call(ctx, clients[i%2], admin.Page{Prefix: query.prefix, Limit: pageSize})
			if err != nil {
				return nil, err
			} else if len(page) != pageSize {
				return nil, fmt.Errorf("%s: %d accounts, want %d", query.name, len(page), pageSize)
			}
			millis[i%2] = append(millis[i%2], time.Since(began).Seconds()*1000)
		}
		figures = append(figures, figure{
			Name: query.name + ", many accounts vs. few", Value: medianRatio(millis[1], millis[0]), Goal: 2, Most: true,
			Note: fmt.Sprintf("%s ms and %s ms for %d accounts; median of %d pairs", number(median(millis[1])), number(median(millis[0])), pageSize, requests),
		})
	}
	return figures, nil
}

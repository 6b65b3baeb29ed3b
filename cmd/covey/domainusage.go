package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/bytesize"
	optionname "github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// usagePage is the number of domains that one request measures.
const usagePage = 500

// listUsage prints all domains with their usage. It fails afterwards if some of it is incomplete, so
// that a script does not invoice too little.
func (c *domainListCmd) listUsage(ctx context.Context, io stdio) error {
	list := []admin.Domain{}
	q := ops.DomainQuery{Usage: true, Limit: pagesize.Of(usagePage)}
	for {
		page, err := call(ctx, c.dataFlags, ops.DomainSearch, q)
		if err != nil {
			return err
		}
		list = append(list, page.Domains...)
		if !page.More {
			break
		}
		q.After = list[len(list)-1].Name
	}
	if c.JSON {
		return cmp.Or(io.json(list), checkComplete(list))
	}
	rows := make([][]string, len(list))
	for i, d := range list {
		rows[i] = usageRow(settings.DomainSummary{Domain: d})
	}
	header := addStates(list, "domain accounts aliases used assigned", rows)
	return cmp.Or(io.table(header, rows), checkComplete(list))
}

func usageRow(d settings.DomainSummary) []string {
	count := func(n int64) string { return strconv.FormatInt(n, 10) }
	against := func(n int64, limit string, format func(int64) string) string {
		if allowed, ok := d.Limit(limit); ok {
			return format(n) + " of " + format(allowed)
		}
		return format(n)
	}
	used := bytesize.Format(d.Usage.UsedBytes)
	if d.Usage.Incomplete {
		used += " (incomplete)"
	}
	assigned := against(d.Usage.AssignedBytes, optionname.TotalQuota, bytesize.Format)
	if n := d.Usage.UnlimitedAccounts; n > 0 {
		assigned += fmt.Sprintf(" (%d unlimited)", n)
	}
	accounts := against(d.Usage.Accounts, optionname.MaxAccounts, count)
	aliases := against(d.Usage.Aliases, optionname.MaxAliases, count)
	return []string{d.Name, accounts, aliases, used, assigned}
}

// addStates adds a column to the rows of domains if some are pending or suspended, and returns the header.
func addStates(list []admin.Domain, header string, rows [][]string) string {
	states := make([]string, len(list))
	for i, d := range list {
		var words []string
		for _, state := range []string{optionname.Pending, optionname.Suspended} {
			if _, ok := d.Options.All()[state]; ok {
				words = append(words, state)
			}
		}
		states[i] = strings.Join(words, ",")
	}
	if cmp.Or(states...) == "" {
		return header
	}
	for i, state := range states {
		rows[i] = append(rows[i], cmp.Or(state, "active"))
	}
	return header + " state"
}

func checkComplete(list []admin.Domain) error {
	if slices.ContainsFunc(list, func(d admin.Domain) bool { return d.Usage.Incomplete }) {
		return errors.New("the usage is incomplete because a shard is unreachable: see `covey status`, and try again")
	}
	return nil
}

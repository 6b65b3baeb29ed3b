package main

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// search prints the accounts that match --search, page by page. If the node stops early, it continues
// from there, so the result is complete.
func (c *userListCmd) search(ctx context.Context, io stdio) error {
	if c.Prefix != "" || c.Removed {
		return usageError("--search cannot be used with a prefix or with --removed: add the prefix or domain to the search text")
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	list, table := jsonList{out: io.out}, columns{out: io.out}
	rows := [][]string{strings.Fields("ADDRESS NAME LOGIN TWO_FACTOR LAST_LOGIN MESSAGES SIZE")}
	var users []admin.UserMatch
	req, order, incomplete := admin.SearchRequest{Text: *c.Search, Logins: true}, c.order(), false
	found := false
	for more := true; more; {
		page, err := ops.UserSearch.Call(ctx, client, req)
		if err != nil {
			return err
		}
		users, incomplete = append(users, page.Users...), incomplete || page.LoginsIncomplete
		found = found || len(users) > 0
		req.After, more = page.Next, page.Next != ""
		if more && (order != nil || len(users) == 0) {
			continue
		}
		if order != nil {
			slices.SortStableFunc(users, func(a, b admin.UserMatch) int { return order(a.User, b.User) })
		}
		if c.JSON {
			err = addAll(&list, users)
		} else {
			err = table.print(append(rows, matchRows(users)...))
		}
		if err != nil {
			return err
		}
		users, rows = nil, nil
	}
	if incomplete {
		io.warn("a node did not respond, so some users may have logged in more recently")
	}
	if c.JSON {
		return list.end()
	}
	if !found {
		io.warn("no accounts match %q", *c.Search)
	}
	return nil
}

func matchRows(list []admin.UserMatch) [][]string {
	rows := make([][]string, len(list))
	for i, u := range list {
		twoFactor, lastLogin := "off", "-"
		if u.SecondFactor {
			twoFactor = "on"
		}
		if !u.LastLogin.IsZero() {
			lastLogin = localTime(u.LastLogin)
		}
		messages, bytes := usageCells(u.User)
		rows[i] = []string{u.Address, orDash(u.Info["name"]), loginCell(u.User), twoFactor, lastLogin, messages, bytes}
	}
	return rows
}

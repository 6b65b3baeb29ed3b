package model

import (
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// maxPages is more than any list of a run can have.
const maxPages = 1000

// checkLists pages through each list and compares its rows with the model.
func (w *world) checkLists() {
	w.checkAccountLists()
	w.checkAccessLists()

	aliases := slices.Collect(maps.Keys(w.aliases))
	for domain := range w.staffLists {
		aliases = append(aliases, staffAddress(domain))
	}
	if w.aliasOf != "" {
		aliases = append(aliases, "@"+aliasDomain)
	}
	for limit := 1; limit <= 2; limit++ {
		w.checkRows("aliases", aliases, pages(w, "aliases", func(a admin.Alias) string { return a.Address }, func(last admin.Alias) []admin.Alias {
			return call(w, ops.AliasList, admin.Page{After: last.Address, Limit: limit})
		}))
	}

	// The model does not know the rows of the other lists, so it checks only that none is repeated.
	var queued []string
	for _, m := range w.changeOutgoing(admin.OutgoingRequest{Limit: 1}) {
		queued = append(queued, fmt.Sprint(m.Shard, " ", m.Delivery, " ", m.Recipients[0].Address))
	}
	w.checkUnique("outbound queue", queued)
	var entries []string
	for req := (admin.AuditRequest{Limit: 17}); len(entries) == 0 || req.Before != 0; {
		page := call(w, ops.AuditList, req)
		for _, e := range page.Entries {
			entries = append(entries, fmt.Sprint(e.ID))
		}
		if w.checkUnique("audit log", entries); len(page.Entries) == 0 {
			break
		}
		req.Before = page.Next
	}
}

func (w *world) checkAccountLists() {
	var current, gone []string
	for _, p := range w.people {
		row := fmt.Sprint(p.address, " ", p.idName(), " in shard ", p.shard)
		if p.state == active {
			current = append(current, row)
		} else if p.state == removed {
			gone = append(gone, row)
		}
	}
	userRow := func(u admin.User) string { return fmt.Sprint(u.Address, " ", idName(u.ID), " in shard ", u.Shard) }
	for limit := 1; limit <= 2; limit++ {
		w.checkRows("accounts", current, pages(w, "accounts", userRow, func(last admin.User) []admin.User {
			return call(w, ops.UserList, admin.Page{After: last.Address, Limit: limit})
		}))
	}
	w.checkSearch(current)
	var byShard []string
	for shard := covey.ShardID(1); shard <= shards; shard++ {
		byShard = append(byShard, pages(w, "accounts of a shard", userRow, func(last admin.User) []admin.User {
			return call(w, ops.UserInShard, admin.ShardPage{Shard: shard, After: last.ID})
		})...)
	}
	w.checkRows("accounts by shard", current, byShard)

	// These lists have a fixed page size, so only the first row of each page is used.
	accountRow := func(a admin.Account) string { return fmt.Sprint(a.Address, " ", idName(a.ID), " in shard ", a.Shard) }
	w.checkRows("removed accounts", gone, pages(w, "removed accounts", accountRow, func(last admin.Account) []admin.Account {
		return first(call(w, ops.UserRemoved, admin.RemovedPage{After: last}))
	}))
	pages(w, "accounts with deleted mail", func(a admin.DeletedAccount) string { return idName(a.ID) }, func(last admin.DeletedAccount) []admin.DeletedAccount {
		return first(call(w, ops.DeletedAccounts, admin.DeletedAccountsRequest{Shard: last.Shard, After: last.ID}))
	})
}

func first[T any](list []T) []T { return list[:min(len(list), 1)] }

// checkAccessLists checks that shares and roles are with the people who were given them.
func (w *world) checkAccessLists() {
	var want, got []string
	for pair := range w.shares {
		want = append(want, pair[0].address+" shared with "+pair[1].address)
	}
	for _, p := range w.people {
		if p.role != "" {
			want = append(want, p.address+" is "+string(p.role))
		}
	}
	for _, s := range call(w, ops.UserShares, admin.Name{}) {
		got = append(got, s.Address+" shared with "+s.Delegate)
	}
	for _, a := range call(w, ops.RoleList, admin.Empty{}) {
		got = append(got, a.Address+" is "+string(a.Role))
	}
	w.checkRows("shares and roles", want, got)
}

// pages returns the rows of a list, given a function that returns the page after a row.
func pages[T any](w *world, list string, row func(T) string, after func(T) []T) (rows []string) {
	var last T
	for page := after(last); len(page) > 0; page = after(last) {
		for _, last = range page {
			rows = append(rows, row(last))
		}
		w.checkUnique(list, rows)
	}
	return rows
}

func (w *world) checkUnique(list string, rows []string) {
	if len(slices.Compact(slices.Sorted(slices.Values(rows)))) < len(rows) {
		w.failf(listsPage, "the list of %s repeats a row: %q", list, rows)
	}
}

func (w *world) checkRows(list string, want, got []string) {
	slices.Sort(want)
	if slices.Sort(got); !slices.Equal(got, want) {
		w.failf(listsPage, "the list of %s has %q, want %q", list, got, want)
	}
}

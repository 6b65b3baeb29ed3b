package model

import (
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// changeAccounts is "bulk disable|remove PERSON PERSON". It selects accounts by address and ID, as the
// console does, so a person who has been removed must fail without affecting their successor.
func (w *world) changeAccounts(args []string) bool {
	people := []*person{w.person(args[1]), w.person(args[2])}
	if people[0] == nil || people[1] == nil || people[0] == people[1] {
		return false
	}
	req := admin.BulkRequest{Action: admin.BulkAction(args[0])}
	for _, p := range people {
		req.Accounts = append(req.Accounts, admin.BulkAccount{Address: p.address, ID: p.id})
	}
	for i, outcome := range call(w, ops.UserBulk, req) {
		switch p := people[i]; {
		case outcome.OK != (p.state == active):
			w.t.Fatalf("bulk %s of %s: %+v", req.Action, p.name, outcome)
		case !outcome.OK:
		case req.Action == admin.BulkRemove:
			w.deactivate(p, removed)
		case !p.disabled:
			p.disabled = true
			w.checkSessionsEnd(p)
		}
	}
	return true
}

// checkSearch pages through a search that matches every account. rows is as in checkAccountLists.
func (w *world) checkSearch(rows []string) {
	var found []string
	for req := (admin.SearchRequest{Text: "test", Limit: 2}); len(found) < maxPages; {
		page := call(w, ops.UserSearch, req)
		for _, u := range page.Users {
			found = append(found, fmt.Sprint(u.Address, " ", idName(u.ID), " in shard ", u.Shard))
		}
		if req.After = page.Next; req.After == "" {
			break
		}
	}
	w.checkRows("search", rows, found)
}

package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func refsOf(page admin.MailMatches) (refs []string) {
	for _, m := range page.Matches {
		refs = append(refs, m.Ref)
	}
	return refs
}

func recentMailOf(address string) admin.MailSearchRequest {
	return admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "newer_than:2d", Account: address}}
}

// mailRemovalCases takes the domains and the accounts that the domain admin must not name.
func (f *tenants) mailRemovalCases(domains, accounts []string) map[string][]roleCase {
	const query = "subject:both"
	search := requests[admin.MailSearchRequest, admin.MailMatches]{f.n}
	remove := requests[admin.MailRemoveRequest, admin.MailRemoval]{f.n}
	undo := requests[admin.MailUndoRequest, admin.MailRestored]{f.n}

	everywhere := admin.MailQuery{Query: query, All: true}
	foreign := admin.MailQuery{Query: query, Account: rivalUser}
	refs := refsOf(call(f.t, f.n, ops.MailSearch, admin.MailSearchRequest{MailQuery: foreign}))
	removal := call(f.t, f.n, ops.MailRemove, admin.MailRemoveRequest{MailQuery: foreign, Refs: refs})
	submit(f.t, f.n, "phish", aliceAddr)
	own := admin.MailQuery{Query: "subject:phish", Account: aliceAddr}
	ownRefs := refsOf(call(f.t, f.n, ops.MailSearch, admin.MailSearchRequest{MailQuery: own}))
	cases := map[string][]roleCase{
		admin.MailSearch: search.allow(`"matches"`, admin.MailSearchRequest{MailQuery: everywhere}),
		admin.MailRemove: remove.deny(admin.MailRemoveRequest{MailQuery: everywhere, Refs: refs}),
		admin.MailUndo:   undo.allow(`"restored":0`, admin.MailUndoRequest{ID: removal.ID}),
	}
	cases[admin.MailRemove] = append(cases[admin.MailRemove], remove.allow(`"removed":1`, admin.MailRemoveRequest{MailQuery: own, Refs: ownRefs})...)
	for _, q := range slices.Concat(
		each(func(s string) admin.MailQuery { return admin.MailQuery{Query: query, Domain: s} }, domains),
		each(func(s string) admin.MailQuery { return admin.MailQuery{Query: query, Account: s} }, accounts),
	) {
		cases[admin.MailSearch] = append(cases[admin.MailSearch], search.deny(admin.MailSearchRequest{MailQuery: q})...)
		cases[admin.MailRemove] = append(cases[admin.MailRemove], remove.deny(admin.MailRemoveRequest{MailQuery: q, Refs: refs})...)
	}
	return cases
}

// The console keeps a caller for all pages of a search, during which its scope can shrink.
func TestMailSearchUsesTheCurrentScope(t *testing.T) {
	t.Parallel()
	f := newTenants(t)
	ctx := f.as(admin.DomainAdmin, "example.org", rival)
	findsRival := func() bool {
		for r := (admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "subject:both", All: true}}); ; {
			page, err := control.Run(ctx, f.n.control, ops.MailSearch, r)
			if err != nil {
				t.Fatal(err)
			}
			found := slices.ContainsFunc(page.Matches, func(m admin.MailMatch) bool { return m.Account == rivalUser })
			if found || page.Next == "" {
				return found
			}
			r.After = page.Next
		}
	}
	if !findsRival() {
		t.Fatal("the admin of both domains does not find the message")
	}
	switchDomain(t, f.n, rival, option.Suspended, option.On)
	if findsRival() {
		t.Error("the admin finds mail in a suspended domain")
	}
}

func TestDomainAdminCannotPurgeAnOperatorsRemoval(t *testing.T) {
	t.Parallel()
	f := newTenants(t)
	query := admin.MailQuery{Query: "subject:both", Account: aliceAddr}
	refs := refsOf(call(t, f.n, ops.MailSearch, admin.MailSearchRequest{MailQuery: query}))
	removal := call(t, f.n, ops.MailRemove, admin.MailRemoveRequest{MailQuery: query, Refs: refs})
	ctx := f.as(admin.DomainAdmin, "example.org")
	if _, err := control.Run(ctx, f.n.control, ops.DeletedPurge, admin.DeletedRequest{Name: aliceAddr}); err != nil {
		t.Fatal(err)
	}
	if got := call(t, f.n, ops.MailUndo, admin.MailUndoRequest{ID: removal.ID}); got.Restored != 1 {
		t.Errorf("after the purge, the operator restores %d messages, want 1", got.Restored)
	}
}

func (r *adminRace) changeRules() {
	for _, name := range sixNames("rule%d") {
		senders := admin.RuleConditions{Senders: []string{name + "@outside.example"}}
		listed := responds(r, ops.RuleList, admin.Empty{}, func(table admin.Rules) bool {
			return slices.ContainsFunc(table.Rules, func(rule admin.CountedRule) bool { return rule.Name == name })
		})
		race(r, ops.RuleAdd, admin.RuleRequest{Rule: admin.Rule{Name: name, RuleConditions: senders, Action: "junk"}}, listed)
		raceUndo(r, ops.RuleRemove, admin.Name{Name: name})
	}
	r.round()
}

// removeMail runs removals and undos in one mailbox concurrently.
func (r *adminRace) removeMail() {
	t, first := r.t, r.nodes[0]
	for _, subject := range sixNames("phish%d") {
		submit(t, first, subject, bobAddr)
		search := admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "subject:" + subject, Account: bobAddr}}
		found := responds(r, ops.MailSearch, search, func(page admin.MailMatches) bool { return len(page.Matches) == 1 })
		waitFor(t, "the message is delivered", func() bool { return found(first) })
		remove := admin.MailRemoveRequest{MailQuery: search.MailQuery, Refs: refsOf(call(t, first, ops.MailSearch, search))}
		if strings.ContainsAny(subject, "024") {
			race(r, ops.MailRemove, remove, found.not())
		} else {
			race(r, ops.MailUndo, admin.MailUndoRequest{ID: call(t, first, ops.MailRemove, remove).ID}, found)
		}
	}
	r.round()
}

func TestAdminOfSeveralDomainsSeesOwnMailSearches(t *testing.T) {
	t.Parallel()
	f := newTenants(t)
	both := f.as(admin.DomainAdmin, "example.org", rival)
	search := admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "subject:both", All: true}}
	if _, err := control.Run(both, f.n.control, ops.MailSearch, search); err != nil {
		t.Fatal(err)
	}
	expect := func(entries int) {
		t.Helper()
		page, err := control.Run(both, f.n.control, ops.AuditList, admin.AuditRequest{})
		if err != nil || len(page.Entries) != entries {
			t.Errorf("got %+v, error %v; want %d entries", page.Entries, err, entries)
		}
	}
	expect(1)
	switchDomain(t, f.n, rival, option.Suspended, option.On)
	expect(0)
}

func TestMailRemovalCoversEveryKindOfAccount(t *testing.T) {
	t.Parallel()
	f := newTenants(t)
	const room, disabled = "room@example.org", "disabled@example.org"
	for _, name := range []string{room, disabled} {
		call(t, f.n, ops.UserAdd, admin.UserRequest{Address: name, Hash: new(cheapPassword)})
	}
	call(t, f.n, ops.UserShare, admin.Share{Address: aliceAddr, Delegate: bobAddr})
	for _, name := range []string{aliceAddr, room, disabled} {
		submit(t, f.n, "phish", name)
	}
	call(t, f.n, ops.DomainAdd, admin.Name{Name: "alias.example"})
	call(t, f.n, ops.AliasAdd, admin.Alias{Address: "@alias.example", Targets: []string{"@example.org"}})
	search := admin.MailSearchRequest{MailQuery: admin.MailQuery{Query: "subject:phish", Domain: "alias.example"}}
	waitFor(t, "the messages are delivered", func() bool { return len(call(t, f.n, ops.MailSearch, search).Matches) == 3 })
	call(t, f.n, ops.UserSet, admin.UserRequest{Address: room, Room: new(true)})
	call(t, f.n, ops.UserSet, admin.UserRequest{Address: disabled, Disabled: new(true)})
	switchDomain(t, f.n, "example.org", option.Suspended, option.On)

	refs := refsOf(call(t, f.n, ops.MailSearch, search))
	removal := call(t, f.n, ops.MailRemove, admin.MailRemoveRequest{MailQuery: search.MailQuery, Refs: refs})
	if removal.Removed != 3 || removal.Problems != nil {
		t.Errorf("removal: %+v", removal)
	}
	if got := call(t, f.n, ops.MailUndo, admin.MailUndoRequest{ID: removal.ID}); got.Restored != 3 {
		t.Errorf("undo: %+v", got)
	}
}

package console

// This file has the forms for the members and the named senders of an alias.

import (
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// everyoneTarget returns the target that stands for everyone in an alias's domain, or "" for a catch-all.
func everyoneTarget(address string) string {
	if at := strings.LastIndexByte(address, '@'); at > 0 {
		return address[at:]
	}
	return ""
}

// loadMembers fills in the requested page of the member table.
func (v *request) loadMembers(page *aliasPage) (err error) {
	page.Table, err = call(v, ops.AliasMembers, admin.MembersRequest{Address: page.Address, Search: v.field("q"), After: v.cursor(), Limit: pageSize})
	page.Pager = v.pager("/aliases/show", page.Table.Next)
	return err
}

// pickAddresses returns the addresses in a picker of the alias's page. It returns none if it has to ask
// which account a name means.
func (v *request) pickAddresses(field string) ([]string, error) {
	if asked, err := v.pick(field, aliasURL(v.field("address"))); asked || err != nil {
		return nil, err
	}
	list := splitAddresses(v.field(field))
	if len(list) == 0 {
		return nil, invalid("Enter a name or an address.")
	}
	return list, nil
}

func (v *request) addMembers() error {
	members, err := v.pickAddresses("members")
	if members == nil {
		return err
	}
	if _, err := call(v, ops.AliasMembersAdd, admin.Alias{Address: v.field("address"), Targets: members}); err != nil {
		return err
	}
	return v.done(aliasURL(v.field("address")), "Added "+summarize(members, 3)+".")
}

func (v *request) removeMember() error {
	address, member := v.field("address"), v.r.Form.Get("member")
	if _, err := call(v, ops.AliasMembersRemove, admin.Alias{Address: address, Targets: []string{member}}); err != nil {
		return err
	}
	return v.done(link("/aliases/show", "address", address, "q", v.field("q"), "after", v.cursor()), "Removed "+member+".")
}

// setEveryone adds everyone in the domain to an alias, or takes them off it.
func (v *request) setEveryone() error {
	address, on := v.field("address"), v.checked("everyone")
	people := "everyone in " + strings.TrimPrefix(everyoneTarget(address), "@")
	c := confirmation{Title: "Take " + people + " off " + address + "?", Button: "Keep only added members", Effects: []string{"Only the members that were added individually stay on the list."}}
	if on {
		c = confirmation{Title: "Add " + people + " to " + address + "?", Button: "Add everyone", Safe: true, Effects: []string{
			"Every account that is not disabled gets its mail, and new accounts do as soon as they exist.",
			"Only members can post, unless the list has named senders, and nobody can send as it.", "A list can reach at most 10,000 accounts.",
		}}
	}
	if c.Cancel = aliasURL(address); !v.confirmed() {
		return v.confirm(c)
	}
	if _, err := call(v, ops.AliasSet, admin.Alias{Address: address, Everyone: &on}); err != nil {
		return err
	}
	return v.done(aliasURL(address), "Changes saved.")
}

func (v *request) addSenders() error {
	senders, err := v.pickAddresses("senders")
	if senders == nil {
		return err
	}
	if _, err := call(v, ops.AliasSendersAdd, admin.SendersRequest{Address: v.field("address"), Senders: senders}); err != nil {
		return err
	}
	return v.done(aliasURL(v.field("address")), summarize(senders, 3)+" can now post.")
}

func (v *request) removeSender() error {
	address, sender := v.field("address"), v.r.Form.Get("sender")
	if _, err := call(v, ops.AliasSendersRemove, admin.SendersRequest{Address: address, Senders: []string{sender}}); err != nil {
		return err
	}
	return v.done(aliasURL(address), sender+" can no longer post.")
}

// clearSenders stops limiting an alias to named senders.
func (v *request) clearSenders() error {
	a, err := v.loadAlias()
	if err != nil {
		return err
	}
	if !v.confirmed() {
		effect := "Anyone can then post, also from outside."
		if isTrue(a.MembersOnly) {
			effect = "All its members can then post."
		}
		return v.confirm(confirmation{Title: "Stop limiting " + a.Address + " to named senders?", Button: "Remove limit", Cancel: aliasURL(a.Address), Effects: []string{effect}})
	}
	if _, err := call(v, ops.AliasSet, admin.Alias{Address: a.Address, NamedSenders: new(false)}); err != nil {
		return err
	}
	return v.done(aliasURL(a.Address), "Changes saved.")
}

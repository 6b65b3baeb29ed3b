package console

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func aliasURL(address string) string { return link("/aliases/show", "address", address) }

func aliasAddress(a admin.Alias) string { return a.Address }

func (v *request) showAliases() error {
	page, err := loadList(v, ops.AliasList, "/aliases", aliasAddress)
	if err != nil {
		return err
	}
	for i, a := range page.Rows { // the page lists the missing targets separately
		page.Rows[i].Targets = slices.DeleteFunc(a.Targets, func(t string) bool { return slices.Contains(a.Missing, t) })
	}
	return v.show("aliases", "Aliases", page)
}

// maxTextTargets is the number of targets up to which an alias's page always has them as text.
const maxTextTargets = 200

// An aliasPage is the data for the page of an alias.
type aliasPage struct {
	admin.Alias
	Version        string // see targetsVersion
	AsText         bool   // the settings form has the targets
	EveryoneTarget string
	SenderRows     []admin.Member
	Table          admin.Members
	Pager          pager
}

// targetsVersion identifies a list of targets. The form replaces the whole list, so it must not be
// saved after someone else has changed that.
func targetsVersion(a admin.Alias) string {
	sum := sha256.Sum256([]byte(strings.Join(a.Targets, "\n")))
	return hex.EncodeToString(sum[:8])
}

// reassigned returns those of the given addresses that stand for a removed account in a list of
// targets, and now have a new owner. Such an address is among the missing targets only.
func reassigned(targets, missing, addresses []string) []string {
	return slices.DeleteFunc(slices.Clone(missing), func(t string) bool { return !slices.Contains(addresses, t) || slices.Contains(targets, t) })
}

func (v *request) showNewAlias() error { return v.show("alias-new", "New alias", nil) }

func (v *request) loadAlias() (admin.Alias, error) {
	return call(v, ops.AliasShow, admin.Name{Name: v.field("address")})
}

func (v *request) showAlias() error {
	a, err := v.loadAlias()
	if err != nil {
		return err
	}
	page := aliasPage{Alias: a, Version: targetsVersion(a), EveryoneTarget: everyoneTarget(a.Address)}
	page.AsText = len(a.Targets) <= maxTextTargets || v.checked("text") || v.r.PostForm.Has("targets")
	for _, sender := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Senders, a.MissingSenders)))) {
		row := admin.Member{Address: sender, Kind: admin.MemberAccount}
		if slices.Contains(a.MissingSenders, sender) {
			row.Kind = admin.MemberMissing
		}
		page.SenderRows = append(page.SenderRows, row)
	}
	if err := v.loadMembers(&page); err != nil {
		return err
	}
	return v.show("alias", a.Address, page)
}

func (v *request) aliasFields() admin.Alias {
	return admin.Alias{
		Address: v.field("address"), Targets: splitAddresses(v.field("targets")), List: new(v.checked("list")), MembersOnly: new(v.checked("members_only")),
	}
}

func (v *request) addAlias() error {
	if asked, err := v.pick("members", "/aliases"); asked || err != nil {
		return err
	}
	a := v.aliasFields()
	a.Targets = append(a.Targets, splitAddresses(v.field("members"))...)
	if v.checked("everyone") {
		a.Everyone = new(true)
	} else if len(a.Targets) == 0 {
		return invalid("Add at least one member, or choose everyone in the domain.")
	}
	if !*a.MembersOnly {
		a.MembersOnly = nil // a list of everyone is restricted by default
	}
	if _, err := call(v, ops.AliasAdd, a); err != nil {
		return err
	}
	return v.done(aliasURL(a.Address), a.Address+" was created.")
}

func (v *request) editAlias() error {
	current, err := v.loadAlias()
	if err != nil {
		return err
	}
	a := v.aliasFields()
	if !v.r.PostForm.Has("targets") {
		a.Targets = current.Targets
	}
	if !*a.MembersOnly && !isTrue(current.MembersOnly) {
		a.MembersOnly = nil // the text may add everyone, which restricts the list by default
	}
	form := shownForm(v.r.PostForm)
	if !form.edited("list") {
		a.List = nil
	}
	if !form.edited("members_only") {
		a.MembersOnly = nil
	}
	switch now := targetsVersion(current); {
	case now == targetsVersion(a) && current.Origin != "": // Covey takes the alias over
	case now == targetsVersion(a):
		a.Targets = nil // replacing them would drop the removed accounts that the form does not show
	case now != v.field("version"):
		if stale := reassigned(current.Targets, current.Missing, a.Targets); len(stale) > 0 {
			return userError{http.StatusConflict, "These addresses have a new owner: " + summarize(stale, 10) + ". Delete them from the list, or save again to add the new owners."}
		}
		return userError{http.StatusConflict, "Someone else changed the recipients in the meantime, to " + summarize(current.Targets, 10) + ". Save again to replace them with your list."}
	}
	if a.Targets == nil && a.List == nil && a.MembersOnly == nil {
		return v.done(aliasURL(a.Address), "There were no changes to save.")
	}
	if _, err := call(v, ops.AliasSet, a); err != nil {
		return err
	}
	return v.done(aliasURL(a.Address), "Changes saved.")
}

func (v *request) removeAlias() error {
	a, err := v.loadAlias()
	if err != nil {
		return err
	}
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Remove " + a.Address + "?", Button: "Remove alias", Cancel: aliasURL(a.Address), Effects: []string{
			"Its mail will no longer be delivered to " + summarize(a.Targets, 10) + ".", "The list of recipients cannot be recovered. Mail that was already delivered is kept.",
		}})
	}
	if _, err := call(v, ops.AliasRemove, admin.Name{Name: a.Address}); err != nil {
		return err
	}
	return v.done("/aliases", a.Address+" was removed.")
}

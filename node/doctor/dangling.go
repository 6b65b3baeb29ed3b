package doctor

import (
	"fmt"

	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
)

// CheckDangling reports the alias targets, forwarding addresses and postmaster setting that receive no
// mail because their account or alias is gone, the lists that outgrow their limit, and the addresses that
// look like patterns. It takes the result of the operation admin.DanglingList.
func (d *Doctor) CheckDangling(list admin.Dangling, err error) {
	if err != nil {
		d.Add("aliases", admin.FindingSkipped, "aliases and forwarding could not be checked: "+err.Error(), "")
		return
	}
	for _, r := range list.References {
		place, fix := "the cluster's postmaster is "+r.Target, "give each domain a postmaster: covey alias add postmaster@DOMAIN ADDRESS"
		switch {
		case r.Alias != "":
			place = fmt.Sprintf("alias %s points to %s", r.Alias, r.Target)
			fix = fmt.Sprintf("take it out of the alias with `covey alias members remove %s %s`; if it is the only target, use `covey alias remove %[1]s`", r.Alias, r.Target)
		case r.Forwarder != "":
			place = fmt.Sprintf("%s forwards to %s", r.Forwarder, r.Target)
			fix = fmt.Sprintf("change the forwarding with `covey user set %s --forward ADDRESS`, or end it with `covey user set %[1]s --no-forward`", r.Forwarder)
		}
		state := ", which no longer exists"
		if r.RemovedID != 0 {
			state = ", which has been removed"
		}
		if r.Reassigned {
			state += "; no later owner of that address receives this mail"
		} else if r.RemovedID != 0 {
			fix = fmt.Sprintf("if you will not recover the account with `covey undelete id:%d`, %s", r.RemovedID, fix)
		}
		d.Add("aliases", admin.FindingWarning, place+state, fix)
	}
	if list.NoPostmaster {
		d.Add("aliases", admin.FindingWarning, "the cluster has no postmaster of its own, so a customer may receive the mail for postmaster at the nodes' host names",
			"covey cluster set --postmaster ADDRESS")
	}
	for _, text := range list.LargeLists {
		d.Add("aliases", admin.FindingWarning, text, "disable or remove unused accounts, or replace the list with several smaller ones")
	}
	for _, address := range list.Patterns {
		d.Add("aliases", admin.FindingWarning, address+" looks like a pattern, but receives only mail for exactly that address",
			"use name+detail addresses or the domain's catch-all instead; then remove the alias, or rename the account")
	}
	if list.MorePatterns > 0 {
		d.Add("aliases", admin.FindingWarning, "not listed: "+textclean.Plural(list.MorePatterns, "more pattern"), "run `covey doctor` again after fixing those above")
	}
	if list.More > 0 {
		d.Add("aliases", admin.FindingWarning, "not listed: "+textclean.Plural(list.More, "more missing target"), "see `covey alias list`, or run `covey doctor` again after fixing those above")
	}
}

package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// The results that an operation can have. The test takes the step that a notice or a rejection names,
// repeats a rejected request, and then requires the effect.
var (
	takesEffect = stateResult{}

	onceEnabled  = noted("until it is enabled", (*stateCase).enable)
	onceReleased = noted("until the hold is released", (*stateCase).release)
	onceImported = noted("once the import is finished", (*stateCase).finishImport)
	onceMoved    = noted("once the account has moved", (*stateCase).moveHere)
	onceLifted   = noted("until the suspension is lifted", (*stateCase).liftSuspension)
	onceActive   = noted("until its domain is activated", (*stateCase).activate)

	namesJournal  = noted("is the archive of a journal route", nil)
	namesDevice   = noted("is the sender of a device route", nil)
	namesHostMail = noted("is the sender of host mail", nil)

	undeleteFirst = rejectedWith("`covey undelete ADDRESS`", (*stateCase).undelete)
	enableFirst   = rejectedWith("enable it first", (*stateCase).enable)
	importFirst   = rejectedWith("finish the import first", (*stateCase).finishImport)
	moveFirst     = rejectedWith("`covey user set ADDRESS --no-on-old-server`, and then finish the import", (*stateCase).moveHere)
	takeOverFirst = rejectedWith("`covey user add ADDRESS`", (*stateCase).add)
	disableInSQL  = rejectedWith("disable it there first", (*stateCase).disableInSQL)
	anotherOne    = rejectedWith("choose a new address", (*stateCase).chooseNewAddress)
)

// stateTable has the result of each of stateRequests in each state of an account: a default, and the
// requests that differ from it.
var stateTable = []accountState{
	{"ordinary", nil, takesEffect, nil},
	{"full", (*stateCase).fill, takesEffect, stateExceptions{
		"copy-to": rejectedWith("raise the quota", (*stateCase).liftQuota),
	}},
	{"invited", (*stateCase).invite, takesEffect, stateExceptions{
		"hostmail": anotherOne,
	}},
	{"disabled", (*stateCase).disable, takesEffect, stateExceptions{
		"password role link share delegate device hostmail": onceEnabled,
		"invite invite-all": enableFirst,
	}},
	{"held", (*stateCase).hold, takesEffect, stateExceptions{
		"device hostmail": onceReleased,
	}},
	{"suspended", (*stateCase).suspend, takesEffect, stateExceptions{
		"password enable invite invite-all role link":  onceLifted,
		"share delegate forward leave device hostmail": onceLifted,
	}},
	{"pending", (*stateCase).makePending, takesEffect, stateExceptions{
		"forward leave device hostmail journal": onceActive,
	}},
	{"migrating", (*stateCase).startImport, takesEffect, stateExceptions{
		"password enable invite invite-all role link": onceImported,
		"share delegate forward leave journal":        onceImported,
		"copy-from copy-to undelete restore":          importFirst,
		"move":                                        rejectedWith("when that has finished", (*stateCase).finishImport),
		"remove purge":                                noted("bounces when the account is purged", nil),
		"revive undelete-account":                     onceImported,
	}},
	{"on the old server", (*stateCase).leaveOnOldServer, onceMoved, stateExceptions{
		"show find name alias import device hostmail": takesEffect,
		"uninvite unlink unrole unblock release drop": takesEffect,
		"spam purge-deleted remove-mail":              takesEffect,
		"copy-from copy-to undelete restore":          moveFirst,
		"move":                                        rejectedWith("when that has finished", (*stateCase).moveHere),
		"rename":                                      rejectedWith("after it has moved", (*stateCase).moveHere),
		"remove purge":                                noted("remove it there too", nil),
	}},
	{externalState, nil, takesEffect, stateExceptions{
		"password quota disable enable bulk rename": takeOverFirst,
		"invite invite-all":                         rejectedWith("its password must be set there", nil),
		"leave":                                     disableInSQL,
		"hostmail":                                  anotherOne,
	}},
	{"removed", (*stateCase).remove, undeleteFirst, stateExceptions{
		"find purge purge-deleted revive undelete undelete-account": takesEffect,
		"invite import hostmail":                                    takesEffect, // on a new account, because the address is free

		"remove-mail": takesEffect, // so that the message does not return with the account

		"unlink unrole unshare": rejectedWith("has already ended", nil),
		"invite-all":            rejectedWith("there is no such account", nil),
		"alias":                 rejectedWith("`covey user add ADDRESS`", (*stateCase).add),
		"remove":                rejectedWith("`covey user remove --purge ADDRESS`", (*stateCase).purge).instead(),
	}},
	{"an archive", (*stateCase).makeArchive, takesEffect, stateExceptions{
		"remove purge leave forward share": namesJournal,
	}},
	{"a device", (*stateCase).makeDevice, takesEffect, stateExceptions{
		"remove purge leave disable bulk hold secure": namesDevice,
	}},
	{"host mail", (*stateCase).makeHostMail, takesEffect, stateExceptions{
		"remove purge leave disable bulk hold secure": namesHostMail,
	}},
}

// withoutAccount lists the operations that do not act on one existing account.
var withoutAccount = slices.Concat(
	// These create an account.
	[]string{admin.UserAdd, admin.RestoreAccount},
	// This only records an export, whatever the state of the account.
	[]string{string(ops.UserExport)},
	// These list or search.
	[]string{
		admin.UserList, admin.UserSearch, admin.UserInShard, admin.UserRemoved, admin.UserNearlyFull, admin.DeletedAccounts,
		admin.SendingHeld, admin.SendingLimits, admin.RoleList, admin.AuditList, admin.Trace, admin.DanglingList,
	},
	// This acts on every account from which a removal took mail.
	[]string{admin.MailUndo},
	// These show the progress of a job.
	[]string{admin.UserCopy, admin.UserMoving},
	// These act on the counts of failed logins, whatever the state of the account.
	[]string{admin.LoginBlocks, admin.LoginUnblock},
	// These act on an alias, a rule, a route, the queue, a token or a source of accounts.
	[]string{
		admin.AliasSet, admin.AliasRemove, admin.AliasList, admin.AliasShow, admin.AliasMembers, admin.AliasMembersAdd,
		admin.AliasMembersRemove, admin.AliasSendersAdd, admin.AliasSendersRemove,
		admin.RuleAdd, admin.RuleList, admin.RuleRemove, admin.RuleTest,
		admin.RouteList, admin.RouteRemove, admin.RouteTest, admin.HostMailDisable,
		string(ops.QueuePauses), string(ops.QueueLimits), string(ops.QueueLimit),
		admin.QueueList, admin.QueueHold, admin.QueueReplies, admin.OutgoingMail, admin.TokenCreate, admin.TokenList, admin.TokenRevoke,
		admin.OIDCShow, admin.OIDCSet, admin.OIDCRemove, admin.AccountsShow, admin.AccountsSet, admin.AccountsTry,
	},
	// These act on a domain.
	[]string{
		string(ops.DomainAddWithOptions),
		admin.DomainAdd, admin.DomainRemove, admin.DomainList, admin.DomainDNS, admin.DomainRequire, admin.DomainLanguage,
		string(ops.DomainSearch), string(ops.SummarizeDNS), string(ops.DomainRemoveAll),
		admin.DomainSet, admin.DomainColleagues, admin.DiagnoseDomains, admin.KeyList, admin.KeyImport, admin.KeyRotate, admin.KeyRemove,
	},
	// These act on nodes or the cluster.
	[]string{
		admin.NodeStatus, admin.NodeHealth, admin.NodeCheck, admin.NodeDrain, admin.NodeRemove, admin.NodeReplace, admin.NodeGiveUp,
		admin.NodeLoss, admin.DiagnoseNode, admin.StatsHistory, admin.Compare, admin.CompareContents, admin.SpamStatus, admin.SecretList, admin.SecretRotate,
		admin.ClusterSet, admin.ClusterSwitch, admin.ClusterPair, admin.ClusterFinalize, admin.ClusterRecover, admin.ClusterRenew, admin.ClusterRestored,
		admin.SwitchStatus, admin.ShardRecreate, admin.CompactStart, admin.CompactStop, admin.CompactStatus,
		admin.RebalancePlan, admin.RebalanceStatus, admin.RebalanceStart, admin.RebalanceStop, admin.BackupShow, admin.BackupBegin,
		admin.BackupClusters, admin.BackupRuns, admin.BackupSet, admin.BackupStart, admin.BackupKeys, admin.BackupReport,
	},
)

// A quick run has every request for an ordinary account, every exception, and a sample of the rest.
func TestEveryOperationInEveryAccountState(t *testing.T) {
	t.Parallel()
	for i, state := range stateTable {
		t.Run(state.name, func(t *testing.T) {
			t.Parallel()
			f := newStateFixture(t)
			results := state.results(t)
			for j, r := range stateRequests {
				sampled := i == 0 || state.isException(r.name) || (i+j)%10 == 0
				if servertest.Quick() && !sampled {
					continue
				}
				t.Run(r.name, func(t *testing.T) { f.newCase(t, state, r).check(r, results[r.name]) })
			}
			if f.cases < len(stateRequests) { // only some were selected
				return
			}
			for _, name := range f.n.control.Operations() {
				if f.called[name] == slices.Contains(withoutAccount, name) {
					t.Errorf("operation %s must be either in stateRequests or in withoutAccount", name)
				}
			}
		})
	}
}

func TestLeaverFromSQL(t *testing.T) {
	t.Parallel()
	f := newStateFixture(t)
	c := f.newCase(t, accountState{name: externalState}, stateRequest{name: "ivy"})
	reply := stateRequest{send: func(c *stateCase) {
		stateCall(c, ops.UserLeave, admin.LeaveRequest{Address: c.address, Reply: new("Gone")})
	}}
	c.check(reply, disableInSQL) // not "disable it too", which would be rejected
	f.sql.change("DELETE FROM users WHERE userid = 'ivy'")
	f.sql.await(c.address, directory.Withdrawn)
	c.check(reply, noted("this change has no effect", nil))
}

// An accountState is a row of stateTable.
type accountState struct {
	name       string
	enter      func(*stateCase) // may be nil
	byDefault  stateResult
	exceptions stateExceptions
}

// stateExceptions maps the names of requests, separated by spaces, to their result.
type stateExceptions map[string]stateResult

func (s accountState) isException(request string) bool {
	for names := range s.exceptions {
		if slices.Contains(strings.Fields(names), request) {
			return true
		}
	}
	return false
}

// results returns the result of each request by its name.
func (s accountState) results(t *testing.T) map[string]stateResult {
	results := make(map[string]stateResult)
	for _, r := range stateRequests {
		results[r.name] = s.byDefault
	}
	for names, result := range s.exceptions {
		for name := range strings.FieldsSeq(names) {
			if _, ok := results[name]; !ok {
				t.Errorf("there is no request named %s", name)
			}
			results[name] = result
		}
	}
	return results
}

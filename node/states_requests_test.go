package node

import (
	"errors"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A stateRequest is something that an admin does to an account. stateTable has its results.
type stateRequest struct {
	name    string
	prepare func(*stateCase)      // runs before the account enters its state; may be nil
	send    func(*stateCase)      // calls stateCall
	effect  func(*stateCase) bool // nil if it leaves nothing changed
}

var stateRequests = []stateRequest{
	{
		name: "restore",
		prepare: func(c *stateCase) {
			c.backUp()
			c.deleteMessage()
		},
		send: func(c *stateCase) {
			run := call(c.t, c.n, ops.BackupRuns, admin.Empty{})[0]
			stateCall(c, ops.BackupRestore, admin.BackupRestoreRequest{Address: c.address, Run: run.ID})
		},
		effect: (*stateCase).hasMessage,
	},
	{
		name: "show",
		send: func(c *stateCase) {
			stateCall(c, ops.UserShow, c.name())
			stateCall(c, ops.UserReview, c.name())
			stateCall(c, ops.UserLeaving, c.name())
			stateCall(c, ops.UserShares, c.name())
			stateCall(c, ops.CalendarShares, c.name())
			stateCall(c, ops.JunkList, c.name())
			stateCall(c, ops.JunkExceptions, c.name())
			stateCall(c, ops.SendingShow, c.name())
			stateCall(c, ops.UserSessions, admin.SessionsRequest{Address: c.address})
		},
	},
	{
		name: "find",
		send: func(c *stateCase) {
			stateCall(c, ops.FindAccount, c.name())
			stateCall(c, ops.AliasesTo, c.name())
			stateCall(c, ops.DeletedList, c.deleted())
		},
	},
	{
		name: "password",
		send: func(c *stateCase) {
			stateCall(c, ops.UserSet, admin.UserRequest{Address: c.address, Hash: new(cheapPassword)})
		},
		effect: func(c *stateCase) bool { return c.logsIn(c.address) },
	},
	{
		name: "import",
		send: func(c *stateCase) {
			result := stateCall(c, ops.UserImport, admin.ImportRequest{Lines: []string{c.address + " " + cheapPassword}})
			c.failIf(strings.Join(result.Errors, "\n"))
		},
		effect: func(c *stateCase) bool { return c.credentials().Hash == cheapPassword },
	},
	{
		name: "quota",
		send: func(c *stateCase) {
			stateCall(c, ops.UserSet, admin.UserRequest{Address: c.address, Quota: new(int64(1 << 20))})
		},
		effect: func(c *stateCase) bool { return c.user().Quota == 1<<20 },
	},
	{
		name: "name",
		send: func(c *stateCase) {
			stateCall(c, ops.UserSet, admin.UserRequest{Address: c.address, Info: map[string]string{"name": "Jo"}})
		},
		effect: func(c *stateCase) bool { return c.user().Info["name"] == "Jo" },
	},
	{
		name: "disable",
		send: func(c *stateCase) {
			stateCall(c, ops.UserSet, admin.UserRequest{Address: c.address, Disabled: new(true)})
		},
		effect: func(c *stateCase) bool { return c.user().Disabled },
	},
	{
		name: "enable",
		send: func(c *stateCase) {
			stateCall(c, ops.UserSet, admin.UserRequest{Address: c.address, Disabled: new(false)})
		},
		effect: func(c *stateCase) bool { return !c.user().Disabled },
	},
	{
		name: "bulk",
		send: func(c *stateCase) {
			r := admin.BulkRequest{Action: admin.BulkDisable, Accounts: []admin.BulkAccount{{Address: c.address}}}
			for _, o := range stateCall(c, ops.UserBulk, r) {
				c.notices = append(c.notices, o.Warning)
				c.failIf(o.Error)
			}
		},
		effect: func(c *stateCase) bool { return c.user().Disabled },
	},
	{
		name: "forward",
		send: func(c *stateCase) {
			stateCall(c, ops.UserSet, admin.UserRequest{Address: c.address, Forward: &admin.Forwarding{To: &[]string{c.other}}})
		},
		effect: func(c *stateCase) bool { return c.receives(c.other, c.address) },
	},
	{
		name: "leave",
		send: func(c *stateCase) {
			stateCall(c, ops.UserLeave, admin.LeaveRequest{Address: c.address, Disable: true, Forward: &[]string{c.other}, Reply: new("Gone")})
		},
		effect: func(c *stateCase) bool {
			l := call(c.t, c.n, ops.UserLeaving, c.name())
			return l.Account.Disabled && l.Reply == "Gone" && c.receives(c.other, c.address)
		},
	},
	{
		name:   "copy-from",
		send:   func(c *stateCase) { c.copyMail(c.address, c.other) },
		effect: func(c *stateCase) bool { return c.count(c.other) > 0 },
	},
	{
		name:    "copy-to",
		prepare: func(c *stateCase) { c.receives(c.other, c.other) },
		send:    func(c *stateCase) { c.copyMail(c.other, c.address) },
		effect:  func(c *stateCase) bool { return c.count(c.address) > 1 },
	},
	{
		name: "alias",
		send: func(c *stateCase) {
			stateCall(c, ops.AliasAdd, admin.Alias{Address: "to-" + c.address, Targets: []string{c.address}})
		},
		effect: func(c *stateCase) bool { return len(call(c.t, c.n, ops.AliasesTo, c.name())) == 1 },
	},
	{
		name: "rename",
		send: func(c *stateCase) {
			stateCall(c, ops.UserRename, admin.RenameRequest{Address: c.address, To: "new-" + c.address})
		},
		effect: func(c *stateCase) bool { return c.count("new-"+c.address) > 0 },
	},
	{
		name: "move",
		send: func(c *stateCase) {
			stateCall(c, ops.UserMove, admin.MoveRequest{Address: c.address, Shard: c.first.Shard%2 + 1})
		},
		effect: func(c *stateCase) bool { return c.user().Shard != c.first.Shard && c.hasMessage() },
	},
	{
		name:   "invite",
		send:   func(c *stateCase) { stateCall(c, ops.UserInvite, admin.InviteRequest{Address: c.address}) },
		effect: (*stateCase).isInvited,
	},
	{
		name: "invite-all",
		send: func(c *stateCase) {
			links := stateCall(c, ops.UserInviteAll, admin.InviteAllRequest{Addresses: []string{c.address}})
			if len(links) == 0 {
				c.failIf("skipped: " + strings.Join(c.notices, "\n"))
			}
		},
		effect: (*stateCase).isInvited,
	},
	{
		name:   "uninvite",
		send:   func(c *stateCase) { stateCall(c, ops.UserUninvite, c.name()) },
		effect: func(c *stateCase) bool { return !c.isInvited() },
	},
	{
		name: "link",
		send: func(c *stateCase) {
			stateCall(c, ops.UserLink, admin.LinkRequest{Address: c.address, Subject: c.address})
		},
		effect: func(c *stateCase) bool { return len(c.user().Identities) == 1 },
	},
	{
		name: "unlink",
		prepare: func(c *stateCase) {
			call(c.t, c.n, ops.UserLink, admin.LinkRequest{Address: c.address, Subject: c.address})
		},
		send:   func(c *stateCase) { stateCall(c, ops.UserUnlink, admin.LinkRequest{Address: c.address}) },
		effect: func(c *stateCase) bool { return len(c.user().Identities) == 0 },
	},
	{
		name: "role",
		send: func(c *stateCase) {
			stateCall(c, ops.RoleSet, admin.RoleRequest{Address: c.address, Role: admin.ReadOnly})
		},
		effect: func(c *stateCase) bool { return c.user().Role == admin.ReadOnly },
	},
	{
		name: "unrole",
		prepare: func(c *stateCase) {
			call(c.t, c.n, ops.RoleSet, admin.RoleRequest{Address: c.address, Role: admin.ReadOnly})
		},
		send:   func(c *stateCase) { stateCall(c, ops.RoleRemove, c.name()) },
		effect: func(c *stateCase) bool { return c.user().Role == "" },
	},
	{
		name: "share",
		send: func(c *stateCase) {
			stateCall(c, ops.UserShare, admin.Share{Address: c.address, Delegate: c.other})
			stateCall(c, ops.CalendarGrant, admin.CalendarShare{Address: c.address, Delegate: c.other})
		},
		effect: func(c *stateCase) bool { return c.shares() == 2 && c.logsIn(c.address+"*"+c.other) },
	},
	{
		name:   "delegate",
		send:   func(c *stateCase) { stateCall(c, ops.UserShare, admin.Share{Address: c.other, Delegate: c.address}) },
		effect: func(c *stateCase) bool { return c.shares() == 1 },
	},
	{
		name: "unshare",
		prepare: func(c *stateCase) {
			call(c.t, c.n, ops.UserShare, admin.Share{Address: c.address, Delegate: c.other})
			call(c.t, c.n, ops.CalendarGrant, admin.CalendarShare{Address: c.address, Delegate: c.other})
		},
		send: func(c *stateCase) {
			stateCall(c, ops.UserUnshare, admin.UnshareRequest{Address: c.address, Delegate: c.other})
			stateCall(c, ops.CalendarRevoke, admin.CalendarShare{Address: c.address, Delegate: c.other})
		},
		effect: func(c *stateCase) bool { return c.shares() == 0 },
	},
	{
		name: "logout",
		send: func(c *stateCase) {
			c.endings.Clear()
			stateCall(c, ops.UserLogout, c.name())
		},
		effect: (*stateCase).sessionsEnd,
	},
	{
		name:   "secure",
		send:   func(c *stateCase) { stateCall(c, ops.UserSecure, admin.SecureRequest{Address: c.address}) },
		effect: (*stateCase).isHeld,
	},
	{
		name: "unblock",
		prepare: func(c *stateCase) {
			if c.first.Origin != "" { // only then does the block last
				call(c.t, c.n, ops.UserSecure, admin.SecureRequest{Address: c.address})
			}
		},
		send: func(c *stateCase) {
			stateCall(c, ops.UserUnblock, admin.UnblockRequest{Address: c.address, Force: true})
		},
		effect: func(c *stateCase) bool { return c.user().Blocked == "" },
	},
	{
		name:   "hold",
		send:   func(c *stateCase) { stateCall(c, ops.SendingHold, admin.HoldAccountRequest{Address: c.address}) },
		effect: (*stateCase).isHeld,
	},
	{
		name:    "release",
		prepare: (*stateCase).hold,
		send:    func(c *stateCase) { stateCall(c, ops.SendingRelease, c.name()) },
		effect:  func(c *stateCase) bool { return !c.isHeld() },
	},
	{
		name:    "drop",
		prepare: (*stateCase).hold,
		send:    func(c *stateCase) { stateCall(c, ops.SendingRemove, c.name()) },
		effect:  func(c *stateCase) bool { return !c.isHeld() },
	},
	{
		name: "limits",
		send: func(c *stateCase) {
			stateCall(c, ops.SendingSetLimits, admin.SendLimitsRequest{Name: c.address, Daily: new(7)})
		},
		effect: func(c *stateCase) bool { return call(c.t, c.n, ops.SendingShow, c.name()).Limits.Daily == 7 },
	},
	{
		name: "block",
		send: func(c *stateCase) {
			stateCall(c, ops.JunkSetList, admin.JunkListRequest{Name: c.address, List: "block", Senders: []string{"example.net"}})
		},
		effect: func(c *stateCase) bool { return len(call(c.t, c.n, ops.JunkList, c.name())) == 1 },
	},
	{
		name: "filing",
		send: func(c *stateCase) {
			stateCall(c, ops.JunkFiling, admin.JunkFilingRequest{Name: c.address, Filing: "off"})
		},
		effect: func(c *stateCase) bool {
			return call(c.t, c.n, ops.JunkFiling, admin.JunkFilingRequest{Name: c.address}).Filing == "off"
		},
	},
	{
		name:   "exempt",
		send:   func(c *stateCase) { stateCall(c, ops.JunkExempt, c.exception()) },
		effect: func(c *stateCase) bool { return len(call(c.t, c.n, ops.JunkExceptions, c.name())) == 1 },
	},
	{
		name:    "unexempt",
		prepare: func(c *stateCase) { call(c.t, c.n, ops.JunkExempt, c.exception()) },
		send:    func(c *stateCase) { stateCall(c, ops.JunkUnexempt, c.exception()) },
		effect:  func(c *stateCase) bool { return len(call(c.t, c.n, ops.JunkExceptions, c.name())) == 0 },
	},
	{
		name: "spam",
		send: func(c *stateCase) {
			stateCall(c, ops.SpamTrain, c.name())
			stateCall(c, ops.SpamLearn, admin.SpamLearnRequest{Name: c.address})
			stateCall(c, ops.SpamReset, admin.SpamResetRequest{Name: c.address})
		},
	},
	{
		name:   "journal",
		send:   func(c *stateCase) { stateCall(c, ops.RouteAdd, c.journalRoute()) },
		effect: func(c *stateCase) bool { return c.receives(c.address, "a@"+c.journaled()) },
	},
	{
		name:   "device",
		send:   func(c *stateCase) { stateCall(c, ops.RouteAdd, c.deviceRoute()) },
		effect: func(c *stateCase) bool { return c.sendsFor("the sender of a device route") },
	},
	{
		name:   "hostmail",
		send:   func(c *stateCase) { stateCall(c, ops.HostMailEnable, c.name()) },
		effect: func(c *stateCase) bool { return c.sendsFor("the sender of host mail") },
	},
	{
		name:    "undelete",
		prepare: (*stateCase).deleteMessage,
		send:    func(c *stateCase) { stateCall(c, ops.Undelete, c.undeletion()) },
		effect:  (*stateCase).hasMessage,
	},
	{
		name:    "purge-deleted",
		prepare: (*stateCase).deleteMessage,
		send:    func(c *stateCase) { stateCall(c, ops.DeletedPurge, c.deleted()) },
		effect:  func(c *stateCase) bool { return len(call(c.t, c.n, ops.DeletedList, c.deleted()).Items) == 0 },
	},
	{
		name: "remove-mail",
		send: func(c *stateCase) {
			search := recentMailOf(c.address)
			found := stateCall(c, ops.MailSearch, search)
			stateCall(c, ops.MailRemove, admin.MailRemoveRequest{MailQuery: search.MailQuery, Refs: refsOf(found)})
		},
		effect: func(c *stateCase) bool {
			return len(call(c.t, c.n, ops.MailSearch, recentMailOf(c.address)).Matches) == 0
		},
	},
	{
		name:   "remove",
		send:   func(c *stateCase) { stateCall(c, ops.UserRemove, c.name()) },
		effect: func(c *stateCase) bool { return !c.exists() },
	},
	{
		name: "purge",
		send: func(c *stateCase) { stateCall(c, ops.UserPurge, c.name()) },
		effect: func(c *stateCase) bool {
			_, err := c.n.engine.directory.RetainedByID(c.first.ID)
			return admin.NotFound(err) && !c.exists()
		},
	},
	{
		name: "undelete-account",
		send: func(c *stateCase) {
			if c.exists() {
				c.remove()
			}
			stateCall(c, ops.Undelete, c.undeletion())
		},
		effect: (*stateCase).hasMessage,
	},
	{
		name: "revive",
		send: func(c *stateCase) {
			if c.exists() {
				c.remove()
			}
			stateCall(c, ops.UserRevive, admin.ReviveRequest{ID: c.first.ID})
		},
		effect: (*stateCase).hasMessage,
	},
}

// failIf treats a problem in the last response like a rejection.
func (c *stateCase) failIf(problem string) {
	if problem != "" {
		c.errs[len(c.errs)-1] = errors.New(problem)
	}
}

// copyMail waits for the copy, as covey user leave does.
func (c *stateCase) copyMail(from, to string) {
	job := stateCall(c, ops.UserLeave, admin.LeaveRequest{Address: from, CopyTo: to})
	waitFor(c.t, "the end of the copy", func() bool {
		if job.Running() {
			job = call(c.t, c.n, ops.UserCopy, admin.Name{Name: from})
		}
		return !job.Running()
	})
	c.failIf(job.Problem)
}

func (c *stateCase) exception() admin.JunkException {
	return admin.JunkException{Name: c.address, Domain: "example.net", ListID: "dev.example.net"}
}

func (c *stateCase) hasMessage() bool { return c.user().Messages > 0 }
func (c *stateCase) isInvited() bool  { return !c.user().InvitationExpires.IsZero() }
func (c *stateCase) isHeld() bool     { return call(c.t, c.n, ops.SendingShow, c.name()).Hold != nil }

func (c *stateCase) shares() int {
	return len(call(c.t, c.n, ops.UserShares, c.name())) + len(call(c.t, c.n, ops.CalendarShares, c.name()))
}

// credentials returns the zero value for a removed account.
func (c *stateCase) credentials() *directory.Credentials {
	found, _ := c.n.engine.directory.Credentials(c.t.Context(), directorytest.Address(c.t, c.address))
	return &found
}

func (c *stateCase) sessionsEnd() (ended bool) {
	waitFor(c.t, "the sessions are revoked", func() bool {
		_, ended = c.endings.Load(c.first.ID)
		return ended
	})
	return ended
}

// sendsFor reports whether the account can send, and covey user leave lists what it sends for.
func (c *stateCase) sendsFor(use string) bool {
	l := call(c.t, c.n, ops.UserLeaving, c.name())
	listed := slices.ContainsFunc(l.Settings, func(s admin.AccountSetting) bool { return s.Detail == use })
	_, err := c.n.engine.directory.ActiveSender(c.t.Context(), l.Account.ID)
	return listed && err == nil && !c.isHeld()
}

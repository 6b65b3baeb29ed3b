package console

import (
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/sso"
)

// An audience says who may request a route.
type audience int

const (
	administrators audience = iota // logged in, with two-factor authentication if that is required
	loggedIn                       // also those who have yet to set up two-factor authentication
	public
)

// A route is a page, or the target of a form.
type route struct {
	pattern string // as in http.ServeMux
	op      string // the operation of node/admin that the role must allow; may be empty
	handle  func(*request) error
	form    func(*request) error // for a POST: shows the form again with the error; may be nil
	access  audience
}

func get(path, op string, handle func(*request) error) route {
	return route{pattern: "GET " + path, op: op, handle: handle}
}

func post(path, op string, handle, form func(*request) error) route {
	if strings.HasPrefix(path, "/accounts/") {
		handle = sameAccount(handle)
	}
	return route{pattern: "POST " + path, op: op, handle: handle, form: form}
}

func (rt route) openTo(a audience) route {
	rt.access = a
	return rt
}

// routes returns all routes. Names are query parameters, because addresses can contain slashes.
func routes() []route {
	type r = *request
	return append([]route{
		get("/login", "", r.showLogin).openTo(public),
		post("/login", "", r.logIn, nil).openTo(public),
		get(sso.StartPath, "", r.startOIDC).openTo(public),
		get(sso.CallbackPath, "", r.finishOIDC).openTo(public),
		post("/logout", "", r.logOut, nil).openTo(loggedIn),
		get(twoFactorPath, "", r.showTwoFactor).openTo(loggedIn),
		post(twoFactorPath, "", r.enableTwoFactor, r.showTwoFactor).openTo(loggedIn),
		get("/{$}", admin.DiagnoseDomains, r.showOverview),
		get("/", "", func(r) error { return errNoPage }),

		get("/cluster", admin.NodeStatus, r.showCluster),
		get("/cluster/node", admin.NodeStatus, r.showNode),
		post("/cluster/drain", admin.NodeDrain, r.drainNode, r.showNode),
		post("/cluster/undrain", admin.NodeDrain, r.undoDrain, r.showNode),
		post("/cluster/remove", admin.NodeRemove, r.removeNode, r.showNode),
		post("/cluster/replace", admin.NodeReplace, r.replaceNode, r.showNode),
		post("/cluster/rebalance", admin.RebalanceStart, r.startRebalance, r.showCluster),
		post("/cluster/rebalance/stop", admin.RebalanceStop, r.stopRebalance, r.showCluster),
		post("/cluster/finalize", admin.ClusterFinalize, r.finalizeUpgrade, r.showCluster),
		get(pairPath, admin.SwitchStatus, r.showPair),
		post(pairPath, admin.ClusterPair, r.formPair, r.showPair),
		post("/cluster/switch", admin.ClusterSwitch, r.switchPair, r.showPair),
		get("/cluster/compact", admin.CompactStatus, r.showCompaction),
		post("/cluster/compact", admin.CompactStart, r.startCompaction, r.showCompaction),
		post("/cluster/compact/stop", admin.CompactStop, r.stopCompaction, r.showCompaction),

		get("/domains", admin.DomainList, r.showDomains),
		post("/domains", admin.DomainAdd, r.addDomain, r.showDomains),
		get("/domains/show", admin.DomainDNS, r.showDomain),
		post("/domains/remove", admin.DomainRemove, r.removeDomain, nil),
		post("/domains/remove-all", string(ops.DomainRemoveAll), func(v r) error { return domainRemovalHandler{v}.remove() }, r.showDomain),
		post("/domains/two-factor", admin.DomainRequire, r.requireDomainTwoFactor, r.showDomain),
		post("/domains/options", admin.DomainSet, func(v r) error { return optionsHandler{v}.saveDomain() }, r.showDomain),
		post("/domains/language", admin.DomainLanguage, setDomainLanguage, r.showDomain),
		post("/domains/colleagues", admin.DomainColleagues, setDomainColleagues, r.showDomain),
		post("/domains/keys/rotate", admin.KeyRotate, r.rotateKey, r.showDomain),
		post("/domains/keys/remove", admin.KeyRemove, r.removeKey, r.showDomain),

		get("/aliases", admin.AliasList, r.showAliases),
		get("/aliases/export", admin.AliasList, r.exportAliases),
		get("/aliases/new", admin.AliasAdd, r.showNewAlias),
		post("/aliases/new", admin.AliasAdd, r.addAlias, r.showNewAlias),
		get("/aliases/show", admin.AliasShow, r.showAlias),
		post("/aliases/edit", admin.AliasSet, r.editAlias, r.showAlias),
		post("/aliases/members/add", admin.AliasMembersAdd, r.addMembers, r.showAlias),
		post("/aliases/members/remove", admin.AliasMembersRemove, r.removeMember, r.showAlias),
		post("/aliases/everyone", admin.AliasSet, r.setEveryone, r.showAlias),
		post("/aliases/senders/add", admin.AliasSendersAdd, r.addSenders, r.showAlias),
		post("/aliases/senders/remove", admin.AliasSendersRemove, r.removeSender, r.showAlias),
		post("/aliases/senders/clear", admin.AliasSet, r.clearSenders, r.showAlias),
		post("/aliases/remove", admin.AliasRemove, r.removeAlias, r.showAlias),

		get("/routes", admin.RouteList, showMailRoutes),
		post("/routes", admin.RouteAdd, addMailRoute, showMailRoutes),
		post("/routes/remove", admin.RouteRemove, removeMailRoute, showMailRoutes),
		post("/routes/test", admin.RouteTest, testMailRoute, showMailRoutes),

		get("/rules", admin.RuleList, rulePages{}.list),
		get("/rules/edit", admin.RuleAdd, rulePages{}.form),
		post("/rules/edit", admin.RuleAdd, rulePages{}.save, rulePages{}.form),
		post("/rules/remove", admin.RuleRemove, rulePages{}.remove, rulePages{}.list),
		get("/mail", admin.MailSearch, mailPages{}.form),
		post("/mail", admin.MailSearch, mailPages{}.search, mailPages{}.form),
		post("/mail/remove", admin.MailRemove, mailPages{}.remove, mailPages{}.form),
		post("/mail/undo", admin.MailUndo, mailPages{}.undo, mailPages{}.form),

		get("/trace", admin.Trace, r.showTrace),
		get("/queue", admin.QueueList, r.showQueue),
		get("/queue/messages", admin.QueueList, r.showQueueGroup),
		post("/queue/change", admin.OutgoingMail, r.changeQueue, r.showQueue),
		post("/queue/hold", admin.QueueHold, r.holdAllMail, r.showQueue),
		post("/queue/release", admin.QueueHold, r.releaseAllMail, r.showQueue),

		get("/sending", admin.SendingHeld, r.showSending),
		post("/sending/limits", admin.SendingSetLimits, r.setSendLimits, r.showSending),
		get("/sending/account", admin.SendingShow, r.showAccountSending),
		post("/sending/hold", admin.SendingHold, r.holdAccount, r.showAccountSending),
		post("/sending/release", admin.SendingRelease, r.releaseAccount, r.showAccountSending),
		post("/sending/remove", admin.SendingRemove, r.removeHeldMail, r.showAccountSending),
		get("/spam", admin.SpamStatus, r.showSpam),
		post("/spam", admin.ClusterSet, r.saveSettings, r.showSpam),
		post("/spam/train", admin.SpamTrain, r.trainFromAccount, r.showSpam),
		post("/spam/train-all", admin.SpamLearn, r.trainFromAll, r.showSpam),
		post("/spam/reset", admin.SpamReset, r.resetSpam, r.showSpam),
		get("/spam/lists", admin.SpamStatus, r.showSpamLists),
		post("/spam/lists/senders", admin.JunkSetList, r.changeSpamList, r.showSpamLists),
		post("/spam/lists/exempt", admin.JunkExempt, r.addException, r.showSpamLists),
		post("/spam/lists/unexempt", admin.JunkUnexempt, r.removeException, r.showSpamLists),
		get("/spam/verdicts", admin.SpamStatus, r.showSpamVerdicts),
		get("/accounts/spam", admin.JunkList, r.showAccountSpam),
		post("/accounts/spam/filing", admin.JunkFiling, r.setFiling, r.showAccountSpam),
		post("/accounts/spam/senders", admin.JunkSetList, r.changeSpamList, r.showAccountSpam),
		post("/accounts/spam/exempt", admin.JunkExempt, r.addException, r.showAccountSpam),
		post("/accounts/spam/unexempt", admin.JunkUnexempt, r.removeException, r.showAccountSpam),

		get("/backups", admin.BackupShow, r.showBackups),
		post("/backups/start", admin.BackupStart, r.startBackup, r.showBackups),
		post("/backups/state", admin.BackupSet, r.setBackupState, r.showBackups),
		post("/backups/schedule", admin.BackupSet, r.setBackupSchedule, r.showBackups),

		get("/audit", admin.AuditList, r.showAudit),
		get("/tokens", admin.TokenList, r.showTokens),
		post("/tokens", admin.TokenCreate, r.createToken, r.showTokens),
		post("/tokens/revoke", admin.TokenRevoke, r.revokeToken, r.showTokens),
		get("/security", admin.RoleList, r.showSecurity),
		post("/security", admin.ClusterSet, r.requireAdminTwoFactor, r.showSecurity),
		get("/settings", admin.RoleList, r.showSettings), // for operators and read-only admins
		post("/settings", admin.ClusterSet, r.saveSettings, r.showSettings),
	}, accountRoutes()...)
}

func accountRoutes() []route {
	type r = *request
	return []route{
		get("/accounts", admin.UserSearch, r.showAccounts),
		get("/accounts/suggest", admin.UserSearch, r.suggestAccounts),
		post("/accounts/bulk", admin.UserBulk, r.changeAccounts, r.showBulkForm),
		get("/accounts/export", admin.UserList, r.exportAccounts),
		get("/accounts/new", admin.UserAdd, r.showNewAccount),
		post("/accounts/new", admin.UserAdd, r.addAccount, r.showNewAccount),
		get("/accounts/import", admin.UserImport, r.showImport),
		post("/accounts/import/preview", admin.UserImport, r.previewImport, r.showImport),
		post("/accounts/import", admin.UserImport, r.importAccounts, r.showImport),
		get("/accounts/import/status", admin.UserImport, r.showImportStatus),
		post("/accounts/import/invitations", admin.UserInviteAll, r.downloadInvitations, r.showImportStatus),
		get("/accounts/removed", admin.UserRemoved, r.showRemovedAccounts),
		get("/accounts/nearly-full", admin.UserNearlyFull, showNearlyFull),
		get("/accounts/blocked", admin.LoginBlocks, lockoutPages{}.show),
		post("/accounts/blocked", admin.LoginUnblock, lockoutPages{}.lift, lockoutPages{}.show),
		post("/accounts/revive", admin.UserRevive, r.reviveAccount, nil),
		post("/accounts/purge", admin.UserPurge, r.purgeAccount, nil),
		get("/accounts/show", admin.UserShow, r.showAccount),
		post("/accounts/edit", admin.UserSet, r.editAccount, r.showAccount),
		post("/accounts/disable", admin.UserSet, r.disableAccount, r.showAccount),
		post("/accounts/enable", admin.UserSet, r.enableAccount, r.showAccount),
		post("/accounts/options", admin.UserSet, func(v r) error { return optionsHandler{v}.saveAccount() }, r.showAccount),
		post("/accounts/option", admin.UserSet, r.setAccountOption, r.showAccount),
		post("/accounts/rename", admin.UserRename, r.renameAccount, r.showAccount),
		post("/accounts/remove", admin.UserRemove, r.removeAccount, r.showAccount),
		post("/accounts/share", admin.UserShare, shareMailbox, r.showAccount),
		post("/accounts/unshare", admin.UserUnshare, unshareMailbox, r.showAccount),
		post("/accounts/share-calendar", admin.CalendarGrant, shareCalendar, r.showAccount),
		post("/accounts/unshare-calendar", admin.CalendarRevoke, unshareCalendar, r.showAccount),
		get("/accounts/security", admin.UserShow, r.showAccountSecurity),
		post("/accounts/password", admin.UserSet, r.resetPassword, r.showAccountSecurity),
		post("/accounts/invite", admin.UserInvite, r.inviteAccount, r.showAccountSecurity),
		post("/accounts/uninvite", admin.UserUninvite, r.cancelInvitation, r.showAccountSecurity),
		post("/accounts/authenticators", admin.UserSet, r.removeAuthenticators, r.showAccountSecurity),
		post("/accounts/role", admin.RoleSet, r.setRole, r.showAccountSecurity),
		get("/accounts/leave", admin.UserLeaving, r.showLeaving),
		post("/accounts/leave", admin.UserLeave, r.leave, r.showLeaving),
		post("/accounts/leave/cancel", admin.UserLeave, r.cancelMailCopy, r.showLeaving),
		get("/accounts/secure", admin.UserReview, r.showSecure),
		post("/accounts/secure", admin.UserSecure, r.secureAccount, r.showSecure),
		post("/accounts/unblock", admin.UserUnblock, r.unblockAccount, r.showAccountSecurity),
		get("/accounts/sessions", admin.UserSessions, r.showSessions),
		post("/accounts/logout", admin.UserLogout, r.endSessions, r.showSessions),
		get("/accounts/recover", admin.DeletedList, r.showRecovery),
		post("/accounts/undelete", admin.Undelete, r.undelete, r.showRecovery),
		post("/accounts/restore", admin.BackupRestore, r.restore, r.showRecovery),
	}
}

// A section is an entry in the sidebar. It covers the routes below its path.
type section struct {
	Label, Path, Icon string
	op                string // the operation that the role must allow
	StartsGroup       bool
	Current           bool
}

// sections returns the sidebar entries that the administrator may open.
func (v *request) sections() (list []section) {
	for _, s := range []section{
		{Label: "Overview", Path: "/", Icon: "overview", op: admin.DiagnoseDomains},
		{Label: "Cluster", Path: "/cluster", Icon: "cluster", op: admin.NodeStatus},
		{Label: "Domains", Path: "/domains", Icon: "domain", op: admin.DomainList, StartsGroup: true},
		{Label: "Accounts", Path: "/accounts", Icon: "account", op: admin.UserList},
		{Label: "Aliases", Path: "/aliases", Icon: "forward", op: admin.AliasList},
		{Label: "Trace", Path: "/trace", Icon: "search", op: admin.Trace, StartsGroup: true},
		{Label: "Queue", Path: "/queue", Icon: "sent", op: admin.QueueList},
		{Label: "Routes", Path: "/routes", Icon: "link", op: admin.RouteList},
		{Label: "Rules", Path: "/rules", Icon: "numbers", op: admin.RuleList},
		{Label: "Remove mail", Path: "/mail", Icon: "trash", op: admin.MailSearch},
		{Label: "Sending", Path: "/sending", Icon: "gauge", op: admin.SendingHeld},
		{Label: "Spam", Path: "/spam", Icon: "spam", op: admin.SpamStatus},
		{Label: "Backups", Path: "/backups", Icon: "archive", op: admin.BackupShow},
		{Label: "Audit log", Path: "/audit", Icon: "bullets", op: admin.AuditList, StartsGroup: true},
		{Label: "API tokens", Path: "/tokens", Icon: "key", op: admin.TokenList},
		{Label: "Security", Path: "/security", Icon: "shield", op: admin.RoleList},
		{Label: "Settings", Path: "/settings", Icon: "settings", op: admin.RoleList},
	} {
		if v.may(s.op) && !v.session.mustEnroll {
			s.Current = v.r.URL.Path == s.Path || strings.HasPrefix(v.r.URL.Path, s.Path+"/")
			s.StartsGroup = s.StartsGroup && len(list) > 0
			list = append(list, s)
		}
	}
	return list
}

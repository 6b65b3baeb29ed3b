package control

import (
	"context"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// addOperations builds the table of operations. Each row has the operation's name, its kind of
// access, the method, and the function that limits it to a domain admin's domains.
func (s *Server) addOperations() {
	s.operations = make(map[string]operation)
	add(s, ops.DomainAdd, changesDirectory, byName(noResult(s.AddDomain)), nil)
	add(s, ops.DomainRemove, changesDirectory, byName(noResult(s.RemoveDomain)), nil)
	add(s, ops.DomainList, reads, noRequest(s.Domains), ownDomains)
	add(s, ops.DomainDNS, reads, s.DomainDNS, checking[admin.DNSAnswer]((*scope).domain, dnsDomain))
	add(s, ops.KeyList, reads, byName(s.Keys), ownKeys)
	add(s, ops.KeyImport, changesDirectory, s.ImportKey, checking[admin.Key]((*scope).domain, keyDomain))
	add(s, ops.KeyRotate, changesDirectory, byName(s.RotateKey), checking[admin.Key]((*scope).domain, nameOf))
	add(s, ops.KeyRemove, changesDirectory, s.RemoveKey, checking[admin.Key]((*scope).domain, keyDomain))

	add(s, ops.UserAdd, changesDirectory, s.AddUser, changeOwnUser)
	add(s, ops.UserSet, changesDirectory, s.UpdateUser, changeOwnUser)
	add(s, ops.UserRemove, changesDirectory, byName(s.RemoveUser), checking[admin.Removed]((*scope).changeAccount, nameOf))
	add(s, ops.UserShow, reads, byName(s.User), showOwnUser)
	add(s, ops.UserList, reads, s.Users, ownUsers)
	add(s, ops.UserSearch, reads, s.searchUsers, searchOwnUsers)
	add(s, ops.UserBulk, combines, s.changeUsers, checkedLater)
	add(s, ops.UserInShard, readsCluster, s.UsersInShard, nil)
	add(s, ops.UserImport, changesDirectory, s.ImportUsers, importOwnUsers)
	add(s, ops.UserSessions, reads, s.Sessions, ownSessions)
	add(s, ops.UserLogout, changesOther, byName(noResult(s.Logout)), checking[admin.Done]((*scope).changeAddress, nameOf))
	add(s, ops.UserReview, readsCluster, byName(s.secure.Review), reviewOwnUser) // quotes filters and signatures
	add(s, ops.UserSecure, changesOther, s.secure.Secure, secureOwnUser)
	add(s, ops.UserUnblock, changesDirectory, s.secure.Unblock, checking[admin.Unblocked]((*scope).changeLogin, unblockAddress))
	add(s, ops.UserShare, changesDirectory, s.Share, shareInScope)
	add(s, ops.UserUnshare, changesDirectory, noResult(s.Unshare), unshareInScope)
	add(s, ops.UserShares, reads, byName(s.Shares), sharesInScope)
	add(s, ops.FindAccount, reads, byName(s.FindAccount), checking[admin.Found]((*scope).account, nameOf))
	add(s, ops.UserRemoved, reads, s.RemovedUsers, ownRemoved)
	add(s, ops.UserPurge, changesDirectory, byName(s.PurgeUser), checking[admin.Removed]((*scope).changeMail, nameOf))
	add(s, ops.UserRevive, changesDirectory, s.ReviveUser, reviveOwnUser)
	add(s, ops.UserMove, changesOther, s.MoveUser, nil)
	add(s, ops.UserMoving, readsCluster, byName(s.MoveProgress), nil)
	add(s, ops.UserRename, changesDirectory, s.RenameUser, renameOwnUser)
	add(s, ops.RestoreAccount, changesDirectory, s.RestoreAccount, nil)
	add(s, ops.AliasAdd, changesDirectory, noResult(s.AddAlias), changeOwnAlias)
	add(s, ops.AliasSet, changesDirectory, noResult(s.SetAlias), changeOwnAlias)
	add(s, ops.AliasMembersAdd, changesDirectory, noResult(s.AddAliasMembers), changeOwnAlias)
	add(s, ops.AliasMembersRemove, changesDirectory, noResult(s.RemoveAliasMembers), changeOwnAlias)
	add(s, ops.AliasRemove, changesDirectory, byName(s.RemoveAlias), checking[admin.Removed]((*scope).changeAlias, nameOf))
	add(s, ops.AliasList, reads, s.Aliases, ownAliases)
	add(s, ops.AliasShow, reads, byName(s.showAlias), showOwnAlias)
	add(s, ops.AliasesTo, reads, byName(s.AliasesTo), ownAliasesTo)
	s.addListOperations()
	add(s, ops.DanglingList, readsCluster, s.dangling, nil)
	add(s, ops.UserLink, changesDirectory, noResult(s.LinkUser), nil) // a subject belongs to no domain, and a link blocks its owner
	add(s, ops.UserUnlink, changesDirectory, noResult(s.UnlinkUser), checking[admin.Done]((*scope).changeLogin, linkAddress))
	add(s, ops.OIDCShow, readsCluster, s.OIDC, nil)
	add(s, ops.OIDCSet, changesDirectory, s.SetOIDC, nil)
	add(s, ops.OIDCRemove, changesDirectory, noResult(s.RemoveOIDC), nil)
	add(s, ops.AccountsShow, readsCluster, noRequest(s.AccountDB), nil)
	add(s, ops.AccountsSet, changesDirectory, s.SetAccountDB, nil)
	add(s, ops.AccountsTry, readsCluster, s.TryAccountDB, nil)

	add(s, ops.Undelete, changesOther, s.Undelete, undeleteOwn)
	add(s, ops.DeletedList, reads, s.Deleted, checking[admin.DeletedPage]((*scope).changeMail, deletedName))
	add(s, ops.DeletedAccounts, reads, s.DeletedAccounts, ownDeleted)
	add(s, ops.DeletedPurge, changesOther, s.PurgeDeleted, checking[admin.DeletedTotal]((*scope).changeMail, deletedName))

	add(s, ops.SpamStatus, reads, noRequest(s.SpamStatus), nil)
	add(s, ops.SpamTrain, changesOther, byName(s.TrainSpam), nil)
	add(s, ops.SpamLearn, changesOther, s.LearnSpam, nil)
	add(s, ops.SpamReset, changesOther, s.ResetSpam, nil)
	add(s, ops.JunkList, reads, byName(s.JunkEntries), checking[[]admin.JunkEntry](accountOnly((*scope).account), nameOf))
	add(s, ops.JunkSetList, changesOther, noResult(s.SetJunkList), checking[admin.Done](accountOnly((*scope).changeAccount), junkListName))
	add(s, ops.JunkFiling, changesOther, s.JunkFiling, checking[admin.JunkFilingStatus]((*scope).changeAccount, filingName))
	add(s, ops.JunkExceptions, reads, byName(s.junkExceptions), checking[[]admin.JunkException](accountOnly((*scope).account), nameOf))
	add(s, ops.JunkExempt, changesOther, noResult(s.exempt), checking[admin.Done](accountOnly((*scope).changeAccount), exceptionName))
	add(s, ops.JunkUnexempt, changesOther, noResult(s.unexempt), checking[admin.Done](accountOnly((*scope).changeAccount), exceptionName))

	add(s, ops.QueueList, reads, s.LocalQueue, ownLocalQueue)
	add(s, ops.QueueHold, changesDirectory, s.HoldOutbound, nil)
	add(s, ops.QueueReplies, changesDirectory, s.ReplyRules, nil)
	add(s, ops.OutgoingMail, changesOther, s.OutgoingPage, ownOutgoing)
	add(s, ops.Trace, reads, s.Trace, ownTrace)
	s.addSendingOperations()
	s.addInvitationOperations()
	s.addLeavingOperations()
	s.addClusterOperations()

	add(s, ops.RoleSet, changesDirectory, s.SetRole, nil)
	add(s, ops.RoleRemove, changesDirectory, byName(noResult(s.RemoveRole)), nil)
	add(s, ops.RoleList, reads, s.Admins, nil)
	add(s, ops.TokenCreate, changesDirectory, s.CreateToken, nil)
	add(s, ops.TokenList, readsCluster, noRequest(s.Tokens), nil)
	add(s, ops.TokenRevoke, changesDirectory, byName(noResult(s.RevokeToken)), nil)
	add(s, ops.DomainRequire, changesDirectory, noResult(s.RequireTwoFactor), nil)
	add(s, ops.AuditList, reads, s.AuditLog, ownAudit)

	b := s.cfg.Backups
	add(s, ops.BackupShow, readsCluster, noRequest(func(context.Context) admin.BackupStatus { return b.Status() }), nil)
	add(s, ops.BackupBegin, readsCluster, func(context.Context, admin.Empty) (admin.Done, error) { return admin.Done{}, b.Supported() }, nil)
	add(s, ops.BackupClusters, readsCluster, noRequest(s.backupClusters), nil)
	add(s, ops.BackupRuns, readsCluster, s.BackupRuns, nil)
	add(s, ops.BackupRestore, changesOther, s.RestoreMail, nil)
	add(s, ops.BackupSet, changesDirectory, b.Set, nil)
	add(s, ops.BackupStart, changesDirectory, func(ctx context.Context, _ admin.Empty) (admin.BackupStatus, error) { return b.Request(ctx) }, nil)
	add(s, ops.BackupKeys, changesOther, func(context.Context, admin.Empty) (admin.BackupSecrets, error) { return b.Secrets() }, nil)
	add(s, ops.BackupReport, changesDirectory, noResult(b.Report), nil)
}

// addClusterOperations adds the operations on nodes, shards and the cluster as a whole.
func (s *Server) addClusterOperations() {
	add(s, ops.NodeStatus, readsCluster, s.Status, nil)
	add(s, ops.NodeHealth, reads, noRequest(s.Health), nil)
	add(s, ops.DiagnoseNode, readsCluster, s.Diagnose, nil)
	add(s, ops.DiagnoseDomains, reads, s.DiagnoseDomains, diagnoseOwnDomains)
	add(s, ops.StatsHistory, reads, s.History, nil)
	add(s, ops.NodeCheck, readsCluster, noRequest(s.Check), nil)
	add(s, ops.Compare, readsCluster, noRequest(s.CompareReplicas), nil)
	add(s, ops.NodeDrain, changesOther, s.DrainNode, nil)
	add(s, ops.NodeRemove, changesOther, s.finishing(ops.NodeRemove, s.RemoveNode), nil)
	add(s, ops.NodeReplace, changesOther, s.finishing(ops.NodeReplace, s.ReplaceNode), nil)
	add(s, ops.NodeGiveUp, changesOther, noResult(s.GiveUpNode), nil)
	add(s, ops.NodeLoss, readsCluster, s.NodeLoss, nil)
	add(s, ops.ClusterSet, changesDirectory, s.UpdateSettings, nil)
	add(s, ops.ClusterSwitch, changesOther, s.switchPair, nil)
	add(s, ops.ClusterPair, changesOther, s.formPair, nil)
	add(s, ops.SwitchStatus, readsCluster, s.switchStatus, nil)
	add(s, ops.RebalancePlan, readsCluster, s.PlanRebalance, nil)
	add(s, ops.RebalanceStatus, readsCluster, noRequest(s.RebalanceStatus), nil)
	add(s, ops.RebalanceStart, changesOther, s.StartRebalance, nil)
	add(s, ops.RebalanceStop, changesOther, s.StopRebalance, nil)
	add(s, ops.CompactStart, changesOther, s.compaction.Start, nil)
	add(s, ops.CompactStop, changesOther, s.compaction.Stop, nil)
	add(s, ops.CompactStatus, readsCluster, s.compaction.Status, nil)
	add(s, ops.ClusterRecover, changesOther, s.cfg.Recover, nil)
	add(s, ops.ClusterRenew, changesOther, noResult(s.RenewValidity), nil)
	add(s, ops.ClusterRestored, changesOther, noResult(s.MarkRestored), nil)
	add(s, ops.ShardRecreate, changesOther, noResult(s.RecreateShard), nil)
	add(s, ops.SecretList, readsCluster, noRequest(s.Secrets), nil)
	add(s, ops.SecretRotate, changesOther, func(ctx context.Context, _ admin.Empty) (admin.Secrets, error) { return s.RotateSecret(ctx) }, nil)
}

func (s *Server) addSendingOperations() {
	add(s, ops.SendingHeld, reads, s.HeldAccounts, ownHeldAccounts)
	add(s, ops.SendingShow, reads, byName(s.Sending), checking[admin.Sending]((*scope).accountOrDomain, nameOf))
	add(s, ops.SendingHold, changesDirectory, s.HoldAccount, checking[admin.Done]((*scope).changeAccount, heldAddress))
	add(s, ops.SendingRelease, changesOther, byName(s.ReleaseAccount), checking[admin.HeldMail]((*scope).changeAccount, nameOf))
	add(s, ops.SendingRemove, changesOther, byName(s.RemoveHeldMail), checking[admin.HeldMail]((*scope).changeAccount, nameOf))
	add(s, ops.SendingLimits, reads, s.SendLimitOverrides, ownSendLimits)
	add(s, ops.SendingSetLimits, changesDirectory, noResult(s.SetSendLimits), nil) // all domains share the cluster's reputation
}

// byName, noResult and noRequest adapt methods to the request and response types of the socket.
func byName[Resp any](op Operation[string, Resp]) Operation[admin.Name, Resp] {
	return func(ctx context.Context, r admin.Name) (Resp, error) { return op(ctx, r.Name) }
}

func noResult[Req any](fn func(context.Context, Req) error) Operation[Req, admin.Done] {
	return func(ctx context.Context, r Req) (admin.Done, error) { return admin.Done{}, fn(ctx, r) }
}

func noRequest[Resp any](fn func(context.Context) Resp) Operation[admin.Empty, Resp] {
	return func(ctx context.Context, _ admin.Empty) (Resp, error) { return fn(ctx), nil }
}

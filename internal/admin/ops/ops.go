// Package ops gives each admin operation its request and response type, so that a call with the
// wrong types does not compile. Package admin has the types and the protocol, and package control
// has the rule and the method of each operation.
package ops

import (
	"github.com/covey-mail/covey/internal/ops"
	"github.com/covey-mail/covey/node/admin"
)

// An Op is the name of an operation that takes a Req and returns a Resp.
type Op[Req, Resp any] = ops.Op[Req, Resp]

// The operations.
const (
	DomainAdd    Op[admin.Name, admin.Done]            = admin.DomainAdd
	DomainRemove Op[admin.Name, admin.Done]            = admin.DomainRemove
	DomainList   Op[admin.Empty, []admin.Domain]       = admin.DomainList
	DomainDNS    Op[admin.DNSRequest, admin.DNSAnswer] = admin.DomainDNS
	KeyList      Op[admin.Name, []admin.Key]           = admin.KeyList
	KeyImport    Op[admin.KeyRequest, admin.Key]       = admin.KeyImport
	KeyRotate    Op[admin.Name, admin.Key]             = admin.KeyRotate
	KeyRemove    Op[admin.KeyRequest, admin.Key]       = admin.KeyRemove

	UserAdd            Op[admin.UserRequest, admin.User]              = admin.UserAdd
	UserSet            Op[admin.UserRequest, admin.User]              = admin.UserSet
	UserRemove         Op[admin.Name, admin.Removed]                  = admin.UserRemove
	UserShow           Op[admin.Name, admin.User]                     = admin.UserShow
	UserList           Op[admin.Page, []admin.User]                   = admin.UserList
	UserSearch         Op[admin.SearchRequest, admin.SearchResult]    = admin.UserSearch
	UserBulk           Op[admin.BulkRequest, []admin.BulkOutcome]     = admin.UserBulk
	UserInShard        Op[admin.ShardPage, []admin.User]              = admin.UserInShard
	UserImport         Op[admin.ImportRequest, admin.ImportResult]    = admin.UserImport
	UserInvite         Op[admin.InviteRequest, admin.Invitation]      = admin.UserInvite
	UserInviteAll      Op[admin.InviteAllRequest, []admin.Invitation] = admin.UserInviteAll
	UserUninvite       Op[admin.Name, admin.Done]                     = admin.UserUninvite
	UserSessions       Op[admin.SessionsRequest, admin.Sessions]      = admin.UserSessions
	UserLogout         Op[admin.Name, admin.Done]                     = admin.UserLogout
	LoginBlocks        Op[admin.LockoutsRequest, admin.Lockouts]      = admin.LoginBlocks
	LoginUnblock       Op[admin.Name, admin.Lockouts]                 = admin.LoginUnblock
	UserReview         Op[admin.Name, admin.Review]                   = admin.UserReview
	UserSecure         Op[admin.SecureRequest, admin.Secured]         = admin.UserSecure
	UserLeaving        Op[admin.Name, admin.Leaving]                  = admin.UserLeaving
	UserLeave          Op[admin.LeaveRequest, admin.MailCopy]         = admin.UserLeave
	UserCopy           Op[admin.Name, admin.MailCopy]                 = admin.UserCopy
	UserUnblock        Op[admin.UnblockRequest, admin.Unblocked]      = admin.UserUnblock
	UserShare          Op[admin.Share, admin.Share]                   = admin.UserShare
	UserUnshare        Op[admin.UnshareRequest, admin.Done]           = admin.UserUnshare
	UserShares         Op[admin.Name, []admin.Share]                  = admin.UserShares
	FindAccount        Op[admin.Name, admin.Found]                    = admin.FindAccount
	UserRemoved        Op[admin.RemovedPage, []admin.Account]         = admin.UserRemoved
	UserNearlyFull     Op[admin.NearlyFullRequest, admin.NearlyFull]  = admin.UserNearlyFull
	UserPurge          Op[admin.Name, admin.Removed]                  = admin.UserPurge
	UserRevive         Op[admin.ReviveRequest, admin.Account]         = admin.UserRevive
	UserMove           Op[admin.MoveRequest, admin.Move]              = admin.UserMove
	UserMoving         Op[admin.Name, admin.Move]                     = admin.UserMoving
	UserRename         Op[admin.RenameRequest, admin.User]            = admin.UserRename
	RestoreAccount     Op[admin.RestoreAccountRequest, admin.Account] = admin.RestoreAccount
	AliasAdd           Op[admin.Alias, admin.Done]                    = admin.AliasAdd
	AliasSet           Op[admin.Alias, admin.Done]                    = admin.AliasSet
	AliasMembersAdd    Op[admin.Alias, admin.Done]                    = admin.AliasMembersAdd
	AliasMembersRemove Op[admin.Alias, admin.Done]                    = admin.AliasMembersRemove
	AliasMembers       Op[admin.MembersRequest, admin.Members]        = admin.AliasMembers
	AliasSendersAdd    Op[admin.SendersRequest, admin.Done]           = admin.AliasSendersAdd
	AliasSendersRemove Op[admin.SendersRequest, admin.Done]           = admin.AliasSendersRemove
	AliasRemove        Op[admin.Name, admin.Removed]                  = admin.AliasRemove
	AliasList          Op[admin.Page, []admin.Alias]                  = admin.AliasList
	AliasShow          Op[admin.Name, admin.Alias]                    = admin.AliasShow
	AliasesTo          Op[admin.Name, []admin.Alias]                  = admin.AliasesTo
	DanglingList       Op[admin.Empty, admin.Dangling]                = admin.DanglingList
	UserLink           Op[admin.LinkRequest, admin.Done]              = admin.UserLink
	UserUnlink         Op[admin.LinkRequest, admin.Done]              = admin.UserUnlink
	OIDCShow           Op[admin.Empty, admin.OIDC]                    = admin.OIDCShow
	OIDCSet            Op[admin.OIDCRequest, admin.OIDC]              = admin.OIDCSet
	OIDCRemove         Op[admin.Empty, admin.Done]                    = admin.OIDCRemove
	AccountsShow       Op[admin.Empty, admin.Accounts]                = admin.AccountsShow
	AccountsSet        Op[admin.AccountsRequest, admin.Accounts]      = admin.AccountsSet
	AccountsTry        Op[admin.AccountsRequest, admin.AccountsFound] = admin.AccountsTry

	Undelete        Op[admin.UndeleteRequest, admin.Undeleted]               = admin.Undelete
	DeletedList     Op[admin.DeletedRequest, admin.DeletedPage]              = admin.DeletedList
	DeletedAccounts Op[admin.DeletedAccountsRequest, []admin.DeletedAccount] = admin.DeletedAccounts
	DeletedPurge    Op[admin.DeletedRequest, admin.DeletedTotal]             = admin.DeletedPurge

	SpamStatus  Op[admin.Empty, admin.SpamFilter]                   = admin.SpamStatus
	SpamTrain   Op[admin.Name, admin.Lessons]                       = admin.SpamTrain
	SpamLearn   Op[admin.SpamLearnRequest, admin.Lessons]           = admin.SpamLearn
	SpamReset   Op[admin.SpamResetRequest, admin.Lessons]           = admin.SpamReset
	JunkList    Op[admin.Name, []admin.JunkEntry]                   = admin.JunkList
	JunkSetList Op[admin.JunkListRequest, admin.Done]               = admin.JunkSetList
	JunkFiling  Op[admin.JunkFilingRequest, admin.JunkFilingStatus] = admin.JunkFiling

	JunkExceptions Op[admin.Name, []admin.JunkException] = admin.JunkExceptions
	JunkExempt     Op[admin.JunkException, admin.Done]   = admin.JunkExempt
	JunkUnexempt   Op[admin.JunkException, admin.Done]   = admin.JunkUnexempt

	QueueList    Op[admin.QueueRequest, admin.QueueAnswer]     = admin.QueueList
	QueueHold    Op[admin.HoldRequest, admin.HoldResult]       = admin.QueueHold
	QueueReplies Op[admin.Replies, admin.Replies]              = admin.QueueReplies
	OutgoingMail Op[admin.OutgoingRequest, admin.OutgoingPage] = admin.OutgoingMail
	Trace        Op[admin.TraceRequest, admin.TraceAnswer]     = admin.Trace

	SendingHeld      Op[admin.Empty, []admin.AccountHold]       = admin.SendingHeld
	SendingShow      Op[admin.Name, admin.Sending]              = admin.SendingShow
	SendingHold      Op[admin.HoldAccountRequest, admin.Done]   = admin.SendingHold
	SendingRelease   Op[admin.Name, admin.HeldMail]             = admin.SendingRelease
	SendingRemove    Op[admin.Name, admin.HeldMail]             = admin.SendingRemove
	SendingLimits    Op[admin.Empty, []admin.SendLimitOverride] = admin.SendingLimits
	SendingSetLimits Op[admin.SendLimitsRequest, admin.Done]    = admin.SendingSetLimits

	NodeStatus      Op[admin.Empty, admin.Status]                   = admin.NodeStatus
	NodeHealth      Op[admin.Empty, admin.Health]                   = admin.NodeHealth
	DiagnoseNode    Op[admin.Empty, admin.Diagnosis]                = admin.DiagnoseNode
	DiagnoseDomains Op[admin.DiagnoseRequest, []admin.DomainReport] = admin.DiagnoseDomains
	StatsHistory    Op[admin.HistoryRequest, admin.History]         = admin.StatsHistory
	NodeCheck       Op[admin.Empty, admin.CheckResult]              = admin.NodeCheck
	Compare         Op[admin.Empty, []admin.Comparison]             = admin.Compare
	CompareContents Op[admin.Empty, []admin.Comparison]             = admin.CompareContents
	NodeDrain       Op[admin.NodeRequest, admin.NodeMove]           = admin.NodeDrain
	NodeRemove      Op[admin.NodeRequest, admin.NodeMove]           = admin.NodeRemove
	NodeReplace     Op[admin.NodeRequest, admin.NodeMove]           = admin.NodeReplace
	NodeGiveUp      Op[admin.NodeRequest, admin.Done]               = admin.NodeGiveUp
	NodeLoss        Op[admin.NodeRequest, admin.Loss]               = admin.NodeLoss
	ClusterSet      Op[admin.Settings, admin.Settings]              = admin.ClusterSet
	ClusterSwitch   Op[admin.SwitchRequest, admin.Switch]           = admin.ClusterSwitch
	ClusterFinalize Op[admin.Empty, admin.Finalized]                = admin.ClusterFinalize
	ClusterPair     Op[admin.SwitchRequest, admin.Switch]           = admin.ClusterPair
	SwitchStatus    Op[admin.Empty, admin.Switch]                   = admin.SwitchStatus
	RebalancePlan   Op[admin.Empty, admin.PlannedMoves]             = admin.RebalancePlan
	RebalanceStatus Op[admin.Empty, admin.Rebalance]                = admin.RebalanceStatus
	RebalanceStart  Op[admin.RebalanceRequest, admin.Rebalance]     = admin.RebalanceStart
	RebalanceStop   Op[admin.Empty, admin.Rebalance]                = admin.RebalanceStop
	CompactStart    Op[admin.CompactRequest, admin.Compaction]      = admin.CompactStart
	CompactStop     Op[admin.CompactRequest, admin.Compaction]      = admin.CompactStop
	CompactStatus   Op[admin.CompactRequest, admin.Compaction]      = admin.CompactStatus
	ClusterRecover  Op[admin.RecoverRequest, admin.RecoverPlan]     = admin.ClusterRecover
	ClusterRenew    Op[admin.RenewRequest, admin.Done]              = admin.ClusterRenew
	ClusterRestored Op[admin.Empty, admin.Done]                     = admin.ClusterRestored
	ShardRecreate   Op[admin.ShardRequest, admin.Done]              = admin.ShardRecreate
	SecretList      Op[admin.Empty, []admin.Secrets]                = admin.SecretList
	SecretRotate    Op[admin.Empty, admin.Secrets]                  = admin.SecretRotate

	RoleSet       Op[admin.RoleRequest, admin.Admin]      = admin.RoleSet
	RoleRemove    Op[admin.Name, admin.Done]              = admin.RoleRemove
	RoleList      Op[admin.Empty, []admin.Admin]          = admin.RoleList
	TokenCreate   Op[admin.TokenRequest, admin.NewToken]  = admin.TokenCreate
	TokenList     Op[admin.Empty, []admin.Token]          = admin.TokenList
	TokenRevoke   Op[admin.Name, admin.Done]              = admin.TokenRevoke
	DomainRequire Op[admin.RequireRequest, admin.Done]    = admin.DomainRequire
	AuditList     Op[admin.AuditRequest, admin.AuditPage] = admin.AuditList

	DomainLanguage Op[admin.LanguageRequest, admin.Done] = admin.DomainLanguage
	DomainSet      Op[admin.DomainRequest, admin.Done]   = admin.DomainSet

	BackupShow     Op[admin.Empty, admin.BackupStatus]                  = admin.BackupShow
	BackupBegin    Op[admin.Empty, admin.Done]                          = admin.BackupBegin
	BackupClusters Op[admin.Empty, []string]                            = admin.BackupClusters
	BackupRuns     Op[admin.Empty, []admin.BackupRun]                   = admin.BackupRuns
	BackupRestore  Op[admin.BackupRestoreRequest, admin.BackupRestored] = admin.BackupRestore
	BackupSet      Op[admin.BackupRequest, admin.BackupStatus]          = admin.BackupSet
	BackupStart    Op[admin.Empty, admin.BackupStatus]                  = admin.BackupStart
	BackupKeys     Op[admin.Empty, admin.BackupSecrets]                 = admin.BackupKeys
	BackupReport   Op[admin.BackupOutcome, admin.Done]                  = admin.BackupReport
)

// Host mail.
const (
	HostMailEnable  Op[admin.Name, admin.HostMail] = admin.HostMailEnable
	HostMailDisable Op[admin.Empty, admin.Done]    = admin.HostMailDisable
)

// Routes.
const (
	RouteAdd    Op[admin.RouteRequest, admin.RouteChange] = admin.RouteAdd
	RouteList   Op[admin.Empty, []admin.Route]            = admin.RouteList
	RouteRemove Op[admin.RouteKey, admin.RouteChange]     = admin.RouteRemove
	RouteTest   Op[admin.RouteQuery, admin.RoutePath]     = admin.RouteTest
)

// Rules for incoming and outgoing mail.
const (
	RuleAdd    Op[admin.RuleRequest, admin.RuleChange] = admin.RuleAdd
	RuleList   Op[admin.Empty, admin.Rules]            = admin.RuleList
	RuleRemove Op[admin.Name, admin.Done]              = admin.RuleRemove
	RuleTest   Op[admin.RuleQuery, admin.RuleResult]   = admin.RuleTest
)

// Searching and removing mail across accounts.
const (
	MailSearch Op[admin.MailSearchRequest, admin.MailMatches] = admin.MailSearch
	MailRemove Op[admin.MailRemoveRequest, admin.MailRemoval] = admin.MailRemove
	MailUndo   Op[admin.MailUndoRequest, admin.MailRestored]  = admin.MailUndo
)

// Access to calendars.
const (
	DomainColleagues Op[admin.ColleaguesRequest, admin.Done]      = admin.DomainColleagues
	CalendarGrant    Op[admin.CalendarShare, admin.CalendarShare] = admin.CalendarGrant
	CalendarRevoke   Op[admin.CalendarShare, admin.Done]          = admin.CalendarRevoke
	CalendarShares   Op[admin.Name, []admin.CalendarShare]        = admin.CalendarShares
)

package main

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

// excusedOperations are the admin operations that have no step.
var excusedOperations = []struct {
	reason string
	names  []string
}{
	{"needs several nodes", []string{
		admin.NodeDrain, admin.NodeRemove, admin.NodeReplace, admin.NodeGiveUp, admin.NodeLoss,
		admin.ClusterSwitch, admin.ClusterPair, admin.ClusterFinalize, admin.SwitchStatus,
	}},
	{"follows the loss of a cluster or a shard", []string{admin.ClusterRecover, admin.ClusterRenew, admin.ClusterRestored, admin.ShardRecreate}},
	{"needs an external source of accounts", []string{admin.AccountsSet, admin.AccountsTry}},
	{"changes how the host's own mail is sent", []string{admin.HostMailEnable, admin.HostMailDisable}},
	{"is part of covey backup set or covey backup run, which are measured", []string{admin.BackupBegin, admin.BackupReport, admin.BackupSet}},
	{"needs the backup of an account that has been purged", []string{admin.RestoreAccount}},
	{"answers only while an account is being moved", []string{admin.UserMoving}},
}

// operation returns a step that calls op with a new request in each round.
func operation[Req, Resp any](op ops.Op[Req, Resp], request func(*site) Req) step {
	return step{name: string(op), do: func(ctx context.Context, s *site) error {
		_, err := op.Call(ctx, s.admin, request(s))
		return err
	}}
}

// repeated is like operation, with the same request in each round.
func repeated[Req, Resp any](op ops.Op[Req, Resp], request Req) step {
	return operation(op, func(*site) Req { return request })
}

// onEverything returns the step with the scope everything, followed by waits for the work that it starts.
func (s step) onEverything(waits ...action) step {
	s.scope = everything
	s.do = inOrder(s.do, inOrder(waits...))
	return s
}

// of names a further step with the same operation.
func (s step) of(what string) step {
	s.name += " of " + what
	return s
}

// Each round changes its own objects, so that no change is a repetition.
func (s *site) spare() string { return siteUser(firstSpare + s.round) }
func (s *site) newAddress(prefix string) string {
	return fmt.Sprintf("%s%d@%s", prefix, s.round, thirdparty.Domain)
}
func (s *site) newDomain() string { return fmt.Sprintf("new%d.example", s.round) }

func spareName(s *site) admin.Name  { return admin.Name{Name: s.spare()} }
func domainName(s *site) admin.Name { return admin.Name{Name: s.newDomain()} }

func findSpare(ctx context.Context, s *site) (err error) {
	s.account, err = ops.UserShow.Call(ctx, s.admin, spareName(s))
	return err
}

func readOperations() []step {
	const pageSize = 50
	subject := admin.Name{Name: siteSubject}
	return []step{
		repeated(ops.DomainList, admin.Empty{}).onEverything(),
		repeated(ops.DanglingList, admin.Empty{}).onEverything(),
		repeated(ops.DomainDNS, admin.DNSRequest{Domain: thirdparty.Domain, Check: true}),
		repeated(ops.DiagnoseDomains, admin.DiagnoseRequest{Domains: []string{thirdparty.Domain}}),
		repeated(ops.DomainSearch, ops.DomainQuery{Limit: pageSize}),
		repeated(ops.DomainSearch, ops.DomainQuery{Only: []string{thirdparty.Domain}, Limit: 1, Usage: true}).of("one domain's usage"),
		repeated(ops.SummarizeDNS, admin.DiagnoseRequest{Cached: true}).onEverything(),
		repeated(ops.KeyList, admin.Name{Name: thirdparty.Domain}),
		repeated(ops.UserShow, subject),
		repeated(ops.FindAccount, subject),
		repeated(ops.UserReview, subject),
		repeated(ops.UserLeaving, subject),
		repeated(ops.UserShares, subject),
		repeated(ops.CalendarShares, subject),
		repeated(ops.AliasesTo, subject),
		repeated(ops.JunkList, subject),
		repeated(ops.JunkExceptions, subject),
		repeated(ops.SendingShow, subject),
		repeated(ops.UserList, admin.Page{Limit: pageSize}),
		repeated(ops.AliasList, admin.Page{Limit: pageSize}),
		repeated(ops.UserSearch, admin.SearchRequest{Text: "user", Limit: pageSize, Logins: true}),
		repeated(ops.UserInShard, admin.ShardPage{Shard: 1}),
		repeated(ops.DeletedAccounts, admin.DeletedAccountsRequest{Shard: 1}),
		repeated(ops.UserSessions, admin.SessionsRequest{Address: siteSubject}),
		repeated(ops.LoginBlocks, admin.LockoutsRequest{}),
		repeated(ops.UserRemoved, admin.RemovedPage{}),
		repeated(ops.CompactStatus, admin.CompactRequest{}),
		repeated(ops.UserNearlyFull, admin.NearlyFullRequest{Limit: pageSize}),
		repeated(ops.QueueList, admin.QueueRequest{Limit: pageSize}),
		repeated(ops.AuditList, admin.AuditRequest{Limit: pageSize}),
		repeated(ops.AliasShow, admin.Name{Name: siteAlias}),
		repeated(ops.AliasMembers, admin.MembersRequest{Address: siteAlias}),
		repeated(ops.DeletedList, admin.DeletedRequest{Name: siteSubject}),
		repeated(ops.OutgoingMail, admin.OutgoingRequest{Shard: 1, Limit: 10}),
		repeated(ops.Trace, admin.TraceRequest{Name: siteSubject, Limit: pageSize}),
		repeated(ops.StatsHistory, admin.HistoryRequest{Period: admin.LastHour}),
		repeated(ops.RouteTest, admin.RouteQuery{From: siteSubject, To: siteAlias}),
		repeated(ops.OIDCShow, admin.Empty{}),
		repeated(ops.AccountsShow, admin.Empty{}),
		repeated(ops.SpamStatus, admin.Empty{}),
		repeated(ops.QueueReplies, admin.Replies{}),
		repeated(ops.QueuePauses, admin.Empty{}),
		repeated(ops.QueueLimits, admin.Empty{}),
		repeated(ops.SendingHeld, admin.Empty{}),
		repeated(ops.SendingLimits, admin.Empty{}),
		repeated(ops.NodeStatus, admin.Empty{}),
		repeated(ops.NodeHealth, admin.Empty{}),
		repeated(ops.DiagnoseNode, admin.Empty{}),
		repeated(ops.RebalanceStatus, admin.Empty{}),
		repeated(ops.SecretList, admin.Empty{}),
		repeated(ops.RoleList, admin.Empty{}),
		repeated(ops.TokenList, admin.Empty{}),
		repeated(ops.RouteList, admin.Empty{}),
		repeated(ops.RuleList, admin.Empty{}),
		repeated(ops.RuleTest, admin.RuleQuery{From: siteSubject, To: []string{siteAlias}}),
	}
}

func accountOperations() []step {
	password := "a long and unusual password"
	exception := func(s *site) admin.JunkException {
		return admin.JunkException{Name: s.spare(), Domain: "example.net", ListID: "dev.example.net"}
	}
	calendar := func(s *site) admin.CalendarShare {
		return admin.CalendarShare{Address: s.spare(), Delegate: siteSubject}
	}
	hold := operation(ops.SendingHold, func(s *site) admin.HoldAccountRequest {
		return admin.HoldAccountRequest{Address: s.spare(), Reason: "test"}
	})
	remove := operation(ops.UserRemove, spareName)
	removeSpare := inOrder(findSpare, remove.do)
	return []step{
		operation(ops.UserAdd, func(s *site) admin.UserRequest {
			return admin.UserRequest{Address: s.newAddress("added"), NoPassword: true}
		}),
		operation(ops.UserSet, func(s *site) admin.UserRequest {
			return admin.UserRequest{Address: s.newAddress("added"), Password: &password}
		}),
		operation(ops.UserRename, func(s *site) admin.RenameRequest {
			return admin.RenameRequest{Address: s.newAddress("added"), To: s.newAddress("renamed")}
		}),
		operation(ops.UserRemove, func(s *site) admin.Name { return admin.Name{Name: s.newAddress("renamed")} }),
		operation(ops.UserImport, func(s *site) admin.ImportRequest {
			return admin.ImportRequest{First: 1, Lines: []string{s.newAddress("imported") + " " + thirdparty.Accounts("user", 1)[0].Hash}}
		}),
		operation(ops.UserBulk, func(s *site) admin.BulkRequest {
			return admin.BulkRequest{Action: admin.BulkLogout, Accounts: []admin.BulkAccount{{Address: s.spare(), ID: s.account.ID}}}
		}).after(findSpare),
		repeated(ops.ClusterSet, admin.Settings{WebmailURL: new("https://mail.example.org")}),
		operation(ops.UserInvite, func(s *site) admin.InviteRequest { return admin.InviteRequest{Address: s.newAddress("invited")} }),
		operation(ops.UserInviteAll, func(s *site) admin.InviteAllRequest {
			return admin.InviteAllRequest{Addresses: []string{s.newAddress("invited")}}
		}),
		operation(ops.UserUninvite, func(s *site) admin.Name { return admin.Name{Name: s.newAddress("invited")} }),
		operation(ops.UserLogout, spareName),
		operation(ops.LoginUnblock, spareName),
		operation(ops.UserShare, func(s *site) admin.Share { return admin.Share{Address: s.spare(), Delegate: siteSubject} }),
		operation(ops.UserUnshare, func(s *site) admin.UnshareRequest {
			return admin.UnshareRequest{Address: s.spare(), Delegate: siteSubject}
		}),
		operation(ops.CalendarGrant, calendar),
		operation(ops.CalendarRevoke, calendar),
		operation(ops.RoleSet, func(s *site) admin.RoleRequest { return admin.RoleRequest{Address: s.spare(), Role: admin.ReadOnly} }),
		operation(ops.RoleRemove, spareName),
		operation(ops.JunkSetList, func(s *site) admin.JunkListRequest {
			return admin.JunkListRequest{Name: s.spare(), List: "block", Senders: []string{"spam@example.net"}}
		}),
		operation(ops.JunkFiling, func(s *site) admin.JunkFilingRequest { return admin.JunkFilingRequest{Name: s.spare(), Filing: "off"} }),
		operation(ops.JunkExempt, exception),
		operation(ops.JunkUnexempt, exception),
		operation(ops.SpamTrain, spareName),
		operation(ops.SpamLearn, func(s *site) admin.SpamLearnRequest { return admin.SpamLearnRequest{Name: s.spare()} }),
		operation(ops.SpamReset, func(s *site) admin.SpamResetRequest { return admin.SpamResetRequest{Name: s.spare()} }),
		hold,
		operation(ops.SendingRemove, spareName),
		operation(ops.SendingRelease, spareName).after(hold.do),
		operation(ops.Undelete, func(s *site) admin.UndeleteRequest {
			return admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: s.spare()}}
		}).after(deleteSpareMail),
		operation(ops.DeletedPurge, func(s *site) admin.DeletedRequest { return admin.DeletedRequest{Name: s.spare()} }).after(deleteSpareMail),
		operation(ops.UserMove, func(s *site) admin.MoveRequest {
			return admin.MoveRequest{Address: s.spare(), Shard: s.account.Shard%2 + 1}
		}).after(findSpare),
		operation(ops.UserSecure, func(s *site) admin.SecureRequest { return admin.SecureRequest{Address: s.spare()} }),
		operation(ops.UserUnblock, func(s *site) admin.UnblockRequest { return admin.UnblockRequest{Address: s.spare(), Force: true} }),
		operation(ops.UserLeave, func(s *site) admin.LeaveRequest {
			return admin.LeaveRequest{Address: s.newAddress("imported"), Disable: true, CopyTo: siteOperator}
		}),
		operation(ops.UserCopy, func(s *site) admin.Name { return admin.Name{Name: s.newAddress("imported")} }),
		operation(ops.UserRevive, func(s *site) admin.ReviveRequest { return admin.ReviveRequest{ID: s.account.ID} }).after(removeSpare),
		operation(ops.UserPurge, spareName).after(removeSpare),
	}
}

func deleteSpareMail(_ context.Context, s *site) error {
	if err := s.receive(s.spare(), 1); err != nil {
		return err
	}
	c, err := s.selectInbox(s.spare())
	if err != nil {
		return err
	}
	defer c.Close()
	return errors.Join(runIMAP(c, `STORE 1 +FLAGS (\Deleted)`), runIMAP(c, "EXPUNGE"))
}

func removalOperations() []step {
	var request admin.MailRemoveRequest
	var removal admin.MailRemoval
	receive := func(_ context.Context, s *site) error { return s.receive(siteSubject, 1) }
	search := func(ctx context.Context, s *site) error {
		request = admin.MailRemoveRequest{MailQuery: admin.MailQuery{Query: "newer_than:1d", Account: siteSubject}}
		page, err := ops.MailSearch.Call(ctx, s.admin, admin.MailSearchRequest{MailQuery: request.MailQuery})
		if len(page.Matches) > 0 {
			request.Refs = []string{page.Matches[0].Ref}
		}
		return err
	}
	remove := func(ctx context.Context, s *site) (err error) {
		removal, err = ops.MailRemove.Call(ctx, s.admin, request)
		return err
	}
	undo := func(ctx context.Context, s *site) error {
		for r := (admin.MailUndoRequest{ID: removal.ID}); ; {
			page, err := ops.MailUndo.Call(ctx, s.admin, r)
			if err != nil || page.Next == "" {
				return err
			}
			r.After = page.Next
		}
	}
	return []step{
		{admin.MailSearch, oneThing, receive, search},
		{admin.MailRemove, oneThing, inOrder(receive, search), remove},
		{admin.MailUndo, everything, inOrder(receive, search, remove), undo},
	}
}

func settingOperations() []step {
	alias := func(target string) func(*site) admin.Alias {
		return func(s *site) admin.Alias {
			return admin.Alias{Address: s.newAddress("list"), Targets: []string{target}}
		}
	}
	senders := func(s *site) admin.SendersRequest {
		return admin.SendersRequest{Address: s.newAddress("list"), Senders: []string{siteReader}}
	}
	key := func(selector string) func(*site) admin.KeyRequest {
		return func(s *site) admin.KeyRequest {
			return admin.KeyRequest{Domain: s.newDomain(), Selector: selector, PEM: s.keyPEM}
		}
	}
	route := func(s *site) admin.RouteKey {
		return admin.RouteKey{Kind: "recipient", Match: "routed-" + s.newDomain()}
	}
	link := func(s *site) admin.LinkRequest {
		return admin.LinkRequest{Address: s.newAddress("invited"), Subject: fmt.Sprint(s.round)}
	}
	setOptions := func(what string, texts map[string]string) step {
		request := func(s *site) admin.DomainRequest { return admin.DomainRequest{Domain: s.newDomain(), Options: texts} }
		return operation(ops.DomainSet, request).of(what)
	}
	setOIDC := operation(ops.OIDCSet, func(s *site) admin.OIDCRequest {
		return admin.OIDCRequest{Issuer: "https://" + s.relayAddr, ClientID: "covey", Untried: true}
	})
	return []step{
		operation(ops.AliasAdd, alias(siteReader)),
		operation(ops.AliasSet, alias(siteSubject)),
		operation(ops.AliasMembersAdd, alias(siteReader)),
		operation(ops.AliasMembersRemove, alias(siteReader)),
		operation(ops.AliasSendersAdd, senders),
		operation(ops.AliasSendersRemove, senders),
		operation(ops.AliasRemove, func(s *site) admin.Name { return admin.Name{Name: s.newAddress("list")} }),
		operation(ops.DomainAdd, domainName),
		operation(ops.DomainAddWithOptions, func(s *site) admin.DomainRequest {
			return admin.DomainRequest{Domain: "pending-" + s.newDomain(), Options: map[string]string{"pending": "on", "max_accounts": "10"}}
		}),
		operation(ops.KeyImport, key("first")),
		operation(ops.KeyRemove, key("second")).after(operation(ops.KeyImport, key("second")).do),
		operation(ops.KeyRotate, domainName).onEverything(), // the time to generate a key is too random for a limit of 2
		operation(ops.DomainRequire, func(s *site) admin.RequireRequest {
			return admin.RequireRequest{Domain: s.newDomain(), TwoFactor: true}
		}),
		operation(ops.DomainLanguage, func(s *site) admin.LanguageRequest {
			return admin.LanguageRequest{Domain: s.newDomain(), Language: "de"}
		}),
		operation(ops.DomainSet, func(s *site) admin.DomainRequest {
			return admin.DomainRequest{Domain: s.newDomain(), Options: map[string]string{"trash_expiry": "30d"}}
		}),
		operation(ops.DomainColleagues, func(s *site) admin.ColleaguesRequest {
			return admin.ColleaguesRequest{Domain: s.newDomain(), Colleagues: true}
		}),
		operation(ops.SendingSetLimits, func(s *site) admin.SendLimitsRequest {
			return admin.SendLimitsRequest{Name: s.newDomain(), Hourly: new(100)}
		}),
		setOptions("a plan", map[string]string{"max_accounts": "10", "total_quota": "50GiB", "hourly_recipients": "100"}),
		setOptions("suspension", map[string]string{"suspended": "on"}),
		operation(ops.DomainRemove, domainName),
		operation(ops.DomainRemoveAll, func(s *site) ops.DomainRemoval {
			return ops.DomainRemoval{Domain: s.newDomain(), Force: true}
		}).after(operation(ops.DomainAdd, domainName).do),
		operation(ops.RouteAdd, func(s *site) admin.RouteRequest {
			return admin.RouteRequest{Route: admin.Route{RouteKey: route(s), RouteOptions: admin.RouteOptions{Via: s.relayAddr}}}
		}),
		operation(ops.RouteRemove, route),
		operation(ops.RuleAdd, func(s *site) admin.RuleRequest {
			senders := admin.RuleConditions{Senders: []string{"*@" + s.newDomain()}}
			return admin.RuleRequest{Rule: admin.Rule{Name: fmt.Sprint("rule", s.round), RuleConditions: senders, Action: "junk"}}
		}),
		operation(ops.RuleRemove, func(s *site) admin.Name { return admin.Name{Name: fmt.Sprint("rule", s.round)} }),
		operation(ops.QueueLimit, func(s *site) ops.LimitRequest {
			host, _, _ := net.SplitHostPort(s.relayAddr)
			return ops.LimitRequest{Receiver: host, LimitChange: ops.LimitChange{PerConnection: new(100 + s.round)}}
		}),
		operation(ops.TokenCreate, func(s *site) admin.TokenRequest {
			return admin.TokenRequest{Name: fmt.Sprint("token", s.round), Role: admin.ReadOnly}
		}),
		operation(ops.TokenRevoke, func(s *site) admin.Name { return admin.Name{Name: fmt.Sprint("token", s.round)} }),
		setOIDC,
		operation(ops.UserLink, link),
		operation(ops.UserUnlink, link),
		repeated(ops.OIDCRemove, admin.Empty{}).after(setOIDC.do),
		repeated(ops.QueueHold, admin.HoldRequest{}).after(repeated(ops.QueueHold, admin.HoldRequest{Hold: true, Reason: "test"}).do),
	}
}

func backupOperations() []step {
	backup := func(verb string) action {
		return func(ctx context.Context, s *site) error {
			return s.command(ctx, "", "backup", verb, "--to", s.Dir+"-backup", "--key-file", s.Dir+"-key")
		}
	}
	return []step{
		{"covey backup run, first", everything, nil, backup("run")},
		{"covey backup run, unchanged", everything, nil, backup("run")},
		{"covey backup set", everything, nil, backup("set")},
		repeated(ops.BackupStart, admin.Empty{}).onEverything(awaitBackup),
		repeated(ops.BackupShow, admin.Empty{}),
		repeated(ops.BackupClusters, admin.Empty{}),
		repeated(ops.BackupRuns, admin.Empty{}),
		repeated(ops.BackupKeys, admin.Empty{}),
		repeated(ops.UserExport, ops.ExportRequest{Address: siteReader}),
		operation(ops.BackupRestore, func(s *site) admin.BackupRestoreRequest {
			return admin.BackupRestoreRequest{Address: siteSubject, Run: s.run}
		}),
	}
}

func awaitBackup(ctx context.Context, s *site) error {
	return pollUntil(ctx, func() (bool, error) {
		status, err := ops.BackupShow.Call(ctx, s.admin, admin.Empty{})
		if status.LastFailure != nil {
			return false, errors.New(status.LastFailure.Error)
		}
		if status.LastGood != nil {
			s.run = status.LastGood.Run
		}
		return status.Requested == nil && status.RunningOn == "", err
	})
}

func longOperations() []step {
	return []step{
		{"covey doctor", everything, nil, diagnose("doctor")},
		repeated(ops.NodeCheck, admin.Empty{}).onEverything(),
		repeated(ops.Compare, admin.Empty{}).onEverything(),
		repeated(ops.CompareContents, admin.Empty{}).onEverything(),
		repeated(ops.SecretRotate, admin.Empty{}).onEverything(),
		repeated(ops.RebalancePlan, admin.Empty{}).onEverything(),
		repeated(ops.RebalanceStart, admin.RebalanceRequest{}).onEverything(),
		repeated(ops.RebalanceStop, admin.Empty{}).onEverything(),
		repeated(ops.CompactStart, admin.CompactRequest{}).onEverything(awaitCompaction),
		repeated(ops.CompactStop, admin.CompactRequest{}),
	}
}

func awaitCompaction(ctx context.Context, s *site) error {
	return pollUntil(ctx, func() (bool, error) {
		status, err := ops.CompactStatus.Call(ctx, s.admin, admin.CompactRequest{})
		for _, n := range status.Nodes {
			if n.State == admin.CompactFailed {
				return false, errors.New(n.Error)
			} else if n.State == admin.CompactRunning {
				return false, nil
			}
		}
		return true, err
	})
}

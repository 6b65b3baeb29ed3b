package node

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os/user"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// operatorOperations are denied to domain admins whatever the request. Every other operation needs
// cases in tenants.cases.
var operatorOperations = []string{
	admin.DomainAdd, admin.DomainRemove, admin.DomainRequire, admin.UserInShard, admin.RestoreAccount, admin.UserMove, admin.UserMoving,
	admin.AccountsShow, admin.AccountsSet, admin.AccountsTry, admin.SpamStatus, admin.SpamTrain, admin.SpamLearn, admin.SpamReset,
	admin.SendingSetLimits, admin.QueueHold, admin.QueueReplies, admin.NodeStatus, admin.NodeHealth, admin.NodeCheck, admin.Compare, admin.CompareContents,
	admin.DanglingList, admin.DiagnoseNode, admin.StatsHistory, admin.NodeDrain, admin.NodeRemove, admin.NodeReplace, admin.NodeGiveUp, admin.NodeLoss,
	admin.ClusterSet, admin.ClusterRecover, admin.ClusterRenew, admin.ClusterRestored, admin.ShardRecreate, admin.SecretList, admin.SecretRotate,
	admin.ClusterSwitch, admin.ClusterPair, admin.ClusterFinalize, admin.SwitchStatus,
	admin.HostMailEnable, admin.HostMailDisable, admin.RouteAdd, admin.RouteList, admin.RouteRemove, admin.RouteTest,
	admin.RuleAdd, admin.RuleList, admin.RuleRemove, admin.RuleTest,
	admin.CompactStart, admin.CompactStop, admin.CompactStatus,
	string(ops.DomainAddWithOptions),
	string(ops.QueuePauses), string(ops.QueueLimits), string(ops.QueueLimit), string(ops.DomainRemoveAll), string(ops.UserExport),
	admin.RoleSet, admin.RoleRemove, admin.RoleList, admin.TokenCreate, admin.TokenList, admin.TokenRevoke,
	admin.BackupShow, admin.BackupBegin, admin.BackupClusters, admin.BackupSet, admin.BackupStart, admin.BackupKeys, admin.BackupReport, admin.BackupRuns, admin.BackupRestore,
	admin.UserLink, admin.OIDCShow, admin.OIDCSet, admin.OIDCRemove, admin.RebalancePlan, admin.RebalanceStatus, admin.RebalanceStart, admin.RebalanceStop,
}

// tenants is a node with two customers. The caller administers example.org. Everything of the other
// customer has "rival" in its name.
type tenants struct {
	t   *testing.T
	n   *Node
	ids map[string]covey.AccountID
}

const (
	aliceAddr, bobAddr = "alice@example.org", "bob@example.org"
	boss               = "boss@example.org"   // an operator
	formerBoss         = "former@example.org" // a removed operator
	removedUser        = "gone@example.org"
	rival              = "rival.example"
	rivalUser          = "ann@" + rival
	rivalRemoved       = "gone@" + rival
	rivalAlias         = "list@" + rival
	sharedAlias        = "both@example.org"                  // has a target in each domain
	cheapPassword      = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=" // secret
)

func newTenants(t *testing.T) *tenants {
	cfg := config(t.TempDir())
	outside(t, &cfg)
	cfg.Outbound.Allow = nil // otherwise loopback counts as the node's public address
	n := withUsers(t, cfg)
	f := &tenants{t, n, make(map[string]covey.AccountID)}
	call(t, n, ops.QueueHold, admin.HoldRequest{Hold: true})
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	for _, name := range []string{rivalRemoved, rivalUser, boss, formerBoss, removedUser} {
		f.ids[name] = call(t, n, ops.UserAdd, admin.UserRequest{Address: name, Hash: new(cheapPassword)}).ID
	}
	for _, name := range []string{boss, formerBoss} {
		call(t, n, ops.RoleSet, admin.RoleRequest{Address: name, Role: admin.Operator})
	}
	for _, name := range []string{rivalRemoved, formerBoss, removedUser} {
		call(t, n, ops.UserRemove, admin.Name{Name: name})
	}
	for _, name := range []string{rivalAlias, sharedAlias} {
		call(t, n, ops.AliasAdd, admin.Alias{Address: name, Targets: []string{aliceAddr, rivalUser}})
	}
	call(t, n, ops.UserSet, admin.UserRequest{Address: bobAddr, Forward: &admin.Forwarding{To: &[]string{rivalUser}}})
	call(t, n, ops.UserSet, admin.UserRequest{Address: rivalUser, Forward: &admin.Forwarding{To: &[]string{"rival-home@example.net"}}})
	call(t, n, ops.KeyImport, f.newKey("first")) // so that another key can be removed
	call(t, n, ops.UserShare, admin.Share{Address: bobAddr, Delegate: rivalUser})
	call(t, n, ops.UserShare, admin.Share{Address: rivalUser, Delegate: boss})
	addProvider(t, n)
	call(t, n, ops.UserLink, admin.LinkRequest{Address: bobAddr, Subject: "subject"})
	f.submit(aliceAddr, "friend@example.net", rivalUser)
	f.submit(rivalUser, "rival-friend@example.net")
	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<"+aliceAddr+">", "250",
		"RCPT TO:<"+rivalUser+">", "250", "DATA", "354", "Subject: both\r\n\r\nbody\r\n.", "250", "QUIT", "221")
	for _, name := range []string{aliceAddr, rivalUser} { // so that each has deleted mail
		d := dial(t, n, "pop3")
		d.say("USER "+name, "+OK", "PASS secret", "+OK", "DELE 1", "+OK", "QUIT", "+OK")
	}
	return f
}

func (f *tenants) newKey(selector string) admin.KeyRequest {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		f.t.Fatal(err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	return admin.KeyRequest{Domain: "example.org", Selector: selector, PEM: string(text)}
}

func (f *tenants) submit(from string, to ...string) {
	d := dial(f.t, f.n, "submission")
	d.say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainAuth(from), "235", "MAIL FROM:<"+from+">", "250")
	for _, rcpt := range to {
		d.say("RCPT TO:<"+rcpt+">", "250")
	}
	d.say("DATA", "354", "From: "+from+"\r\nSubject: hello\r\n\r\nbody\r\n.", "250", "QUIT", "221")
}

func plainAuth(user string) string {
	b, _ := json.Marshal([]byte("\x00" + user + "\x00secret")) // in base64
	return strings.Trim(string(b), `"`)
}

// as returns a context whose caller is a new token.
func (f *tenants) as(role admin.Role, domains ...string) context.Context {
	token := call(f.t, f.n, ops.TokenCreate, admin.TokenRequest{Name: string(role), Role: role, Domains: domains})
	c, err := f.n.control.TokenCaller(f.t.Context(), logon.Conn{Remote: netip.MustParseAddr("192.0.2.7"), Protocol: "api", Secure: true}, token.Secret)
	if err != nil {
		f.t.Fatal(err)
	}
	return control.WithCaller(f.t.Context(), c)
}

// protected describes everything that the domain admin must not change.
func (f *tenants) protected() (state []string) {
	note := func(vs ...any) {
		b, _ := json.Marshal(vs)
		state = append(state, string(b))
	}
	isProtected := func(a directory.DumpedAddress) bool {
		return a.Domain == rival || slices.Contains([]string{boss, formerBoss, sharedAlias}, a.String())
	}
	err := f.n.control.DumpDirectory(f.t.Context(), func(page *directory.Dump) error {
		if page.Head != nil {
			note(page.Head.Admins, page.Head.Tokens)
		}
		for _, d := range page.Domains {
			note(d.Name) // not its keys, which the node creates in the background
		}
		for _, a := range page.Accounts {
			if a.Verifier = ""; isProtected(a.Address) {
				note(a)
			}
		}
		for _, s := range page.Shares {
			if s.Owner == f.ids[rivalUser] || s.Delegate == f.ids[rivalUser] || s.Owner == f.ids[boss] {
				note(s)
			}
		}
		for _, a := range page.Aliases {
			if isProtected(a.Address) {
				note(a)
			}
		}
		return nil
	})
	if err != nil {
		f.t.Fatal(err)
	}
	for _, name := range []string{rivalUser, boss} {
		note(call(f.t, f.n, ops.DeletedList, admin.DeletedRequest{Name: name}), call(f.t, f.n, ops.JunkList, admin.Name{Name: name}))
	}
	for _, m := range leaving(f.t, f.n, admin.OutgoingRequest{}) {
		for _, r := range m.Recipients {
			if strings.Contains(r.Address, "rival") {
				note(r.Address)
			}
		}
	}
	return state
}

// A roleCase is one request, and the error that it must have or a text that its response must contain.
type roleCase struct {
	request string
	run     func(ctx context.Context, name string) (string, error)
	denied  bool
	shows   string
}

// requests makes cases for the operations with these request and response types.
type requests[Req, Resp any] struct{ n *Node }

func (r requests[Req, Resp]) allow(shows string, list ...Req) (cases []roleCase) {
	for _, req := range list {
		text, _ := json.Marshal(req)
		cases = append(cases, roleCase{request: string(text), shows: shows, run: func(ctx context.Context, name string) (string, error) {
			resp, err := control.Call[Resp](ctx, r.n.control, name, req)
			b, _ := json.Marshal(resp)
			return string(b), err
		}})
	}
	return cases
}

func (r requests[Req, Resp]) deny(list ...Req) []roleCase {
	cases := r.allow("", list...)
	for i := range cases {
		cases[i].denied = true
	}
	return cases
}

// each maps names to requests.
func each[Req any](request func(string) Req, names ...[]string) (list []Req) {
	for _, name := range slices.Concat(names...) {
		list = append(list, request(name))
	}
	return list
}

// named makes cases for an operation on one name: the first is allowed, and the others are denied.
func named[Resp, Req any](f *tenants, request func(string) Req, allowed string, denied ...[]string) []roleCase {
	r := requests[Req, Resp]{f.n}
	return append(r.deny(each(request, denied...)...), r.allow("", request(allowed))...)
}

func (f *tenants) id(address string) string { return fmt.Sprintf("id:%d", f.ids[address]) }

func asColleagues(domain string) admin.ColleaguesRequest {
	return admin.ColleaguesRequest{Domain: domain, Colleagues: true}
}

func calendarCases[Resp any](f *tenants, foreign, admins []string) []roleCase {
	of := func(s string) admin.CalendarShare { return admin.CalendarShare{Address: s, Delegate: aliceAddr} }
	with := func(s string) admin.CalendarShare { return admin.CalendarShare{Address: bobAddr, Delegate: s} }
	withAll := func(s string) admin.CalendarShare { return admin.CalendarShare{Address: s, Delegate: admin.Everyone} }
	denied := requests[admin.CalendarShare, Resp]{f.n}.deny(each(withAll, foreign, admins)...)
	return slices.Concat(named[Resp](f, of, bobAddr, foreign, admins), named[Resp](f, with, boss, foreign), denied)
}

func inGerman(domain string) admin.LanguageRequest {
	return admin.LanguageRequest{Domain: domain, Language: "de"}
}

func (f *tenants) diagnoseCases(denied []string) []roleCase {
	all := requests[admin.DiagnoseRequest, []admin.DomainReport]{f.n}.allow("example.org", admin.DiagnoseRequest{Cached: true})
	one := func(s string) admin.DiagnoseRequest { return admin.DiagnoseRequest{Domains: []string{s}} }
	return append(all, named[[]admin.DomainReport](f, one, "example.org", denied)...)
}

func (f *tenants) dnsSummaryCases(denied []string) []roleCase {
	all := requests[admin.DiagnoseRequest, ops.DNSSummary]{f.n}.allow("", admin.DiagnoseRequest{})
	one := func(s string) admin.DiagnoseRequest { return admin.DiagnoseRequest{Domains: []string{s}} }
	return append(all, named[ops.DNSSummary](f, one, "example.org", denied)...)
}

func (f *tenants) domainSearchCases(hidden []string) []roleCase {
	search := requests[ops.DomainQuery, ops.DomainPage]{f.n}
	others := search.allow("", ops.DomainQuery{Only: hidden, Limit: 9}, ops.DomainQuery{Contains: "riv", Limit: 9})
	return append(search.allow("example.org", ops.DomainQuery{Limit: 9}), others...)
}

// cases returns the requests for each operation that domain admins may call. The operations run in
// the order of their names.
func (f *tenants) cases() map[string][]roleCase {
	n := f.n
	var (
		domains  = []string{rival, "RIVAL.example", "unknown.example"}
		foreign  = []string{rivalUser, "ANN@Rival.Example", "nobody@" + rival, "nobody@unknown.example", `"a@example.org"@` + rival}
		byID     = []string{f.id(rivalUser), f.id(rivalRemoved), rivalRemoved, "id:999"}
		admins   = []string{boss, "BOSS@example.org"}
		shadows  = []string{"boss+x@example.org"}
		adminIDs = []string{f.id(boss), f.id(formerBoss), formerBoss}
		aliases  = []string{rivalAlias, "@" + rival, sharedAlias}
	)
	name := func(s string) admin.Name { return admin.Name{Name: s} }
	private := f.newKey("s").PEM
	key := func(s string) admin.KeyRequest { return admin.KeyRequest{Domain: s, Selector: "s", PEM: private} }
	account := func(s string) admin.UserRequest { return admin.UserRequest{Address: s, Hash: new(sha)} }
	link := func(s string) admin.LinkRequest { return admin.LinkRequest{Address: s, Subject: "subject"} }
	deleted := func(s string) admin.DeletedRequest { return admin.DeletedRequest{Name: s} }
	exemptList := func(s string) admin.JunkException {
		return admin.JunkException{Name: s, Domain: "example.net", ListID: "dev.example.net"}
	}
	target := func(s string) admin.Alias { return admin.Alias{Address: "a@example.org", Targets: []string{s}} }
	alias := func(allowedTarget string) []roleCase {
		return append(requests[admin.Alias, admin.Done]{n}.deny(each(func(s string) admin.Alias { return admin.Alias{Address: s, Targets: []string{aliceAddr}} }, aliases, admins, shadows)...),
			named[admin.Done](f, target, allowedTarget, foreign[:3], []string{"@" + rival})...)
	}
	lines := func(s string) admin.ImportRequest { return admin.ImportRequest{Lines: []string{s + " " + sha}} }
	bare := func(s string) admin.ImportRequest {
		return admin.ImportRequest{Lines: []string{s}, NoPassword: []bool{true}}
	}
	into := func(s string) admin.UndeleteRequest {
		return admin.UndeleteRequest{DeletedRequest: deleted(bobAddr), Into: s}
	}
	revive := requests[admin.ReviveRequest, admin.Account]{n}
	userList, aliasList := requests[admin.Page, []admin.User]{n}, requests[admin.Page, []admin.Alias]{n}
	otherPages := []admin.Page{{Prefix: rival}, {Prefix: "@" + rival}, {Prefix: "ann"}, {After: "z@example.org"}, {Prefix: "@unknown.example"}}
	trace, queue := requests[admin.TraceRequest, admin.TraceAnswer]{n}, requests[admin.OutgoingRequest, admin.OutgoingPage]{n}
	aliceShard := call(f.t, n, ops.UserShow, name(aliceAddr)).Shard
	all := map[string][]roleCase{
		string(ops.DomainSearch): f.domainSearchCases(domains),
		string(ops.SummarizeDNS): f.dnsSummaryCases(domains),

		admin.DomainList:      requests[admin.Empty, []admin.Domain]{n}.allow("example.org", admin.Empty{}),
		admin.DomainDNS:       named[admin.DNSAnswer](f, func(s string) admin.DNSRequest { return admin.DNSRequest{Domain: s} }, "example.org", domains),
		admin.DiagnoseDomains: f.diagnoseCases(domains),
		admin.KeyList:         named[[]admin.Key](f, name, "", domains),
		admin.KeyImport:       named[admin.Key](f, key, "example.org", domains),
		admin.KeyRemove:       named[admin.Key](f, key, "example.org", domains),
		admin.KeyRotate:       named[admin.Key](f, name, "example.org", domains),

		admin.UserAdd: named[admin.User](f, account, "new@example.org", foreign, admins, shadows),
		admin.UserSet: append(named[admin.User](f, account, bobAddr, foreign, admins), named[admin.User](f, func(s string) admin.UserRequest {
			return admin.UserRequest{Address: aliceAddr, Forward: &admin.Forwarding{To: &[]string{s}}}
		}, "alice@example.net", foreign[:3])...),
		admin.UserShow: named[admin.User](f, name, bobAddr, foreign),
		admin.UserList: slices.Concat(userList.allow(aliceAddr, admin.Page{}, admin.Page{Limit: 1}, admin.Page{Prefix: "a"}, admin.Page{Prefix: "example.org"}), userList.allow("[]", otherPages...)),
		admin.UserImport: append(named[admin.ImportResult](f, lines, "imported@example.org", foreign, admins, []string{"\ufeff" + boss}),
			named[admin.ImportResult](f, bare, "bare@example.org", foreign, admins)...),
		admin.UserSessions: named[admin.Sessions](f, func(s string) admin.SessionsRequest { return admin.SessionsRequest{Address: s} }, aliceAddr, foreign),
		admin.UserLogout:   named[admin.Done](f, name, aliceAddr, foreign, admins),
		admin.UserUnlink:   named[admin.Done](f, link, bobAddr, foreign, admins),
		admin.FindAccount:  named[admin.Found](f, name, f.id(removedUser), foreign, byID),
		admin.UserPurge:    named[admin.Removed](f, name, "imported@example.org", foreign, byID, admins, adminIDs),
		admin.UserRemove:   named[admin.Removed](f, name, "new@example.org", foreign, byID, admins, adminIDs[:1]),
		admin.UserRemoved:  requests[admin.RemovedPage, []admin.Account]{n}.allow(removedUser, admin.RemovedPage{}, admin.RemovedPage{Prefix: "gone"}),
		admin.UserRevive: append(revive.deny(
			admin.ReviveRequest{ID: f.ids[rivalRemoved], Address: "mine@example.org"}, admin.ReviveRequest{ID: f.ids[formerBoss]},
			admin.ReviveRequest{ID: f.ids[removedUser], Address: "new@" + rival}, admin.ReviveRequest{ID: f.ids[removedUser], Address: shadows[0]},
		), revive.allow(removedUser, admin.ReviveRequest{ID: f.ids[removedUser]})...),
		admin.UserRename: append(
			requests[admin.RenameRequest, admin.User]{n}.deny(each(func(s string) admin.RenameRequest { return admin.RenameRequest{Address: s, To: "x@example.org"} }, foreign, admins)...),
			named[admin.User](f, func(s string) admin.RenameRequest { return admin.RenameRequest{Address: "spare@example.org", To: s} }, "renamed@example.org", foreign, admins, shadows)...),

		admin.AliasAdd:           alias(aliceAddr),
		admin.AliasMembersAdd:    alias("member@example.net"),
		admin.AliasMembersRemove: alias("member@example.net"),
		admin.AliasMembers:       named[admin.Members](f, func(s string) admin.MembersRequest { return admin.MembersRequest{Address: s} }, sharedAlias, aliases[:2]),
		admin.AliasSendersAdd:    f.senderCases(aliases, foreign[:3]),
		admin.AliasSendersRemove: f.senderCases(aliases, foreign[:3]),
		admin.AliasSet:           alias(bobAddr),
		admin.AliasRemove:        named[admin.Removed](f, name, "spare-alias@example.org", aliases),
		admin.AliasList:          append(aliasList.allow(sharedAlias, admin.Page{}), aliasList.allow("[]", otherPages...)...),
		admin.AliasShow:          named[admin.Alias](f, name, sharedAlias, aliases[:2]),
		admin.AliasesTo:          named[[]admin.Alias](f, name, aliceAddr, foreign),

		admin.Undelete: append(named[admin.Undeleted](f, into, aliceAddr, foreign, admins, adminIDs[:1]),
			named[admin.Undeleted](f, func(s string) admin.UndeleteRequest {
				return admin.UndeleteRequest{DeletedRequest: deleted(s), Into: aliceAddr}
			}, bobAddr, foreign, byID, admins, adminIDs)...),
		admin.DeletedList:     named[admin.DeletedPage](f, deleted, aliceAddr, foreign, byID, admins, adminIDs),
		admin.DeletedPurge:    named[admin.DeletedTotal](f, deleted, aliceAddr, foreign, byID, admins, adminIDs),
		admin.DeletedAccounts: requests[admin.DeletedAccountsRequest, []admin.DeletedAccount]{n}.allow(aliceAddr, admin.DeletedAccountsRequest{}),

		admin.JunkList: named[[]admin.JunkEntry](f, name, aliceAddr, foreign, byID),
		admin.JunkSetList: named[admin.Done](f, func(s string) admin.JunkListRequest {
			return admin.JunkListRequest{Name: s, List: "block", Senders: []string{"example.net"}}
		}, aliceAddr, foreign, byID, admins),
		admin.JunkExceptions: named[[]admin.JunkException](f, name, aliceAddr, foreign, byID),
		admin.JunkExempt:     named[admin.Done](f, exemptList, aliceAddr, foreign, byID, admins),
		admin.JunkUnexempt: named[admin.Done](f, func(s string) admin.JunkException {
			call(f.t, n, ops.JunkExempt, exemptList(aliceAddr))
			return exemptList(s)
		}, aliceAddr, foreign, byID, admins),
		admin.JunkFiling: named[admin.JunkFilingStatus](f, func(s string) admin.JunkFilingRequest { return admin.JunkFilingRequest{Name: s, Filing: "off"} }, aliceAddr, foreign, byID, admins),

		admin.QueueList: requests[admin.QueueRequest, admin.QueueAnswer]{n}.allow(`"total":0`, admin.QueueRequest{}), // see also TestDomainAdminSeesOwnLocalQueue in node/control
		admin.OutgoingMail: slices.Concat(
			queue.allow("friend@example.net", admin.OutgoingRequest{Shard: aliceShard, Domains: []string{rival}}),
			queue.deny(admin.OutgoingRequest{Shard: 1, Change: admin.WithdrawOutgoing}),
			queue.allow("", admin.OutgoingRequest{Shard: 1, All: true}, admin.OutgoingRequest{Shard: 2, All: true},
				admin.OutgoingRequest{Shard: 1, Change: admin.DropOutgoing}, admin.OutgoingRequest{Shard: 2, Change: admin.DropOutgoing})),
		admin.Trace: append(trace.allow("carol@example.net", admin.TraceRequest{}, admin.TraceRequest{Name: aliceAddr}, admin.TraceRequest{Domains: []string{rival}}),
			trace.allow(`"entries":[]`, admin.TraceRequest{Name: "rival-friend@example.net"}, admin.TraceRequest{Name: "rival-home@example.net"})...),
		admin.AuditList: requests[admin.AuditRequest, admin.AuditPage]{n}.allow(admin.AliasAdd, admin.AuditRequest{}),
	}
	maps.Copy(all, f.shareCases(foreign, admins))
	maps.Copy(all, f.mailRemovalCases(domains, slices.Concat(foreign, byID, admins, adminIDs)))
	maps.Copy(all, f.domainSettingCases(domains))
	return all
}

func (f *tenants) domainSettingCases(denied []string) map[string][]roleCase {
	return map[string][]roleCase{
		admin.DomainSet:        named[admin.Done](f, withTrashExpiry, "example.org", denied),
		admin.DomainLanguage:   named[admin.Done](f, inGerman, "example.org", denied),
		admin.DomainColleagues: named[admin.Done](f, asColleagues, "example.org", denied),
	}
}

func (f *tenants) shareCases(foreign, admins []string) map[string][]roleCase {
	n := f.n
	name := func(s string) admin.Name { return admin.Name{Name: s} }
	return map[string][]roleCase{
		admin.UserShare: append(
			requests[admin.Share, admin.Share]{n}.deny(each(func(s string) admin.Share { return admin.Share{Address: s, Delegate: aliceAddr} }, foreign, admins)...),
			named[admin.Share](f, func(s string) admin.Share { return admin.Share{Address: bobAddr, Delegate: s} }, boss, foreign)...),
		admin.UserShares: append(requests[admin.Name, []admin.Share]{n}.allow(boss, name("")), named[[]admin.Share](f, name, bobAddr, foreign)...),
		admin.UserUnshare: append(
			requests[admin.UnshareRequest, admin.Done]{n}.deny(each(func(s string) admin.UnshareRequest { return admin.UnshareRequest{Address: s, Delegate: bobAddr} }, foreign, admins)...),
			named[admin.Done](f, func(s string) admin.UnshareRequest { return admin.UnshareRequest{Address: bobAddr, Delegate: s} }, boss, foreign)...),
		admin.CalendarGrant:  calendarCases[admin.CalendarShare](f, foreign, admins),
		admin.CalendarRevoke: calendarCases[admin.Done](f, foreign, admins),
		admin.CalendarShares: named[[]admin.CalendarShare](f, name, bobAddr, foreign),
	}
}

// protectionCases is like cases for the operations on sending limits, holds and stolen accounts.
func (f *tenants) protectionCases() map[string][]roleCase {
	n, name := f.n, func(s string) admin.Name { return admin.Name{Name: s} }
	foreign, byID, admins := []string{rivalUser, "ANN@Rival.Example", "nobody@" + rival}, []string{f.id(rivalUser), f.id(rivalRemoved)}, []string{boss}
	search := requests[admin.SearchRequest, admin.SearchResult]{n}
	nearlyFull := requests[admin.NearlyFullRequest, admin.NearlyFull]{n}
	return map[string][]roleCase{
		admin.LoginBlocks:  requests[admin.LockoutsRequest, admin.Lockouts]{n}.allow(`"blocks":[]`, admin.LockoutsRequest{Domains: []string{rival}}),
		admin.LoginUnblock: named[admin.Lockouts](f, name, aliceAddr, foreign, admins, []string{"192.0.2.1", "2001:db8::/64"}),

		admin.UserNearlyFull: slices.Concat(
			nearlyFull.allow(`"accounts"`, admin.NearlyFullRequest{}, admin.NearlyFullRequest{Domains: []string{"Example.ORG"}}),
			nearlyFull.deny(admin.NearlyFullRequest{Domains: []string{"example.org", rival}})),

		admin.SendingHeld:    requests[admin.Empty, []admin.AccountHold]{n}.allow(`"held@example.org"`, admin.Empty{}),
		admin.SendingHold:    named[admin.Done](f, func(s string) admin.HoldAccountRequest { return admin.HoldAccountRequest{Address: s} }, "spare@example.org", foreign, byID, admins),
		admin.SendingLimits:  requests[admin.Empty, []admin.SendLimitOverride]{n}.allow(`"example.org"`, admin.Empty{}),
		admin.SendingRelease: named[admin.HeldMail](f, name, "spare@example.org", foreign, byID, admins),
		admin.SendingRemove:  named[admin.HeldMail](f, name, "held@example.org", foreign, byID, admins),
		admin.SendingShow:    append(requests[admin.Name, admin.Sending]{n}.deny(name("unknown.example")), named[admin.Sending](f, name, aliceAddr, foreign, byID)...),

		admin.UserSearch: slices.Concat(search.allow(aliceAddr, admin.SearchRequest{Logins: true}, admin.SearchRequest{Text: "a", Domains: []string{rival}}),
			search.allow(`"users":[]`, admin.SearchRequest{Text: "ann"}, admin.SearchRequest{Text: rival}, admin.SearchRequest{After: "z@example.org"})),
		// The outcomes repeat the addresses, so TestBulkChangesHonorRoles has those of the other domain.
		admin.UserBulk: requests[admin.BulkRequest, []admin.BulkOutcome]{n}.allow("Only an operator", admin.BulkRequest{Action: admin.BulkRemove, Accounts: []admin.BulkAccount{{Address: boss}}}),

		admin.UserReview: named[admin.Review](f, name, bobAddr, foreign, admins),
		admin.UserInvite: named[admin.Invitation](f, func(s string) admin.InviteRequest { return admin.InviteRequest{Address: s} }, "invited@example.org", foreign, admins),
		admin.UserInviteAll: named[[]admin.Invitation](f, func(s string) admin.InviteAllRequest {
			return admin.InviteAllRequest{Addresses: []string{aliceAddr, s}}
		}, "invited@example.org", foreign, admins),
		admin.UserUninvite: named[admin.Done](f, name, aliceAddr, foreign, admins),

		admin.UserSecure: append(
			requests[admin.SecureRequest, admin.Secured]{n}.deny(admin.SecureRequest{Address: bobAddr, RemoveShares: true}, admin.SecureRequest{Address: aliceAddr, RemoveTokens: true}),
			named[admin.Secured](f, func(s string) admin.SecureRequest { return admin.SecureRequest{Address: s} }, "renamed@example.org", foreign, admins)...),
		admin.UserLeaving: named[admin.Leaving](f, name, bobAddr, foreign, admins),
		admin.UserLeave: append(
			requests[admin.LeaveRequest, admin.MailCopy]{n}.deny(
				admin.LeaveRequest{Address: aliceAddr, CopyTo: rivalUser}, admin.LeaveRequest{Address: aliceAddr, CopyTo: boss},
				admin.LeaveRequest{Address: aliceAddr, Forward: &[]string{rivalUser}}, admin.LeaveRequest{Address: aliceAddr, RemoveTokens: true}),
			named[admin.MailCopy](f, func(s string) admin.LeaveRequest { return admin.LeaveRequest{Address: s, Cancel: true} }, bobAddr, foreign, admins)...),
		admin.UserCopy:    named[admin.MailCopy](f, name, "held@example.org", foreign, byID),
		admin.UserUnblock: named[admin.Unblocked](f, func(s string) admin.UnblockRequest { return admin.UnblockRequest{Address: s} }, bobAddr, foreign, admins),
	}
}

func TestRoles(t *testing.T) {
	t.Parallel()
	f := newTenants(t)
	call(t, f.n, ops.UserAdd, admin.UserRequest{Address: "spare@example.org", Hash: new(sha)})
	for _, domain := range []string{"example.org", rival} {
		u := call(t, f.n, ops.UserAdd, admin.UserRequest{Address: "held@" + domain, Hash: new(sha)})
		call(t, f.n, ops.SendingHold, admin.HoldAccountRequest{Address: "held@" + domain})
		call(t, f.n, ops.SendingSetLimits, admin.SendLimitsRequest{Name: domain, Daily: new(5000)})
		servertest.WaitFor(t, "the notice is recorded", func() bool { return f.n.engine.directory.SendHold(u.ID).Notified })
	}
	awaitMailCopy(t, f.n, call(t, f.n, ops.UserLeave, admin.LeaveRequest{Address: "held@example.org", CopyTo: "held@" + rival}))
	call(t, f.n, ops.AliasAdd, admin.Alias{Address: "spare-alias@example.org", Targets: []string{aliceAddr}})
	call(t, f.n, ops.ClusterSet, admin.Settings{WebmailURL: new("https://mail.example.org")})
	domainAdmin, readOnly := f.as(admin.DomainAdmin, "example.org"), f.as(admin.ReadOnly)
	f.checkIsolation(domainAdmin)
	call(t, f.n, ops.UserPurge, admin.Name{Name: "held@" + rival})
	f.checkReadOnly(readOnly)
	f.checkDNSNotes(domainAdmin, readOnly)
	f.checkAudit()
	f.checkNoDetours(domainAdmin)
	f.checkNextCustomer()

	call(t, f.n, ops.TokenRevoke, admin.Name{Name: string(admin.ReadOnly)})
	for name, ctx := range map[string]context.Context{"no caller": t.Context(), "a revoked token": readOnly} {
		if _, err := control.Run(ctx, f.n.control, ops.DomainList, admin.Empty{}); !errors.Is(err, covey.Denied) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// checkIsolation runs every operation in the table as a domain admin.
func (f *tenants) checkIsolation(ctx context.Context) {
	t, before, cases := f.t, f.protected(), f.cases()
	maps.Copy(cases, f.protectionCases())
	for _, name := range f.n.control.Operations() {
		if may := f.n.control.May(control.CallerOf(ctx), name); may == slices.Contains(operatorOperations, name) || may && len(cases[name]) == 0 {
			t.Errorf("%s: add it to operatorOperations or, if domain admins may call it, to tenants.cases", name)
		}
		for _, c := range cases[name] {
			resp, err := c.run(ctx, name)
			if c.denied != errors.Is(err, covey.Denied) || !c.denied && (err != nil || !strings.Contains(resp, c.shows)) {
				t.Errorf("%s %s: response %s, error %v; want denied %v, or %q", name, c.request, resp, err, c.denied, c.shows)
			}
			if text := strings.ToLower(fmt.Sprint(resp, err)); strings.Contains(text, "rival") || strings.Contains(text, `"`+f.n.dataDir.ID.String()+`"`) || strings.Contains(text, "node "+f.n.dataDir.ID.String()) {
				t.Errorf("%s %s reveals the other domain or a node: %s", name, c.request, text)
			}
		}
	}
	_, roleErr := control.Run(ctx, f.n.control, ops.RoleSet, admin.RoleRequest{Address: aliceAddr, Role: admin.Operator})
	_, tokenErr := control.Run(ctx, f.n.control, ops.TokenCreate, admin.TokenRequest{Name: "mine", Role: admin.Operator})
	_, importErr := control.Run(ctx, f.n.control, ops.UserImport, admin.ImportRequest{Lines: []string{"# comment\n" + boss + " " + sha}})
	_, listErr := control.Run(ctx, f.n.control, ops.JunkSetList, admin.JunkListRequest{List: "block", Senders: []string{"example.net"}})
	if !errors.Is(roleErr, covey.Denied) || !errors.Is(tokenErr, covey.Denied) || importErr == nil || listErr == nil {
		t.Errorf("role: %v; token: %v; import of two lines in one: %v; cluster-wide block list: %v", roleErr, tokenErr, importErr, listErr)
	}
	if _, err := control.Run(ctx, f.n.control, ops.JunkExempt, admin.JunkException{Domain: "example.net"}); err == nil {
		t.Error("the domain admin exempted a forwarder")
	}
	if diff := cmp.Diff(before, f.protected()); diff != "" {
		t.Errorf("the domain admin changed what is not theirs (-before +after):\n%s", diff)
	}
}

// checkNoDetours covers requests that succeed, but must not reach the other domain.
func (f *tenants) checkNoDetours(ctx context.Context) {
	t, n := f.t, f.n
	const commented = "#ann@" + rival
	call(t, n, ops.UserAdd, admin.UserRequest{Address: commented, Hash: new(sha)})
	res, err := control.Run(ctx, n.control, ops.UserImport, admin.ImportRequest{Lines: []string{commented + " " + sha}, Names: []string{"Renamed"}})
	if err != nil || res.Named != 0 {
		t.Errorf("import of a comment with a name: %+v, %v", res, err)
	}
	call(t, n, ops.UserRemove, admin.Name{Name: commented})

	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<dave@example.net>", "250", "RCPT TO:<"+sharedAlias+">", "250",
		"DATA", "354", "Subject: alias\r\n\r\nbody\r\n.", "250", "QUIT", "221")
	for name, want := range map[string]bool{aliceAddr: true, rivalUser: false} { // both are targets of the alias
		trace, err := control.Run(ctx, n.control, ops.Trace, admin.TraceRequest{Name: name})
		found := slices.ContainsFunc(trace.Entries, func(e admin.Traced) bool { return e.From == "dave@example.net" && e.Transaction != "" })
		if err != nil || found != want {
			t.Errorf("trace of %s shows the mail for the alias: %v, %v", name, found, err)
		}
	}
}

// checkNextCustomer removes the other domain and adds it again, usually within the same second.
func (f *tenants) checkNextCustomer() {
	t, n := f.t, f.n
	call(t, n, ops.TokenRevoke, admin.Name{Name: string(admin.DomainAdmin)})
	previous := f.as(admin.DomainAdmin, rival)
	history := func(ctx context.Context) [3]bool {
		removed, err1 := control.Run(ctx, n.control, ops.UserRemoved, admin.RemovedPage{})
		trace, err2 := control.Run(ctx, n.control, ops.Trace, admin.TraceRequest{})
		queue, err3 := n.control.OutboundQueue().List(ctx, admin.OutgoingRequest{}, 10)
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Fatal(err)
		}
		return [3]bool{len(removed) > 0, len(trace.Entries) > 0, len(queue.Messages) > 0}
	}
	if got := history(previous); got != [3]bool{true, true, true} {
		t.Errorf("the domain's admin sees removed accounts, traces, queued mail: %v", got)
	}
	call(t, n, ops.AliasRemove, admin.Name{Name: rivalAlias})
	call(t, n, ops.UserRemove, admin.Name{Name: rivalUser})
	call(t, n, ops.DomainRemove, admin.Name{Name: rival})
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	if _, err := control.Run(previous, n.control, ops.UserAdd, admin.UserRequest{Address: rivalUser, Hash: new(sha)}); !errors.Is(err, covey.Denied) {
		t.Errorf("the previous customer creates an account: %v", err)
	}
	call(t, n, ops.TokenRevoke, admin.Name{Name: string(admin.DomainAdmin)})
	next := f.as(admin.DomainAdmin, rival)
	if got := history(next); got != [3]bool{} {
		t.Errorf("the next customer sees removed accounts, traces, queued mail: %v", got)
	}
	if _, err := control.Run(next, n.control, ops.UserRevive, admin.ReviveRequest{ID: f.ids[rivalUser]}); !errors.Is(err, covey.Denied) {
		t.Errorf("the next customer revives an account of the previous one: %v", err)
	}
}

func (f *tenants) checkReadOnly(ctx context.Context) {
	want := []string{
		admin.AliasList, admin.AliasMembers, admin.AliasShow, admin.AliasesTo, admin.AuditList, admin.DeletedAccounts, admin.DeletedList, admin.DomainDNS, admin.DomainList,
		admin.DiagnoseDomains, admin.StatsHistory, admin.NodeHealth, admin.JunkExceptions, admin.JunkList, admin.KeyList, admin.QueueList, admin.RoleList, admin.SpamStatus, admin.Trace,
		admin.FindAccount, admin.UserList, admin.UserSearch, admin.UserRemoved, admin.UserSessions, admin.UserShares, admin.CalendarShares, admin.UserShow,
		admin.SendingHeld, admin.SendingLimits, admin.SendingShow,
		admin.UserCopy, admin.LoginBlocks, admin.UserNearlyFull, string(ops.DomainSearch), string(ops.SummarizeDNS),
		string(ops.QueuePauses), string(ops.QueueLimits),
	}
	for _, name := range f.n.control.Operations() {
		if f.n.control.May(control.CallerOf(ctx), name) && !slices.Contains(want, name) {
			f.t.Errorf("read-only admins may call %s; list it here if it changes nothing and returns no secrets", name)
		}
	}
	queue := f.n.control.OutboundQueue()
	if list, err := queue.List(ctx, admin.OutgoingRequest{}, 10); err != nil || len(list.Messages) == 0 {
		f.t.Errorf("read-only admin lists the queue: %+v, %v", list, err)
	}
	if _, err := queue.Change(ctx, admin.OutgoingRequest{Change: admin.DropOutgoing}); !errors.Is(err, covey.Denied) {
		f.t.Errorf("read-only admin changes the queue: %v", err)
	}
}

// checkDNSNotes relies on the note that the node's public IP address is unknown.
func (f *tenants) checkDNSNotes(others ...context.Context) {
	req := admin.DNSRequest{Domain: "example.org"}
	notes := call(f.t, f.n, ops.DomainDNS, req).Notes
	for _, ctx := range others {
		a, err := control.Run(ctx, f.n.control, ops.DomainDNS, req)
		if err != nil || len(notes) == 0 || len(a.Notes) == 0 || slices.Contains(a.Notes, notes[0]) {
			f.t.Errorf("%s sees %q, %v; an operator sees %q", control.CallerOf(ctx).Role, a.Notes, err, notes)
		}
	}
}

func (f *tenants) checkAudit() {
	entries := func(r admin.AuditRequest) (list []string) {
		for r.Limit = 1; ; {
			page := call(f.t, f.n, ops.AuditList, r)
			for _, e := range page.Entries {
				list = append(list, strings.Join([]string{e.Who, e.Via, e.Remote, e.Operation, e.Outcome}, " "))
			}
			if r.Before = page.Next; r.Before == 0 {
				return list
			}
		}
	}
	_, _ = try(f.t, f.n, ops.UserAdd, admin.UserRequest{Address: "new@example.org", Password: new("")})
	got := entries(admin.AuditRequest{Target: "new@example.org"})
	me := strings.Fields(got[0])[0]
	if u, err := user.Current(); err == nil && me != "unknown" {
		me = u.Username
	}
	const api = "domain-admin api 192.0.2.7 "
	if diff := cmp.Diff([]string{me + " cli  user.add failed: invalid", api + "user.remove ok", api + "user.add ok"}, got); diff != "" {
		f.t.Errorf("entries of one account (-want +got):\n%s", diff)
	}
	if got := entries(admin.AuditRequest{Operation: admin.DeletedPurge}); !slices.Equal(got, []string{api + "deleted.purge ok"}) {
		f.t.Errorf("entries of a change outside the directory: %q", got)
	}
	all, _ := json.Marshal(call(f.t, f.n, ops.AuditList, admin.AuditRequest{Limit: 1000}))
	for _, secret := range []string{"saltsalt", cheapPassword, "covey_"} {
		if strings.Contains(string(all), secret) {
			f.t.Errorf("the audit log contains %q", secret)
		}
	}
}

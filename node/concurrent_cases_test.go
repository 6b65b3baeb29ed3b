package node

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/service/brand/brandtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/sso/ssotest"
)

// This file has the changes of TestNoAcknowledgedChangeIsLost.

const (
	racedDomains = "d%d.example"
	racedUsers   = "user%d@example.org"
	racedImports = "imported%d@example.org"
	racedSenders = "sender%d@example.org"
)

// sixNames returns enough names for each node to handle two.
func sixNames(format string) (names []string) {
	for i := range 6 {
		names = append(names, fmt.Sprintf(format, i))
	}
	return names
}

func (r *adminRace) createObjects() {
	for _, name := range sixNames(racedDomains) {
		race(r, ops.DomainAdd, admin.Name{Name: name}, r.domain(name, func(admin.Domain) bool { return true }))
	}
	for _, name := range sixNames("hosted%d.example") {
		race(r, ops.DomainAddWithOptions, withTrashExpiry(name), r.domain(name, func(d admin.Domain) bool { return d.Options != nil }))
	}
	for _, name := range append(sixNames(racedUsers), sixNames(racedSenders)...) {
		race(r, ops.UserAdd, admin.UserRequest{Address: name, Hash: new(cheapPassword)}, r.userExists(name))
	}
	for _, name := range sixNames(racedImports) {
		race(r, ops.UserImport, admin.ImportRequest{First: 1, Lines: []string{name + ":" + cheapPassword}}, r.userExists(name))
	}
	r.round()
}

func (r *adminRace) changeSendLimits(name string) {
	has := func(ok func(admin.SendLimits) bool) condition {
		return listsItem(r, ops.SendingLimits, admin.Empty{}, func(o admin.SendLimitOverride) bool { return o.Name == name && ok(o.SendLimits) })
	}
	race(r, ops.SendingSetLimits, admin.SendLimitsRequest{Name: name, Hourly: new(11)}, has(func(l admin.SendLimits) bool { return l.Hourly == 11 }))
	race(r, ops.SendingSetLimits, admin.SendLimitsRequest{Name: name, Daily: new(22)}, has(func(l admin.SendLimits) bool { return l.Daily == 22 }))
	race(r, ops.SendingSetLimits, admin.SendLimitsRequest{Name: name, Bounces: new(33)}, has(func(l admin.SendLimits) bool { return l.Bounces == 33 }))
}

func withTrashExpiry(domain string) admin.DomainRequest {
	return admin.DomainRequest{Domain: domain, Options: map[string]string{"trash_expiry": "30d"}}
}

func (r *adminRace) changeDomains() {
	for _, name := range sixNames(racedDomains) {
		r.changeSendLimits(name)
		race(r, ops.DomainLanguage, inGerman(name), r.domain(name, func(d admin.Domain) bool { return d.Language == "de" }))
		raceUndo(r, ops.DomainLanguage, admin.LanguageRequest{Domain: name, Language: "en"})
		race(r, ops.DomainSet, withTrashExpiry(name), r.domain(name, func(d admin.Domain) bool { return d.Options != nil }))
		raceUndo(r, ops.DomainSet, admin.DomainRequest{Domain: name, Options: map[string]string{"trash_expiry": "default"}})
		race(r, ops.DomainColleagues, asColleagues(name), r.domain(name, func(d admin.Domain) bool { return d.Colleagues }))
		raceUndo(r, ops.DomainColleagues, admin.ColleaguesRequest{Domain: name})
		race(r, ops.DomainRequire, admin.RequireRequest{Domain: name, TwoFactor: true}, r.domain(name, func(d admin.Domain) bool { return d.RequireTwoFactor }))
		raceUndo(r, ops.DomainRequire, admin.RequireRequest{Domain: name})
		race(r, ops.AliasAdd, admin.Alias{Address: "@" + name, Targets: []string{bobAddr}}, r.domain(name, func(d admin.Domain) bool { return d.Aliases == 1 }))
		raceUndo(r, ops.AliasRemove, admin.Name{Name: "@" + name})
	}
	r.round()
}

func (r *adminRace) changeKeys() {
	has := func(domain string, ok func(admin.Key) bool) condition {
		return listsItem(r, ops.KeyList, admin.Name{Name: domain}, ok)
	}
	rotated := sixNames(racedDomains)[:3]
	for _, domain := range slices.Concat(rotated, []string{"example.org"}) {
		signs := has(domain, func(k admin.Key) bool { return k.State == admin.KeySigns })
		waitFor(r.t, domain+" has its first key", func() bool { return signs(r.nodes[0]) })
	}
	for _, domain := range rotated {
		race(r, ops.KeyRotate, admin.Name{Name: domain}, has(domain, func(k admin.Key) bool { return k.State == admin.KeyWaits }))
	}
	key := (&tenants{t: r.t}).newKey("")
	for _, selector := range sixNames("key%d") {
		key.Selector = selector
		race(r, ops.KeyImport, key, has(key.Domain, func(k admin.Key) bool { return k.Selector == selector }))
		raceUndo(r, ops.KeyRemove, admin.KeyRequest{Domain: key.Domain, Selector: selector})
	}
	r.round()
}

// changeMail covers the operations on mailboxes and on the outbound queue.
func (r *adminRace) changeMail() {
	t, first := r.t, r.nodes[0]
	race(r, ops.QueueHold, admin.HoldRequest{Hold: true}, func(n *Node) bool { return n.engine.directory.OutboundHold().Held })
	const rules = "# none yet\n"
	race(r, ops.QueueReplies, admin.Replies{Own: new(rules)}, responds(r, ops.QueueReplies, admin.Replies{}, func(s admin.Replies) bool { return *s.Own == rules }))
	r.round()

	for i, name := range sixNames(racedSenders) {
		(&tenants{t: t, n: first}).submit(name, "kept@outside.example", "dropped@outside.example")
		text := "From: carol@example.net\r\nSubject: offer for " + name + "\r\n\r\nSome words to learn.\r\n"
		literal := fmt.Sprintf("{%d+}\r\n%s", len(text), text)
		dial(t, first, "imap").say("a LOGIN "+name+" secret", "a OK", "b APPEND Junk "+literal, "b OK", `c APPEND INBOX (\Deleted) `+strings.Replace(literal, "offer", "hello", 1), "c OK",
			"d SELECT INBOX", "d OK", "e EXPUNGE", "e OK", "f LOGOUT", "f OK")

		deleted := admin.DeletedRequest{Name: name}
		if i%2 == 0 {
			race(r, ops.Undelete, admin.UndeleteRequest{DeletedRequest: deleted}, r.user(name, func(u admin.User) bool { return u.Messages == 2 }))
		} else {
			race(r, ops.DeletedPurge, deleted, responds(r, ops.DeletedList, deleted, func(p admin.DeletedPage) bool { return len(p.Items) == 0 }))
		}
		queued := admin.OutgoingRequest{Shard: call(t, first, ops.UserShow, admin.Name{Name: name}).Shard, From: name, To: "dropped@outside.example"}
		drop := queued
		drop.Change = admin.DropOutgoing
		race(r, ops.OutgoingMail, drop, responds(r, ops.OutgoingMail, queued, func(p admin.OutgoingPage) bool { return len(p.Messages) == 0 }))
		taught := responds(r, ops.SpamStatus, admin.Empty{}, func(f admin.SpamFilter) bool {
			return slices.ContainsFunc(f.Accounts, func(a admin.SpamTeacher) bool { return a.Address == name && a.Stored.Spam > 0 })
		})
		waitFor(t, "the filter has learned the message in Junk", func() bool { return taught(first) })
		race(r, ops.SpamReset, admin.SpamResetRequest{Name: name}, taught.not())
		raceUndo(r, ops.SpamTrain, admin.Name{Name: name})
	}
	r.round()

	// A hold puts a notice in the inbox, which the round above would count as an undeleted message.
	for _, name := range sixNames(racedSenders) {
		race(r, ops.SendingHold, admin.HoldAccountRequest{Address: name}, r.held(name))
	}
	r.round()

	// The held mail of all removed accounts is recorded in one list.
	for _, name := range sixNames(racedSenders) {
		id := call(t, first, ops.UserShow, admin.Name{Name: name}).ID
		race(r, ops.UserRemove, admin.Name{Name: name}, listsItem(r, ops.SendingHeld, admin.Empty{}, func(h admin.AccountHold) bool { return h.FormerID == id }))
		raceUndo(r, ops.SendingRemove, admin.Name{Name: fmt.Sprintf("id:%d", id)})
	}
	r.round()
}

func (r *adminRace) held(name string) condition {
	return listsItem(r, ops.SendingHeld, admin.Empty{}, func(h admin.AccountHold) bool { return h.Address == name })
}

func (r *adminRace) changeAccounts() {
	for _, name := range sixNames(racedUsers) {
		before := call(r.t, r.nodes[0], ops.UserSet, admin.UserRequest{Address: name, Forward: &admin.Forwarding{To: &[]string{aliceAddr}}})
		set := func(req admin.UserRequest, ok func(admin.User) bool) {
			req.Address = name
			race(r, ops.UserSet, req, r.user(name, ok))
		}
		set(admin.UserRequest{Forward: &admin.Forwarding{To: &[]string{bobAddr}}}, func(u admin.User) bool { return slices.Contains(*u.Forward.To, bobAddr) })
		set(admin.UserRequest{Forward: &admin.Forwarding{KeepCopy: new(false)}}, func(u admin.User) bool { return !*u.Forward.KeepCopy })
		set(admin.UserRequest{Quota: new(int64(1 << 30))}, func(u admin.User) bool { return u.Quota == 1<<30 })
		for _, key := range []string{directory.InfoName, directory.InfoPhone} {
			set(admin.UserRequest{Info: map[string]string{key: "new"}}, func(u admin.User) bool { return u.Info[key] == "new" })
		}
		const hash = "{PLAIN-MD5}5ebe2294ecd0e0f08eab7690d2a6ee69"
		race(r, ops.UserSet, admin.UserRequest{Address: name, Hash: new(hash)}, func(n *Node) bool {
			c, err := n.engine.directory.Credentials(r.t.Context(), directorytest.Address(r.t, name))
			return err == nil && c.Hash == hash
		})
		r.changeSendLimits(name)
		race(r, ops.UserBulk, admin.BulkRequest{Action: admin.BulkDisable, Accounts: []admin.BulkAccount{{Address: name}}}, r.user(name, func(u admin.User) bool { return u.Disabled }))
		raceUndo(r, ops.UserSet, admin.UserRequest{Address: name, Disabled: new(false)})
		race(r, ops.SendingHold, admin.HoldAccountRequest{Address: name}, r.held(name))
		raceUndo(r, ops.SendingRelease, admin.Name{Name: name})
		race(r, ops.JunkFiling, admin.JunkFilingRequest{Name: name, Filing: "off"},
			responds(r, ops.JunkFiling, admin.JunkFilingRequest{Name: name}, func(f admin.JunkFilingStatus) bool { return f.Filing == "off" }))
		other := before.Shard%2 + 1
		race(r, ops.UserMove, admin.MoveRequest{Address: name, Shard: other}, r.user(name, func(u admin.User) bool { return u.Shard == other }))
	}
	r.round()
}

func (r *adminRace) changeAliases() {
	const team, all = "team@example.org", "all@example.org"
	call(r.t, r.nodes[0], ops.AliasAdd, admin.Alias{Address: team, Targets: []string{aliceAddr}, Senders: []string{aliceAddr}})
	call(r.t, r.nodes[0], ops.AliasAdd, admin.Alias{Address: all, Everyone: new(true)})
	race(r, ops.AliasSet, admin.Alias{Address: team, List: new(true)}, r.alias(team, func(a admin.Alias) bool { return a.List != nil }))
	race(r, ops.AliasSet, admin.Alias{Address: team, MembersOnly: new(true)}, r.alias(team, func(a admin.Alias) bool { return a.MembersOnly != nil }))
	for _, name := range sixNames(racedUsers) {
		member := admin.Alias{Address: team, Targets: []string{name}}
		race(r, ops.AliasMembersAdd, member, r.alias(team, func(a admin.Alias) bool { return slices.Contains(a.Targets, name) }))
		raceUndo(r, ops.AliasMembersRemove, member)
		sender := admin.SendersRequest{Address: team, Senders: []string{name}}
		race(r, ops.AliasSendersAdd, sender, r.alias(team, func(a admin.Alias) bool { return slices.Contains(a.Senders, name) }))
		raceUndo(r, ops.AliasSendersRemove, sender)
		exception := admin.Alias{Address: all, Targets: []string{name}}
		race(r, ops.AliasMembersRemove, exception, r.alias(all, func(a admin.Alias) bool { return slices.Contains(a.Except, name) }))
		raceUndo(r, ops.AliasMembersAdd, exception)
	}
	r.round()
}

func (r *adminRace) changeAccess() {
	addProvider(r.t, r.nodes[0])
	for _, name := range sixNames(racedUsers) {
		race(r, ops.RoleSet, admin.RoleRequest{Address: name, Role: admin.ReadOnly}, r.user(name, func(u admin.User) bool { return u.Role == admin.ReadOnly }))
		raceUndo(r, ops.RoleRemove, admin.Name{Name: name})
		race(r, ops.UserShare, admin.Share{Address: bobAddr, Delegate: name},
			listsItem(r, ops.UserShares, admin.Name{Name: bobAddr}, func(s admin.Share) bool { return s.Delegate == name }))
		raceUndo(r, ops.UserUnshare, admin.UnshareRequest{Address: bobAddr, Delegate: name})
		calendars := admin.CalendarShare{Address: bobAddr, Delegate: name}
		race(r, ops.CalendarGrant, calendars, listsItem(r, ops.CalendarShares, admin.Name{Name: bobAddr}, func(s admin.CalendarShare) bool { return s.Delegate == name }))
		raceUndo(r, ops.CalendarRevoke, calendars)
		link := admin.LinkRequest{Address: name, Subject: name}
		race(r, ops.UserLink, link, r.user(name, func(u admin.User) bool { return len(u.Identities) == 1 }))
		raceUndo(r, ops.UserUnlink, link)
	}
	for _, name := range sixNames("token%d") {
		race(r, ops.TokenCreate, admin.TokenRequest{Name: name, Role: admin.ReadOnly}, listsItem(r, ops.TokenList, admin.Empty{}, func(t admin.Token) bool { return t.Name == name }))
		raceUndo(r, ops.TokenRevoke, admin.Name{Name: name})
	}
	r.round()
}

func (r *adminRace) changeSpamLists() {
	for owner, listID := range map[string]string{"": "", bobAddr: "dev.lists.example"} {
		for _, domain := range sixNames("remote%d.example") {
			race(r, ops.JunkSetList, admin.JunkListRequest{Name: owner, List: "block", Senders: []string{domain}},
				listsItem(r, ops.JunkList, admin.Name{Name: owner}, func(e admin.JunkEntry) bool { return e.Sender == domain }))
			raceUndo(r, ops.JunkSetList, admin.JunkListRequest{Name: owner, Senders: []string{domain}})
			exception := admin.JunkException{Name: owner, Domain: domain, ListID: listID}
			race(r, ops.JunkExempt, exception, listsItem(r, ops.JunkExceptions, admin.Name{Name: owner}, func(e admin.JunkException) bool { return e.Domain == domain }))
			raceUndo(r, ops.JunkUnexempt, exception)
		}
		r.round()
	}
}

// changeReceiverLimits changes different fields of one receiver, and the same field of different ones.
func (r *adminRace) changeReceiverLimits() {
	for _, name := range []string{"google.com", "outlook.com", "yahoodns.net"} {
		set := func(change ops.LimitChange, stored func(ops.ReceiverLimit) bool) {
			listed := listsItem(r, ops.QueueLimits, admin.Empty{}, func(l ops.ReceiverLimit) bool { return l.Receiver == name && stored(l) })
			race(r, ops.QueueLimit, ops.LimitRequest{Receiver: name, LimitChange: change}, listed)
		}
		set(ops.LimitChange{Connections: new(2)}, func(l ops.ReceiverLimit) bool { return l.Connections == 2 })
		set(ops.LimitChange{PerHour: new(600)}, func(l ops.ReceiverLimit) bool { return l.PerHour == 600 })
	}
	r.round()
}

func (r *adminRace) changeRoutes() {
	for _, domain := range sixNames("remote%d.example") {
		route := admin.Route{RouteKey: admin.RouteKey{Kind: "recipient", Match: domain}, RouteOptions: admin.RouteOptions{Via: "mx.outside.example"}}
		race(r, ops.RouteAdd, admin.RouteRequest{Route: route}, listsItem(r, ops.RouteList, admin.Empty{}, func(x admin.Route) bool { return x.RouteKey == route.RouteKey }))
		raceUndo(r, ops.RouteRemove, route.RouteKey)
	}
	r.round()
}

func setPausedBackup(t *testing.T, n *Node) {
	t.Helper()
	dir := t.TempDir()
	key, err := backup.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	repo, err := backup.Create(t.Context(), backup.NewDirStore(dir), key)
	if err != nil {
		t.Fatal(err)
	}
	call(t, n, ops.BackupSet, admin.BackupRequest{
		Target: &admin.BackupTarget{Destination: dir, Repository: repo.ID()}, Secrets: &admin.BackupSecrets{Key: key.Marshal()}, State: admin.BackupPaused,
	})
}

func (r *adminRace) changeBackups() {
	setPausedBackup(r.t, r.nodes[0])
	set := func(req admin.BackupRequest, ok func(admin.BackupStatus) bool) {
		race(r, ops.BackupSet, req, responds(r, ops.BackupShow, admin.Empty{}, ok))
	}
	set(admin.BackupRequest{Every: new(int64(7200))}, func(s admin.BackupStatus) bool { return s.Setting.Every == 7200 })
	set(admin.BackupRequest{At: new(int64(600))}, func(s admin.BackupStatus) bool { return s.Setting.At == 600 })
	set(admin.BackupRequest{Keep: new("9d")}, func(s admin.BackupStatus) bool { return s.Setting.Keep == "9d" })
	for _, destination := range sixNames("/backups/%d") {
		outcome := admin.BackupOutcome{Verification: &admin.BackupVerification{Destination: destination, Finished: time.Now()}}
		race(r, ops.BackupReport, outcome, func(n *Node) bool { return strings.Contains(n.engine.directory.Text("backup.verified"), destination) })
	}
	r.round()
}

// changeCluster changes each setting in the table of settings with a request of its own.
func (r *adminRace) changeCluster() {
	current := settings.ValuesOf(call(r.t, r.nodes[0], ops.ClusterSet, admin.Settings{}))
	for _, s := range settings.Cluster() {
		if slices.Contains([]string{"replicas", "shards", "leader_zone"}, s.Name) { // these move replicas or leaders
			continue
		}
		value := otherSettingValue(s, string(current[s.Field()]))
		req, err := settings.Decode[admin.Settings](settings.Values{s.Field(): json.RawMessage(value)})
		if err != nil {
			r.t.Fatal(err)
		}
		race(r, ops.ClusterSet, req, responds(r, ops.ClusterSet, admin.Settings{}, func(now admin.Settings) bool { return string(settings.ValuesOf(now)[s.Field()]) == value }))
	}
	race(r, ops.OIDCSet, admin.OIDCRequest{Issuer: ssotest.New(r.t).URL, ClientID: ssotest.ClientID, ClientSecret: ssotest.ClientSecret, Name: "Other"},
		responds(r, ops.OIDCShow, admin.Empty{}, func(o admin.OIDC) bool { return o.Name == "Other" }))
	raceUndo(r, ops.OIDCRemove, admin.Empty{})
	race(r, ops.HostMailEnable, admin.Name{Name: "host@example.org"}, func(n *Node) bool { return strings.Contains(n.engine.directory.Text("host-mail"), `"enabled":true`) })
	raceUndo(r, ops.HostMailDisable, admin.Empty{})
	r.round()
}

// changeInTurn reverses a change through another node as soon as it is acknowledged. That node may not
// have applied it yet, and turning on the expiry of Junk writes nothing if it seems to be on.
func (r *adminRace) changeInTurn() {
	for _, first := range r.nodes {
		for _, second := range r.nodes {
			call(r.t, first, ops.ClusterSet, admin.Settings{JunkExpiry: new(false)})
			call(r.t, second, ops.ClusterSet, admin.Settings{JunkExpiry: new(true)})
			r.catchUp()
			if !*call(r.t, first, ops.ClusterSet, admin.Settings{}).JunkExpiry {
				r.t.Error("the later of two changes was acknowledged, but lost")
			}
		}
	}
}

// otherSettingValue returns a valid value that differs from the current one. Both are JSON.
func otherSettingValue(s settings.Setting, current string) string {
	for _, choice := range s.Type.Choices {
		if value, _ := s.Type.Parse(choice); string(value) != current {
			return string(value)
		}
	}
	switch {
	case s.Type.Unit != "":
		return "7200"
	case s.Type.JSON == "integer":
		return "12"
	case s.Type.IsImage:
		return `"` + brand.DataURL(brandtest.PNG(8, 8)) + `"`
	case s.Name == "webmail_url", s.Name == "help_url":
		return `"https://mail.example.org"`
	case s.Name == "time_zone":
		return `"Asia/Tokyo"`
	case s.Name == "postmaster":
		return `"postmaster@d1.example"`
	case s.Name == "login_domain":
		return `"d1.example"`
	}
	return `"other.example.org"`
}

func (r *adminRace) changeLifecycles() {
	t, first := r.t, r.nodes[0]
	for i, name := range sixNames("invited%d@example.org") {
		invited := r.user(name, func(u admin.User) bool { return !u.InvitationExpires.IsZero() })
		if i%2 == 0 {
			race(r, ops.UserInvite, admin.InviteRequest{Address: name}, invited)
		} else {
			call(t, first, ops.UserAdd, admin.UserRequest{Address: name, NoPassword: true})
			race(r, ops.UserInviteAll, admin.InviteAllRequest{Addresses: []string{name}}, invited)
		}
		raceUndo(r, ops.UserUninvite, admin.Name{Name: name})
	}
	for i, name := range sixNames(racedUsers) {
		c, err := first.engine.directory.Credentials(t.Context(), directorytest.Address(t, name))
		if err != nil {
			t.Fatal(err)
		}
		if err := first.engine.directory.SetLoginBlock(t.Context(), c, directory.BlockedSecuring); err != nil {
			t.Fatal(err)
		}
		unblocked := r.user(name, func(u admin.User) bool { return u.Blocked == "" })
		if i%2 == 0 {
			race(r, ops.UserSecure, admin.SecureRequest{Address: name}, unblocked)
		} else {
			race(r, ops.UserUnblock, admin.UnblockRequest{Address: name, Force: true}, unblocked)
		}
	}
	for _, name := range sixNames(racedImports) {
		race(r, ops.UserLeave, admin.LeaveRequest{Address: name, Disable: true, Reply: new("Gone.")},
			responds(r, ops.UserLeaving, admin.Name{Name: name}, func(l admin.Leaving) bool { return l.Reply == "Gone." }))
		race(r, ops.UserLeave, admin.LeaveRequest{Address: name, Forward: &[]string{bobAddr}}, r.user(name, func(u admin.User) bool { return u.Forward != nil }))
	}
	r.round()

	for _, name := range sixNames(racedUsers) {
		race(r, ops.UserRename, admin.RenameRequest{Address: name, To: "renamed-" + name}, r.userExists("renamed-"+name))
	}
	for i, name := range sixNames(racedImports) {
		u := call(t, first, ops.UserShow, admin.Name{Name: name})
		if i%2 == 0 {
			race(r, ops.UserRemove, admin.Name{Name: name}, r.userExists(name).not())
			raceUndo(r, ops.UserRevive, admin.ReviveRequest{ID: u.ID})
		} else {
			race(r, ops.UserPurge, admin.Name{Name: name}, r.userExists(name).not())
			saved := directory.DumpedAccount{ID: u.ID + 100, Shard: u.Shard, Address: directory.DumpedAddress(directorytest.Address(t, name)), Created: u.Created}
			raceUndo(r, ops.RestoreAccount, admin.RestoreAccountRequest{Account: saved})
		}
	}
	for i, name := range sixNames(racedDomains) {
		removed := r.domain(name, func(admin.Domain) bool { return true }).not()
		if i%2 == 0 {
			race(r, ops.DomainRemove, admin.Name{Name: name}, removed)
		} else {
			race(r, ops.DomainRemoveAll, ops.DomainRemoval{Domain: name, Force: true}, removed)
		}
	}
	r.round()
}

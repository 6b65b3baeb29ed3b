package node

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/doctor"
)

// adminOf returns a context whose caller administers one domain.
func (s *signup) adminOf(domain string) context.Context {
	token := call(s.t, s.n, ops.TokenCreate, admin.TokenRequest{Name: domain, Role: admin.DomainAdmin, Domains: []string{domain}})
	conn := logon.Conn{Remote: netip.MustParseAddr("192.0.2.7"), Protocol: "api", Secure: true}
	caller, err := s.n.control.TokenCaller(s.t.Context(), conn, token.Secret)
	if err != nil {
		s.t.Fatal(err)
	}
	return control.WithCaller(s.t.Context(), caller)
}

func runAs[Req, Resp any](ctx context.Context, s *signup, op ops.Op[Req, Resp], req Req) Resp {
	s.t.Helper()
	resp, err := control.Run(ctx, s.n.control, op, req)
	if err != nil {
		s.t.Fatalf("%s: %v", op, err)
	}
	return resp
}

func TestPendingAdminSeesNoMailOfOthers(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	s.setPending("firm.test", option.On)
	firm := s.adminOf("firm.test")
	s.mxDown.Store(true)
	s.submit(signupCEO)
	s.awaitReply("Try again")
	s.send("smtp", signupTrusted, aliceAddr, signupCEO)
	s.receive(signupOutsider, signupCEO)
	for shard := range covey.ShardID(s.n.cfg.Cluster.Shards) {
		if page := runAs(firm, s, ops.OutgoingMail, admin.OutgoingRequest{Shard: shard + 1, To: signupCEO, All: true}); len(page.Messages) > 0 {
			t.Errorf("the queue shows %+v", page.Messages)
		}
	}
	own := runAs(s.adminOf("example.org"), s, ops.Trace, admin.TraceRequest{Name: signupCEO})
	if len(own.Entries) == 0 {
		t.Error("the sender's admin does not see the message")
	}
	for _, pending := range []string{option.On, "off"} {
		s.setPending("firm.test", pending)
		all := fmt.Sprint(runAs(firm, s, ops.Trace, admin.TraceRequest{Name: "@firm.test"}).Entries)
		if strings.Contains(all, "Try again") || strings.Contains(all, "submission") || !strings.Contains(all, signupOutsider) {
			t.Errorf("with pending %s, the trace shows %s", pending, all)
		}
		if pending == option.On {
			if a := runAs(firm, s, ops.Trace, admin.TraceRequest{Name: aliceAddr, Limit: 1}); len(a.Entries) > 0 || a.More {
				t.Errorf("a search for the sender finds %+v", a)
			}
		}
	}
}

func TestJoinedTargetsStayEditable(t *testing.T) {
	t.Parallel()
	const list, zoe, other = "list@example.org", "zoe@late.test", "other@late.test"
	s := newSignup(t)
	own := s.adminOf("example.org")
	forward := func(to ...string) admin.UserRequest {
		return admin.UserRequest{Address: bobAddr, Forward: &admin.Forwarding{To: &to}}
	}
	runAs(own, s, ops.AliasAdd, admin.Alias{Address: list, Targets: []string{aliceAddr, zoe}})
	runAs(own, s, ops.UserSet, forward(zoe))
	call(t, s.n, ops.DomainAdd, admin.Name{Name: "late.test"})
	s.addUser(zoe)
	call(t, s.n, ops.UserSet, admin.UserRequest{Address: zoe, Info: map[string]string{"name": "Zoe Secret"}})
	s.addUser(other)
	for range 2 {
		runAs(own, s, ops.AliasSet, admin.Alias{Address: list, Targets: []string{bobAddr, zoe}})
		if a := runAs(own, s, ops.AliasShow, admin.Name{Name: list}); a.Locked || !slices.Contains(a.Targets, zoe) {
			t.Errorf("got %+v", a)
		}
		if u := runAs(own, s, ops.UserSet, forward(zoe, aliceAddr)); !slices.Contains(*u.Forward.To, zoe) {
			t.Errorf("forwards to %v", *u.Forward.To)
		}
	}
	members := runAs(own, s, ops.AliasMembers, admin.MembersRequest{Address: list}).Members
	if !slices.Contains(members, admin.Member{Address: zoe, Kind: admin.MemberExternal}) {
		t.Errorf("members: %+v", members)
	}
	add := admin.Alias{Address: list, Targets: []string{other}}
	if _, err := control.Run(own, s.n.control, ops.AliasMembersAdd, add); covey.KindOf(err) != covey.Denied {
		t.Errorf("a new member in another domain: %v", err)
	}
	runAs(own, s, ops.AliasMembersRemove, admin.Alias{Address: list, Targets: []string{zoe}})

	s.setPending("late.test", option.On)
	add.Targets = []string{other, "unknown@late.test"}
	runAs(own, s, ops.AliasMembersAdd, add)
	if a := runAs(own, s, ops.AliasShow, admin.Name{Name: list}); a.Locked || len(a.Targets) != 3 || len(a.Missing) > 0 {
		t.Errorf("with members in a pending domain: %+v", a)
	}
}

func TestRemovingADomainListsWhatItBreaks(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	client := admin.NewClient(s.n.cfg.Node.Data)
	defer client.Close()
	expectNotices := func(remove func(context.Context) error, wanted ...string) {
		t.Helper()
		var notices []string
		if err := remove(notice.With(t.Context(), func(text string) { notices = append(notices, text) })); err != nil {
			t.Fatal(err)
		}
		for _, want := range wanted {
			if !strings.Contains(strings.Join(notices, "\n"), want) {
				t.Errorf("%q is not in %q", want, notices)
			}
		}
	}
	s.addForwarder("away@example.org", signupCEO)
	for i := range 10 {
		s.addAlias(fmt.Sprintf("list%d@example.org", i), aliceAddr, signupCEO)
	}
	call(t, s.n, ops.UserRemove, admin.Name{Name: signupCEO})
	expectNotices(func(ctx context.Context) error {
		_, err := ops.DomainRemove.Call(ctx, client, admin.Name{Name: "FIRM.test"})
		return err
	}, "away@example.org no longer forwards to "+signupCEO, "alias list0@example.org no longer delivers", "in all, 11")

	call(t, s.n, ops.DomainAdd, admin.Name{Name: "late.test"})
	s.addUser("zoe@late.test")
	s.addAlias("desk@late.test", "zoe@late.test")
	s.addAlias("partners@example.org", "desk@late.test")
	s.addForwarder("gone@example.org", "zoe@late.test")
	for i := range 11 { // removing a room adds a notice, and a response has only ten
		room := fmt.Sprintf("room%d@late.test", i)
		s.addUser(room)
		call(t, s.n, ops.UserSet, admin.UserRequest{Address: room, Room: new(true)})
	}
	expectNotices(func(ctx context.Context) error {
		_, err := ops.DomainRemoveAll.Call(ctx, client, ops.DomainRemoval{Domain: "late.test"})
		return err
	}, "gone@example.org no longer forwards to zoe@late.test", "alias partners@example.org no longer delivers to desk@late.test")
}

func TestReadinessInConsoleAndAPI(t *testing.T) {
	t.Parallel()
	const path, message = "/api/v1/domains/firm.test/dns", "an operator can activate it once"
	n, u := withConsole(t)
	call(t, n, ops.DomainAdd, admin.Name{Name: "firm.test"})
	setPending := func(value string) {
		call(t, n, ops.DomainSet, admin.DomainRequest{Domain: "firm.test", Options: map[string]string{option.Pending: value}})
	}
	setPending(option.On)
	u.logIn("alice").get("/domains/show?name=firm.test").expect(200, message)

	u.header.Set("Authorization", "Bearer "+call(t, n, ops.TokenCreate, admin.TokenRequest{Name: "billing", Role: admin.Operator}).Secret)
	u.get(path+"?check=true&limit=1").expect(200, `"activation":{"mx":false,"ready":false,`, message, `"next_cursor"`)
	u.get(path).expect(200, "!activation")
	u.get("/api/v1/openapi.json").expect(200, "schemas/PageDnsRecord")
	setPending("off")
	u.get(path+"?check=true").expect(200, "!activation")
}

func TestDNSCheckSaysWhenADomainIsReady(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	s.dns.Set("mx.outside.example", "A", "192.0.2.1") // 127.0.0.1 is the node's address; no mail is sent
	request := admin.DNSRequest{Domain: "firm.test", Check: true}
	var records []admin.DNSRecord
	isDKIM := func(r admin.DNSRecord) bool { return r.Purpose == "DKIM" }
	waitFor(t, "a DKIM key", func() bool {
		records = call(t, s.n, ops.DomainDNS, admin.DNSRequest{Domain: "firm.test"}).Records
		return slices.ContainsFunc(records, isDKIM)
	})
	report := func() admin.DomainReport {
		return call(t, s.n, ops.DiagnoseDomains, admin.DiagnoseRequest{Domains: []string{"firm.test"}})[0]
	}
	count := func(status admin.Severity) (n int) {
		for _, f := range report().Findings {
			if f.Check == "dns" && f.Status == status {
				n++
			}
		}
		return n
	}
	if a := call(t, s.n, ops.DomainDNS, request); a.Activation != nil || count(admin.FindingProblem) == 0 {
		t.Fatalf("an active domain: %+v", a)
	}
	s.setPending("firm.test", option.On)
	firm := s.adminOf("firm.test")
	expect := func(when string, warnings int, ready bool) {
		t.Helper()
		a := runAs(firm, s, ops.DomainDNS, request).Activation
		if a.Ready != ready || strings.Contains(a.Message, "covey domain set firm.test --pending=off") != ready {
			t.Errorf("%s: got %+v", when, a)
		}
		if report().Failed || count(admin.FindingProblem) > 0 || count(admin.FindingWarning) != warnings {
			t.Errorf("%s: got %+v", when, report())
		}
	}
	if count(admin.FindingProblem) > 0 {
		t.Error("the result from before the domain was pending is still used")
	}
	expect("with its MX elsewhere", 0, false)
	mx := records[slices.IndexFunc(records, func(r admin.DNSRecord) bool { return r.Type == "MX" })]
	s.dns.Set("firm.test", "MX", mx.Data)
	expect("without its key", 1, false)
	key := records[slices.IndexFunc(records, isDKIM)]
	s.dns.Set(key.Name, "TXT", key.Data)
	expect("with both", 1, true)
	s.dns.Set("firm.test", "MX", mx.Data, "1 mx.outside.example.")
	expect("as a backup MX", 0, false)
	s.dns.Fail("firm.test", "MX", dnsstub.ServFail)
	expect("with failing lookups", 0, false)
}

func TestDoctorSuggestsAPostmasterOnlyWithCustomers(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	suggests := func() bool {
		var d doctor.Doctor
		d.CheckDangling(try(t, s.n, ops.DanglingList, admin.Empty{}))
		return strings.Contains(fmt.Sprint(d.Report.Findings), "--postmaster")
	}
	if suggests() {
		t.Error("suggested without customers")
	}
	s.setPending("firm.test", option.On)
	if !suggests() {
		t.Error("not suggested with a customer")
	}
	call(t, s.n, ops.ClusterSet, admin.Settings{Postmaster: new(bobAddr)})
	if suggests() {
		t.Error("suggested although it is set")
	}
	for _, to := range []string{"postmaster", "postmaster@" + s.n.cfg.Node.Hostname, "postmaster@example.org"} {
		if code := s.receive(signupOutsider, to); code != 250 {
			t.Fatalf("%s: %d", to, code)
		}
	}
	waitFor(t, "each postmaster's mail", func() bool {
		bob := call(t, s.n, ops.UserShow, admin.Name{Name: bobAddr})
		alice := call(t, s.n, ops.UserShow, admin.Name{Name: aliceAddr})
		return bob.Messages == 2 && alice.Messages == 1
	})
}

func TestInvitationLinksAndPendingDomains(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	call(t, s.n, ops.ClusterSet, admin.Settings{WebmailURL: new("https://mail.example.org")})
	s.setPending("firm.test", option.On)
	for _, address := range []string{signupCEO, "new@firm.test"} {
		_, err := try(t, s.n, ops.UserInvite, admin.InviteRequest{Address: address, To: signupOutsider})
		if err == nil || !strings.Contains(err.Error(), "copy the link") {
			t.Errorf("%s: got %v", address, err)
		}
	}
	before := s.copies()
	call(t, s.n, ops.UserInvite, admin.InviteRequest{Address: "new@example.org", To: signupCEO})
	s.expect("the link", before, signupCopies{mx: 1})
}

package nodetest

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"blitiri.com.ar/go/spf"
	"github.com/emersion/go-msgauth/dkim"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// A forwarding is a cluster that checks all incoming mail, and one remote server for all other
// domains. Mail from good.example passes SPF and DMARC, mail from bank.example fails DMARC under
// p=reject, and unknown.example publishes nothing.
type forwarding struct {
	*Cluster
	t      *testing.T
	dns    *dnsstub.Server
	remote *mxstub.Server
}

func startForwarding(t *testing.T, nodes int, opts Options) *forwarding {
	t.Helper()
	if !*long {
		t.Skip("with -long")
	}
	f := &forwarding{t: t, dns: dnsstub.Start(t, time.Minute), remote: mxstub.New(t, mxstub.Config{Name: "mx.far.example"})}
	at := f.remote.Listen("127.0.7.1:0")
	f.remote.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT TO:<gone") {
			return mxstub.Step{Reply: "550 5.1.1 No such user"}
		}
		return mxstub.Step{}
	})
	f.dns.Set("mx.far.example", "A", at.Addr().String())
	for _, domain := range []string{"far.example", "good.example", "unknown.example"} {
		f.dns.Set(domain, "MX", "10 mx.far.example.")
	}
	f.dns.Set("example.org", "TXT", `"v=spf1 ip4:127.0.8.0/24 -all"`)
	f.dns.Set("good.example", "TXT", `"v=spf1 ip4:127.0.0.0/24 -all"`)
	f.dns.Set("_dmarc.good.example", "TXT", `"v=DMARC1; p=reject"`)
	f.dns.Set("_dmarc.bank.example", "TXT", `"v=DMARC1; p=reject"`)
	made, configure := 0, opts.Configure
	opts.Configure = func(cfg *node.Config) {
		made++
		cfg.Inbound.Trusted, cfg.Listen.HTTP = []string{}, []string{servertest.Address(t)}
		cfg.Outbound = node.OutboundConfig{
			Resolver: []string{f.dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}, Source: []string{fmt.Sprintf("127.0.8.%d", made)},
		}
		if configure != nil {
			configure(cfg)
		}
	}
	f.Cluster = Started(t, nodes, opts)
	return f
}

func textFrom(from, subject string) string {
	return "From: " + from + "\r\nMessage-ID: <" + subject + "@far.example>\r\nSubject: " + subject + "\r\n\r\nbody\r\n"
}

// try sends a message to the first node. It logs in if the service is "submission".
func (f *forwarding) try(service, from, to, text string) error {
	d, err := f.Nodes()[0].Dial(service)
	if err != nil {
		return err
	}
	defer d.Close()
	commands := []string{"EHLO client.example.net"}
	if service == "submission" {
		user, sender, _ := strings.Cut(from, " as ")
		commands = append(commands, "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+user+"\x00secret")))
		if sender != "" {
			from = strings.Trim(sender, "<>")
		}
	}
	to, params, _ := strings.Cut(to, " ")
	_, err = d.Ask(append(commands, "MAIL FROM:<"+from+">", strings.TrimSpace("RCPT TO:<"+to+"> "+params), "DATA", text+".", "QUIT")...)
	return err
}

func (f *forwarding) send(from, to, subject string) {
	f.t.Helper()
	if err := f.try("smtp", from, to, textFrom(from, subject)); err != nil {
		f.t.Fatalf("%s: %v", subject, err)
	}
}

func (f *forwarding) rejects(code string, err error) {
	f.t.Helper()
	if mailclient.Code(err) != code {
		f.t.Errorf("got %v, want %s", err, code)
	}
}

// arrival waits for a message at the remote server.
func (f *forwarding) arrival(to, text string) (m mxstub.Mail, sender string) {
	f.t.Helper()
	f.WaitFor(text+" reaches "+to, func() bool { return f.remote.Copies(to, text) > 0 })
	all := f.remote.Mails()
	m = all[slices.IndexFunc(all, func(m mxstub.Mail) bool {
		return strings.Contains(strings.Join(m.To, " "), to) && bytes.Contains(m.Data, []byte(text))
	})]
	_, sender, _ = strings.Cut(m.From, "<")
	sender, _, _ = strings.Cut(sender, ">")
	return m, sender
}

// count returns the number of messages in a folder that contain the text, or -1.
func (f *forwarding) count(user, folder, text string) (n int) {
	d, err := f.Nodes()[0].Login(user)
	if err != nil {
		return -1
	}
	defer d.Close()
	if _, err := d.IMAP("SELECT " + folder); err != nil {
		return -1
	}
	list, err := d.IMAP("SEARCH TEXT " + text)
	if err != nil {
		return -1
	}
	for _, r := range list {
		if found, ok := strings.CutPrefix(r.Text, "SEARCH"); ok {
			n += len(strings.Fields(found))
		}
	}
	return n
}

func (f *forwarding) await(user, folder, text string) {
	f.t.Helper()
	f.WaitFor(text+" is in "+folder+" of "+user, func() bool { return f.count(user, folder, text) == 1 })
}

func (f *forwarding) change(r admin.UserRequest) {
	MustRun(f.t, f.Nodes()[0], ops.UserSet, r)
}

func (f *forwarding) alias(a admin.Alias) { MustRun(f.t, f.Nodes()[0], ops.AliasAdd, a) }

// awaitTrace waits until the trace of an alias has an event that names a member.
func (f *forwarding) awaitTrace(alias, event, member string) {
	f.t.Helper()
	f.WaitFor("the trace names "+member, func() bool {
		return slices.ContainsFunc(runOnce(f.t, f.Nodes()[0], ops.Trace, admin.TraceRequest{Name: alias}).Entries, func(e admin.Traced) bool {
			return e.Event == event && slices.ContainsFunc(e.To, func(r admin.TracedRecipient) bool { return r.Address == member })
		})
	})
}

func TestForwardPassesSPFAndDKIM(t *testing.T) {
	f := startForwarding(t, 3, Options{})
	f.Nodes()[1].browse(t, "u1@example.org").post(t, "/settings/forwarding", url.Values{"to": {"Ann@far.example"}, "old": {"secret"}})
	f.WaitFor("the first node has the setting", func() bool {
		return MustRun(t, f.Nodes()[0], ops.UserShow, admin.Name{Name: "u1@example.org"}).Forward != nil
	})
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	record := "v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(key.Public().(ed25519.PublicKey))
	f.dns.Set("s._domainkey.good.example", "TXT", `"`+record+`"`)
	var signed bytes.Buffer
	text := "Bcc: x@good.example\r\n" + textFrom("carol@good.example", "signed") + strings.Repeat("grüße "+strings.Repeat("x", 1200)+"\r\n", 300)
	if err := dkim.Sign(&signed, strings.NewReader(text), &dkim.SignOptions{Domain: "good.example", Selector: "s", Signer: key}); err != nil {
		t.Fatal(err)
	}
	if err := f.try("smtp", "carol@good.example", "u1@example.org", signed.String()); err != nil {
		t.Fatal(err)
	}
	m, sender := f.arrival("Ann@far.example", "Subject: signed")
	if !bytes.HasSuffix(m.Data, signed.Bytes()) {
		t.Errorf("the message was changed: %.600s", m.Data)
	}
	list, err := dkim.VerifyWithOptions(bytes.NewReader(m.Data), &dkim.VerifyOptions{LookupTXT: func(string) ([]string, error) { return []string{record}, nil }})
	if err != nil || len(list) != 1 || list[0].Err != nil {
		t.Errorf("DKIM: %+v, %v", list, err)
	}
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, f.dns.Addr())
	}}
	if result, err := spf.CheckHostWithSender(m.Source.AsSlice(), m.Hello, sender, spf.WithResolver(resolver)); result != spf.Pass {
		t.Errorf("SPF of %s from %s: %s, %v", sender, m.Source, result, err)
	}

	f.send("ceo@bank.example", "u1@example.org", "forged")
	f.await("u1@example.org", "Junk", "forged")
	if err := f.try("smtp", "carol@good.example", "u1@example.org", "Delivered-To: u1@example.org\r\n"+textFrom("carol@good.example", "looped")); err != nil {
		t.Fatal(err)
	}
	f.await("u1@example.org", "INBOX", "looped")
	f.alias(admin.Alias{Address: "info@example.org", Targets: []string{"Ann@far.example"}})
	f.send("ceo@bank.example", "info@example.org", "phish")
	f.await("u0@example.org", "Junk", "phish")
	f.send("u2@example.org", "u1@example.org", "unauthenticated") // would pass DMARC after forwarding
	f.await("u1@example.org", "INBOX", "unauthenticated")
	f.send("carol@good.example", "info@example.org", "last")
	f.arrival("Ann@far.example", "Subject: last")
	if n, kept := len(f.remote.Mails()), f.count("u1@example.org", "INBOX", "signed")+f.count("u0@example.org", "INBOX", "last"); n != 2 || kept != 0 {
		t.Errorf("%d messages were forwarded and %d copies kept, want 2 and 0", n, kept)
	}
}

func TestBouncesOfForwards(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1})
	f.change(admin.UserRequest{Address: "u1@example.org", Forward: &admin.Forwarding{To: &[]string{"ann@far.example"}, KeepCopy: new(false)}})
	f.change(admin.UserRequest{Address: "u2@example.org", Forward: &admin.Forwarding{To: &[]string{"gone@far.example"}, KeepCopy: new(false)}})
	f.alias(admin.Alias{Address: "old@example.org", Targets: []string{"gone@far.example"}})

	f.send("carol@good.example", "u2@example.org", "verified")
	if _, sender := f.arrival("carol@good.example", "Subject: verified"); sender != "" {
		t.Errorf("the bounce is from %s", sender)
	}
	f.send("eve@unknown.example", "u2@example.org", "unverified")
	f.await("u2@example.org", "INBOX", "unverified")
	f.send("eve@unknown.example", "old@example.org", "ownerless")
	f.await("u0@example.org", "INBOX", "ownerless")

	for _, notify := range []string{"NEVER", "FAILURE"} {
		if err := f.try("submission", "u3@example.org", "u2@example.org NOTIFY="+notify, textFrom("u3@example.org", "notify-"+notify)); err != nil {
			t.Fatal(err)
		}
	}
	f.await("u3@example.org", "INBOX", "notify-FAILURE")

	// The report is the only copy, so it has the whole message.
	large := textFrom("eve@unknown.example", "large") + strings.Repeat(strings.Repeat("x", 70)+"\r\n", 10_000) + "lastline\r\n"
	for to, owner := range map[string]string{"u2@example.org": "u2@example.org", "old@example.org": "u0@example.org"} {
		if err := f.try("smtp", "eve@unknown.example", to, large); err != nil {
			t.Fatal(err)
		}
		f.await(owner, "INBOX", "lastline")
	}

	for i, from := range []string{"carol@good.example", strings.Repeat("long", 15) + "@good.example", "eve@unknown.example"} {
		f.send(from, "u1@example.org", fmt.Sprint("out", i))
		_, back := f.arrival("ann@far.example", fmt.Sprint("Subject: out", i))
		bounce := textFrom("daemon@far.example", fmt.Sprint("back", i))
		f.rejects("550", f.try("smtp", "eve@unknown.example", back, bounce))
		f.rejects("550", f.try("smtp", "", strings.Replace(back, "@", "x@", 1), bounce))
		if err := f.try("smtp", "", strings.ToLower(back), bounce); err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(from, "@good.example") {
			f.arrival(from, fmt.Sprint("Subject: back", i))
		} else {
			f.await("u1@example.org", "INBOX", fmt.Sprint("back", i))
		}
	}
	if n := f.count("u3@example.org", "INBOX", "notify-NEVER"); n != 0 {
		t.Errorf("a sender got %d bounces despite NOTIFY=NEVER", n)
	}
	if n := f.remote.Copies("eve@unknown.example", "Subject"); n != 0 {
		t.Errorf("an unverified sender got %d bounces", n)
	}
}

func TestTwoClustersForwardToEachOther(t *testing.T) {
	if !*long {
		t.Skip("with -long")
	}
	dns, domains := dnsstub.Start(t, time.Minute), []string{"a.example", "b.example"}
	smtp := []string{servertest.Address(t), servertest.Address(t)}
	var sides []*forwarding
	for i, domain := range domains {
		peer, other := netip.MustParseAddrPort(smtp[1-i]), domains[1-i]
		dns.Set(other, "MX", "10 mx."+other+".")
		dns.Set("mx."+other, "A", peer.Addr().String())
		dns.Set(domain, "TXT", `"v=spf1 ip4:127.0.0.0/8 -all"`)
		f := &forwarding{t: t, Cluster: Started(t, 1, Options{Replicas: 1, Configure: func(cfg *node.Config) {
			cfg.Node.Hostname, cfg.Listen.SMTP, cfg.Inbound.Trusted = "mx."+domain, smtp[i:i+1], []string{}
			cfg.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}, Port: int(peer.Port()), Allow: []string{"127.0.0.0/8"}}
		}})}
		MustRun(t, f.Nodes()[0], ops.DomainAdd, admin.Name{Name: domain})
		for _, user := range []string{"postmaster@", "ann@"} {
			f.addUser(admin.UserRequest{Address: user + domain, Hash: new(saltedHash("secret"))})
		}
		f.change(admin.UserRequest{Address: "ann@" + domain, Forward: &admin.Forwarding{To: &[]string{"ann@" + other}, KeepCopy: new(false)}})
		f.alias(admin.Alias{Address: "info@" + domain, Targets: []string{"info@" + other}})
		sides = append(sides, f)
	}
	a, b := sides[0], sides[1]
	for to, keeper := range map[string]string{"ann": "ann", "info": "postmaster"} {
		a.send("eve@unknown.example", to+"@a.example", "round-"+to)
		a.await(keeper+"@a.example", "INBOX", "round-"+to)
		if trips, strays := a.count(keeper+"@a.example", "INBOX", `"Delivered-To: `+to+`@b.example"`), b.count(keeper+"@b.example", "INBOX", "round-"); trips != 1 || strays != 0 {
			t.Errorf("%s: %d copies came back from the other cluster and %d stayed there, want 1 and 0", to, trips, strays)
		}
	}
}

func TestForwardsWaitAtTheHourlyLimit(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1, Configure: func(cfg *node.Config) { cfg.Limits.OutboundRecipients = 2 }})
	f.change(admin.UserRequest{Address: "u1@example.org", Forward: &admin.Forwarding{To: &[]string{"ann@far.example"}}})
	for i := range 3 {
		f.send("carol@good.example", "u1@example.org", fmt.Sprint("m", i))
	}
	n := f.Nodes()[0]
	f.WaitFor("one forward waits", func() bool {
		page := MustRun(t, n, ops.OutgoingMail, admin.OutgoingRequest{Shard: n.Shard("u1@example.org")})
		return len(page.Messages) == 1 && strings.Contains(page.Messages[0].Recipients[0].Reply, "hourly limit")
	})
	if sent, kept := len(f.remote.Mails()), f.count("u1@example.org", "INBOX", "body"); sent != 2 || kept != 3 {
		t.Errorf("%d messages were forwarded and %d kept, want 2 and 3", sent, kept)
	}
}

func TestMembersDoNotDelayEachOther(t *testing.T) {
	f := startForwarding(t, 3, Options{Replicas: 1})
	first := f.Nodes()[0]
	f.alias(admin.Alias{Address: "staff@example.org", Targets: append(Users(), "carol@good.example"), MembersOnly: new(true)})
	f.rejects("550", f.try("smtp", "dan@good.example", "staff@example.org", textFrom("dan@good.example", "outsider")))
	f.rejects("550", f.try("smtp", "u1@example.org", "staff@example.org", textFrom("u1@example.org", "spoofed")))
	f.rejects("553", f.try("submission", "u1@example.org as staff@example.org", "u2@example.org", textFrom("staff@example.org", "as")))
	if err := f.try("submission", "u1@example.org", "staff@example.org", textFrom("u1@example.org", "fill")); err != nil {
		t.Fatal(err)
	}
	var near []string // accounts that survive with the first node
	var far string
	var victim *Node
	for _, u := range Users() {
		leader := MustRun(t, first, ops.UserShow, admin.Name{Name: u}).Leader
		if i := slices.IndexFunc(f.Nodes(), func(n *Node) bool { return n.Name() == leader }); i > 0 {
			far, victim = u, f.Nodes()[i]
		} else {
			near = append(near, u)
		}
	}
	f.change(admin.UserRequest{Address: near[0], Quota: new(int64(1))})
	f.change(admin.UserRequest{Address: near[1], Migrating: new(true)})
	f.change(admin.UserRequest{Address: far, Forward: &admin.Forwarding{To: &[]string{"ann@far.example"}}})
	victim.Stop()
	f.send("carol@good.example", "staff@example.org", "news")
	f.arrival("carol@good.example", "Subject: news")
	for _, u := range []string{near[0], near[1], far} {
		f.awaitTrace("staff@example.org", "member deferred", u)
	}
	if n := f.count(near[0], "INBOX", "news"); n != 0 {
		t.Errorf("the full account has %d copies", n)
	}
	f.change(admin.UserRequest{Address: near[0], Quota: new(int64(0))})
	f.change(admin.UserRequest{Address: near[1], Migrating: new(false)})
	victim.Start()
	for _, u := range Users() {
		f.await(u, "INBOX", "news")
	}
	f.arrival("ann@far.example", "Subject: news")
}

// One shard is the worst case, because its members do not fit in one command.
func TestAliasWithTenThousandMembers(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1, Shards: 1})
	var members, lines []string
	for i := range 10_000 {
		members = append(members, fmt.Sprintf("m%d@example.org", i))
		lines = append(lines, members[i]+":"+saltedHash("secret"))
	}
	for part := range slices.Chunk(lines, 1000) {
		MustRun(t, f.Nodes()[0], ops.UserImport, admin.ImportRequest{First: 1, Lines: part})
	}
	f.alias(admin.Alias{Address: "all@example.org", Targets: members})
	if _, err := Run(t.Context(), f.Nodes()[0], ops.AliasMembersAdd, admin.Alias{Address: "all@example.org", Targets: Users()[:1]}); err == nil {
		t.Error("the alias accepted member 10,001")
	}
	f.send("carol@good.example", "all@example.org", "everyone")
	for _, i := range []int{9999, 0, 1999, 2000, 4321} {
		f.await(members[i], "INBOX", "everyone")
	}
}

func TestWhoseListsDecideForwards(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1})
	block := func(user, sender string) {
		MustRun(t, f.Nodes()[0], ops.JunkSetList, admin.JunkListRequest{Name: user, List: "block", Senders: []string{sender}})
	}
	f.alias(admin.Alias{Address: "ext@example.org", Targets: []string{"ext@far.example"}})
	f.alias(admin.Alias{Address: "mixed@example.org", Targets: []string{"u1@example.org", "mixed@far.example"}})
	f.change(admin.UserRequest{Address: "u1@example.org", Forward: &admin.Forwarding{To: &[]string{"own@far.example"}}})
	block("u0@example.org", "carol@good.example")
	block("u1@example.org", "carol@good.example")
	block("", "dan@good.example")
	f.send("dan@good.example", "ext@example.org", "everywhere")
	f.await("u0@example.org", "Junk", "everywhere")
	f.send("carol@good.example", "ext@example.org", "personal")
	f.send("carol@good.example", "mixed@example.org", "personal")
	f.arrival("ext@far.example", "Subject: personal")
	f.arrival("mixed@far.example", "Subject: personal")
	f.await("u1@example.org", "Junk", "personal")
	if sent, kept := len(f.remote.Mails()), f.count("u0@example.org", "Junk", "personal"); sent != 2 || kept != 0 {
		t.Errorf("%d messages were forwarded and the postmaster has %d, want 2 and 0", sent, kept)
	}
	f.awaitTrace("carol@good.example", "not forwarded", "own@far.example")
	for _, e := range MustRun(t, f.Nodes()[0], ops.Trace, admin.TraceRequest{Name: "carol@good.example"}).Entries {
		if strings.HasSuffix(e.Event, "forwarded") && (e.Event == "forwarded") == (e.To[0].Address == "own@far.example") {
			t.Errorf("the trace has %q for %s", e.Event, e.To[0].Address)
		}
	}
}

func TestSpamIsNotForwardedLocally(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1})
	f.alias(admin.Alias{Address: "ext@example.org", Targets: []string{"ext@far.example"}})
	for user, to := range map[string]string{"u1@example.org": "u3@example.org", "u2@example.org": "ext@example.org"} {
		f.change(admin.UserRequest{Address: user, Forward: &admin.Forwarding{To: &[]string{to}, KeepCopy: new(false)}})
		for from, subject := range map[string]string{"ceo@bank.example": "forged", "carol@good.example": "genuine"} {
			if err := f.try("smtp", from, user, textFrom(from, subject)+strings.Repeat(strings.Repeat("x", 70)+"\r\n", 20_000)); err != nil {
				t.Fatal(err)
			}
		}
		f.await(user, "Junk", "forged")
		if n := f.count(user, "INBOX", "genuine"); n != 0 {
			t.Errorf("%s kept %d copies", user, n)
		}
	}
	f.await("u3@example.org", "INBOX", "genuine")
	f.arrival("ext@far.example", "Subject: genuine")
	for _, user := range []string{"u0@example.org", "u3@example.org"} {
		if f.count(user, "Junk", "forged") > 0 {
			t.Errorf("%s got another account's spam", user)
		}
	}
}

// The members are in the postmaster's shard and in others.
func TestBounceOfSpamIsFiledInJunk(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1, Shards: 2})
	n, members := f.Nodes()[0], Users()[1:4]
	f.alias(admin.Alias{Address: "staff@example.org", Targets: Users()[1:5]})
	f.send("carol@good.example", "staff@example.org", "fill")
	for _, u := range members {
		f.change(admin.UserRequest{Address: u, Quota: new(int64(1))})
	}
	f.send("ceo@bank.example", "staff@example.org", "forged")
	bounces := 0
	for _, shard := range []covey.ShardID{1, 2} {
		for _, m := range MustRun(t, n, ops.OutgoingMail, admin.OutgoingRequest{Shard: shard}).Messages {
			if m.Sender != "" {
				bounces++
				MustRun(t, n, ops.OutgoingMail, admin.OutgoingRequest{Shard: shard, Change: admin.BounceOutgoing, Deliveries: []string{m.Delivery}})
			}
		}
	}
	if bounces != 2 {
		t.Fatalf("%d shards have waiting members, want 2", bounces)
	}
	f.WaitFor("the bounces are in Junk", func() bool { return f.count("u0@example.org", "Junk", "forged") == bounces })
}

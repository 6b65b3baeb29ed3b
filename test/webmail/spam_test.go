package webmail

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// TestSpamPages sends mail through the checks, and looks at the warnings in webmail and at the
// verdicts in the console.
func TestSpamPages(t *testing.T) {
	ctx := browser(t)
	dns, smtp, console := dnsstub.Start(t, time.Minute), servertest.Address(t), servertest.Address(t)
	for _, domain := range []string{"example.org", "freemail.example"} {
		dns.Set(domain, "TXT", `"v=spf1 ip4:127.0.0.1 -all"`)
	}
	for _, domain := range []string{"example.org", "bank.example"} {
		dns.Set("_dmarc."+domain, "TXT", `"v=DMARC1; p=reject"`)
	}
	var client *admin.Client
	_, at := serve(t, func(cfg *node.Config) {
		cfg.Listen.SMTP, cfg.Listen.Console = []string{smtp}, []string{console}
		cfg.Outbound.Resolver, cfg.Inbound.Trusted = []string{dns.Addr()}, []string{}
		client = admin.NewClient(cfg.Node.Data)
	})
	defer client.Close()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(ops.UserSet.Call(ctx, client, admin.UserRequest{Address: "bob@example.org", Info: map[string]string{"name": "Bob Lindqvist"}}))
	must(ops.RoleSet.Call(ctx, client, admin.RoleRequest{Address: "ann@example.org", Role: admin.Operator}))
	must(ops.JunkSetList.Call(ctx, client, admin.JunkListRequest{List: "block", Senders: []string{"offers.example"}}))
	must(ops.JunkSetList.Call(ctx, client, admin.JunkListRequest{List: "allow", Senders: []string{"newsletter@partner.example"}}))
	must(ops.JunkSetList.Call(ctx, client, admin.JunkListRequest{Name: "ann@example.org", List: "block", Senders: []string{"sales@pushy.example"}}))
	must(ops.JunkExempt.Call(ctx, client, admin.JunkException{Domain: "alumni.example"}))
	must(ops.JunkExempt.Call(ctx, client, admin.JunkException{Name: "ann@example.org", Domain: "lists.example", ListID: "dev.lists.example"}))
	conn, err := mailclient.Server{Addr: smtp}.Connect()
	must(conn, err)
	defer conn.Close()
	must(conn.Ask("EHLO client.example.net"))
	for _, m := range []struct{ name, address, rest string }{
		{"Billing", "billing@example.org", "Subject: Monthly invoice\n\nSee you on Monday."},
		{"Lindqvist, Bob", "the.office.of.the.managing.director@freemail.example", "Subject: Urgent payment\nContent-Type: multipart/mixed; boundary=b\n\n" +
			"--b\n\nPlease pay this today.\n--b\nContent-Type: application/octet-stream; name=invoice.pdf.exe\n\nMZ\n--b--"},
		{"Bank", "security@bank.example", "Subject: Your password\n\nClick here."},
		{"Offers", "deals@offers.example", "Subject: Cheap pills\n\nBuy now."},
	} {
		text := `From: "` + m.name + `" <` + m.address + ">\nTo: ann@example.org\n" + m.rest + "\n."
		must(conn.Ask("MAIL FROM:<"+m.address+">", "RCPT TO:<ann@example.org>", "DATA", strings.ReplaceAll(text, "\n", "\r\n")))
	}

	logIn(t, ctx, at, "ann@example.org")
	invoice, payment := link(t, ctx, "Monthly invoice"), link(t, ctx, "Urgent payment")
	open(t, ctx, invoice)
	sees(t, ctx, text("another service that example.org has authorized")+`&&!document.querySelector(".warning")`)
	rules(t, ctx, "own service")
	open(t, ctx, payment)
	sees(t, ctx, text("may be impersonating a colleague"))
	rules(t, ctx, "impersonation")
	press(t, ctx, ".files a")
	sees(t, ctx, text("Download anyway"))
	rules(t, ctx, "executable")
	open(t, ctx, at+"/settings/spam")
	sees(t, ctx, text("dev.lists.example, signed by lists.example"))
	rules(t, ctx, "allowed mailing lists")
	must(ops.SpamTrain.Call(ctx, client, admin.Name{Name: "ann@example.org"})) // learns the messages that were just read

	open(t, ctx, "http://"+console+"/login?next=/spam")
	press(t, ctx, "main .main", "user", "ann@example.org", "password", "secret")
	sees(t, ctx, text("The spam filter is off"))
	for _, page := range []struct{ name, path, text string }{
		{"filter", "/spam", "Forget all"}, {"lists", "/spam/lists", "alumni.example"}, {"verdicts", "/spam/verdicts", "Failed DMARC"},
		{"account", "/accounts/spam?address=ann@example.org", "sales@pushy.example"},
	} {
		open(t, ctx, "http://"+console+page.path)
		sees(t, ctx, text(page.text))
		rules(t, ctx, "console spam "+page.name)
	}
}

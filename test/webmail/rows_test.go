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

// TestRowsOfDeliveredMail sends mail through SMTP, because the marks depend on what delivery records.
func TestRowsOfDeliveredMail(t *testing.T) {
	ctx := browser(t)
	dns, smtp := dnsstub.Start(t, time.Minute), servertest.Address(t)
	for _, domain := range []string{"freemail.example", "lists.example", "garden.example"} {
		dns.Set(domain, "TXT", `"v=spf1 ip4:127.0.0.1 -all"`)
	}
	var client *admin.Client
	_, at := serve(t, func(cfg *node.Config) {
		cfg.Listen.SMTP = []string{smtp}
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
	must(ops.UserSet.Call(ctx, client, admin.UserRequest{Address: "bob@example.org", Info: map[string]string{"name": "Bob Office"}}))
	conn, err := mailclient.Server{Addr: smtp}.Connect()
	must(conn, err)
	defer conn.Close()
	must(conn.Ask("EHLO client.example.net"))
	const post = "List-Id: <growers.lists.example>\nReferences: <seeds@lists.example>\n"
	for _, m := range []struct{ name, address, rest string }{
		{"Doe, Joan", "joan@freemail.example", post + "Subject: [Growers] Seed swap\n\nWho has beans?"},
		{"Bob Office via Growers", "growers@lists.example", post + "Subject: Re: [Growers] Seed swap\n\nI have some."},
		{"'Pat Lane' via Growers", "growers@lists.example", post + "Subject: [Growers] Mower for sale\n\nIt is hardly used."},
		{"Garden Shop", "news@garden.example", "Subject: Spring offers\nContent-Type: text/html\n\n" +
			`<div style="display:none">Half price this week&zwnj;&nbsp;</div><p><a href="https://garden.example/">View in browser</a><p>Tulips are in.`},
		{"Mail Delivery System", "MAILER-DAEMON@freemail.example", "Subject: Undeliverable: Photos\nX-Failed-Recipients: cy@freemail.example\n\nNo such user."},
		{"Bob Office", "bob.office@freemail.example", "Subject: A favor\n\nCan you buy five gift cards?"},
		{"Bob Office", "bob@example.org", "Subject: New bank details\n\nPlease pay today."},
	} {
		text := `From: "` + m.name + `" <` + m.address + ">\nTo: ann@example.org\n" + m.rest + "\n."
		must(conn.Ask("MAIL FROM:<"+m.address+">", "RCPT TO:<ann@example.org>", "DATA", strings.ReplaceAll(text, "\n", "\r\n")))
	}

	logIn(t, ctx, at, "ann@example.org")
	for _, want := range []string{"Joan, Bob, Pat", "Half price this week Tulips are in.", "Not delivered: Photos", "bob.office@freemail.example"} {
		sees(t, ctx, text(want))
	}
	sees(t, ctx, `document.querySelectorAll(".rows .suspicious").length == 2`)
	rules(t, ctx, "rows")
	shot(t, ctx, "rows")
	open(t, ctx, link(t, ctx, "Mower for sale"))
	shot(t, ctx, "rows-new-subject")
}

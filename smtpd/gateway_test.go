package smtpd

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/internal/serve"
)

// A relayObserver records how the server judges a message.
type relayObserver struct {
	*mailroom
	checked  *inbound.Envelope
	outcomes chan string
}

// Begin implements inbound.Check.
func (o *relayObserver) Begin(_ context.Context, e *inbound.Envelope) inbound.Scan {
	o.checked = e
	return nil
}

// Deliver implements Delivery.
func (o *relayObserver) Deliver(ctx context.Context, e delivery.Envelope, data io.Reader) (delivery.Receipt, error) {
	receipt, err := o.mailroom.Deliver(ctx, e, data)
	outcome := "unchecked"
	var v *inbound.Verdict
	if e.Verdict != nil {
		v, err = e.Verdict(ctx)
	}
	switch c := o.checked; {
	case c != nil && !c.Relayed:
		outcome = "direct"
	case c != nil && c.From == e.From:
		outcome = fmt.Sprintf("%v %s", c.Client, c.Helo)
	case v != nil && v.Authenticated && v.DMARC.Result == inbound.Pass:
		outcome = fmt.Sprint("colleague in ", v.DMARC.Domain, ", sender verified: ", v.SenderVerified)
	}
	o.outcomes <- outcome
	return receipt, err
}

func TestRelayedMailIsCheckedAtItsOrigin(t *testing.T) {
	t.Parallel()
	self := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	gateway, old := directorytest.New(t), directorytest.New(t)
	set := func(dir *directory.Service, r routing.Route) {
		if err := dir.RouteEditor().Set(t.Context(), directory.SetRoute{Route: r}); err != nil {
			t.Fatal(err)
		}
	}
	set(gateway, routing.Route{Kind: routing.Gateway, Match: "127.0.0.1"})
	set(gateway, routing.Route{Kind: routing.Gateway, Match: "10.0.0.1"})
	for _, domain := range []string{"example.org", "alias.test", "other.test"} {
		if err := old.AddDomain(t.Context(), domain); err != nil {
			t.Fatal(err)
		}
	}
	alias := directory.EditAlias{Edit: directory.CreateAlias, Address: covey.Address{Domain: "alias.test"}, Targets: []covey.Address{{Domain: "example.org"}}}
	if err := old.EditAlias(t.Context(), alias); err != nil {
		t.Fatal(err)
	}
	set(old, routing.Route{Kind: routing.Split, Match: "example.org", Hop: routing.Hop{Host: "h"}, Clients: append(self, netip.MustParsePrefix("10.0.0.1/32"))})
	set(old, routing.Route{Kind: routing.Split, Match: "other.test", Hop: routing.Hop{Host: "h"}, Clients: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/32")}})
	const (
		ann, eve = "ann@example.org", "eve@far.test"
		from     = "From: ann@example.org\r\n"
		outside  = "Received: from far.test (far.test [192.0.2.1]) by relay with ESMTP id 1\r\n"
		inner    = "Received: from inner (inner [10.0.0.1]) by relay with ESMTP id 1\r\n"
		login    = "Received: from pc (pc [192.0.2.2]) by relay with ESMTPSA id 1\r\n"
		onHost   = "Received: by relay (Postfix, from userid 0) id 1\r\n"
		viaCovey = "Received: from mx.example.org (mx [192.0.2.3]) by relay with ESMTP id 1\r\nReceived: from x ([192.0.2.1]) by mx (Covey) with ESMTP id 1\r\n"

		origin, relay, unknown = "192.0.2.1 far.test", "127.0.0.1 client.example", "invalid IP "
		colleague              = "colleague in example.org, sender verified: true"
	)
	for name, tc := range map[string]struct {
		routes               *directory.Service
		trusted              []netip.Prefix
		sender, header, want string
	}{
		"no route":              {nil, nil, eve, outside + from, "direct"},
		"gateway":               {gateway, nil, eve, outside + login + from, origin},
		"inner host":            {gateway, nil, eve, inner + outside + from, origin},
		"trusted gateway":       {gateway, self, eve, outside + from, origin},
		"unreadable":            {gateway, nil, eve, "Received: somehow\r\n" + outside + from, unknown},
		"user of a gateway":     {gateway, nil, ann, inner + login + from, relay},
		"written on a gateway":  {gateway, nil, ann, onHost + from, relay},
		"written on inner host": {gateway, nil, ann, inner + onHost + from, unknown},
		"returned forgery":      {old, nil, ann, viaCovey + from, unknown},
		"returned bounce":       {old, nil, "", viaCovey + from, unknown},
		"another cluster":       {old, nil, eve, viaCovey + from, "192.0.2.3 mx.example.org"},
		"outsider":              {old, nil, ann, outside + from, origin},
		"trusted old server":    {old, self, eve, outside + from, "unchecked"},
		"colleague":             {old, nil, ann, login + from, colleague},
		"listed network":        {old, nil, ann, inner + from, colleague},
		"domain alias":          {old, nil, "ann@alias.test", onHost + "From: ann@alias.test\r\n", colleague},
		"null sender":           {old, nil, "", login + from, "colleague in example.org, sender verified: false"},
		"foreign envelope":      {old, nil, eve, login + from, relay},
		"foreign Sender":        {old, nil, ann, login + from + "Sender: eve@far.test\r\n", relay},
		"another old server":    {old, nil, ann, login + "From: a@other.test\r\n", relay},
		"two authors":           {old, nil, ann, login + "From: ann@example.org, eve@far.test\r\nSender: ann@example.org\r\n", relay},
		"no author":             {old, nil, ann, login + "To: bob@example.org\r\n", relay},
		"unfinished header":     {old, nil, ann, login + from + "Subject: no empty line follows", relay},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *Config) {
				c.Local = old.Local
				if tc.want == colleague {
					c.Strangers = RefuseStrangers
				}
			})
			o := &relayObserver{mailroom: r.mail, outcomes: make(chan string, 1)}
			r.srv.svc.Delivery = o
			r.srv.svc.Routes = tc.routes
			r.srv.svc.Inbound = inbound.New(inbound.Config{Checks: []inbound.Check{o}, Trusted: tc.trusted, AuthservID: func() string { return "mx" }})
			c := r.ready(MX)
			c.run("> MAIL FROM:<" + tc.sender + ">\n< 250\n> RCPT TO:<x@outside.example>\n< 5\n> RCPT TO:<bob@example.org>\n< 250\n> DATA\n< 354")
			c.send(tc.header + "\r\ntext\r\n.\r\n")
			c.run("< 250\n> QUIT\n< 221\n<EOF")
			if got := <-o.outcomes; got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
			if strings.Contains(r.log.String(), "client unknown") != (name == "unreadable") {
				t.Errorf("only an unreadable field is noted in the log:\n%s", r.log)
			}
		})
	}
	t.Run("no limit per address", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Listeners = map[Kind]serve.Config{MX: {PerAddr: 1, CapLocal: true}} })
		r.srv.svc.Routes = gateway
		for range 3 {
			r.ready(MX).run(opening)
		}
	})
	t.Run("other listener", func(t *testing.T) {
		r := newRig(t)
		r.srv.svc.Routes = gateway
		r.ready(LMTP).run(opening + "> DATA\n< 354\n> Subject: x\n> .\n< 250\n> QUIT\n< 221\n<EOF")
		if strings.Contains(r.log.String(), "route=") {
			t.Errorf("the route applies to LMTP:\n%s", r.log)
		}
	})
}

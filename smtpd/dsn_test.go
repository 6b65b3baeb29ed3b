package smtpd

import (
	"fmt"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"github.com/covey-mail/covey/delivery"
)

const (
	mailAlice = "> MAIL FROM:<alice@example.org>"
	endData   = "\n> DATA\n< 354\n= \"From: alice@example.org\\r\\n\\r\\n.\\r\\n\"\n"
)

// What a user asks for comes to Delivery as it was meant.
func TestReportsAskedFor(t *testing.T) {
	r := newRig(t)
	r.loggedIn(Submission).run(mailAlice + " RET=hdrs ENVID=a+2Bb+20c SMTPUTF8\n< 250\n" +
		"> RCPT TO:<bob@outside.example> NOTIFY=success,Failure ORCPT=rfc822;bob+2Bx@old.example\n< 250\n" +
		"> RCPT TO:<carol@outside.example> NOTIFY=NEVER\n< 250\n" +
		"> RCPT TO:<dave@outside.example> ORCPT=utf-8;d\\x{E4}ve@old.example\n< 250" + endData + "< 250 2.0.0 Queued as")
	m := r.mail.messages()[0]
	if s := m.submission; s.EnvelopeID != "a+b c" || s.Return != delivery.ReturnHeader || !s.UTF8 || s.Account.ID != 1 {
		t.Errorf("the submission is %+v", s)
	}
	for i, want := range []delivery.Recipient{
		{Notify: delivery.NotifySuccess | delivery.NotifyFailure, Original: "rfc822;bob+x@old.example"},
		{Notify: delivery.NotifyNever},
		{Original: "utf-8;däve@old.example"},
	} {
		if got := m.asked[i]; got.Notify != want.Notify || got.Original != want.Original {
			t.Errorf("%s: NOTIFY %d, ORCPT %q; want %d, %q", got.Address, got.Notify, got.Original, want.Notify, want.Original)
		}
	}
}

// A recipient named twice gets two replies and one copy, and what either asked for.
func TestNamedTwice(t *testing.T) {
	const failure, success, delay = delivery.NotifyFailure, delivery.NotifySuccess, delivery.NotifyDelay
	for _, x := range []struct {
		first, second string
		want          delivery.Notify
	}{
		{"", "", 0},
		{" NOTIFY=NEVER", " NOTIFY=NEVER", delivery.NotifyNever},
		{" NOTIFY=NEVER", " NOTIFY=DELAY", delay},
		{"", " NOTIFY=SUCCESS", success | failure | delay},
		{" NOTIFY=FAILURE", " NOTIFY=SUCCESS", success | failure},
		{" NOTIFY=NEVER", "", failure | delay},
	} {
		r := newRig(t)
		r.loggedIn(Submission).run(mailAlice + "\n< 250\n> RCPT TO:<bob@outside.example>" + x.first + "\n< 250\n" +
			"> RCPT TO:<bob@outside.example>" + x.second + " ORCPT=rfc822;b@old.example\n< 250" + endData + "< 250")
		m := r.mail.messages()[0]
		if len(m.asked) != 1 || m.asked[0].Notify != x.want || m.asked[0].Original != "rfc822;b@old.example" {
			t.Errorf("%q, then %q: got %+v, want one with NOTIFY %d", x.first, x.second, m.asked, x.want)
		}
	}
}

func TestReportArguments(t *testing.T) {
	for _, x := range []struct{ mail, rcpt, reply string }{
		{" RET", "", "501 5.5.4"},
		{" RET=SOME", "", "501 5.5.4"},
		{" ENVID", "", "501 5.5.4"},
		{" ENVID=" + strings.Repeat("x", maxEnvelopeID+1), "", "501 5.5.4"},
		{" ENVID=+0D", "", "501 5.5.4"},
		{" ENVID=+E9", "", "501 5.5.4"},
		{"", " NOTIFY", "501 5.5.4"},
		{"", " NOTIFY=NEVER,FAILURE", "501 5.5.4"},
		{"", " NOTIFY=FAILURE,FAILURE", "501 5.5.4"},
		{"", " NOTIFY=FAILURE,", "501 5.5.4"},
		{"", " ORCPT=bob@old.example", "501 5.5.4"},
		{"", " ORCPT=rfc822;bob+2b@old.example", "501 5.5.4"},
		{"", " ORCPT=rfc822;" + strings.Repeat("x", maxOriginal), "501 5.5.4"},
		{"", ` ORCPT=utf-8;\x{A}`, "501 5.5.4"},
		{"", ` ORCPT=utf-8;\x{110000}`, "501 5.5.4"},
		{"", ` ORCPT=utf-8;\x{E9`, "501 5.5.4"},
	} {
		r := newRig(t)
		c := r.loggedIn(Submission)
		if x.mail != "" {
			c.run(mailAlice + x.mail + "\n< " + x.reply)
			continue
		}
		c.run(mailAlice + "\n< 250\n> RCPT TO:<bob@outside.example>" + x.rcpt + "\n< " + x.reply)
	}
}

// Who may write to other servers, and what the others are told.
func TestWhoWritesToOtherServers(t *testing.T) {
	r := newRig(t)
	r.ready(MX).run("> MAIL FROM:<x@remote.example>\n< 250\n> RCPT TO:<bob@outside.example>\n< 550 5.7.1 Relaying denied")
	r.ready(LMTP).run("> MAIL FROM:<x@remote.example>\n< 250\n> RCPT TO:<bob@outside.example>\n< 550 5.7.1 Relaying denied")
	c := r.loggedIn(Submission)
	// A recipient of ours who does not exist, such as an alias that leads nowhere here.
	c.run(mailAlice + "\n< 250\n> RCPT TO:<nobody@example.org>\n< 550 5.1.1\n> RCPT TO:<u@remote.example>\n< 550 5.7.1 This server does not send mail to other domains")
	// The sender of receipts is <>.
	c.run("> RSET\n< 250\n> MAIL FROM:<>\n< 250\n> RCPT TO:<bob@outside.example>\n< 250\n> RCPT TO:<alice@example.org>\n< 250" + endData + "< 250 2.0.0 Queued as")
	if m := r.mail.messages(); len(m) != 1 || m[0].From != "" || len(m[0].To) != 2 {
		t.Errorf("taken: %+v", m)
	}
}

// Who has written to very many elsewhere is told when to go on, and the operator who it is.
func TestTooManyElsewhere(t *testing.T) {
	r := newRig(t)
	c := r.loggedIn(Submission)
	c.run(mailAlice + "\n< 250\n> RCPT TO:<bob@example.org>\n< 250")
	for i := range allowed {
		c.run(fmt.Sprintf("> RCPT TO:<u%d@outside.example>\n< 250", i))
	}
	c.run("> RCPT TO:<more@outside.example>\n< 450 4.7.1 Sending rate limit exceeded (4 external recipients per hour)\n> RCPT TO:<alice@example.org>\n< 250")
	for _, want := range []string{`limit="[limits] outbound_recipients"`, "user=alice@example.org", "at=4"} {
		if line := r.line(`"limit reached"`); !strings.Contains(line, want) {
			t.Errorf("no %s in %s", want, line)
		}
	}
	var m dto.Metric
	if err := r.srv.cfg.Metrics.Limited.Write(&m); err != nil || m.Counter.GetValue() != 1 {
		t.Errorf("%v refusals are counted, want 1; %v", m.Counter.GetValue(), err)
	}
}

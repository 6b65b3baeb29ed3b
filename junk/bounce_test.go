package junk

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/delivery/filter"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
)

// bounce returns a delivery report with an additional header line and a third part.
func bounce(header, recipient, original string) string {
	return strings.ReplaceAll(header+"Content-Type: multipart/report; report-type=delivery-status; boundary=b\n\n--b\n\nFailed.\n"+
		"--b\nContent-Type: message/delivery-status\n\nReporting-MTA: dns; mx.example.net\n\nAction: failed\n"+recipient+"\n\n"+
		"--b\n"+original+"\n\n--b--\n", "\n", "\r\n")
}

// passes reports whether a message that failed DMARC stays out of Junk.
func (f *fixture) passes(sender covey.Address, text string) bool {
	summary, err := message.Parse(strings.NewReader(text))
	f.must(err)
	r, _ := f.mail.Local(1)
	d := inbound.Decision{Spam: true, Reason: inbound.ReasonDMARC}
	return !d.For(f.Personal(r, 1, &filter.Incoming{
		Sender: sender, Summary: summary, Heading: &summary.Heading, Decision: d,
		Content: strings.NewReader(text),
	})).Spam
}

func TestDeliveryReports(t *testing.T) {
	f := newFixture(t, mailboxtest.New(t, 1))
	send := func(id, to string) {
		f.NoteSent(t.Context(), delivery.Sent{Account: owner, To: []covey.Address{{Local: to, Domain: "example.net"}}, MessageID: message.IDKey(id)})
	}
	send("<old@here>", "cy") // before all nodes are upgraded
	f.level = directory.LevelProtection
	send("<a=1@here>", "ann")
	send("<2@here>", "bob")
	const (
		ann      = "Final-Recipient: rfc822; <Ann@example.net>"
		returned = "Content-Type: message/rfc822\n\nMessage-ID: "
		id       = "<a=1@here>"
	)
	genuine := bounce("", ann, returned+id)
	for _, c := range []struct {
		name, text string
		want       bool
	}{
		{"returned message", genuine, true},
		{"returned header", bounce("", ann, "Content-Type: text/rfc822-headers\nContent-Transfer-Encoding: quoted-printable\n\nMessage-Id:\n <a=3D1@here>"), true},
		{"nothing returned", bounce("In-Reply-To: "+id+"\n", ann, "\nx"), true},
		{"forwarded", bounce("", "Original-Recipient: rfc822;ann@example.net\nFinal-Recipient: rfc822;x@example.com", returned+id), true},
		{"sent during the upgrade", bounce("", "Final-Recipient: rfc822; cy@example.net", returned+"<old@here>"), true},
		{"backscatter", bounce("", ann, returned+"<forged@here>"), false},
		{"recipient of another message", bounce("", ann, returned+"<2@here>"), false},
		{"no recipient", bounce("", "Status: 5.1.1", returned+id), false},
		{"with a program", bounce("In-Reply-To: "+id+"\n", ann, "Content-Type: application/octet-stream; name=a.exe\n\nMZ"), false},
		{"not a report", strings.Replace(genuine, "multipart/report", "multipart/mixed", 1), false},
	} {
		if got := f.passes(covey.Address{}, c.text); got != c.want {
			t.Errorf("%s: passes is %v", c.name, got)
		}
	}
	if f.passes(covey.Address{Local: "a", Domain: "example.net"}, genuine) {
		t.Error("a report with an envelope sender passes")
	}
	f.want("From: x@example.net\r\nIn-Reply-To: "+id, spam, "pass reply")
	f.mail.Advance(reportTTL + time.Hour)
	if f.passes(covey.Address{}, genuine) {
		t.Error("a report about an old message passes")
	}
}

func FuzzReportedRecipients(f *testing.F) {
	f.Add("A: b\r\n\r\n\r\nFinal-Recipient: rfc822;\r\n a@b.example\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, key := range reportedRecipients([]byte(text)) {
			if !strings.Contains(key, "@") || len(key) > 3*maxEntry {
				t.Errorf("got %q", key)
			}
		}
		if id := message.ListID(text); strings.ContainsAny(id, " \r\n") {
			t.Errorf("got the list ID %q", id)
		}
	})
}

func TestExceptionsWaitForTheUpgradeAndKeepFiling(t *testing.T) {
	f, ctx := newFixture(t, mailboxtest.New(t, 1)), t.Context()
	if err := f.AddForwarder(ctx, "relay.example"); covey.KindOf(err) != covey.Unavailable {
		t.Errorf("during an upgrade: %v", err)
	}
	f.must(SetFiling(ctx, f.user, FilingOff))
	for _, id := range []string{"a", "b", "c"} {
		f.must(MailingList{"a.example", id}.Add(ctx, f.user))
	}
	f.want("", spam, "mark filter")
}

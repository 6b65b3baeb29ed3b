package report

import (
	"strings"
	"testing"
)

func TestAdviceFollowsTheReply(t *testing.T) {
	for _, tt := range []struct{ status, reply, want string }{
		{"5.4.1", "550 5.4.1 Recipient address rejected: Access denied. AS(201806281)", "no mailbox"},
		{"4.4.1", "4.4.1 mx.example.net: connect: connection refused", "could not be reached"},
		{"5.1.10", "550 5.1.10 RESOLVER.ADR.RecipientNotFound; Recipient not found by SMTP address lookup", "no mailbox"},
		{"5.1.10", "556 5.1.10 <bob@example.net>: Recipient address rejected: Domain example.net does not accept mail (nullMX)", "does not accept mail"},
		{"5.1.10", `5.1.10 "example.net": the domain takes no mail`, "does not accept mail"},
		{"5.7.515", "550 5.7.515 Access denied, sending domain example.org doesn't meet the required authentication level", "really came from your address"},
		{"5.7.509", "550 5.7.509 Access denied, sending domain does not pass DMARC verification", "really came from your address"},
		{"5.7.1", "550 5.7.1 Rejected by DMARC policy", "really came from your address"},
		{"5.7.606", "550 5.7.606 Access denied, banned sending IP", "blocks mail from our server"},
		{"5.7.1", "554 5.7.1 Service unavailable; Client host [192.0.2.1] blocked", "blocks mail from our server"},
		{"5.1.0", "550 5.1.0 <alice@example.org>: Sender address rejected: User unknown in virtual mailbox table", "your sender address"},
		{"5.1.8", "553 5.1.8 Domain of sender address does not exist", "your sender address"},
		{"5.1.0", "550 5.1.0 Address rejected.", "no mailbox"},
		{"5.1.0", "550 5.1.0 Something else", "did not accept"},
		{"", "521 mx.example.net does not accept mail", "does not accept mail"},
		{"", "552 Message too large", "too big"},
		{"5.6.7", "5.6.7 the server does not offer SMTPUTF8, which this mail needs for the sender's address", "Your own address"},
		{"5.6.7", "5.6.7 the server does not offer SMTPUTF8, which this mail needs for the recipient's address", "This address"},
	} {
		r := Recipient{Action: Failed, Status: tt.status, Reply: tt.reply}
		if what, _ := r.explain(); !strings.Contains(what, tt.want) {
			t.Errorf("%q: got %q, want %q", tt.reply, what, tt.want)
		}
	}
}

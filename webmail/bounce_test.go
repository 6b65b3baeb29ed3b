package webmail

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/outbound/report"
)

const (
	sentPhotos    = "From: alice@example.org\nTo: bob@example.net\nSubject: Photos\nMessage-ID: <photos@example.org>\n\nHere they are.\n"
	answersPhotos = "In-Reply-To: <photos@example.org>\nReferences: <photos@example.org>\n"
	fromDaemon    = "From: Mail Delivery System <MAILER-DAEMON@mx.example.net>\n"
)

// coveyReport returns what Covey reports about sentPhotos.
func coveyReport(t *testing.T, action report.Action) string {
	t.Helper()
	text, err := report.Compose(report.Message{
		Domain: "example.org", Sender: directorytest.Address(t, "alice@example.org"),
		Recipients: []report.Recipient{{Address: directorytest.Address(t, "bob@example.net"), Action: action}},
		Original:   strings.NewReader(strings.ReplaceAll(sentPhotos, "\n", "\r\n")),
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

// remoteReport returns another server's report about sentPhotos.
func remoteReport(header, action string) string {
	return header + "From: postmaster@example.net\nSubject: Zustellbericht\nContent-Type: multipart/report; report-type=delivery-status; boundary=b\n\n" +
		"--b\n\nDies ist ein Bericht.\n--b\nContent-Type: message/delivery-status\n\nReporting-MTA: dns; mx.example.net\n\n" +
		"Final-Recipient: rfc822; bob@example.net\nAction: " + action + "\nStatus: 4.4.7\n\n" +
		"--b\nContent-Type: message/rfc822\n\n" + sentPhotos + "--b--\n"
}

func TestBounceSaysNotDelivered(t *testing.T) {
	const bounced = "Not delivered: Photos"
	receipt := answersPhotos + "From: bob@example.net\nContent-Type: multipart/report; report-type=disposition-notification; boundary=b\n"
	const receiptBody = "\n--b\n\nAbout your message\n--b\nContent-Type: message/disposition-notification\n\nDisposition: automatic-action/MDN-sent-automatically; deleted\n--b--\n"
	for _, c := range []struct {
		name     string
		received []string
		want     string
	}{
		{"Covey", []string{coveyReport(t, report.Failed)}, bounced},
		{"Covey's delay", []string{coveyReport(t, report.Delayed)}, "Photos"},
		{"Covey's success", []string{coveyReport(t, report.Delivered)}, "Photos"},
		{"another recipient's delay", []string{coveyReport(t, report.Failed), coveyReport(t, report.Delayed)}, bounced},
		{"remote", []string{remoteReport(answersPhotos, "Failed")}, bounced},
		{"remote without references", []string{remoteReport("", "failed")}, bounced},
		{"remote delay", []string{remoteReport(answersPhotos, "delayed")}, "Photos"},
		{"Exim", []string{answersPhotos + fromDaemon + "X-Failed-Recipients: bob@example.net\nSubject: Unzustellbar\n\nNo such user.\n"}, bounced},
		{"Exim's delay", []string{answersPhotos + fromDaemon + "Subject: Warning: message delayed, not delivered yet\n\nStill trying.\n"}, "Photos"},
		{"qmail", []string{fromDaemon + "Subject: failure notice\n\nNo such user.\n"}, "Not delivered: failure notice"},
		{"Sieve reject", []string{receipt + "Subject: Rejected: Photos\n" + receiptBody}, bounced},
		{"deleted unread", []string{receipt + "Subject: Not read: Photos\n" + receiptBody}, "Photos"},
		{"reply after it", []string{coveyReport(t, report.Failed), answersPhotos + "From: cy@example.net\nSubject: Re: Photos\n\nLovely!\n"}, "Photos"},
	} {
		s := newSite(t)
		s.keep("Sent", sentPhotos)
		for _, text := range c.received {
			s.keep("INBOX", text)
		}
		rows := s.inboxRows()
		if len(rows) != 1 || rows[0].Subject != c.want {
			t.Errorf("%s: got %+v, want one row with %q", c.name, rows, c.want)
			continue
		}
		s.shows(strings.TrimSuffix(rows[0].URL, "#now"), ">"+c.want+"</h1>")
	}
}

func TestBounceWithoutItsOriginal(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", coveyReport(t, report.Failed))
	s.shows("/", ">Not delivered: Photos<")
}

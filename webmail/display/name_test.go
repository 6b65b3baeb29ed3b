package display

import "testing"

func TestReportPartsHaveNames(t *testing.T) {
	for part, want := range map[string]string{
		"message/delivery-status\n\nReporting-MTA: dns; mx.example.org\n":                   "delivery-report.txt",
		"message/global-delivery-status\n\nReporting-MTA: dns; mx.example.org\n":            "delivery-report.txt",
		"message/delivery-status; name=details.txt\n\nReporting-MTA: dns; mx.example.org\n": "details.txt",
		"message/disposition-notification\n\nFinal-Recipient: rfc822; ann@example.net\n":    "read-receipt.txt",
		"message/feedback-report\n\nFeedback-Type: abuse\n":                                 "feedback-report.txt",
		"text/rfc822-headers\n\nSubject: Photos\n":                                          "original-headers.txt",
	} {
		m := parse(t, "Content-Type: "+multi("report", "text/plain\n\nThis is the mail system.\n", part))
		if files := Choose(m.sum, Want{}).Files; len(files) != 1 || files[0].Name != want {
			t.Errorf("%q: got %v, want %s", part, files, want)
		}
	}
}

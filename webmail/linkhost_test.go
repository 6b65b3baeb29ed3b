package webmail

import "testing"

// A stored summary lacks the list fields, by which a newsletter's click tracker is excused.
func TestFrameExcusesTrackersOfNewsletters(t *testing.T) {
	const body = "Content-Type: text/html\n\n<a href=\"https://click.mailer.example/ls/click?upn=0a1b2c3d4e5f60718293a4b5\">www.partner.example</a>\n"
	s := newSite(t)
	for fields, want := range map[string]string{
		"": "links to click.mailer.example",
		"List-Unsubscribe: <https://garden.example/leave>\n":                                         "-links to",
		"List-Unsubscribe: <https://garden.example/leave>\nList-Post: <mailto:all@garden.example>\n": "links to click.mailer.example",
	} {
		uid := s.keep("INBOX", "From: news@garden.example\nTo: alice@example.org\nSubject: Offers\n"+fields+body)
		s.shows("/frame?folder=INBOX&uid="+decimal(uid), want)
	}
}

package webmail

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

// Who stars the message that is open reads on; what moves it leads back to the list.
func TestStarStaysInTheMessage(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: Hello\n\nHello\n")
	page := s.shows("/message?folder=INBOX&uid=1", `data-key="s"`)
	f := make(url.Values)
	for _, m := range regexp.MustCompile(`type="hidden" name="(folder|box|uid|next|here)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		if !f.Has(m[1]) {
			f.Set(m[1], strings.ReplaceAll(m[2], "&amp;", "&"))
		}
	}
	for _, tt := range []struct{ do, to string }{{"flag", "/message?"}, {"unflag", "/message?"}, {"unread", "/?folder=INBOX"}} {
		f.Set("do", tt.do)
		if w := s.do("/act", f); !strings.HasPrefix(w.Header().Get("Location"), tt.to) {
			t.Errorf("%s: status %d, leads to %q", tt.do, w.Code, w.Header().Get("Location"))
		}
	}
}

// The line before a quote has the time that the page of the message shows.
func TestQuotesHaveTheTimeOfTheReader(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "From: Bob <bob@example.org>\nDate: Thu, 1 Jan 2026 11:00:00 +0000\nSubject: Hello\n\nHello\n")
	s.shows("/write?answer=reply&folder=INBOX&uid=1&zone=Pacific/Kiritimati", "On Fri, 2 Jan 2026 at 01:00, Bob wrote:")
	s.shows("/write?answer=forward&folder=INBOX&uid=1&zone=Pacific/Kiritimati", "Date: Fri, 2 Jan 2026 at 01:00 &#43;1400")
}

// The card of an invitation has what is said of the event, with the link to the meeting. Some calendars write it as HTML.
func TestInvitationHasItsDetails(t *testing.T) {
	const link = `<a href="https://meet.example/1" target="_blank" rel="noopener noreferrer">https://meet.example/1</a>`
	for said, want := range map[string]string{
		`Join <us>:\nhttps://meet.example/1`:                               "Join &lt;us&gt;:\n" + link,
		`<b>Join</b> us:\nhttps://meet.example/1`:                          "Join us:\n" + link,
		`Join us:<br><a href="https://meet.example/1">here</a><script>x()`: "Join us:\nhere &lt;" + link + "&gt;",
	} {
		s := newSite(t)
		s.keep("INBOX", "Subject: Plan\nContent-Type: text/calendar; method=REQUEST\n\nBEGIN:VCALENDAR\nMETHOD:REQUEST\nBEGIN:VEVENT\nSUMMARY:Plan\n"+
			"DESCRIPTION:"+said+"\nEND:VEVENT\nEND:VCALENDAR\n")
		s.shows("/message?folder=INBOX&uid=1", want, "-x()")
	}
}

// A message that is attached to another one can be read without a mail program, with what is attached to it.
func TestReadAttachedMessage(t *testing.T) {
	s := newSite(t)
	const inner = "From: Carol <carol@example.net>\nSubject: Contract\nContent-Type: multipart/mixed; boundary=in\n\n--in\n\nPlease sign.\n--in\nContent-Type: application/pdf; name=contract.pdf\n\nPDF\n--in--\n"
	s.keep("INBOX", "From: Bob <bob@example.org>\nSubject: Look\nContent-Type: multipart/mixed; boundary=out\n\n--out\n\nSee below.\n--out\nContent-Type: message/rfc822\n\n"+inner+"--out--\n")
	link := func(page, text string) string {
		t.Helper()
		m := regexp.MustCompile(`href="([^"#]+)[^"]*">[^/]*` + text).FindStringSubmatch(page)
		if m == nil {
			t.Fatalf("no link %q in\n%s", text, page)
		}
		return strings.ReplaceAll(m[1], "&amp;", "&")
	}
	at := link(s.shows("/message?folder=INBOX&uid=1", "See below.", "-Please sign."), "View message")
	page := s.shows(at, "Carol", "Please sign.", ">Contract</h1>", "-See below.", "-answer=reply")
	if got := s.do(regexp.MustCompile(`/file\?[^"]+`).FindString(strings.ReplaceAll(page, "&amp;", "&")), nil).Body.String(); got != "PDF" {
		t.Errorf("its attachment has %q", got)
	}
	if w := s.do("/message?folder=INBOX&uid=1&in=7", nil); w.Code != http.StatusNotFound {
		t.Errorf("one that is not there: status %d", w.Code)
	}
}

// Scanners, cron and the like write addresses without a domain: people see what was written.
func TestAddressWithoutDomain(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "From: scanner\nTo: Ann <ann>\nSubject: Scan\n\nx\n")
	s.keep("INBOX", "From: Backup <>\nSubject: Done\n\nx\n")
	s.shows("/", ">scanner<", ">Backup<", "-MISSING")
	s.shows("/message?folder=INBOX&uid=1", ">scanner<", "Ann &lt;ann&gt;", "-MISSING")
	s.shows("/message?folder=INBOX&uid=2", ">Backup<", "-MISSING")
	s.shows("/write?answer=reply&folder=INBOX&uid=1", `name="to" value="scanner"`, "scanner wrote:", "-MISSING")
	s.shows("/write?answer=forward&folder=INBOX&uid=1", "From: scanner\nSubject: Scan\nTo: Ann &lt;ann&gt;", "-MISSING")
}

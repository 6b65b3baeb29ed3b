package webmail

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// The fields that delivery writes.
const (
	unauthenticated = "X-Covey-Spam: no; reason=none\r\n"
	authenticated   = "X-Covey-Spam: no; reason=none; from=pass\r\n"
	localMark       = "Authentication-Results: mx.example.org; " + fixedtext.LocalSenderResult + "\r\n"
)

// addNamed creates an account that has a name.
func (s *site) addNamed(address, name string) {
	s.t.Helper()
	a := directorytest.Add(s.t, s.cfg.Directory, address, "")
	if err := s.cfg.Directory.SetInfo(s.t.Context(), a.Address, directory.Field{Key: directory.InfoName, Value: name}); err != nil {
		s.t.Fatal(err)
	}
}

const suspiciousMark = "Suspicious sender"

// checkMarks checks whether the row and the notification of the newest message in the Inbox warn about its sender.
func (s *site) checkMarks(uid covey.UID, want bool) {
	s.t.Helper()
	page := s.shows("/")
	_, row, _ := strings.Cut(page, `<span class="who">`)
	row, _, _ = strings.Cut(row, "</li>")
	if row == "" || strings.Contains(row, suspiciousMark) != want {
		s.t.Errorf("message %d: want a mark: %v, in the row %s", uid, want, row)
	}
	s.do("/act", url.Values{"folder": {"INBOX"}, "uid": {decimal(uid)}, "do": {"unread"}})
	news := s.shows(fmt.Sprintf("/arrivals?box=%d&after=%d&since=1", s.inboxID(), uid-1))
	if !strings.Contains(news, `"from"`) || strings.Contains(news, suspiciousMark) != want {
		s.t.Errorf("message %d: want a mark: %v, in the notification %s", uid, want, news)
	}
}

func (s *site) inboxID() covey.MailboxID {
	s.t.Helper()
	view, err := s.account().Open(s.t.Context(), storage.Inbox)
	if err != nil {
		s.t.Fatal(err)
	}
	defer view.Close()
	return view.Mailbox().ID
}

func TestImpersonatorIsShownByAddress(t *testing.T) {
	s, _ := subscribedSite(t)
	s.addNamed("bob@example.org", "Bob Office")
	s.receive("", "From: Bob Office <bob@example.org>\nSubject: Lunch\nMessage-ID: <1@example.org>\n\nAt noon?\n")
	s.shows("/", ">Bob Office<", "-"+suspiciousMark)
	s.receive(authenticated, "From: Bob Office <bob.office@mail.example>\nSubject: Re: Lunch\nIn-Reply-To: <1@example.org>\n\nBring gift cards.\n")
	s.shows("/", ">Bob, bob.office@mail.example<", suspiciousMark)
	s.receive(localMark+unauthenticated, "From: Alice <alice@example.org>\nSubject: Your account\n\nPay now.\n")
	s.shows("/", ">alice@example.org<")

	d := s.pushDevice()
	d.Details = true
	for i, want := range []string{"Bob Office", "Suspicious sender: bob.office@mail.example", "Suspicious sender: alice@example.org"} {
		if n, err := s.composeFor(d, covey.UID(i+1)); err != nil || n == nil || n.Title != want {
			t.Errorf("got %+v, %v; want the title %q", n, err, want)
		}
	}
}

func TestSenderIsCheckedWithoutReadingTheMessage(t *testing.T) {
	s := newSite(t)
	s.addNamed("bob@example.org", "Bob Office")
	c := &senderCheck{s: s.Server, mail: s.account(), domain: "example.org", colleagues: true}
	for name, want := range map[string]bool{"Bob Office": true, "Pat Doe": false, "Pat Doe via Growers": false} {
		m := storage.Message{Prefix: []byte(authenticated)}
		got := c.isSuspicious(t.Context(), &m, []message.Address{{Name: name, Mailbox: "x", Host: "mail.example"}}, func() bool {
			t.Errorf("%s: the header is read", name)
			return false
		})
		if got != want {
			t.Errorf("%s: suspicious: %v, want %v", name, got, want)
		}
	}
}

func TestSenderWarnings(t *testing.T) {
	s := newSite(t)
	s.addNamed("boss@example.org", "Zoë van Dijk")
	s.addNamed("yamada@example.org", "山田 太郎")
	s.addNamed("help@example.org", "Support")
	s.addNamed("gone@example.org", "Gus Gone")
	s.addNamed("rita@rival.example", "Rita Rival")
	if err := s.cfg.Directory.SetAccount(t.Context(), directorytest.Address(t, "gone@example.org"), nil, new(true)); err != nil {
		t.Fatal(err)
	}
	s.do("/contacts", url.Values{"id": {strings.Repeat("ab", 16)}, "name": {"Zoe"}, "addresses": {"Zoe@home.example"}})
	if err := s.account().PutRecords(t.Context(), storage.RecordChange{Kind: storage.CorrespondentRecord, Key: "zoe@club.example"}); err != nil {
		t.Fatal(err)
	}
	const name, address, forged, service = "is the name of someone", "name shows the address", "may be forged", "another service that example.org"
	const list = "\nList-Id: <dev.lists.example>"
	for i, c := range []struct{ prefix, from, want string }{
		{authenticated, "=?utf-8?q?Zo=C3=AB_van_Dijk?= <x@evil.example>", name},
		{authenticated, `"VAN DIJK, Zoe" <x@evil.example>`, name},
		{authenticated, "Zoe  Vandijk <x@evil.example>", name},
		{authenticated, "Z\u043ee v\u200ban Ｄijk <x@evil.example>", name},
		{authenticated, "山田太郎 <x@evil.example>", name},
		{authenticated, "Zoe van Dijk <x@evil.example>" + list, name},
		{authenticated, "Zoe van Dijk <x@notexample.org>", name},
		{"", "Zoe van Dijk <rita@rival.example>", name},
		{unauthenticated, "Zoe van Dijk <boss@example.org>", name},
		{unauthenticated, "Zoe van Dijk <zoe@home.example>", name},
		{unauthenticated, "Zoe van Dijk <zoe@club.example>", name},
		{"X-Covey-Spam: no; reason=reply; from=pass\r\n", "Zoe van Dijk <x@evil.example>", name},

		{authenticated, "Zoe van Dijk <zoe@HOME.example>", ""},
		{authenticated, "Zoe van Dijk <Zoe@club.example>", ""},
		{"X-Covey-Spam: no; reason=operator-allow; from=pass\r\n", "Zoe van Dijk <bot@tracker.example>", ""},
		{authenticated, "Zoe van Dijk <bot@tracker.example.org>", ""},
		{"", "Zoe van Dijk <boss@example.org>", ""},
		{authenticated, "Zoe van Dijk via Dev <dev@lists.example>" + list, ""},
		{localMark + authenticated, `"'boss@example.org' via Dev" <dev@lists.example>` + list, ""},
		{authenticated, "Zoe Smith <x@evil.example>", ""},
		{authenticated, "Support <help@vendor.example>", ""},
		{authenticated, "Gus Gone <gus@home.example>", ""},
		{authenticated, "Rita Rival <x@evil.example>", ""},
		{"", `"rita@rival.example" <rita@rival.example>`, ""},

		{localMark + authenticated, `"boss@example.org" <x@evil.example>`, address},
		{localMark + authenticated, `"boss@example.org via Dev" <x@evil.example>`, address},
		{localMark + authenticated, `"boss@example.org"@evil.example`, address},
		{authenticated, "=?utf-8?q?Boss_=3Cnobody=40Example=2Eorg=3E?= <x@evil.example>", address},

		{localMark + authenticated, "Zoe van Dijk <billing@example.org>", service},
		{localMark + unauthenticated, "Zoe van Dijk <billing@example.org>", forged},
	} {
		s.receive(c.prefix, "From: "+c.from+"\n\nx\n")
		page := s.shows(fmt.Sprint("/message?folder=INBOX&uid=", i+1), "Show original")
		for _, text := range []string{name, address, forged, service} {
			if got := strings.Contains(page, text); got != (text == c.want) {
				t.Errorf("%q from %q: shows %q: %v", c.prefix, c.from, text, got)
			}
		}
		s.checkMarks(covey.UID(i+1), c.want != "" && c.want != service)
	}

	s.keep("Junk", "From: Zoe van Dijk <x@evil.example>\n\nx\n")
	s.shows("/message?folder=Junk&uid=1", "Show original", "-"+name)
	s.shows("/?folder=Junk", "Zoe van Dijk", "-"+suspiciousMark)
	s.cfg.HideColleagues = true
	s.shows("/?before=2", "van Dijk", "-"+suspiciousMark)
	s.shows("/message?folder=INBOX&uid=1", "Show original", "-"+name)
}

func TestNameIndexOfALargeDomain(t *testing.T) {
	s := newSite(t)
	has := func(name string, want bool) {
		t.Helper()
		if got, err := s.names.has(t.Context(), "example.org", name); got != want || err != nil {
			t.Errorf("has(%q) = %v, %v, want %v", name, got, err, want)
		}
	}
	has("Bo Early", false)
	accounts := make([]directory.NewAccount, maxIndexedAccounts)
	for i := range accounts {
		accounts[i].Address = directorytest.Address(t, fmt.Sprintf("m%05d@example.org", i))
	}
	if _, err := s.cfg.Directory.AddAccounts(t.Context(), accounts); err != nil {
		t.Fatal(err)
	}
	s.addNamed("m09000x@example.org", "Bo Early")
	s.addNamed("zoe.dijk@example.org", "Zoë van Dijk")
	s.addNamed("tlate2@example.org", "Tim Late")
	s.addNamed("x1@example.org", "Not Indexed")
	has("Bo Early", false) // cached
	s.mail.Advance(time.Second)
	has("Bo Early", true)
	has("Zoe van Dijk", true)
	has("Late, Tim", true)
	has("Tom Late", false)
	has("Not Indexed", false)
}

func TestColleaguesPostToALocalListGetsANoteAndNoWarning(t *testing.T) {
	s := newSite(t)
	s.addNamed("boss@example.org", "Zoe van Dijk")
	const anySender, list = "X-Covey-Spam: no; reason=any-sender\r\n", "\nList-Id: <dev.lists.example>"
	const warning, note = "may be impersonating", "could not verify that this message came from example.org"
	for i, c := range []struct{ prefix, from, want, unwanted string }{
		{anySender, "Zoe van Dijk <boss@example.org>" + list, note, warning},
		{anySender, "Zoe van Dijk <boss@example.org>", warning, note},
		{anySender, "Zoe van Dijk <x@evil.example>" + list, warning, note},
		{anySender, `"boss@example.org" <x@example.org>` + list, warning, note},
		{unauthenticated, "Zoe van Dijk <boss@example.org>" + list, warning, note},
	} {
		s.receive(c.prefix, "From: "+c.from+"\n\nx\n")
		s.shows(fmt.Sprint("/message?folder=INBOX&uid=", i+1), c.want, "-"+c.unwanted)
		s.checkMarks(covey.UID(i+1), c.want == warning)
	}
}

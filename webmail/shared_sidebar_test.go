package webmail

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/mailbox"
)

func TestSharedMailboxesInSidebar(t *testing.T) {
	s := newSite(t)
	s.shows("/", `-id="mailboxes"`)
	share := func(address string) directory.Account {
		a := directorytest.Add(t, s.cfg.Directory, address, secretHash)
		if err := s.cfg.Directory.SetShare(t.Context(), directory.Share{Owner: a.ID, Delegate: s.alice.ID}); err != nil {
			t.Fatal(err)
		}
		return a
	}
	support := share("support@example.org")
	for _, folder := range []string{"INBOX", "INBOX", "Archive"} {
		if _, err := s.mail.Service.Account(support.ID, support.Shard, 0).Append(t.Context(), folder, mailbox.AppendMessage{}, strings.NewReader("Subject: x\r\n\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	s.keep("INBOX", "Subject: y\n\n")
	for _, path := range []string{"/", "/news?fresh=1"} {
		s.shows(path, `href="/shared/support@example.org/open" data-address`, "<span>support@example.org</span><b>2<", `-data-address="alice@`)
	}
	s.shows("/shared/support@example.org/", `href="/" data-address="alice@example.org"`, "<span>alice@example.org</span><b>1<")

	if err := s.cfg.Directory.RemoveShare(t.Context(), support.ID, s.alice.ID); err != nil {
		t.Fatal(err)
	}
	s.shows("/", "-support@")
	for i := range httpd.MaxCountedShares + 1 {
		share(fmt.Sprintf("team%02d@example.org", i))
	}
	s.shows("/", `data-address="team19@`, `-data-address="team20@`, "All 21 shared mailboxes")
}

func TestUncoloredMailFollowsTheme(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: a\nContent-Type: text/html\n\n<p>Yes.\n")
	s.keep("INBOX", "Subject: b\nContent-Type: text/html\n\n<p style=color:red>No.\n")
	const dark = "prefers-color-scheme:dark"
	s.shows("/message?folder=INBOX&uid=1", `class="body night"`, "-Dark background")
	s.shows("/frame?folder=INBOX&uid=1", dark)
	s.shows("/message?folder=INBOX&uid=1&print=1", `<iframe class="body" `)
	s.shows("/frame?folder=INBOX&uid=1&print=1", "-"+dark)
	s.shows("/message?folder=INBOX&uid=2", `<iframe class="body" `, "Dark background")
	s.shows("/frame?folder=INBOX&uid=2", "-"+dark)
}

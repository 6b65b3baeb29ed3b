package webmail

import (
	"encoding/base64"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// checkboxes returns the values of a page's checkboxes with the given name.
func checkboxes(page, name string) (values []string) {
	for _, m := range regexp.MustCompile(`type="checkbox" name="`+name+`" value="([^"]+)"`).FindAllStringSubmatch(page, -1) {
		values = append(values, html.UnescapeString(m[1]))
	}
	return values
}

func TestSearchHighlights(t *testing.T) {
	s := newSearchSite(t)
	s.keep("INBOX", "From: =?utf-8?q?J=C3=BCrgen?= <j@example.net>\nSubject: <b>Boats</b> & trains\n\nThe boat of Jurgen\n")
	s.shows("/search?q=jurgen+BOAT", "1 result<", "<mark>Jürgen</mark>", "&lt;b&gt;<mark>Boat</mark>s&lt;/b&gt; &amp; trains", "The <mark>boat</mark> of <mark>Jurgen</mark>")
	s.shows("/search?q=subject:boat", "<mark>Boat</mark>", "-<mark>boat</mark>")
	s.shows("/search?q=trains+OR+-boat", "<mark>trains</mark>", "-<mark>Boat</mark>")

	body := "<p>" + strings.Repeat("Nothing new. ", 100) + "</p><p>Meet in <i>Köln</i> &lt;today&gt;</p>"
	s.keep("INBOX", "Subject: Plans\nContent-Type: text/html; charset=utf-8\nContent-Transfer-Encoding: base64\n\n"+base64.StdEncoding.EncodeToString([]byte(body))+"\n")
	s.shows("/search?q=plans+koln", "<mark>Plans</mark>", "Meet in <mark>Köln</mark> &lt;today&gt;")
}

// A conversation is listed once, even if its matches are pages apart.
func TestSearchListsConversations(t *testing.T) {
	s := newSearchSite(t)
	const all = pageRows + 3
	for i := range all {
		s.keep("INBOX", fmt.Sprintf("Subject: Boat %d\nMessage-ID: <%[1]d@x>\n\nx\n", i))
	}
	for i := range all - 1 { // the replies in odd conversations do not match
		s.keep("INBOX", fmt.Sprintf("Subject: Re: %s\nReferences: <%d@x>\n\nx\n", []string{"Boat", "Train"}[i%2], i))
	}
	first := s.shows("/search?q=boat", "1–50 of 53 results", "Select all 53 results", `class="count">2`)
	older := regexp.MustCompile(`href="(/search\?after=[^"]+)"`).FindStringSubmatch(first)
	if older == nil {
		t.Fatalf("no second page:\n%s", first)
	}
	second := s.shows(html.UnescapeString(older[1]), "51–53 of 53 results", `-href="/search?after=`)
	rows := checkboxes(first+second, "uid")
	if slices.Sort(rows); len(rows) != all || len(slices.Compact(rows)) != all {
		t.Errorf("got rows %q, want %d different ones", rows, all)
	}

	s.keep("INBOX", "Subject: Later\nReferences: <0@x>\n\nx\n")
	s.do("/act", url.Values{"q": {"boat"}, "all": checkboxes(first, "all"), "do": {"trash"}})
	s.wantFolders(map[string]uint32{"INBOX": 1, "Trash": 2*all - 1})

	s.do("/show", url.Values{"show": {"single"}})
	s.shows("/search?q=boat+in:trash", "1–50 of 79 results", `-class="count"`)
}

// wantFolders checks the number of messages in folders.
func (s *site) wantFolders(want map[string]uint32) {
	s.t.Helper()
	for name, n := range want {
		view, err := s.account().Open(s.t.Context(), name)
		if err != nil {
			s.t.Fatal(err)
		}
		if view.Len() != n {
			s.t.Errorf("%s has %d messages, want %d", name, view.Len(), n)
		}
		view.Close()
	}
}

func TestSearchActsOnConversations(t *testing.T) {
	s := newSearchSite(t)
	s.keep("INBOX", "From: bob@example.net\nSubject: Boat\nMessage-ID: <1@x>\n\nx\n")
	s.keep("Sent", "From: alice@example.org\nSubject: Re: Boat\nReferences: <1@x>\n\ntickets\n")
	s.keep("INBOX", "From: bob@example.net\nSubject: Re: Boat\nReferences: <1@x>\n\nx\n")
	s.keep("Junk", "From: eve@example.net\nSubject: Re: Boat\nReferences: <1@x>\n\nx\n")
	s.keep("Drafts", "Subject: Re: Boat\nReferences: <1@x>\n\nx\n")
	s.shows("/search?q=boat+in:anywhere", "3 results") // Spam and drafts are listed separately
	act := func(do string) {
		t.Helper()
		rows := checkboxes(s.shows("/search?q=tickets", "1 result<"), "uid")
		if w := s.do("/act", url.Values{"uid": rows, "do": {do}}); w.Code != http.StatusSeeOther {
			t.Fatalf("%s: status %d", do, w.Code)
		}
	}
	s.shows("/search?q=tickets", `class="place">Inbox`)
	act("archive")
	s.shows("/search?q=tickets", `class="place">Archive`)
	s.wantFolders(map[string]uint32{"INBOX": 0, "Archive": 2, "Sent": 1})
	act("trash")
	s.wantFolders(map[string]uint32{"Archive": 0, "Sent": 0, "Trash": 3, "Junk": 1, "Drafts": 1})
}

// The value for a long conversation stays short.
func TestMembersText(t *testing.T) {
	members := []storage.Member{{Located: storage.Located{Mailbox: 2, UID: 7}}}
	for i := range 100 {
		members = append(members, storage.Member{Located: storage.Located{Mailbox: 1, UID: covey.UID(2*i + 1)}})
	}
	text := membersText(members)
	parts, err := parseResult(text, []mailbox.Folder{{Mailbox: storage.Mailbox{ID: 1}}, {Mailbox: storage.Mailbox{ID: 2}}})
	if text != "1:t199 2:7" || err != nil || len(parts[0].threads) != 1 || len(parts[1].uids) != 1 {
		t.Errorf("got %q, parsed as %v with error %v", text, parts, err)
	}
}

func FuzzResult(f *testing.F) {
	f.Add("1:t199 2:3,5-9")
	all := []mailbox.Folder{{Mailbox: storage.Mailbox{ID: 1}}, {Mailbox: storage.Mailbox{ID: 2}}}
	f.Fuzz(func(t *testing.T, value string) {
		if parts, err := parseResult(value, all); err == nil && (len(parts) == 0 || len(parts) > len(all)) {
			t.Errorf("%q has %d parts", value, len(parts))
		}
	})
}

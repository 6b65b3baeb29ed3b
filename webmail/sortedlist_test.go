package webmail

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A listedMail is a message for a test of the list's menu.
type listedMail struct {
	from, to, subject string // a subject with "Re: " answers the message without it
	flags             covey.SystemFlags
	lines             int
	file              bool
}

func (m listedMail) text() string {
	id := func(subject string) string { return "<" + url.QueryEscape(subject) + "@farm.example>" }
	text := fmt.Sprintf("From: %s\nTo: %s\nSubject: %s\nMessage-ID: %s\nMIME-Version: 1.0\n", m.from, m.to, m.subject, id(m.subject))
	if parent, ok := strings.CutPrefix(m.subject, "Re: "); ok {
		text += "In-Reply-To: " + id(parent) + "\n"
	}
	body := "\nHello,\n" + strings.Repeat("The seedlings are already outside, and we expect frost.\n", m.lines)
	if m.file {
		body = "Content-Type: multipart/mixed; boundary=b\n\n--b\n" + body +
			"--b\nContent-Type: application/pdf\nContent-Disposition: attachment; filename=plan.pdf\n\n%PDF-1.4\n--b--\n"
	}
	return strings.ReplaceAll(text+body, "\n", "\r\n")
}

func appendListed(t testing.TB, to *mailbox.Account, folder string, list ...listedMail) {
	t.Helper()
	for _, m := range list {
		if _, err := to.Append(t.Context(), folder, mailbox.AppendMessage{Flags: covey.Flags{System: m.flags}}, strings.NewReader(m.text())); err != nil {
			t.Fatal(err)
		}
	}
}

// mixedMail has four conversations, of which Frost has UIDs 1 and 5.
var mixedMail = []listedMail{
	{from: "Maya <zz@farm.example>", subject: "Frost", flags: covey.Seen, lines: 60, file: true},
	{from: "=?utf-8?q?=C3=89mile?= <yy@farm.example>", subject: "Seeds", lines: 100},
	{from: "zoe@farm.example", subject: "Hay", flags: covey.Seen | covey.Flagged, lines: 30},
	{from: `"'Nick' via Growers" <growers@lists.example>`, subject: "Fence", flags: covey.Seen, file: true},
	{from: "Ada <xx@farm.example>", subject: "Re: Frost", lines: 60},
}

func firstGroups(pattern, page string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1) {
		found = append(found, html.UnescapeString(m[1]))
	}
	return found
}

func listedSubjects(page string) []string { return firstGroups(`class="subject"[^>]*>([^<]*)`, page) }

func (s *site) wantListed(path, want string) {
	s.t.Helper()
	if got := strings.Join(listedSubjects(s.shows(path, `class="mail"`)), ","); got != want {
		s.t.Errorf("%s lists %q, want %q", path, got, want)
	}
}

// linkTitled returns the target of the only link with a title.
func (s *site) linkTitled(page, title string) string {
	s.t.Helper()
	links := firstGroups(`href="([^"]*)" title="`+title+`"`, page)
	if len(links) != 1 {
		s.t.Fatalf("links with the title %q: %q", title, links)
	}
	return links[0]
}

func TestListMenu(t *testing.T) {
	s := newSite(t)
	for _, query := range []string{"only=unread", "only=attachments", "sort=sender"} {
		s.wantListed("/?"+query, "")
	}
	s.shows("/?only=starred&sort=size", "No messages found.", `href="/?folder=INBOX&amp;sort=size">Show all messages`, "-Your inbox is empty")
	appendListed(t, s.account(), "INBOX", mixedMail...)
	for query, want := range map[string]string{
		"only=nonsense&sort=nonsense":  "Frost,Fence,Hay,Seeds",
		"only=unread":                  "Frost,Seeds",
		"only=starred":                 "Hay",
		"only=attachments":             "Fence,Frost",
		"sort=oldest":                  "Seeds,Hay,Fence,Frost",
		"sort=sender":                  "Seeds,Frost,Fence,Hay",
		"sort=size":                    "Frost,Seeds,Hay,Fence",
		"only=unread&sort=size":        "Seeds,Frost",
		"only=attachments&sort=sender": "Frost,Fence",
		"only=starred&open=2":          "Hay,Seeds",
		"only=starred&open=99&from=-7": "Hay",
	} {
		s.wantListed("/?"+query, want)
	}
	s.shows("/?only=unread&sort=oldest", "Unread · Oldest first", `href="/?folder=INBOX&amp;only=starred&amp;sort=oldest"`,
		`href="/?folder=INBOX&amp;only=unread&amp;sort=oldest" aria-current="true"`, `href="/message?folder=INBOX&amp;only=unread&amp;sort=oldest&amp;uid=2#now"`)

	s.do("/show", url.Values{"show": {"single"}})
	s.wantListed("/?sort=sender", "Re: Frost,Seeds,Frost,Fence,Hay")
	s.wantListed("/?only=unread", "Re: Frost,Seeds")

	// The cached indexes follow the folder.
	appendListed(t, s.account(), "INBOX", listedMail{from: "Bea <bea@farm.example>", subject: "Map", file: true})
	s.do("/act", url.Values{"folder": {"INBOX"}, "uid": {"4"}, "do": {"archive"}})
	s.wantListed("/?sort=sender&fresh=1", "Re: Frost,Map,Seeds,Frost,Hay")
	s.wantListed("/?only=attachments", "Map,Frost")
	s.wantListed("/?only=attachments&folder=Archive", "Fence")
}

func TestSentIsSortedByRecipient(t *testing.T) {
	s := newSite(t)
	sent, err := s.account().SpecialFolder(t.Context(), storage.Sent)
	if err != nil {
		t.Fatal(err)
	}
	appendListed(t, s.account(), sent,
		listedMail{from: "b@example.org", to: "Ada <ada@farm.example>", subject: "Frost"},
		listedMail{from: "a@example.org", to: "Zoe <zoe@farm.example>", subject: "Hay"})
	s.wantListed("/?sort=sender&folder="+sent, "Frost,Hay")
	s.shows("/?folder="+sent, "By recipient", "-By sender")
}

// keepNumbered stores n messages, of which those with an odd number are unread.
func (s *site) keepNumbered(n int) (unread []string) {
	for i := 1; i <= n; i++ {
		m := listedMail{from: "ada@farm.example", subject: fmt.Sprint("Note ", i), flags: covey.Seen}
		if i%2 == 1 {
			m.flags = 0
			unread = append(unread, m.subject)
		}
		appendListed(s.t, s.account(), "INBOX", m)
	}
	return unread
}

func TestFilteredListIsPaged(t *testing.T) {
	s := newSite(t)
	unread := s.keepNumbered(2*pageRows + 6)
	first := s.shows("/?only=unread&sort=oldest", "1–50 of 53", "Select all 53")
	second := s.shows(s.linkTitled(first, "Next page"), "51–53 of 53", "-Next page")
	if got := append(listedSubjects(first), listedSubjects(second)...); !slices.Equal(got, unread) {
		t.Errorf("the pages list %q", got)
	}
	s.shows(s.linkTitled(second, "Previous page"), "1–50 of 53")
	s.shows("/?only=unread&from=5000", "51–53 of 53")

	all := firstGroups(`name="all" value="([^"]*)"`, first)
	appendListed(t, s.account(), "INBOX", listedMail{from: "ada@farm.example", subject: "Late"})
	s.followPost("/act", url.Values{"folder": {"INBOX"}, "all": all, "do": {"archive"}, "next": {"/?only=unread"}})
	s.wantListed("/?only=unread", "Late")
	s.wantMessages("Archive", 53)
}

func TestSelectAllSparesHiddenMessages(t *testing.T) {
	for _, c := range []struct {
		filter listFilter
		flat   bool
		left   string
	}{
		{onlyUnread, false, "Fence,Hay"},
		{onlyUnread, true, "Fence,Hay,Frost"},
		{onlyStarred, false, "Frost,Fence,Seeds"},
		{onlyAttachments, false, "Hay,Seeds"},
		{onlyAttachments, true, "Re: Frost,Hay,Seeds"},
		{allMessages, false, ""},
	} {
		s := newSite(t)
		appendListed(t, s.account(), "INBOX", mixedMail...)
		all := listPage{LastUID: 5, Flat: c.flat, Options: listOptions{Filter: c.filter}}.AllValue()
		s.do("/act", url.Values{"folder": {"INBOX"}, "all": {all}, "do": {"trash"}})
		s.wantListed("/", c.left)
	}

	s := newSite(t)
	appendListed(t, s.account(), "INBOX", mixedMail...)
	for _, all := range []string{"5 ", "5 t", "5  t", "5 read", "unread"} {
		if w := s.do("/act", url.Values{"folder": {"INBOX"}, "all": {all}, "do": {"trash"}}); w.Code != http.StatusBadRequest {
			t.Errorf("%q: status %d", all, w.Code)
		}
	}
	s.do("/act", url.Values{"folder": {"INBOX"}, "all": {"2 starred t"}, "do": {"trash"}}) // nothing matches
	s.wantMessages("INBOX", 5)
	s.do("/act", url.Values{"folder": {"INBOX"}, "all": {"4 attachments t"}, "do": {"trash"}}) // the reply came later
	s.wantListed("/", "Re: Frost,Hay,Seeds")
}

func TestUndoKeepsTheListOptions(t *testing.T) {
	s := newSite(t)
	appendListed(t, s.account(), "INBOX", mixedMail...)
	page := s.followPost("/act", url.Values{"folder": {"INBOX"}, "uid": {"2"}, "do": {"archive"}, "next": {"/?only=unread"}})
	if !strings.Contains(page, `value="/?folder=INBOX&amp;only=unread"><button data-key="z">`) {
		t.Error(page)
	}
}

func TestListMenuInSharedMailbox(t *testing.T) {
	s := newSite(t)
	support := directorytest.Add(t, s.cfg.Directory, "support@example.org", secretHash)
	if err := s.cfg.Directory.SetShare(t.Context(), directory.Share{Owner: support.ID, Delegate: s.alice.ID, Rights: directory.Rights{ReadOnly: true}}); err != nil {
		t.Fatal(err)
	}
	appendListed(t, s.account(), "INBOX", listedMail{from: "ada@farm.example", subject: "Private"})
	s.wantListed("/?only=attachments", "")
	appendListed(t, s.mail.Service.Account(support.ID, support.Shard, 0), "INBOX", mixedMail...)
	prefix := httpd.SharedPrefix(support.Address)
	s.do(prefix+httpd.OpenPath, nil)
	s.wantListed(prefix+"/?only=attachments", "Fence,Frost")
	s.shows(prefix+"/", `href="`+prefix+`/?folder=INBOX&amp;only=unread"`, `-name="show"`)
}

// listingVisit returns a request that can search.
func listingVisit(t testing.TB, c *mailboxtest.Cluster) *request {
	t.Helper()
	v := visitOf(t, c, "/")
	v.s.cfg.Searches, v.s.cfg.Now = search.NewLimiter(1), c.Now
	return v
}

// inboxOf returns the Inbox for a request.
func inboxOf(t testing.TB, v *request) *folderView {
	t.Helper()
	view, err := v.mail.Open(t.Context(), "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(view.Close)
	folder, err := newFolderView(v, view)
	if err != nil {
		t.Fatal(err)
	}
	return folder
}

// Without any time, each request reads one batch of 64 summaries.
func TestIndexIsBuiltInSteps(t *testing.T) {
	v := listingVisit(t, mailboxtest.New(t, 1))
	for i := range 150 {
		appendListed(t, v.mail, "INBOX", listedMail{from: "ada@farm.example", subject: fmt.Sprint("Note ", i), file: i%2 == 0})
	}
	folder := inboxOf(t, v)
	for _, want := range []int{64, 128, 150, 150} {
		l := newSortedList(folder, listOptions{Order: bySender}, -time.Second)
		if err := l.fill(0); err != nil {
			t.Fatal(err)
		}
		if len(l.entries) != want || l.partial != (want < 150) || l.entries[0].newest != 150 {
			t.Errorf("%d rows from UID %d, partial: %t; want %d", len(l.entries), l.entries[0].newest, l.partial, want)
		}
	}
	v.s.bulkSearchTimeout = -time.Second
	for _, want := range []uint32{0, 0, 75} { // "Select all" does not act on a part
		uids, err := (&selection{v: v}).allRows(folder.view, "", "150 attachments")
		if uidset.Count(uids) != want || (err != nil) != (want == 0) {
			t.Errorf("selected %d messages, want %d: %v", uidset.Count(uids), want, err)
		}
	}
}

func TestIndexCacheIsBounded(t *testing.T) {
	var cache listIndexCache
	index := make(listIndex, maxIndexEntries/2)
	for _, box := range []covey.MailboxID{1, 2, 2} {
		cache.store(indexKey{box: box}, index)
	}
	if cache.load(indexKey{box: 1}) == nil {
		t.Error("replacing an index evicted another")
	}
	cache.store(indexKey{box: 3}, index)
	if cache.load(indexKey{box: 1}) != nil || cache.load(indexKey{box: 3}) == nil {
		t.Error("the cache has grown beyond its limit")
	}
}

// BenchmarkSortedList lists a folder of 100,000 messages, with and without a cached index.
func BenchmarkSortedList(b *testing.B) {
	v := listingVisit(b, mailboxtest.OnDisk(b, 1))
	for i := range 100_000 {
		m := listedMail{from: fmt.Sprintf("Grower %x <g@farm.example>", i*40503%997), subject: fmt.Sprint("Note ", i), lines: i % 40, file: i%10 == 0}
		if i%20 != 0 {
			m.flags = covey.Seen
		}
		appendListed(b, v.mail, "INBOX", m)
	}
	folder := inboxOf(b, v)
	for _, o := range []listOptions{{Filter: onlyUnread}, {Filter: onlyAttachments}, {Order: oldestFirst}, {Order: bySender}, {Order: largestFirst}} {
		for _, cache := range []string{"cold", "warm"} {
			b.Run(fmt.Sprint(o.Filter, o.Order, "/", cache), func(b *testing.B) {
				for b.Loop() {
					if cache == "cold" {
						v.s.listIndexes = listIndexCache{}
					}
					l := newSortedList(folder, o, time.Minute)
					if err := l.fill(0); err != nil {
						b.Fatal(err)
					}
					b.ReportMetric(float64(len(l.entries)), "rows")
				}
			})
		}
	}
}

// The index is extended for other messages than those it has, as when the user changes the filter.
func TestIndexServesEveryFilter(t *testing.T) {
	s := newSite(t)
	appendListed(t, s.account(), "INBOX", mixedMail...)
	appendListed(t, s.account(), "INBOX", listedMail{from: `"Abbot, Will" <ww@farm.example>`, subject: "Wool", file: true})
	s.do("/show", url.Values{"show": {"single"}})
	for range 2 {
		for path, want := range map[string]string{
			"/?sort=sender":                  "Re: Frost,Seeds,Frost,Fence,Wool,Hay",
			"/?sort=sender&only=unread":      "Re: Frost,Seeds,Wool",
			"/?sort=sender&only=starred":     "Hay",
			"/?sort=sender&only=attachments": "Frost,Fence,Wool",
		} {
			s.wantListed(path, want)
			s.shows(path, "-This folder is large")
		}
	}
}

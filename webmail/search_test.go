package webmail

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/samplemail"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/storage"
)

// What a search had no time to look at is left to another one, to which the browser is led.
func TestSearchInPieces(t *testing.T) {
	s := newSearchSite(t)
	s.bulkSearchTimeout = 0 // enough for one batch
	mail := s.mail.Service.Account(s.alice.ID, s.alice.Shard, 0)
	const all = search.BatchSize + 20
	for i := range all {
		m := mailbox.AppendMessage{Date: s.mail.Now().AddDate(0, 0, -i)}
		if _, err := mail.Append(t.Context(), "INBOX", m, strings.NewReader("Subject: News\r\n\r\nof the day\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	page := s.do("/search?q=subject:news", nil).Body.String()
	among := regexp.MustCompile(`name="all" value="([^"]+)"`).FindStringSubmatch(page)
	if among == nil || !strings.Contains(page, fmt.Sprintf("Select all %d results", all)) {
		t.Fatalf("not all %d are offered:\n%s", all, page)
	}
	w := s.do("/act", url.Values{"q": {"subject:news"}, "all": {among[1]}, "do": {"trash"}, "next": {"/"}})
	next := w.Header().Get("Location")
	if w.Code != http.StatusSeeOther || !strings.HasPrefix(next, "/search?q=before%3A") {
		t.Fatalf("answer %d, leads to %q: %s", w.Code, next, w.Body)
	}
	page = s.do(next, nil).Body.String()
	if got := strings.Count(page, `name="uid"`); got != all-search.BatchSize {
		t.Errorf("%d messages are left, want %d:\n%s", got, all-search.BatchSize, page)
	}
}

// hits returns the matches of a search, and the number of candidates.
func hits(t *testing.T, v *request, q *query) (found []storage.Located, candidates int) {
	t.Helper()
	v.folderCache, v.s.cfg.Searches = nil, search.NewLimiter(1)
	s, err := searchHandler{v}.start(q, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	n, err := s.Find(t.Context(), s.Candidates, search.FindOptions{Budget: time.Hour}, func(c search.Candidate, _ *storage.Message) bool {
		found = append(found, storage.Located{Mailbox: s.Views[c.Folder].Mailbox().ID, UID: c.UID})
		return true
	})
	if n != len(s.Candidates) || err != nil {
		t.Fatalf("examined %d of %d, error %v", n, len(s.Candidates), err)
	}
	return found, n
}

// Who opens a hit reads it, and does not wait for the searches of others.
func TestHitWhileOthersSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := visitOf(t, mailboxtest.New(t, 1), "/message?folder=INBOX&uid=1&q=boat")
		v.s.cfg.Now, v.s.cfg.Searches = time.Now, search.NewLimiter(1)
		if err := v.s.cfg.Searches.Slot(t.Context(), 99).Acquire(); err != nil { // never released
			t.Fatal(err)
		}
		put(t, v, "INBOX", "Subject: Boat\r\n\r\nShall we go?\r\n", 0)
		if err := (readHandler{v}).showMessage(); err != nil {
			t.Fatal(err)
		}
		if text := v.w.(*httptest.ResponseRecorder).Body.String(); !strings.Contains(text, "Shall we go?") {
			t.Error(text)
		}
	})
}

// An index makes searches quicker, and finds the same.
func TestSearchWithAnIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		v := visitOf(t, c, "/")
		for i := range 1200 {
			text := fmt.Sprintf("From: Writer%dx <w@example.net>\r\nSubject: Report %dy\r\n\r\nabout word%dz in Grüße%[3]dz\r\n", i%5, i%7, i%11)
			put(t, v, []string{"INBOX", "Archive", "Sent"}[i%3], text, []covey.SystemFlags{0, covey.Seen}[i%2])
		}
		put(t, v, "INBOX", samplemail.Unrelated(), 0)
		queries := []string{
			"word3z", "from:writer2x word3z", "word3z OR from:writer4x", "(word3z subject:1y) OR (word4z from:writer1x is:unread)", "{word1z word2z} subject:2y",
			"in:sent word5z OR word6z", "{(word1z word2z) (word3z 3y)}", "word1z word2z",
			"word3z -from:writer2x", "-word1z subject:2y", "in:sent word5z -(word5z subject:1y)", "-{word1z word2z word3z word4z} is:unread",
			"grusse3z", "-GRÜßE4z from:writer1x", "*ord3z", "ord3z OR bark", "body:report OR body:word2z", "transfer",
		}
		run := func(text string) ([]storage.Located, int) {
			q, err := parseAtNoon(text)
			if err != nil {
				t.Fatal(err)
			}
			return hits(t, v, q)
		}
		slow, scanned := make(map[string][]storage.Located), make(map[string]int)
		for _, q := range queries {
			slow[q], scanned[q] = run(q)
		}
		if n, bare := len(slow["word3z"]), len(slow["grusse3z"]); n != 109 || bare != n {
			t.Errorf("%d messages have a word and %d one with accents, want 109", n, bare)
		}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go c.Service.RunIndexer(ctx)
		<-time.After(time.Minute)
		synctest.Wait()
		for _, q := range queries {
			found, candidates := run(q)
			if d := cmp.Diff(slow[q], found); d != "" || candidates >= scanned[q] {
				t.Errorf("%s: %d candidates with an index, %d without; (-without +with):\n%s", q, candidates, scanned[q], d)
			}
		}
	})
}

// From one hit people go on to the next, and find the row of each again. Those of one conversation are on one page.
func TestNextHit(t *testing.T) {
	s := newSearchSite(t)
	const all = pageRows + 5
	for i := range all {
		folder := []string{"INBOX", "Archive"}[i%2]
		s.keep(folder, fmt.Sprintf("Subject: Boat %d\nMessage-ID: <%[1]d@x>\n\nx\n", i))
		s.keep(folder, fmt.Sprintf("Subject: Train\nReferences: <%d@x>\n\nor boat\n", i))
	}
	link := func(page, mark string) string {
		found := regexp.MustCompile(mark + ` href="([^"#]+)`).FindStringSubmatch(page)
		if found == nil {
			return ""
		}
		return html.UnescapeString(found[1])
	}
	_, rows, _ := strings.Cut(s.do("/search?q=boat", nil).Body.String(), `<ul class="rows">`)
	at := link(rows, "<a")
	for _, way := range []string{"j", "k"} {
		n := 0
		for next := at; next != ""; n++ {
			at = next
			page := s.do(at, nil).Body.String()
			row := regexp.MustCompile(`data-key="u" href="[^"]*#(m[0-9-]+)"`).FindStringSubmatch(page)
			if row == nil || !strings.Contains(s.do(link(page, `data-key="u"`), nil).Body.String(), `<li id="`+row[1]+`"`) {
				t.Fatalf("%s leads back to a page without its row, %q", at, row)
			}
			next = link(page, `data-key="`+way+`"`)
		}
		if n != all {
			t.Errorf("%s leads to %d conversations, want %d", way, n, all)
		}
	}
}

// Who leaves accents out finds words with them, and the other way round.
func TestSearchWithoutAccents(t *testing.T) {
	s := newSearchSite(t)
	s.keep("INBOX", "From: =?utf-8?q?J=C3=BCrgen_M=C3=BCller?= <jm@example.net>\nSubject: One\nContent-Type: text/plain; charset=utf-8\n\nKöln, Hauptstraße\n")
	s.keep("INBOX", "From: Jurgen Muller <jm@example.net>\nSubject: Two\n\nKoln, Hauptstrasse\n")
	for _, q := range []string{"koln", "Köln", "hauptstrasse", "HAUPTSTRAßE", "from:muller", "from:müller"} {
		s.shows("/search?q="+url.QueryEscape(q), "One", "Two")
	}
}

// The user is somebody to look for, by any address; and so is the name of a file.
func TestSearchMe(t *testing.T) {
	s := newSearchSite(t)
	s.keep("INBOX", "From: Melanie <melanie@example.net>\nTo: Alice+boats@Example.org\nSubject: One\n\nx\n")
	s.keep("Sent", "From: alice@example.org\nTo: melanie@example.net\nSubject: Two\nMIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nx\n"+
		"--b\nContent-Type: application/pdf; name=Plan.pdf\n\nx\n--b--\n")
	s.shows("/search?q=to:me", "One", "-Two")
	s.shows("/search?q=from:me", "-One", "Two")
	s.shows("/search?q=filename:PDF", "-One", "Two")
	s.shows("/search?q=-filename:pdf+from:mel", "One", "-Two")
}

func TestParts(t *testing.T) {
	uids := []storage.UIDRange{{First: 3, Last: 3}, {First: 5, Last: 9}}
	text := folderUIDsText(12, uids)
	id, back, err := parseFolderUIDs(text)
	if id != 12 || !slices.Equal(back, uids) || err != nil || text != "12:3,5-9" {
		t.Errorf("%q came back as %d %v, error %v", text, id, back, err)
	}
	for _, bad := range []string{"", "12", "12:", ":3", "0:3", "-1:3", "x:3", "12:3:4", "12:0"} {
		if _, _, err := parseFolderUIDs(bad); covey.KindOf(orNil(err)) != covey.Invalid {
			t.Errorf("%q: error %v", bad, err)
		}
	}
}

func FuzzPart(f *testing.F) {
	f.Add("12:3,5-9")
	f.Fuzz(func(t *testing.T, s string) {
		id, uids, err := parseFolderUIDs(s)
		if err != nil {
			return
		}
		again, back, err := parseFolderUIDs(folderUIDsText(uint64(id), uids))
		if again != id || !slices.Equal(back, uids) || err != nil {
			t.Errorf("%d %v came back as %d %v, error %v", id, uids, again, back, err)
		}
	})
}

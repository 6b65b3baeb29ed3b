package webmail

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/covey-mail/covey/mailbox"
)

// TestRealMail compares webmail with itself, on the Maildir that COVEY_MAILDIR names: searches, paperclips
// and previews must agree with the opened messages. It needs no expected answers, so any mail will do.
func TestRealMail(t *testing.T) {
	files := readMaildir(t)
	s := newSite(t)
	s.do("/show", url.Values{"show": {"single"}, "next": {"/"}})
	opened := s.importAll(files)
	rows := s.allRows("/")
	if len(rows) != len(opened) || len(rows) == 0 {
		t.Fatalf("the list has %d rows for %d messages", len(rows), len(opened))
	}
	t.Run("paperclips", func(t *testing.T) { checkPaperclips(t, rows, s.allRows("/search?q=has:attachment"), opened) })
	t.Run("previews", func(t *testing.T) { checkPreviews(t, rows, opened) })
	t.Run("quotes", func(t *testing.T) { checkFoldedQuotes(t, opened) })
	terms := drawTerms(opened)
	t.Run("search", func(t *testing.T) { checkSearches(t, s, terms, opened) })
	t.Run("indexed search", func(t *testing.T) {
		if len(files) < 1000 {
			t.Skip("an account with fewer than 1,000 messages has no index")
		}
		s.buildIndex(t)
		checkSearches(t, s, terms, opened)
	})
}

// importAll stores messages in the Inbox, and returns their pages by UID.
func (s *site) importAll(files []maildirFile) map[string]*openedPage {
	opened := make(map[string]*openedPage)
	for _, f := range files {
		at, err := s.account().Append(s.t.Context(), "INBOX", mailbox.AppendMessage{}, bytes.NewReader(f.text))
		if err != nil {
			s.t.Fatalf("%s: %v", f.name, err)
		}
		uid := decimal(at.UID)
		opened[uid] = s.openMessage(uid, f.text)
		opened[uid].name = f.name
	}
	return opened
}

// drawTerms returns 100 search terms: words of technical header fields, first names of senders, and words
// of the text, with frequent ones more likely.
func drawTerms(opened map[string]*openedPage) []string {
	terms := []string{"transfer", "content", "plain", "signature", "received", "version", "jan", "utf", "quoted", "boundary"}
	uids := slices.Sorted(maps.Keys(opened))
	random := rand.New(rand.NewPCG(1, 2))
	for attempts := 0; len(terms) < 100 && attempts < 10_000; attempts++ {
		page := opened[uids[random.IntN(len(uids))]]
		words := wordsOf(page.text)
		if len(terms) < 50 {
			words = wordsOf(page.sender)
			words = words[:min(1, len(words))]
		}
		if len(words) == 0 {
			continue
		}
		word := words[random.IntN(len(words))]
		if len(word) > 1 && len(word) < 30 && !slices.Contains(terms, word) {
			terms = append(terms, word)
		}
	}
	return terms
}

// checkSearches requires a precision and a recall of 0.99, as the mean over the terms. They are not 1,
// because a page also has words of its own, such as "(no subject)".
func checkSearches(t *testing.T, s *site, terms []string, opened map[string]*openedPage) {
	var precision, recall float64
	for _, term := range terms {
		found := s.allRows("/search?q=" + url.QueryEscape(term))
		var wrong, missed []string
		right := 0
		for uid, page := range opened {
			row, isFound := found[uid]
			isFound = isFound && !row.widened
			switch shows := page.shows(term); {
			case shows && isFound:
				right++
			case shows:
				missed = append(missed, page.name)
			case isFound:
				wrong = append(wrong, page.name)
			}
		}
		if len(wrong)+len(missed) > 0 {
			t.Logf("%q: %d right, %d wrong %q, %d missed %q", term, right, len(wrong), examples(wrong), len(missed), examples(missed))
		}
		precision += share(right, right+len(wrong)) / float64(len(terms))
		recall += share(right, right+len(missed)) / float64(len(terms))
	}
	t.Logf("%d terms: precision %.4f, recall %.4f", len(terms), precision, recall)
	if precision < 0.99 || recall < 0.99 {
		t.Error("want at least 0.99 for both")
	}
}

// shows reports whether the page has a word that starts with term, or is term if that is short.
func (p *openedPage) shows(term string) bool {
	i, isWord := slices.BinarySearch(p.words, term)
	if isWord || utf8.RuneCountInString(term) <= 3 {
		return isWord
	}
	return i < len(p.words) && strings.HasPrefix(p.words[i], term)
}

func share(part, whole int) float64 {
	if whole == 0 {
		return 1
	}
	return float64(part) / float64(whole)
}

func examples(names []string) []string {
	slices.Sort(names)
	return names[:min(len(names), 3)]
}

func checkPaperclips(t *testing.T, rows, found map[string]listedRow, opened map[string]*openedPage) {
	clips := 0
	for uid, page := range opened {
		_, isFound := found[uid]
		if rows[uid].paperclip {
			clips++
		}
		if rows[uid].paperclip != page.listsFiles || isFound != page.listsFiles {
			t.Errorf("%s: lists a file %t, has a paperclip %t, found by has:attachment %t", page.name, page.listsFiles, rows[uid].paperclip, isFound)
		}
	}
	t.Logf("%d paperclips", clips)
}

// checkPreviews skips the last word of a preview, which may be cut off.
func checkPreviews(t *testing.T, rows map[string]listedRow, opened map[string]*openedPage) {
	for uid, page := range opened {
		words := wordsOf(rows[uid].preview)
		for _, word := range words[:max(0, len(words)-1)] {
			_, isShown := slices.BinarySearch(page.words, word)
			if !isShown && !strings.Contains(strings.Join(wordsOf(page.text), ""), word) { // a preview drops control characters
				t.Errorf("%s: the message does not show %q of its preview %q", page.name, word, rows[uid].preview)
				break
			}
		}
	}
}

// checkFoldedQuotes looks for new text in the closed quotes of replies whose parent is in the mailbox. A line
// is new if the parent has hardly any of its phrases. Clients and gateways also add lines to a quote: header
// fields, which have a colon, and banners, which recur in other threads.
func checkFoldedQuotes(t *testing.T, opened map[string]*openedPage) {
	byID := make(map[string]*openedPage)
	threads := make(map[[3]string]map[string]bool) // the subjects under which each phrase occurs
	for _, page := range opened {
		byID[page.id] = page
		for _, phrase := range phrasesOf(page.text) {
			if threads[phrase] == nil {
				threads[phrase] = make(map[string]bool)
			}
			threads[phrase][page.topic] = true
		}
	}
	checked := 0
	for _, page := range opened {
		parent := byID[page.parentID]
		if page.folded == "" || page.parentID == "" || parent == nil {
			continue
		}
		checked++
		quoted := make(map[[3]string]bool)
		for _, phrase := range phrasesOf(parent.text + "\n" + parent.plainText) {
			quoted[phrase] = true
		}
		for line := range strings.Lines(page.folded) {
			phrases := phrasesOf(line)
			isOld := slices.ContainsFunc(phrases, func(p [3]string) bool { return quoted[p] || len(threads[p]) > 2 })
			if len(phrases) >= 4 && !isOld && !strings.ContainsAny(line, ":：@") {
				t.Errorf("%s: a closed quote has %q, which %s lacks", page.name, line, parent.name)
				break
			}
		}
	}
	t.Logf("%d closed quotes were compared with their parents", checked)
}

// phrasesOf returns each run of three words.
func phrasesOf(text string) (phrases [][3]string) {
	for words := wordsOf(text); len(words) >= 3; words = words[1:] {
		phrases = append(phrases, [3]string(words))
	}
	return phrases
}

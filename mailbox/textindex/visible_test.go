package textindex_test

import (
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/internal/testenv/samplemail"
	"github.com/covey-mail/covey/internal/visible"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/storage"
)

type parsed struct {
	sum *message.Summary
	src message.Source
}

// indexVisible indexes messages as a node does, with UIDs from 1, in so many segments that some are merged.
func indexVisible(t *testing.T, texts []string) (textindex.Index, []parsed) {
	x := index(durabletest.NewDisk())
	u, err := x.Begin(steady)
	if err != nil {
		t.Fatal(err)
	}
	var all []parsed
	for i, text := range texts {
		sum, err := message.Parse(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		src := message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(text), nil }}
		all = append(all, parsed{sum, src})
		err = u.Add(textindex.Message{Mailbox: inbox, UID: covey.UID(i + 1), Body: covey.BodyID(i + 1), Texts: func(fn func(message.Region, []byte) bool) error {
			if err := sum.Texts(src, fn); err != nil {
				return err
			}
			return visible.Texts(sum, src, fn)
		}})
		if err == nil && (i%5 == 0 || i == len(texts)-1) {
			err = u.Commit(today)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return x, all
}

// checkVisible compares the index with a scan in every scope, and returns how many messages it left undecided.
func checkVisible(t *testing.T, x textindex.Index, all []parsed, text string, bounds message.Bounds) (undecided int) {
	t.Helper()
	n, err := message.NewUnaccentedNeedle(text)
	if err != nil {
		t.Fatal(err)
	}
	n = n.Within(bounds)
	for scope, scan := range map[textindex.Scope]func(*message.Summary, message.Source, *message.Needle) (bool, error){
		textindex.Visible: visible.Match, textindex.VisibleText: visible.MatchText,
	} {
		found, err := x.Find(t.Context(), textindex.Query{
			Mailbox: inbox, UIDs: []storage.UIDRange{{First: 1, Last: covey.UID(len(all))}}, Needle: n.Folded(), Bare: true, Scope: scope,
			WordStart: n.Bounds()&message.WordStart != 0, WordEnd: n.Bounds()&message.WordEnd != 0,
		})
		if err != nil || len(found.Rest) > 0 {
			t.Fatalf("%q: %+v, error %v", text, found, err)
		}
		for i, m := range all {
			uid := covey.UID(i + 1)
			if contains(found.Check, uid) {
				undecided++
				continue
			}
			if has, err := scan(m.sum, m.src, n); has != contains(found.Sure, uid) || err != nil {
				t.Errorf("%q with bounds %d in scope %d of message %d: a scan gives %t and error %v, unlike the index", text, bounds, scope, uid, has, err)
			}
		}
	}
	return undecided
}

var allBounds = []message.Bounds{0, message.WordStart, message.WordStart | message.WordEnd}

func TestIndexDecidesVisibleWords(t *testing.T) {
	var texts []string
	for _, text := range []string{
		"Eric paid the rent", "Erica’s time", "Rech\u00adnung für Köln", "O´Brien, Hauptstraße", "DHL에서 발송", "本日DHLで発送",
		strings.Repeat("x", 24) + "eric" + strings.Repeat("y", 60),             // a window of the long word starts with the name
		strings.Repeat("generic ", message.MaxPiece/4) + "transfer in the end", // some piece would start inside a word
	} {
		texts = append(texts, samplemail.Message{Text: text}.String(), samplemail.Message{Subject: text[:min(len(text), 100)]}.String())
	}
	x, all := indexVisible(t, texts)
	words := append(strings.Fields("eric ric neric rent tim nung rechnung koln brien strasse dhl 발송 発送 quill"), samplemail.TechnicalWords...)
	for _, word := range words {
		for _, bounds := range allBounds {
			if undecided := checkVisible(t, x, all, word, bounds); undecided > 0 {
				t.Errorf("%q with bounds %d: %d messages must be read", word, bounds, undecided)
			}
		}
	}
}

func TestVisibleTextWithoutSpacesIsScanned(t *testing.T) {
	x, all := indexVisible(t, []string{"Subject: a\r\n\r\n" + strings.Repeat("generic,", message.MaxPiece/4)})
	if checkVisible(t, x, all, "eric", message.WordStart) == 0 {
		t.Error("the index decides on a text whose words it got in halves")
	}
}

func TestVisibleIndexAgreesWithScan(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	vocabulary := words(rnd, 200)
	var texts []string
	for range 50 {
		texts = append(texts, compose(rnd, vocabulary, 400))
	}
	x, all := indexVisible(t, texts)
	for range 150 {
		_, body, _ := strings.Cut(texts[rnd.IntN(len(texts))], "\r\n\r\n")
		letters := []rune(body)
		start := rnd.IntN(len(letters))
		text := string(letters[start:min(len(letters), start+1+rnd.IntN(6)*rnd.IntN(6))])
		if textindex.Indexed(message.FoldUnaccented(text)) {
			checkVisible(t, x, all, text, allBounds[rnd.IntN(len(allBounds))])
		}
	}
}

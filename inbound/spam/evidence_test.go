package spam

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/inbound"
)

// wordsOf returns the first n words of a topic's vocabulary.
func wordsOf(topic string, n int) (text string) {
	for i := range n {
		text += fmt.Sprintf("%s%d ", topic, i)
	}
	return text
}

func TestShortMailNeedsEvidence(t *testing.T) {
	model := new(Model)
	for i := range MinLessons {
		model.Learn(featuresOf(mail("agenda", i)), Good)
		model.Learn(featuresOf(mail("casino", i)), Spam)
	}
	model.Learn(featuresOf("\r\n"+wordsOf("rare", 20)), Spam)
	st := &state{model: model, senders: reputations{sender("a@reported.example", "reported.example"): {Spam: minVotes}}}
	st.Active = true
	s := New(Config{})
	s.state.Store(st)
	s.markLoaded()

	few := wordsOf("casino", 5)
	for _, c := range []struct {
		name, domain, text  string
		authenticated, spam bool
	}{
		{"few spam words", "shop.example", few, true, false},
		{"words seen once", "shop.example", few + wordsOf("rare", 20), true, false},
		{"indented", "shop.example", few + strings.Repeat(" \t\r\n", 500), true, false},
		{"many spam words", "shop.example", wordsOf("casino", 8), true, true},
		{"long", "shop.example", few + wordsOf("new", 50), true, true},
		{"long without spaces", "shop.example", few + strings.Repeat("文", 300), true, true},
		{"not authenticated", "shop.example", few, false, true},
		{"reported sender", "reported.example", few, true, true},
	} {
		scan := s.Begin(t.Context(), &inbound.Envelope{Reserve: func(int64) error { return nil }})
		scan.Write([]byte("From: a@" + c.domain + "\r\n\r\n" + c.text))
		v := inbound.Verdict{Authenticated: c.authenticated, DMARC: inbound.DMARC{Domain: c.domain}}
		if err := scan.Finish(t.Context(), &v); err != nil {
			t.Fatal(err)
		}
		if v.Content.Spam != c.spam || v.Content.Score <= authenticatedThreshold {
			t.Errorf("%s: got %+v, want a high score and spam = %t", c.name, v.Content, c.spam)
		}
	}

	six := featuresOf("\r\n" + wordsOf("casino", 6) + wordsOf("agenda", 5))
	if model.hasEvidence(six, 0.97) || !model.hasEvidence(six, 0.99) {
		t.Error("want six spam words to be enough only for a certain score")
	}
}

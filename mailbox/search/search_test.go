package search

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// newSearch returns a search of an INBOX that holds one message, whose body cannot be read.
func newSearch(t *testing.T, q *Query) (*Search, *storage.Message) {
	t.Helper()
	account := mailboxtest.New(t, 1).Service.Account(1, 1, 0)
	if _, err := account.Append(t.Context(), "INBOX", mailbox.AppendMessage{}, strings.NewReader("Subject: Boat\r\n\r\nword\r\n")); err != nil {
		t.Fatal(err)
	}
	s := New(Config{
		Query: q, Account: account, Limiter: NewLimiter(1),
		Reserve: func(int64) error { return nil }, MessageMemory: func(*message.Summary, int) int64 { return 0 },
	})
	t.Cleanup(s.Close)
	if err := s.Collect(t.Context(), []string{"INBOX"}); err != nil {
		t.Fatal(err)
	}
	var msg *storage.Message
	err := s.Views[0].Messages(t.Context(), storage.Query{UIDs: uidset.From(1), Summary: true}, func(m *storage.Message) error {
		msg = m
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	msg.Body++ // as if it had just been expunged
	return s, msg
}

func needle(t *testing.T, text string) *message.Needle {
	t.Helper()
	n, err := message.NewNeedle(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func TestExpungedMessageDoesNotMatch(t *testing.T) {
	s, msg := newSearch(t, Text(needle(t, "word")))
	if ok, err := s.match(s.cfg.Limiter.Slot(t.Context(), 1), s.matchers[0], msg, 0); ok || err != nil {
		t.Errorf("match %v, error %v", ok, err)
	}
}

// The body is not read if the header decides the result, wherever the header condition is in the tree.
func TestHeaderDecidesFirst(t *testing.T) {
	body := Body(needle(t, "word"))
	s, msg := newSearch(t, Or(body, Or(body, Header("subject", needle(t, "boat")))))
	if ok, err := s.match(s.cfg.Limiter.Slot(t.Context(), 1), s.matchers[0], msg, 0); !ok || err != nil {
		t.Errorf("match %v, error %v", ok, err)
	}
}

// A search that waits for memory must not block other searches.
func TestSlotIsReleasedWhileReserving(t *testing.T) {
	s, _ := newSearch(t, Text(needle(t, "word")))
	calls, matches := 0, 0
	s.cfg.Reserve = func(int64) error {
		if calls++; len(s.cfg.Limiter.node) != 0 {
			t.Error("the slot is held")
		}
		return nil
	}
	_, err := s.Find(t.Context(), s.Candidates, FindOptions{}, func(Candidate, *storage.Message) bool { matches++; return true })
	if calls == 0 || matches != 1 || err != nil {
		t.Errorf("%d reservations, %d matches, error %v", calls, matches, err)
	}
}

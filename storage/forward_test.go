package storage

import (
	"testing"

	"github.com/covey-mail/covey/internal/fixedtext"
)

func TestWaitingAtTheHourlyLimitIsNoAttempt(t *testing.T) {
	rcpt := OutgoingRecipient{Addressee: Addressee{Forward: Forward{Via: "ann@example.org"}}}
	for i, step := range []struct {
		reply string
		tries uint32
	}{{OverLimitReply, 1}, {OverLimitReply, 2}, {OverLimitReply, 3}, {"451 later", 1}, {"451 later", 2}} {
		rcpt.Tries++
		(&AttemptResult{End: PutOff, Reply: step.reply}).apply(new(OutgoingMessage), &rcpt)
		if rcpt.Tries != step.tries {
			t.Errorf("step %d: %d attempts, want %d", i, rcpt.Tries, step.tries)
		}
	}
}

// A hold overwrites the reply of a forward that waits for the hourly limit, and must not let it pass uncounted.
func TestCountedAsForward(t *testing.T) {
	for reply, want := range map[string]bool{
		"451 later": true, OverLimitReply: false, fixedtext.AccountReleased: false, fixedtext.DomainResumed: false, "": false,
	} {
		first, second := OutgoingRecipient{Tries: 1, Reply: reply}, OutgoingRecipient{Tries: 2, Reply: reply}
		if first.CountedAsForward() || second.CountedAsForward() != want {
			t.Errorf("after %q: first attempt %t, second %t", reply, first.CountedAsForward(), second.CountedAsForward())
		}
	}
}

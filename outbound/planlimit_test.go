package outbound

import (
	"context"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func TestLocalCopyDoesNotExpireAtTheHourlyLimit(t *testing.T) {
	for reply, want := range map[string]storage.AttemptEnd{storage.OverLimitReply: storage.PutOff, "no leader": storage.Refused} {
		s := New(Config{Deliver: func(context.Context, covey.ShardID, *storage.OutgoingMessage) []error {
			return []error{covey.Errorf(covey.Unavailable, "%s", reply)}
		}})
		to := storage.Addressee{Address: "bob@b.test", Domain: "b.test", Forward: storage.Forward{Via: "info@a.test", Member: 2}}
		m := storage.OutgoingMessage{Time: time.Now().Add(-2 * time.Hour), Recipients: []storage.OutgoingRecipient{{Addressee: to, Tries: minAttempts}}}
		m.Expires = m.Time.Add(time.Hour)
		s.sender.stopping = t.Context()
		s.sender.sending = t.Context()
		if got := s.sender.deliver(t.Context(), job{Shard: 1, Message: m, Begun: time.Now(), received: time.Now()}); got[0].End != want {
			t.Errorf("after %q: got %v, want %v", reply, got[0].End, want)
		}
	}
}

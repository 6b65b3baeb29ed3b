package outbound

import (
	"context"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func TestOverdueCopyOfMovedAccount(t *testing.T) {
	t.Parallel()
	for kind, want := range map[covey.Kind]int{covey.Unavailable: 1, covey.OverQuota: 0} {
		inBubble(t, func(s *sky) {
			to := copyForOldServer("old@example.org")
			to.Notify = storage.NotifyNever
			to.Forward.Resolution = &storage.Resolution{Accounts: []covey.AccountID{unmoved}}
			out := &storage.Outgoing{Recipients: []storage.Addressee{to}}
			out.Expires = time.Now().Add(time.Second)
			s.leave("eve@example.net", "1@a", out)
			<-time.After(5 * time.Minute)
			if s.left() != want {
				t.Errorf("%v: %d queued, want %d", kind, s.left(), want)
			}
		}, func(cfg *Config) {
			cfg.Deliver = func(context.Context, covey.ShardID, *storage.OutgoingMessage) []error {
				return []error{covey.Errorf(kind, "not now")}
			}
		})
	}
}

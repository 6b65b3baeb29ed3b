package outbound

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// deliver delivers a queued message to the mailboxes of local recipients.
func (s *sender) deliver(ctx context.Context, j job) (results []storage.AttemptResult) {
	for i, err := range s.cfg.Deliver(ctx, j.Shard, &j.Message) {
		end, reply := storage.AcceptedNoDSN, "" // we send the success report ourselves
		switch {
		case errors.Is(err, covey.NotFound):
			end, reply = storage.Refused, "5.1.1 no such user: the account no longer exists"
		case err != nil: // if the domain is no longer ours, the retry goes to its MX
			end, reply = storage.PutOff, err.Error()
		}
		results = append(results, s.result(j, j.Message.Recipients[i], end, reply))
	}
	return results
}

// retryDelay returns how long a recipient waits after a failed attempt. Local recipients are
// retried quickly, because an unavailable shard usually returns within seconds.
func (s *sender) retryDelay(m *storage.OutgoingMessage, to storage.OutgoingRecipient, now time.Time) time.Duration {
	if s.cfg.Local(to.Domain) {
		return min(time.Duration(to.Tries)*5*time.Second, time.Minute)
	}
	return backoff(scheduledTries(m, to.Tries, now))
}

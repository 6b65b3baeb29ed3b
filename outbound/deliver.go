package outbound

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// deliver has a message that waited put into the mailboxes of recipients here.
func (s *sender) deliver(ctx context.Context, j job) (results []storage.AttemptResult) {
	for i, err := range s.cfg.Deliver(ctx, j.Shard, &j.Message) {
		end, reply := storage.AcceptedNoDSN, "" // the report is ours
		switch {
		case errors.Is(err, covey.NotFound):
			end, reply = storage.Refused, "5.1.1 there is no such user here any more"
		case err != nil: // also where the domain was ours until now: the next try goes elsewhere
			end, reply = storage.PutOff, err.Error()
		}
		results = append(results, s.result(j, j.Message.Recipients[i], end, reply))
	}
	return results
}

// pause returns how long a recipient waits after a try in vain. One here is tried again
// soon: a shard that is away is mostly back in seconds.
func (s *sender) pause(m *storage.OutgoingMessage, to storage.OutgoingRecipient, now time.Time) time.Duration {
	if s.cfg.Local(to.Domain) {
		return min(time.Duration(to.Tries)*5*time.Second, time.Minute)
	}
	return pause(scheduledTries(m, to.Tries, now))
}

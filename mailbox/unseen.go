package mailbox

import (
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// UnseenHere returns the number of unread messages in the Inbox. It reads the local replica without
// contacting other nodes, so the result may be stale on a follower. The error is covey.Unavailable if
// this node has no usable replica.
func (a *Account) UnseenHere() (uint32, error) {
	r, err := a.s.cfg.Shards.Local(a.shard)
	if err != nil {
		return 0, err
	}
	inbox, err := r.Mailbox(a.id, storage.Inbox)
	if errors.Is(err, covey.NotFound) { // it is created on first use
		return 0, nil
	}
	return inbox.Unseen, err
}

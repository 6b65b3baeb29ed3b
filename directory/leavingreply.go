package directory

import (
	"bytes"
	"context"

	"github.com/covey-mail/covey"
)

// An administrator's reply for someone who has left is stored in the account's shard, and is deleted when
// Covey enables the account. An SQL or LDAP account is enabled at its source instead, so its reply is valid
// only in the SessionEpoch in which it was set. The control leavingControl holds that epoch.
const leavingControl = "leaving-reply"

func leavingStamp(c *Credentials) []byte {
	const version = 1
	return append([]byte{version}, c.SessionEpoch()...)
}

// StampLeavingReply records that an account's reply has just been set. It needs LevelPeople.
func (s *Service) StampLeavingReply(ctx context.Context, id covey.AccountID) error {
	c, err := s.state.cachedCredentials(id)
	if err != nil {
		return err
	}
	var stamp []byte
	if c.Origin != FromCovey {
		stamp = leavingStamp(c)
	}
	return s.updateControl(ctx, id, leavingControl, func([]byte) []byte { return stamp })
}

// LeavingReplyApplies reports whether the reply that an account's shard stores, if any, is in effect.
func (s *Service) LeavingReplyApplies(id covey.AccountID) bool {
	c, err := s.state.cachedCredentials(id)
	if err != nil || !c.Disabled {
		return false
	}
	stamp := c.controlValue(leavingControl)
	return len(stamp) == 0 && c.Origin == FromCovey || bytes.Equal(stamp, leavingStamp(c))
}

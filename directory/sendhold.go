package directory

import (
	"context"
	"encoding/json"
	"time"

	"github.com/covey-mail/covey"
)

// sendHoldName is the name of the control that stores a SendHold as JSON.
const sendHoldName = "send-hold"

// A SendHold is the state of the hold on one account's outbound mail. The zero value means that the
// account has never been held.
type SendHold struct {
	Since    time.Time `json:"since,omitzero"` // zero once the hold has ended
	Reason   string    `json:"reason,omitempty"`
	Notified bool      `json:"notified,omitempty"` // the user has the notice

	// By is who placed the hold, or HeldByOperator once an operator has also held the account.
	By HoldOrigin `json:"by,omitempty"`

	// Ending is set while the held mail is being released or removed. New mail is no longer held.
	Ending bool `json:"ending,omitempty"`

	Released time.Time `json:"released,omitzero"` // when a hold last stopped holding mail
}

// A HoldOrigin says who placed a hold. It is empty for a hold from before cluster level 38. The values are stored.
type HoldOrigin string

// The origins of holds.
const (
	HeldByOperator    HoldOrigin = "operator"
	HeldByDomainAdmin HoldOrigin = "domain-admin"
	HeldByLimit       HoldOrigin = "limit" // the account exceeded a sending limit
)

// IsOperator reports whether a hold counts as an operator's, which one of unknown origin does.
func (o HoldOrigin) IsOperator() bool { return o != HeldByDomainAdmin && o != HeldByLimit }

// Active reports whether the account's mail must be held.
func (h SendHold) Active() bool { return !h.Since.IsZero() && !h.Ending }

// decodeSendHold treats an unreadable value as a hold, because sending cannot be undone.
func decodeSendHold(b []byte, err error) (h SendHold) {
	if err != nil || b != nil && json.Unmarshal(b, &h) != nil {
		return SendHold{Since: time.Unix(0, 0), Reason: "the stored setting is unreadable", Notified: true}
	}
	return h
}

// SendHold returns the state of an account's hold in the local replica.
func (s *Service) SendHold(id covey.AccountID) SendHold {
	return decodeSendHold(s.state.control(id, sendHoldName))
}

func (c *Credentials) onHold() bool {
	return decodeSendHold(c.controlValue(sendHoldName), nil).Active()
}

// UpdateSendHold applies fn to the current state of an account's hold, and stores the result if it
// differs. After a concurrent change, it calls fn again.
func (s *Service) UpdateSendHold(ctx context.Context, id covey.AccountID, fn func(*SendHold)) error {
	return s.updateControl(ctx, id, sendHoldName, func(old []byte) []byte {
		h := decodeSendHold(old, nil)
		if fn(&h); h == (SendHold{}) {
			return nil
		}
		b, _ := json.Marshal(h) // cannot fail
		return b
	})
}

// HeldAccounts returns the accounts whose hold is active or ending, in ID order.
func (s *Service) HeldAccounts() (list []Account) {
	for _, id := range s.state.controlled(sendHoldName) {
		if a, _ := s.state.byID(id); a != nil && !s.SendHold(id).Since.IsZero() {
			list = append(list, *a)
		}
	}
	return list
}

// SendHold returns the state of the account's hold.
func (a *DumpedAccount) SendHold() SendHold {
	for _, auth := range a.Authenticators {
		if auth.Kind == accountControl && auth.Name == sendHoldName {
			return decodeSendHold(auth.Value, nil)
		}
	}
	return SendHold{}
}

package directory

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textedit"
)

// textFormerHolds stores a list of FormerHold as JSON.
const textFormerHolds = "former-send-holds"

// A FormerHold records that an account had held mail when it was removed, or handed over to another person.
// It lets operators find that mail: the queue keeps it held without this record. If a domain admin removes
// an account that an operator holds, the record also passes the hold to the next account at the address.
type FormerHold struct {
	Account covey.AccountID `json:"account"`
	Address string          `json:"address"`
	Reason  string          `json:"reason"`
	Since   time.Time       `json:"since"`
	By      HoldOrigin      `json:"by,omitempty"`

	// HandedOver is when the account passed to another person, or zero. Later mail is that person's.
	HandedOver time.Time `json:"handed_over,omitzero"`
}

// FormerHolds returns the records in the local replica, oldest first.
func (s *Service) FormerHolds() (list []FormerHold) {
	return decodeFormerHolds(s.Text(textFormerHolds))
}

func decodeFormerHolds(text string) (list []FormerHold) {
	if text != "" {
		_ = json.Unmarshal([]byte(text), &list) // if it is unreadable, the mail is still held
	}
	return list
}

// AddFormerHold stores a record, in place of an earlier one of the same account. If the list is full, the
// oldest records are dropped.
func (s *Service) AddFormerHold(ctx context.Context, h FormerHold) error {
	return s.replaceFormerHold(ctx, h.Account, h)
}

// RemoveFormerHold deletes an account's record, if it has one.
func (s *Service) RemoveFormerHold(ctx context.Context, id covey.AccountID) error {
	return s.replaceFormerHold(ctx, id)
}

func (s *Service) replaceFormerHold(ctx context.Context, id covey.AccountID, with ...FormerHold) error {
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	return textedit.Update(ctx, s, textFormerHolds, func(text string) (string, error) {
		old := decodeFormerHolds(text)
		list := append(slices.DeleteFunc(old, func(h FormerHold) bool { return h.Account == id }), with...)
		if len(with) == 0 && len(list) == len(old) {
			return text, nil
		}
		for ; len(list) > 0; list = list[1:] {
			if b, _ := json.Marshal(list); len(b) <= MaxText { // Marshal cannot fail
				return string(b), nil
			}
		}
		return "", nil
	})
}

package directory

import (
	"context"
	"encoding/json"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/restorehold"
)

// holdText is the name of the configuration text that stores the OutboundHold as JSON.
const holdText = "outbound.hold"

// An OutboundHold is the state of the cluster-wide hold on outbound mail.
type OutboundHold struct {
	Held   bool      `json:"held"`
	Reason string    `json:"reason,omitempty"` // why the mail is held, such as "restored from a backup"
	Since  time.Time `json:"since,omitzero"`   // when the hold began or, if Held is false, when the last one ended
}

// OutboundHold returns the state of the hold. If the stored value cannot be decoded, mail is held,
// because sending cannot be undone.
func (s *Service) OutboundHold() (h OutboundHold) {
	if text := s.Text(holdText); text != "" && json.Unmarshal([]byte(text), &h) != nil {
		return OutboundHold{Held: true, Reason: "the stored setting is unreadable"}
	}
	return h
}

// HoldOutbound stops all delivery to remote servers until ReleaseOutbound is called. The hold
// after a restore keeps its reason, on which ACME and the release of held messages depend.
func (s *Service) HoldOutbound(ctx context.Context, reason string) error {
	if err := feature.OutboundHold.Require(s.Level()); err != nil { // older versions would keep sending
		return err
	}
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	current := s.OutboundHold()
	if restorehold.IsReason(current.Reason) && !restorehold.IsReason(reason) {
		return s.setHold(ctx, current) // proposed anyway, for the audit log
	}
	return s.setHold(ctx, OutboundHold{Held: true, Reason: reason, Since: s.now()})
}

// ReleaseOutbound ends the hold and reports whether there was one.
func (s *Service) ReleaseOutbound(ctx context.Context) (wasHeld bool, err error) {
	if !s.OutboundHold().Held { // this node's copy may lag
		if err := s.proposer.ReadIndex(ctx, covey.DirectoryShard); err != nil || !s.OutboundHold().Held {
			return false, err
		}
	}
	return true, s.setHold(ctx, OutboundHold{Since: s.now()})
}

func (s *Service) setHold(ctx context.Context, h OutboundHold) error {
	h.Since = h.Since.UTC().Truncate(time.Second)
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return s.SetText(ctx, holdText, string(b))
}

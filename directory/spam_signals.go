package directory

import (
	"context"

	"github.com/covey-mail/covey/internal/feature"
)

// textSpamSignals is the named text that is "on" or "off". A cluster that was upgraded lacks it.
const textSpamSignals = "spam-signals"

// SpamSignals reports whether incoming mail is checked for evidence that needs no training.
func (s *Service) SpamSignals() bool { return s.Text(textSpamSignals) == "on" }

// SpamSignalsUndecided reports whether the cluster was upgraded from a version without signals, and
// the operator has turned them neither on nor off.
func (s *Service) SpamSignalsUndecided() bool { return s.Text(textSpamSignals) == "" }

// EnableSpamSignals turns SpamSignals on.
func (s *Service) EnableSpamSignals(ctx context.Context) error {
	if err := feature.SpamSignals.Require(s.Level()); err != nil {
		return err
	}
	return s.SetText(ctx, textSpamSignals, "on")
}

// DisableSpamSignals turns SpamSignals off.
func (s *Service) DisableSpamSignals(ctx context.Context) error {
	return s.SetText(ctx, textSpamSignals, "off")
}

// enableSpamSignals turns SpamSignals on in a new cluster.
func (s *State) enableSpamSignals(first *AddNode) (any, error) {
	if !feature.SpamSignals.On(first.Level) {
		return nil, nil
	}
	return SetText{Name: textSpamSignals, Value: "on"}.apply(s)
}

package directory

import (
	"context"

	"github.com/covey-mail/covey/internal/feature"
)

// textSpamAutolearn is the named text that is "on" or "off". A cluster that was upgraded lacks it.
const textSpamAutolearn = "spam-autolearn"

// SpamAutolearn reports whether the spam filter learns from imports and from read mail without being
// asked. It is undecided in an upgraded cluster until the operator turns it on or off.
func (s *Service) SpamAutolearn() (on, undecided bool) {
	value := s.Text(textSpamAutolearn)
	return value == "on", value == ""
}

// EnableSpamAutolearn turns SpamAutolearn on.
func (s *Service) EnableSpamAutolearn(ctx context.Context) error {
	if err := feature.SpamAutolearn.Require(s.Level()); err != nil {
		return err
	}
	return s.SetText(ctx, textSpamAutolearn, "on")
}

// DisableSpamAutolearn turns SpamAutolearn off.
func (s *Service) DisableSpamAutolearn(ctx context.Context) error {
	return s.SetText(ctx, textSpamAutolearn, "off")
}

// enableSpamAutolearn turns SpamAutolearn on in a new cluster.
func (s *State) enableSpamAutolearn(first *AddNode) (any, error) {
	if !feature.SpamAutolearn.On(first.Level) {
		return nil, nil
	}
	return SetText{Name: textSpamAutolearn, Value: "on"}.apply(s)
}

package directory

import (
	"context"

	"github.com/covey-mail/covey/internal/feature"
)

// textCompression is the named text that is "on" or "off". A cluster that was upgraded lacks it.
const textCompression = "compression"

// Compression reports whether nodes compress their sealed log segments.
func (s *Service) Compression() bool {
	return feature.Compression.On(s.Level()) && s.Text(textCompression) == "on"
}

// CompressionUndecided reports whether all nodes support compression, and the operator of an
// upgraded cluster has turned it neither on nor off.
func (s *Service) CompressionUndecided() bool {
	return feature.Compression.On(s.Level()) && s.Text(textCompression) == ""
}

// EnableCompression turns Compression on.
func (s *Service) EnableCompression(ctx context.Context) error {
	if err := feature.Compression.Require(s.Level()); err != nil {
		return err
	}
	return s.SetText(ctx, textCompression, "on")
}

// DisableCompression turns Compression off. Segments that are already compressed stay so.
func (s *Service) DisableCompression(ctx context.Context) error {
	return s.SetText(ctx, textCompression, "off")
}

// enableCompression turns Compression on in a new cluster.
func (s *State) enableCompression(first *AddNode) (any, error) {
	if !feature.Compression.On(first.Level) {
		return nil, nil
	}
	return SetText{Name: textCompression, Value: "on"}.apply(s)
}

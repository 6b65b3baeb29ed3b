package directory

import "context"

// textCompression is the named text that is "on" or "off". A cluster that was upgraded lacks it.
const textCompression = "compression"

// Compression reports whether nodes compress their sealed log segments.
func (s *Service) Compression() bool {
	return s.Level() >= LevelCompression && s.Text(textCompression) == "on"
}

// CompressionUndecided reports whether all nodes support compression, and the operator of an
// upgraded cluster has turned it neither on nor off.
func (s *Service) CompressionUndecided() bool {
	return s.Level() >= LevelCompression && s.Text(textCompression) == ""
}

// EnableCompression turns Compression on.
func (s *Service) EnableCompression(ctx context.Context) error {
	if s.Level() < LevelCompression {
		return errLevelTooLow()
	}
	return s.SetText(ctx, textCompression, "on")
}

// DisableCompression turns Compression off. Segments that are already compressed stay so.
func (s *Service) DisableCompression(ctx context.Context) error {
	return s.SetText(ctx, textCompression, "off")
}

// enableCompression turns Compression on in a new cluster.
func (s *State) enableCompression(first *AddNode) (any, error) {
	if first.Level < LevelCompression {
		return nil, nil
	}
	return SetText{Name: textCompression, Value: "on"}.apply(s)
}

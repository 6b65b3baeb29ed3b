package directory

import (
	"context"
	"time"
)

// erasedText holds the time of the latest erasure. Its prefix keeps it out of backups.
const erasedText = "standby.erased"

// RecordErasure notes that an erasure of purged mail begins now.
func (s *Service) RecordErasure(ctx context.Context) error {
	return s.SetText(ctx, erasedText, s.now().UTC().Format(time.RFC3339Nano))
}

// LastErasure returns when the latest erasure began on any node, whatever its outcome, or the zero
// time if none is recorded.
func (s *Service) LastErasure() time.Time {
	at, _ := time.Parse(time.RFC3339Nano, s.Text(erasedText))
	return at
}

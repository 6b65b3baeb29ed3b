package delivery

import (
	"context"
	"io"

	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/mailbox"
)

// readAndScan reads a message into up, and returns the verdict of Config.VirusCheck on it. The scan
// reserves its memory from e.Admission, which must be set.
func (s *Service) readAndScan(ctx context.Context, e Envelope, up *mailbox.Upload, data io.Reader) error {
	scanCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	scan := s.cfg.VirusCheck.Begin(scanCtx, &inbound.Envelope{ID: up.ID().String(), From: e.From, Reserve: e.Admission.Extend})
	if scan == nil {
		return up.ReadFrom(ctx, data)
	}
	scan.Write(e.Header) // the scanner must see what is stored, and recognizes mail by its first fields
	if err := up.ReadFrom(ctx, io.TeeReader(data, scanWriter{scan})); err != nil {
		return err
	}
	return scan.Finish(scanCtx, new(inbound.Verdict))
}

// A scanWriter is a Scan as an io.Writer.
type scanWriter struct{ scan inbound.Scan }

func (w scanWriter) Write(p []byte) (int, error) {
	w.scan.Write(p)
	return len(p), nil
}

package nodetest

import (
	"context"
	"errors"

	"github.com/covey-mail/covey/node"
)

// A servedNode runs a node as covey serve does: it starts it again after node.ErrRestart.
type servedNode struct {
	*Node
	cancel context.CancelFunc
	done   chan struct{}
	err    error // set before done is closed
}

// serve starts the node in the background.
func (s *servedNode) serve() {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel, s.done = cancel, make(chan struct{})
	s.cluster.t.Cleanup(s.release)
	go func() {
		defer close(s.done)
		s.err = s.runOnce(ctx)
		for errors.Is(s.err, node.ErrRestart) {
			s.err = s.runOnce(ctx)
		}
	}()
}

func (s *servedNode) runOnce(ctx context.Context) error {
	if err := s.TryStart(ctx); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
		return nil
	case <-s.running().Failed():
		return s.detach().Stop()
	}
}

// release undoes serve, but leaves the node running.
func (s *servedNode) release() {
	s.cancel()
	<-s.done
}

// exitError returns the error with which covey serve would have exited, or nil.
func (s *servedNode) exitError() error {
	select {
	case <-s.done:
		return s.err
	default:
		return nil
	}
}

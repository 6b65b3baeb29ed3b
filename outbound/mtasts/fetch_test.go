package mtasts

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

// A failure on this host defers the mail. It is not remembered as the domain having no policy.
func TestLocalFailureIsNotAMissingPolicy(t *testing.T) {
	failing := true
	s := open(t, func(cfg *Config) {
		dial := cfg.Dial
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if failing {
				return nil, &net.OpError{Op: "dial", Err: syscall.EMFILE}
			}
			return dial(ctx, network, addr)
		}
	})
	s.publish("1", "enforce", time.Hour)
	if p, err := s.Policy(t.Context(), "example.com"); !errors.Is(err, covey.Unavailable) {
		t.Errorf("out of file descriptors: %+v, %v", p, err)
	}
	failing = false
	s.want(t, "afterwards", Enforce, 1)
}

func TestNoRoots(t *testing.T) {
	s := open(t, func(cfg *Config) { cfg.Roots = nil })
	s.checkRoots = func() error { return errors.New("none") }
	s.want(t, "no policy is announced", None, 0)
	s.publish("1", "enforce", time.Hour)
	if p, err := s.Policy(t.Context(), "example.com"); !errors.Is(err, covey.Unavailable) {
		t.Errorf("%+v, %v; want Unavailable", p, err)
	}
}

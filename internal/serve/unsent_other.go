//go:build !linux

package serve

import (
	"errors"
	"net"
	"time"
)

// Unsent is supported only on Linux. Elsewhere it returns an error, so that callers do not assume
// that a reply was received.
func (c *Conn) Unsent() (int, error) { return 0, errors.ErrUnsupported }

// Acknowledged is supported only on Linux; elsewhere it returns true.
func (c *Conn) Acknowledged(time.Duration) bool { return true }

// Connected is supported only on Linux; elsewhere it returns false.
func (c *Conn) Connected() bool { return false }

// LimitUnsent has an effect on Linux only.
func LimitUnsent(net.Conn) {}

func (c *Conn) limitRetransmission(time.Duration) {}

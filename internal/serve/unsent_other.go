//go:build !linux

package serve

import (
	"errors"
	"net"
	"time"
)

// Unsent is known on Linux only; elsewhere it is an error, so that nobody takes
// a reply for received on its word.
func (c *Conn) Unsent() (int, error) { return 0, errors.ErrUnsupported }

// Acknowledged is known on Linux only.
func (c *Conn) Acknowledged(time.Duration) bool { return true }

// Connected is known on Linux only.
func (c *Conn) Connected() bool { return false }

// LimitUnsent has an effect on Linux only.
func LimitUnsent(net.Conn) {}

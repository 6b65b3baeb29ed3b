//go:build !linux

package peer

import (
	"net"
	"time"
)

// tune does nothing on this platform; pings detect a dead peer.
func tune(net.Conn, time.Duration) {}

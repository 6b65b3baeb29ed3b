//go:build !unix

package smtpd

import "net"

// hasPendingInput is implemented on Unix only.
func hasPendingInput(net.Conn) bool { return false }

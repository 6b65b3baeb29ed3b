package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
)

const (
	// While a node starts, it asks systemd for startExtension more time, every extendInterval.
	startExtension = 5 * time.Minute
	extendInterval = 10 * time.Second

	notifyTimeout = 30 * time.Second
	maxStatus     = 2000 // bytes; systemd ignores a message of more than 4 KiB
)

// A notifier reports the state of the service to systemd, in the format of sd_notify(3).
type notifier func(state string)

// newNotifier returns a notifier for the socket in NOTIFY_SOCKET, which is empty without systemd.
// It ignores errors.
func newNotifier(socket string) notifier {
	return func(state string) {
		if socket == "" {
			return
		}
		conn, err := net.Dial("unixgram", socket) // a leading @ means an abstract socket to both
		if err != nil {
			return
		}
		defer conn.Close()
		_ = conn.SetWriteDeadline(time.Now().Add(notifyTimeout))
		_, _ = conn.Write([]byte(state))
	}
}

// status sets the line that systemctl status shows. The text may quote another node, and a line break
// in it would start another assignment.
func (notify notifier) status(text string) {
	text = strings.Join(strings.Fields(string(appendEscaped(nil, []byte(text)))), " ")
	notify("STATUS=" + strings.ToValidUTF8(text[:min(len(text), maxStatus)], ""))
}

// extendStart keeps systemd from timing out the start, until stop is called or ctx is done. There is
// no upper limit: a restart does not bring other nodes back, and a migration would start over.
func (notify notifier) extendStart(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var extender sync.WaitGroup
	extender.Go(func() {
		for {
			notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startExtension.Microseconds()))
			select {
			case <-ctx.Done():
				return
			case <-time.After(extendInterval):
			}
		}
	})
	return func() {
		cancel()
		extender.Wait()
	}
}

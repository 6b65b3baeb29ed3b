package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/sockets"
)

// listen opens a TCP listener or a Unix socket. It replaces a stale socket left by a killed
// process, but never a live socket or another kind of file. If mode is not 0, it becomes the
// socket's file mode.
func listen(addr string, mode os.FileMode) (net.Listener, error) {
	path, ok := strings.CutPrefix(addr, "unix:")
	if !ok {
		return sockets.Listen(net.ListenConfig{}, addr)
	}
	if st, err := os.Lstat(path); err == nil && st.Mode().Type() == os.ModeSocket {
		c, err := net.Dial("unix", path)
		if err == nil {
			return nil, errors.Join(fmt.Errorf("listen unix %s: %w", path, syscall.EADDRINUSE), c.Close())
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			if err := os.Remove(path); err != nil {
				return nil, err
			}
		}
	}
	l, err := net.Listen("unix", path)
	if err != nil || mode == 0 {
		return l, err
	}
	if err := os.Chmod(path, mode); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// lmtpSegment is the maximum TCP segment size for LMTP. It is as large as a jumbo frame allows, so
// it affects only loopback. For each message, Postfix allocates and fills two buffers of four
// segments each (vstream_tweak.c). With loopback's 64 KiB segments, that costs Postfix a fifth of
// its throughput.
const lmtpSegment = 8960

// listenLMTP is like listen, but limits TCP segments to lmtpSegment.
func listenLMTP(addr string, mode os.FileMode) (net.Listener, error) {
	if strings.HasPrefix(addr, "unix:") {
		return listen(addr, mode)
	}
	cfg := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			// Some systems do not allow this on a listener. It is only an optimization.
			_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, lmtpSegment)
		})
	}}
	// Go's listeners use Multipath TCP, which does not support this option before Linux 6.17.
	// Loopback has only one path anyway.
	if at, err := netip.ParseAddrPort(addr); err == nil && at.Addr().IsLoopback() {
		cfg.SetMultipathTCP(false)
	}
	return sockets.Listen(cfg, addr)
}

func listenHint(err error) string {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return ": another process is using that address; stop it, choose another address in [listen], or use --port-offset"
	case errors.Is(err, os.ErrPermission):
		return ": ports below 1024 need root or CAP_NET_BIND_SERVICE; choose other addresses in [listen], or use --port-offset"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return ": this host has no such address; correct it in [listen]"
	case errors.Is(err, os.ErrNotExist):
		return ": create the socket's directory first, or choose another path in [listen]"
	case errors.Is(err, syscall.EINVAL):
		return ": a Unix socket path is limited to 107 bytes; choose a shorter one in [listen]"
	}
	return ""
}

func address(l net.Listener) string {
	if l.Addr().Network() == "unix" {
		return "unix:" + l.Addr().String()
	}
	return l.Addr().String()
}

// socketInterval is how often a Unix socket's file is checked.
const socketInterval = time.Second

// keepSocket reopens a Unix socket whose file has been deleted or replaced, for example by a
// cleanup of /run or of an MTA's directories. Otherwise the node would not notice, and mail would
// pile up in the MTA.
func (n *Node) keepSocket(ctx context.Context, service string, l *net.UnixListener) {
	mode, _ := n.cfg.Listen.mode() // validated at startup
	path := l.Addr().String()
	if strings.HasPrefix(path, "@") { // an abstract name has no file
		return
	}
	ours, _ := os.Lstat(path)
	logged := false
	for range ctxtime.Every(ctx, socketInterval) {
		current, err := os.Lstat(path)
		if intact := err == nil && os.SameFile(current, ours); intact || !n.ready.Load() { // shutdown removes the file
			continue
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		l.SetUnlinkOnClose(false) // the path now belongs to another socket; shutdown still closes l
		next, err := listen("unix:"+path, mode)
		if err != nil {
			if !logged {
				n.log.Error("socket file is missing and cannot be recreated yet", "service", service, "address", path, "err", err)
			}
			logged = true
			continue
		}
		n.log.Warn("socket file was missing and has been recreated", "service", service, "address", path)
		l, logged = next.(*net.UnixListener), false
		ours, _ = os.Lstat(path)
		n.background.Go(func() { n.serveMail(service, next) })
	}
}

package node

import (
	"context"
	"log/slog"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// An MTA reaches a node again whose socket somebody has deleted.
func TestDeletedSocketIsOpenedAgain(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Listen.Socketmap = []string{"unix:" + cfg.Node.Data + "/socketmap.sock"}
	cfg.Listen.Auth = []string{"unix:" + cfg.Node.Data + "/auth.sock"}
	cfg.Listen.UnixMode = "0660"
	run(t, cfg)
	for range 2 {
		var paths []string
		for _, l := range []string{cfg.Listen.LMTP[0], cfg.Listen.Socketmap[0], cfg.Listen.Auth[0]} {
			path := strings.TrimPrefix(l, "unix:")
			paths = append(paths, path)
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
		for _, path := range paths {
			waitFor(t, path, func() bool {
				c, err := net.Dial("unix", path)
				return err == nil && c.Close() == nil
			})
			waitFor(t, "mode 0660 of "+path, func() bool { // it is set when the socket listens already
				st, err := os.Stat(path)
				return err == nil && st.Mode().Perm() == 0o660
			})
		}
	}
}

// An MTA on the same host, which sizes its buffers by the segment, is told of a short one.
func TestLMTPHasShortSegments(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("not every system lets a listener bound them")
	}
	cfg := config(t.TempDir())
	cfg.Listen.LMTP = []string{"127.0.0.1:0"}
	all := run(t, cfg).Listening()
	at := all[slices.IndexFunc(all, func(l Listening) bool { return l.Service == "lmtp" })].Address
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f, err := c.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if size, err := syscall.GetsockoptInt(int(f.Fd()), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG); err != nil || size > lmtpSegment {
		t.Errorf("segments of %d octets, %v; want at most %d", size, err, lmtpSegment)
	}

	var d net.Dialer
	d.SetMultipathTCP(true)
	many, err := d.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer many.Close()
	if is, err := many.(*net.TCPConn).MultipathTCP(); is || err != nil {
		t.Errorf("Multipath TCP is spoken, to which older kernels set no bound: %v", err)
	}
}

// A socket with an abstract name has no file, and is not gone for that.
func TestAbstractSocketIsNotGone(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("abstract names are of Linux")
	}
	l, err := listen("unix:@"+t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	synctest.Test(t, func(t *testing.T) {
		var log servertest.Log
		n := &Node{log: slog.New(slog.NewTextHandler(&log, nil))}
		n.ready.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 3*socketInterval)
		defer cancel()
		n.keepSocket(ctx, "lmtp", l.(*net.UnixListener))
		if log.String() != "" {
			t.Errorf("the log has %s", log.String())
		}
	})
}

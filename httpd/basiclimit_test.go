package httpd

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

// The devices of an office share an address, and each sends its whole upload before it reads the challenge.
func TestBasicClientsShareAnAddress(t *testing.T) {
	const perAddr, devices = 2, 6
	s := newSite(t)
	s.cfg.ClearText = logon.ClearTextAlways
	s.Register(basicRoute(echoBody))
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(serve.Wrap(l, serve.Config{PerAddr: perAddr, CapLocal: true})) }() // until Shutdown

	send := func(conn net.Conn, r *http.Request, want int) {
		t.Helper()
		_ = conn.SetDeadline(time.Now().Add(time.Minute)) // only ends a test that hangs
		if err := r.Write(conn); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != want {
			t.Fatalf("got status %d, %v; want %d", resp.StatusCode, err, want)
		}
	}
	for range devices {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() }) // all responses have been read
		anonymous := s.davRequest("PUT", strings.Repeat("x", 1<<20))
		anonymous.Header.Del("Authorization")
		send(conn, anonymous, 401)
		send(conn, s.davRequest("PUT", "x"), 200)
	}
}

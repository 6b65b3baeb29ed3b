package client

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const hello = "Subject: hello\r\n\r\nHello.\r\n"

// loopback is where connections in memory come from and go to.
var loopback = netip.MustParseAddrPort("127.0.0.1:25")

// A wire counts and joins the lines that a server got.
type wire struct {
	mu    sync.Mutex
	lines []string
}

// script keeps each line, and answers those that begin with a key of steps.
func (w *wire) script(steps map[string]mxstub.Step) func(string) mxstub.Step {
	return func(line string) mxstub.Step {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.lines = append(w.lines, line)
		for start, step := range steps {
			if start == line || start != "" && strings.HasPrefix(line, start) {
				return step
			}
		}
		return mxstub.Step{}
	}
}

func (w *wire) all() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.lines, "\n")
}

// reach connects in memory.
func reach(t *testing.T, srv *mxstub.Server, to Server, change ...func(*Config)) (*Conn, error) {
	t.Helper()
	cfg := Config{Hostname: "out.example.com", Roots: srv.Roots()}
	cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
		return srv.Connect(loopback.Addr()), nil
	}
	for _, f := range change {
		f(&cfg)
	}
	cl, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if to.Name == "" {
		to.Name = "mx.example.org"
	}
	if !to.Addr.IsValid() {
		to.Addr = loopback
	}
	c, err := cl.Connect(t.Context(), to)
	if err == nil {
		t.Cleanup(c.Close)
	}
	return c, err
}

func mustReach(t *testing.T, srv *mxstub.Server, to Server) *Conn {
	t.Helper()
	c, err := reach(t, srv, to)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// letter is a message to users of example.org.
func letter(users ...string) Message {
	m := Message{From: covey.Address{Local: "me", Domain: "example.com"}, Data: strings.NewReader(hello)}
	for _, u := range users {
		m.To = append(m.To, Recipient{Address: covey.Address{Local: u, Domain: "example.org"}})
	}
	return m
}

// failure returns the Error in err.
func failure(t *testing.T, err error) *Error {
	t.Helper()
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("got %v, want an *Error", err)
	}
	return e
}

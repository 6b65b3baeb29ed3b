package client

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
)

// stages are the commands at which things go wrong, with the Stage that an error names.
var stages = []struct {
	line  string
	stage Stage
	limit time.Duration
}{
	{"", AtGreeting, 5 * time.Minute},
	{"EHLO", AtHello, 5 * time.Minute},
	{"MAIL", AtMail, 5 * time.Minute},
	{"RCPT TO:<bob@", AtRcpt, 5 * time.Minute},
	{"DATA", AtData, 2 * time.Minute},
	{".", AtEnd, 10 * time.Minute},
}

// try connects and sends one message to anna and bob, and returns bob's error.
func try(t *testing.T, srv *mxstub.Server, change ...func(*Config)) error {
	t.Helper()
	c, err := reach(t, srv, Server{}, change...)
	if err != nil {
		return err
	}
	err = c.Send(t.Context(), letter("anna", "bob"))[1].Err
	if err != nil && c.Usable() {
		t.Errorf("usable after %v", err)
	}
	return err
}

// TestAHangUpIsUnknownOnlyAfterTheLastDot is what keeps copies rare and losses away.
func TestAHangUpIsUnknownOnlyAfterTheLastDot(t *testing.T) {
	for _, at := range stages {
		srv := mxstub.New(t, mxstub.Config{})
		srv.Script(new(wire).script(map[string]mxstub.Step{at.line: {Then: mxstub.HangUp}}))
		e := failure(t, try(t, srv))
		want := covey.Unavailable
		if at.stage == AtEnd {
			want = covey.Unknown
		}
		if e.Reply.Code != 0 || e.Reply.Stage != at.stage || covey.KindOf(e) != want || e.Reply.Host != "mx.example.org" || e.Reply.Addr != loopback {
			t.Errorf("%v: got %v, a reply %v, kind %v", at.stage, e, e.Reply, covey.KindOf(e))
		}
		if n := srv.Copies("bob@example.org", "Hello."); (n == 1) != (at.stage == AtEnd) {
			t.Errorf("%v: the server has %d copies", at.stage, n)
		}
	}
}

// TestTheLast421IsReported, and not the connection that breaks after it.
func TestTheLast421IsReported(t *testing.T) {
	for _, at := range stages {
		srv := mxstub.New(t, mxstub.Config{})
		srv.Script(new(wire).script(map[string]mxstub.Step{at.line: {Reply: "421 4.3.2 Going down", Then: mxstub.HangUp}}))
		e := failure(t, try(t, srv))
		if e.Reply.Code != 421 || e.Reply.Stage != at.stage || e.Reply.Enhanced != "4.3.2" || covey.KindOf(e) != covey.Unavailable {
			t.Errorf("%v: got %v", at.stage, e)
		}
	}
}

// TestSilenceEndsWithTheTimeLimit of each stage.
func TestSilenceEndsWithTheTimeLimit(t *testing.T) {
	for _, at := range stages {
		synctest.Test(t, func(t *testing.T) {
			srv := mxstub.New(t, mxstub.Config{})
			srv.Script(new(wire).script(map[string]mxstub.Step{at.line: {Then: mxstub.Silence}}))
			start := time.Now()
			e := failure(t, try(t, srv))
			if took := time.Since(start); took != at.limit || e.Reply.Stage != at.stage {
				t.Errorf("%v: got %v after %v, want %v", at.stage, e, took, at.limit)
			}
		})
	}
}

func TestASlowServerGetsItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := mxstub.New(t, mxstub.Config{})
		srv.Script(new(wire).script(map[string]mxstub.Step{".": {Delay: 9 * time.Minute}, "DATA": {Delay: 119 * time.Second}, "": {Delay: 4 * time.Minute}}))
		if err := try(t, srv); err != nil {
			t.Error(err)
		}
	})
}

// TestAServerThatReadsNothing after it has asked for the data.
func TestAServerThatReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		go func() {
			b := make([]byte, 1000)
			for _, reply := range []string{"220 a", "250 b", "250 c", "250 d", "354 e"} {
				_, _ = io.WriteString(there, reply+"\r\n")
				if reply != "354 e" {
					_, _ = there.Read(b)
				}
			}
		}()
		c, err := reach(t, mxstub.New(t, mxstub.Config{}), Server{}, func(cfg *Config) {
			cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return here, nil }
		})
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		e := failure(t, c.Send(t.Context(), letter("bob"))[0].Err)
		if took := time.Since(start); e.Reply.Stage != AtData || took != 3*time.Minute+closingTimeout {
			t.Errorf("got %v after %v", e, took)
		}
	})
}

// TestAnEarlyRefusalIsReported comes while the data is still on its way.
func TestAnEarlyRefusalIsReported(t *testing.T) {
	for _, size := range []int{10, 1_000_000} {
		srv := mxstub.New(t, mxstub.Config{})
		srv.Script(new(wire).script(map[string]mxstub.Step{"DATA": {Reply: "354 Go\r\n552 5.3.4 Too big", Then: mxstub.HangUp}}))
		c := mustReach(t, srv, Server{})
		m := letter("bob")
		m.Data = strings.NewReader(strings.Repeat("x", size))
		e := failure(t, c.Send(t.Context(), m)[0].Err)
		if e.Reply.Code != 552 || e.Reply.Stage != AtData || covey.KindOf(e) != covey.Denied {
			t.Errorf("%d octets: got %v", size, e)
		}
	}
}

func TestContextEndsAConnect(t *testing.T) {
	for _, at := range []string{"", "EHLO"} {
		srv := mxstub.New(t, mxstub.Config{})
		ctx, cancel := context.WithCancel(t.Context())
		srv.Script(func(line string) mxstub.Step {
			if !strings.HasPrefix(line, at) {
				return mxstub.Step{}
			}
			cancel()
			return mxstub.Step{Then: mxstub.Silence}
		})
		cl, err := New(Config{Dial: func(context.Context, string, string) (net.Conn, error) { return srv.Connect(loopback.Addr()), nil }})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cl.Connect(ctx, Server{Addr: loopback}); !errors.Is(err, context.Canceled) {
			t.Errorf("%q: got %v", at, err)
		}
	}
}

func TestNobodyThere(t *testing.T) {
	_, err := reach(t, mxstub.New(t, mxstub.Config{}), Server{}, func(cfg *Config) {
		cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	})
	if e := failure(t, err); e.Reply.Stage != AtConnect || covey.KindOf(e) != covey.Unavailable || !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("got %v", e)
	}
}

func TestConfigIsChecked(t *testing.T) {
	for _, cfg := range []Config{{Hostname: "a b"}, {Hostname: "bücher.example"}, {EndTimeout: -1}} {
		if _, err := New(cfg); !errors.Is(err, covey.Invalid) {
			t.Errorf("%+v: got %v", cfg, err)
		}
	}
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var outboundRow = row{
	name: "outbound",
	what: "rate from submission to a remote server on loopback, relative to Postfix with the same number of connections",
	run:  runOutbound,
}

// outboundUsers is the number of users who submit mail. outboundConns is the number of connections
// to the remote server, and equals Covey's connection limit per destination.
const (
	outboundUsers = 64
	outboundConns = 20
)

func runOutbound(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", outboundUsers)
	s := new(sink)
	addr, err := s.listen()
	if err != nil {
		return nil, err
	}
	defer s.server.Close()
	covey, err := l.covey(ctx, accounts, "COVEY_OUTBOUND_DISABLED=false", "COVEY_OUTBOUND_SMARTHOST="+addr, "COVEY_OUTBOUND_UNSIGNED=true", "COVEY_LIMITS_OUTBOUND_RECIPIENTS=0")
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(l.dir, "postfix")
	if err := errors.Join(os.Mkdir(dir, 0o755), os.Chmod(l.dir, 0o755), os.Chmod(filepath.Dir(l.dir), 0o755)); err != nil {
		return nil, err
	}
	front, err := l.track(peerServer(thirdparty.StartPostfix(ctx, l.prefix, dir, thirdparty.Postfix{Sink: addr, Conns: outboundConns})))
	if err != nil {
		return nil, err
	}
	var coveyRates, peerRates []float64
	count := l.fullOrShort(20_000, 200)
	for range l.numRounds(3) {
		rate, err := s.relayRate(ctx, front.Addr["smtp"], nil, count/4)
		if err != nil {
			return nil, fmt.Errorf("postfix: %w", err)
		}
		peerRates = append(peerRates, rate)
		if rate, err = s.relayRate(ctx, covey.Addr["submission"], accounts, count); err != nil {
			return nil, fmt.Errorf("covey: %w", err)
		}
		coveyRates = append(coveyRates, rate)
		l.logf("Covey %.0f/s, Postfix %.0f/s", rate, peerRates[len(peerRates)-1])
	}
	own, other := percentile(coveyRates, 0.5), percentile(peerRates, 0.5)
	return []figure{
		{Name: "end-to-end rate vs. Postfix", Value: own / other, Goal: 3, Note: fmt.Sprintf("8 KiB, %d users, %d connections to the remote server, no DKIM signing", outboundUsers, outboundConns)},
		{Name: "Covey", Value: own, Unit: "/s"}, {Name: "Postfix", Value: other, Unit: "/s"},
	}, nil
}

var backlogRow = row{
	name: "backlog",
	what: "startup with 1,000,000 messages of 1 KiB in the outbound queue: time and memory until the first delivery",
	run:  runBacklog,
}

func runBacklog(ctx context.Context, l *lab) ([]figure, error) {
	accounts := thirdparty.Accounts("user", outboundUsers)
	silent, err := net.Listen("tcp", "127.0.0.1:0") // connections succeed but get no greeting
	if err != nil {
		return nil, err
	}
	defer silent.Close()
	env := []string{"COVEY_OUTBOUND_DISABLED=false", "COVEY_LIMITS_OUTBOUND_RECIPIENTS=0"}
	covey, err := l.covey(ctx, accounts, append(env, "COVEY_OUTBOUND_SMARTHOST="+silent.Addr().String())...)
	if err != nil {
		return nil, err
	}
	s := new(sink)
	count := l.fullOrShort(1_000_000, 500) / outboundUsers
	errs := make([]error, outboundUsers)
	var wg sync.WaitGroup
	for i := range outboundUsers {
		wg.Go(func() {
			errs[i] = submitMany(covey.Addr["submission"], accounts[i].Address, s.recipient(), count, 1<<10)
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	covey.node.Kill()
	addr, err := s.listen()
	if err != nil {
		return nil, err
	}
	defer s.server.Close()
	began := time.Now()
	restarted, err := l.start(covey.Dir, append(env, "COVEY_OUTBOUND_SMARTHOST="+addr)...)
	if err != nil {
		return nil, err
	}
	for s.got.Load() == 0 {
		if err := pause(ctx, 5*time.Millisecond); err != nil {
			return nil, err
		}
		if time.Since(began) > 10*time.Minute {
			return nil, errors.New("no message was delivered within 10 minutes")
		}
	}
	took := time.Since(began).Seconds()
	_, peak, err := memoryOf(restarted.PID)
	return []figure{
		{Name: "time from start to first delivery", Value: took, Unit: "s", Goal: 60, Most: true, Note: fmt.Sprintf("%d messages, after a kill", count*outboundUsers)},
		{Name: "peak memory until then", Value: peak, Unit: "MiB", Goal: 500, Most: true, Note: "VmHWM"},
	}, err
}

// A sink is a remote server that counts and discards messages.
type sink struct {
	host   string // listen address, also used as the recipient's domain literal; default 127.0.0.1
	server *gosmtp.Server
	got    atomic.Int64
}

// recipient returns an address at the sink.
func (s *sink) recipient() string {
	if s.host == "" {
		return "somebody@sink.example"
	}
	return "somebody@[" + s.host + "]"
}

func (s *sink) listen() (string, error) {
	s.server = gosmtp.NewServer(gosmtp.BackendFunc(func(*gosmtp.Conn) (gosmtp.Session, error) { return countSession{s: s}, nil }))
	s.server.Domain = "sink.example"
	l, err := net.Listen("tcp", cmp.Or(s.host, "127.0.0.1")+":0")
	if err != nil {
		return "", err
	}
	go s.server.Serve(l) //nolint:errcheck // it ends with Close
	return l.Addr().String(), nil
}

type countSession struct {
	discardSession
	s *sink
}

func (c countSession) Data(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	if err == nil {
		c.s.got.Add(1)
	}
	return err
}

// relayRate submits the given number of messages to the server at addr, and returns the rate at
// which they reached the sink.
func (s *sink) relayRate(ctx context.Context, addr string, users []thirdparty.Account, count int) (float64, error) {
	s.got.Store(0)
	began := time.Now()
	errs := make([]error, outboundUsers)
	var wg sync.WaitGroup
	for i := range outboundUsers {
		wg.Go(func() {
			from := "bench@example.net"
			if users != nil {
				from = users[i].Address
			}
			errs[i] = submitMany(addr, from, s.recipient(), count/outboundUsers, messageSize)
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	want := int64(count / outboundUsers * outboundUsers)
	for s.got.Load() < want {
		if err := pause(ctx, 5*time.Millisecond); err != nil {
			return 0, err
		}
		if time.Since(began) > 5*time.Minute {
			return 0, fmt.Errorf("%d of %d messages arrived", s.got.Load(), want)
		}
	}
	return float64(want) / time.Since(began).Seconds(), nil
}

// submitMany sends messages over one connection, logging in first if the sender is local.
func submitMany(addr, from, to string, count, size int) error {
	c, err := smtp.Dial(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	if local, ok := strings.CutSuffix(from, "@"+thirdparty.Domain); ok {
		if err := c.Auth(smtp.PlainAuth("", from, local, "127.0.0.1")); err != nil {
			return err
		}
	}
	body := strings.Repeat(strings.Repeat("x", 70)+"\r\n", size/72)
	for n := range count {
		if err := errors.Join(c.Mail(from), c.Rcpt(to)); err != nil {
			return err
		}
		w, err := c.Data()
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "From: %s\r\nTo: %s\r\nMessage-ID: <%d.%s>\r\nSubject: %d\r\n\r\n%s", from, to, time.Now().UnixNano(), from, n, body)
		if err := w.Close(); err != nil {
			return err
		}
	}
	return c.Quit()
}

package paper

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "bench" {
		return // started as a node's process, which no test here wants
	}
	goleak.VerifyTestMain(m)
}

// A taker is an SMTP server that refuses the first message, and keeps the others.
type taker struct {
	mu      sync.Mutex // guards the following fields
	refused bool
	never   bool // it refuses for good
	busy    bool // it refuses each time, for now
	got     []string
}

func (t *taker) NewSession(*smtp.Conn) (smtp.Session, error) { return &takerSession{taker: t}, nil }

type takerSession struct {
	*taker
	to string
}

func (s *takerSession) Reset()                               {}
func (s *takerSession) Logout() error                        { return nil }
func (s *takerSession) Mail(string, *smtp.MailOptions) error { return nil }
func (s *takerSession) Rcpt(to string, _ *smtp.RcptOptions) error {
	s.to = to
	return nil
}

func (s *takerSession) Data(r io.Reader) error {
	text, err := io.ReadAll(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		return err
	case s.never:
		return &smtp.SMTPError{Code: 550, Message: "never"}
	case !s.refused || s.busy:
		s.refused = true
		return &smtp.SMTPError{Code: 451, Message: "later"}
	}
	s.got = append(s.got, s.to+"\n"+string(text))
	return nil
}

// open serves until the test ends, and returns a sender that finds it by DNS.
func (t *taker) open(test *testing.T, count int) *sender {
	test.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		test.Fatal(err)
	}
	server := smtp.NewServer(t)
	server.Domain = "mail.example.org"
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	test.Cleanup(func() {
		_ = server.Close()
		<-served
	})
	n, err := startDNS("127.0.0.1:0")
	if err != nil {
		test.Fatal(err)
	}
	test.Cleanup(n.close)
	n.set([]string{"127.0.0.1"})
	names := newResolver(n.server.PacketConn.LocalAddr().String())
	test.Cleanup(names.close)
	s := newSender(names, count, 3, 2048)
	_, s.port, _ = net.SplitHostPort(l.Addr().String())
	return s
}

func TestSenderTriesAgainUntilAllIsTaken(t *testing.T) {
	server := new(taker)
	s := server.open(t, 5)
	if err := s.run(t.Context(), 1000, 2048); err != nil {
		t.Fatal(err)
	}
	if s.refusals.Load() != 1 || s.accepted.Load() != 5 || len(server.got) != 5 {
		t.Fatalf("%d refusals, %d taken, %d there", s.refusals.Load(), s.accepted.Load(), len(server.got))
	}
	c := newTally(s.token, s.to)
	for _, m := range server.got {
		to, text, _ := strings.Cut(m, "\n")
		user, _ := userNumber(to)
		c.scan(user, []byte(text))
		if len(text) < 2040 || len(text) > 2048 {
			t.Errorf("a message has %d octets, want 2048", len(text))
		}
	}
	if err := c.err(); err != nil {
		t.Error(err)
	}
}

func TestSenderEndsWhenRefusedForGood(t *testing.T) {
	s := (&taker{never: true}).open(t, 3)
	var reply interface{ Error() string }
	if err := s.run(t.Context(), 1000, 2048); !errors.As(err, &reply) || !strings.Contains(err.Error(), "550") {
		t.Errorf("%v, want the refusal", err)
	}
}

// Whoever waits in vain is told what the server says, and not only that the time is over.
func TestSenderSaysWhyMailIsNotTaken(t *testing.T) {
	s := (&taker{busy: true}).open(t, 1)
	ctx, cancel := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	waiting.Go(func() {
		for s.refusals.Load() == 0 && sleep(ctx, time.Millisecond) {
		}
		cancel()
	})
	if err := s.run(ctx, 1000, 2048); !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "451") {
		t.Errorf("%v, want the end and the refusal", err)
	}
}

func TestSenderStopsWhenAllPlacesAreTaken(t *testing.T) {
	s := newSender(newResolver("nowhere"), maxInFlight+1, 3, 2048) // each try fails at once, and the next is a second later
	ctx, cancel := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer cancel()
	waiting.Go(func() {
		for s.refusals.Load() < maxInFlight && sleep(ctx, time.Millisecond) {
		}
		cancel()
	})
	if err := s.run(ctx, 1e9, 2048); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want the end", err)
	}
}

func TestSenderStops(t *testing.T) {
	s := new(taker).open(t, 1_000_000)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := s.run(ctx, 10, 2048); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v, want the end of its time", err)
	}
}

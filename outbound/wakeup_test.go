package outbound

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/storage"
)

// withRunningQueue runs fn when only a wake-up can bring mail for example.net into the timetable. The leader
// has listed the domains, and a message for tomorrow keeps the queue from emptying, which would repeat that.
func withRunningQueue(t *testing.T, fn func(*sky, *mxstub.Server), change ...func(*Config)) {
	t.Helper()
	inBubble(t, func(s *sky) {
		server := s.serve("example.net", mxstub.Config{}, "127.0.0.2")
		s.schedule("other.example", 24*time.Hour)
		<-time.After(time.Minute)
		fn(s, server)
	}, change...)
}

// schedule queues a message for a domain that is due after a delay.
func (s *sky) schedule(domain string, delay time.Duration) {
	s.t.Helper()
	s.leave("alice@example.org", "scheduled@"+domain, &storage.Outgoing{
		Envelope:   storage.Envelope{NotBefore: s.now().Add(delay), Expires: s.now().Add(Lifetime)},
		Recipients: []storage.Addressee{{Address: "bob@" + domain, Domain: domain}},
	})
}

// keepsFor lets time pass, in which the server must receive nothing.
func (s *sky) keepsFor(d time.Duration, server *mxstub.Server) {
	s.t.Helper()
	<-time.After(d)
	if len(server.Mails()) > 0 {
		s.t.Fatal("the message was sent too early")
	}
}

// sendsAfter expects the message at the server when it is due, or up to two polls later.
func (s *sky) sendsAfter(due time.Duration, server *mxstub.Server) {
	s.t.Helper()
	s.within(due+20*time.Second, "the message is sent", func() bool { return len(server.Mails()) == 1 })
}

func TestArrivalLeavesWhenAHoldEnds(t *testing.T) {
	t.Parallel()
	var held atomic.Bool
	withRunningQueue(t, func(s *sky, server *mxstub.Server) {
		held.Store(true)
		s.submit("1@example.org", "bob@example.net")
		s.keepsFor(time.Minute, server)
		held.Store(false)
		s.sendsAfter(0, server)
	}, func(cfg *Config) {
		cfg.Hold = func() (bool, time.Time) { return held.Load(), time.Time{} }
	})
}

func TestArrivalLeavesWhenItIsDue(t *testing.T) {
	t.Parallel()
	// The shard tracks a short delay by recipient, and a long one by domain.
	for _, delay := range []time.Duration{30 * time.Second, 10 * time.Minute} {
		t.Run(delay.String(), func(t *testing.T) {
			withRunningQueue(t, func(s *sky, server *mxstub.Server) {
				s.schedule("example.net", delay)
				s.keepsFor(delay-time.Second, server)
				s.sendsAfter(time.Second, server)
			})
		})
	}
}

func TestArrivalLeavesAtItsFirstRetry(t *testing.T) {
	t.Parallel()
	withRunningQueue(t, func(s *sky, server *mxstub.Server) {
		server.Script(replying("RCPT", mxstub.Step{Reply: "450 4.2.0 Try again later"}))
		s.submit("1@example.org", "bob@example.net")
		s.keepsFor(30*time.Second, server)
		server.Script(func(string) mxstub.Step { return mxstub.Step{} })
		s.sendsAfter(maxBackoff(1), server)
	})
}

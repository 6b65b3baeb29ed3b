package outbound

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// queued returns the messages in the shard.
func (w *world) queued() []storage.OutgoingMessage {
	w.t.Helper()
	r, err := w.shards.Local(1)
	if err != nil {
		w.t.Fatal(err)
	}
	list, err := r.OutgoingAfter(0, 1000)
	if err != nil {
		w.t.Fatal(err)
	}
	return list
}

// When a sender dies, only the messages on the wire wait for it, and an operator can end that wait.
func TestOnlyMessagesInFlightWaitForADeadSender(t *testing.T) {
	const messages = 200
	withPeer(t, 0, func(s *sky, p *peer) {
		domain := sentBy(there, 1)[0]
		srv := s.serve(domain, mxstub.Config{}, "127.0.0.2")
		srv.Script(replying("DATA", mxstub.Step{Then: mxstub.Silence}))
		for i := range messages {
			s.submit(fmt.Sprintf("%d@example.org", i), "bob@"+domain)
		}
		<-time.After(30 * time.Second)
		if released, err := s.service.ReleaseStalled(s.t.Context(), 1, s.queued()); err != nil || len(released) > 0 {
			t.Errorf("released %v, %v from a node that is transmitting", released, err)
		}
		srv.Script(nil) // first, or the other node could connect while the server still hangs
		p.cut.Store(true)
		p.service.Kill()
		p.stop()
		s.within(30*time.Second, "the others are sent", func() bool { return s.left() == initialConns })
		<-time.After(lostAfter / 2)
		released, err := s.service.ReleaseStalled(s.t.Context(), 1, s.queued())
		if err != nil || len(released) != initialConns || s.uncertain() != initialConns {
			t.Fatalf("released %v, %v; %v counted as uncertain; want %d", released, err, s.uncertain(), initialConns)
		}
		s.within(30*time.Second, "the released ones are sent", s.empty)
		if n := len(srv.Mails()); n != messages {
			t.Errorf("%d messages arrived, want %d", n, messages)
		}
	})
}

// Holding a message stops it even if it is already queued at its sender.
func TestHoldStopsAnOfferedMessage(t *testing.T) {
	inBubble(t, func(s *sky) {
		srv := s.serve("example.net", mxstub.Config{}, "127.0.0.2")
		srv.Script(replying("DATA", mxstub.Step{Delay: time.Minute}))
		for i := range initialConns + 1 {
			s.submit(fmt.Sprintf("%d@example.org", i), "bob@example.net")
		}
		<-time.After(30 * time.Second)
		for _, m := range s.queued() {
			hold := storage.ChangeOutgoing{Selection: storage.Selection{Message: m.Number}, Change: storage.Hold, Time: time.Now()}
			if _, err := s.shards.Propose(s.t.Context(), 1, hold); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(10 * time.Minute)
		if s.left() != 1 || len(srv.Mails()) != initialConns {
			t.Errorf("%d messages are held and %d were sent, want 1 and %d", s.left(), len(srv.Mails()), initialConns)
		}
	})
}

// mutedShards drop the result of the first claims, as a leader of an earlier version does.
type mutedShards struct {
	mailbox.Shards
	left *atomic.Int32
}

func (m mutedShards) Propose(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	res, err := m.Shards.Propose(ctx, id, cmd)
	if _, claim := cmd.(storage.Attempt); !claim || err != nil {
		return res, err
	}
	switch m.left.Add(-1) {
	case 1:
		return new(storage.Result), nil
	case 0:
		return nil, covey.Errorf(covey.Unknown, "the reply was lost")
	}
	return res, nil
}

func TestUnconfirmedClaimIsReleased(t *testing.T) {
	var left atomic.Int32
	left.Store(2)
	inBubble(t, func(s *sky) {
		srv := s.serve("example.net", mxstub.Config{}, "127.0.0.2")
		s.submit("1@example.org", "bob@example.net")
		s.within(time.Minute, "it is sent", s.empty)
		if n := len(srv.Mails()); n != 1 || s.uncertain() != 0 || left.Load() >= 0 {
			t.Errorf("%d copies, %v counted as uncertain, %d claims to go", n, s.uncertain(), left.Load())
		}
	}, func(cfg *Config) { cfg.Shards = mutedShards{cfg.Shards, &left} })
}

// A leader and a sender work together if either does not know offers.
func TestEarlierVersionIsHandedClaimedJobs(t *testing.T) {
	withPeer(t, 0, func(s *sky, p *peer) {
		s.stop()
		s.cfg.Ask = func(ctx context.Context, _ covey.NodeID, b []byte) ([]byte, error) {
			var req request
			if err := json.Unmarshal(b, &req); err != nil || len(req.Offers) > 0 {
				t.Errorf("request %s: %v", b, err)
			}
			a, err := p.service.handle(req)
			if err != nil {
				return nil, err
			}
			a.Claims = false
			return json.Marshal(a)
		}
		s.run(2)
		domain := sentBy(there, 1)[0]
		srv := s.serve(domain, mxstub.Config{}, "127.0.0.2")
		for i := range 20 {
			s.submit(fmt.Sprintf("%d@example.org", i), "bob@"+domain)
		}
		s.within(time.Minute, "all is sent", s.empty)
		if n := len(srv.Mails()); n != 20 {
			t.Errorf("%d messages arrived, want 20", n)
		}
	})
}

func TestManualRetriesKeepTheBackoff(t *testing.T) {
	inBubble(t, func(s *sky) {
		srv := s.serve("example.net", mxstub.Config{}, "127.0.0.2")
		srv.Script(replying("RCPT", mxstub.Step{Reply: "451 4.3.0 Later"}))
		s.submit("1@example.org", "bob@example.net")
		for range 6 {
			<-time.After(15 * time.Second)
			retry := storage.ChangeOutgoing{Selection: storage.Selection{Message: s.queued()[0].Number}, Change: storage.Retry, Time: time.Now()}
			if _, err := s.shards.Propose(s.t.Context(), 1, retry); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(15 * time.Second)
		if to := s.queued()[0].Recipients[0]; to.Tries != 7 || time.Until(to.Due) > maxBackoff(1) {
			t.Errorf("after %d attempts the next is in %v, want 7 and at most %v", to.Tries, time.Until(to.Due), maxBackoff(1))
		}
	})
}

package delivery_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

// newSplitSite returns a site where ann and bob share a shard. In the other, carl and dora have not moved.
func newSplitSite(t *testing.T) *site { return newSplitSiteAt(t, directory.LevelRoutes) }

func newSplitSiteAt(t *testing.T, level uint32) *site {
	s := newSite(t, level)
	for _, name := range []string{"ann", "carl", "bob", "dora"} {
		s.add(name, name+"@a.test")
	}
	if shard := s.people["carl"].Shard; shard != s.people["dora"].Shard || shard == s.people["ann"].Shard {
		t.Fatal("unexpected shards")
	}
	route := routing.Route{Kind: routing.Split, Match: "a.test", Hop: routing.Hop{Host: "old.test", Port: 25, TLS: routing.NoTLS}}
	s.must(s.dir.RouteEditor().Set(t.Context(), directory.SetRoute{Route: route}))
	s.setOnOldServer("carl", true)
	s.setOnOldServer("dora", true)
	return s
}

func (s *site) setOnOldServer(name string, on bool) {
	_, err := s.dir.RouteEditor().SetOnOldServer(s.t.Context(), directory.SetOnOldServer{Account: s.people[name].ID, On: on})
	s.must(err)
}

// expectWaiting checks the local parts of the recipients in the outbound queues.
func (s *site) expectWaiting(want ...string) {
	s.t.Helper()
	s.drain()
	var got []string
	for _, m := range s.outgoing() {
		for _, r := range m.Recipients {
			if r.State == storage.Waiting {
				got = append(got, s.at(r.Address).Local)
			}
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Errorf("queued for %q, want %q", got, want)
	}
}

// transact delivers the same message on each call, to the given local parts.
func (s *site) transact(e delivery.Envelope, to ...string) delivery.Receipt {
	s.t.Helper()
	for _, local := range to {
		s.must(s.rcpt(&e, local+"@a.test"))
	}
	rec, err := s.Deliver(s.t.Context(), e, strings.NewReader("Message-ID: <1@far.test>\r\n\r\nHello\r\n"))
	s.must(err)
	return rec
}

func (s *site) accept(to ...string) delivery.Receipt {
	s.t.Helper()
	rec := s.transact(s.envelope("smtp"), to...)
	s.must(errors.Join(rec.Outcomes...))
	return rec
}

// confirmNow confirms a delivery in carl's shard.
func (s *site) confirmNow(rec delivery.Receipt) {
	s.Confirm(rec)
	s.receive("dora@a.test") // carries the confirmation
}

func TestSplitDomainWays(t *testing.T) {
	for _, way := range []string{"smtp", "lmtp", "login", "scheduled"} {
		t.Run(way, func(t *testing.T) {
			s := newSplitSite(t)
			s.alias("staff@a.test", "bob@a.test", "carl@a.test", "dora@a.test")
			s.must(errors.Join(s.transact(s.envelope(way), "carl", "staff").Outcomes...))
			s.attemptAll()
			s.expectWaiting("carl", "dora")
			s.expect("bob")
			s.setMigrating("carl", false)
			s.attemptAll()
			s.expectWaiting("dora")
			s.expect("bob", "carl")
		})
	}
}

func TestSplitDomain(t *testing.T) {
	for name, test := range map[string]func(*site){
		"resend": func(s *site) {
			s.journalTo("a.test", "vault@far.test", 0)
			for range 3 {
				s.ReplyLost(s.accept("carl"))
			}
			s.expectWaiting("carl", "vault")
		},
		"sent twice on purpose": func(s *site) {
			s.Confirm(s.accept("carl"))
			s.accept("carl")
			s.expectWaiting("carl", "carl")
		},
		"resend to more": func(s *site) {
			s.ReplyLost(s.accept("carl"))
			s.accept("carl", "dora")
			s.expectWaiting("carl", "dora")
		},
		"resend in two transactions": func(s *site) {
			s.ReplyLost(s.accept("carl", "dora"))
			s.Confirm(s.accept("carl"))
			s.accept("dora")
			s.expectWaiting("carl", "dora")
		},
		"resend to more with the same forward": func(s *site) {
			s.alias("staff@a.test", "carl@a.test", "fay@far.test")
			s.ReplyLost(s.accept("staff"))
			s.accept("staff", "dora")
			s.expectWaiting("carl", "dora", "fay")
		},
		"resend after the move": func(s *site) {
			s.ReplyLost(s.accept("carl"))
			s.setMigrating("carl", false)
			s.accept("carl")
			s.attemptAll()
			s.expect("carl")
		},
		"resend overtakes the cross-shard queue": func(s *site) {
			s.alias("staff@a.test", "ann@a.test", "carl@a.test")
			s.failCarlsShard(covey.Errorf(covey.Unavailable, "no leader"))
			s.ReplyLost(s.accept("staff"))
			s.failCarlsShard(nil)
			s.confirmNow(s.accept("staff"))
			s.expectWaiting("carl", "dora")
			s.expect("ann")
		},
		"resend overtakes a stalled node": func(s *site) {
			stalled := s.envelope("smtp")
			stalled.LastSeen = s.c.Now()
			s.c.Advance(time.Minute)
			s.confirmNow(s.accept("carl"))
			if err := s.transact(stalled, "carl").Outcomes[0]; !errors.Is(err, delivery.ErrOvertaken) {
				s.t.Errorf("got %v, want ErrOvertaken", err)
			}
			s.expectWaiting("carl", "dora")
		},
		"routing stopped": func(s *site) {
			s.setOnOldServer("carl", false)
			if err := s.try(delivery.Envelope{}, text, "carl@a.test"); !errors.Is(err, directory.ErrMigrating) {
				s.t.Errorf("got %v, want ErrMigrating", err)
			}
		},
		"spam": func(s *site) {
			s.must(s.try(checked(s.at("eve@far.test"), inbound.Verdict{Blocklists: []string{"list.test"}}), text, "carl@a.test"))
			if notify := s.queued().Recipients[0].Notify; notify != storage.NotifyNever {
				s.t.Errorf("NOTIFY is %v", notify)
			}
		},
		"bounce": func(s *site) {
			s.must(s.try(s.submission("carl", "carl@a.test"), text, "fay@far.test"))
			s.must(s.bounce())
			s.expectWaiting("carl")
			s.expect()
		},
		"automatic reply": func(s *site) {
			for range 2 {
				s.must(s.Answer(s.t.Context(), delivery.Answer{Account: s.people["ann"], To: s.at("carl@a.test"), Text: []byte(text), Hash: [16]byte{1}, Received: s.c.Now()}))
			}
			s.expectWaiting("carl")
			s.expect()
		},
		"postmaster alias without accounts": func(s *site) {
			s.setOnOldServer("ann", true)
			s.alias("postmaster@a.test", "bob@a.test")
			s.remove("bob@a.test")
			s.accept("postmaster")
			s.expectWaiting("ann")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newSplitSite(t)) })
	}
}

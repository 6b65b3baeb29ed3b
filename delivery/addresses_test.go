package delivery_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery/internal/origto"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/storage"
)

// listed returns the addresses in carl's only message. A site has no filter.Sorter to remove them.
func (s *site) listed() origto.List {
	s.t.Helper()
	carl := s.people["carl"]
	copies := s.inbox(s.t, carl.ID, carl.Shard)
	if len(copies) != 1 {
		s.t.Fatalf("got %d copies, want 1", len(copies))
	}
	_, l, _ := origto.Cut([]byte(copies[0]))
	return l
}

func TestEveryAddressReachesTheShard(t *testing.T) {
	want := []string{"staff@a.test", "team@b.test", "staff+x@a.test"}
	for name, send := range map[string]func(s *site, to []string){
		"direct": func(s *site, to []string) { s.receive(to...) },
		"waiting member": func(s *site, to []string) {
			s.setMigrating("carl", true)
			s.receive(to...)
			s.setMigrating("carl", false)
			s.must(s.deliverQueued())
		},
		"scheduled, one domain at a time": func(s *site, to []string) {
			e := s.submission("ann", "ann@a.test")
			e.Submission.HoldUntil = s.c.Now().Add(time.Minute)
			s.must(s.try(e, text, to...))
			for _, skipped := range []string{"a.test", "b.test"} {
				m := s.queued()
				m.Recipients = slices.DeleteFunc(m.Recipients, func(r storage.OutgoingRecipient) bool { return r.Domain == skipped })
				s.must(s.DeliverHere(s.t.Context(), m.shard, &m.OutgoingMessage)[0])
			}
		},
		"cross-shard queue": func(s *site, _ []string) {
			ann, carl := s.people["ann"], s.people["carl"]
			r, err := s.Recipient(s.t.Context(), ann.Address)
			s.must(err)
			e := checked(covey.Address{}, inbound.Verdict{})
			e.Recipients = append(e.Recipients, r)
			rec, err := s.Deliver(s.t.Context(), e, strings.NewReader(text))
			s.must(err)
			_, err = s.c.Propose(s.t.Context(), ann.Shard, storage.Enqueue{ID: rec.ID, Time: s.c.Now(), Rest: []storage.Rest{{
				Shard: carl.Shard, Account: carl.ID, Mailbox: storage.Inbox, Address: "carl@a.test", Original: strings.Join(want, ",\t"),
			}}})
			s.must(err)
			s.drain()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, directory.LevelOffice)
			s.add("ann", "ann@a.test")
			s.add("carl", "carl@a.test")
			s.alias("staff@a.test", "ann@a.test", "carl@a.test")
			s.alias("team@b.test", "ann@a.test", "carl@a.test")
			send(s, []string{want[2], want[1], want[0]})
			if got := s.listed(); !slices.Equal(got.Addresses, want) || got.Truncated {
				t.Errorf("got %+v, want %q", got, want)
			}
		})
	}
}

func TestTooManyAddresses(t *testing.T) {
	for _, c := range []struct {
		level  uint32
		digits int
		listed bool
	}{{directory.LevelOffice, 1, true}, {directory.LevelOffice, 50, true}, {directory.LevelOwners, 1, false}} {
		s := newSite(t, c.level)
		s.add("carl", "carl@a.test")
		var to []string
		for i := range origto.Max {
			to = append(to, fmt.Sprintf("carl+%0*d@a.test", c.digits, i))
		}
		s.must(s.try(checked(s.at("eve@far.test"), inbound.Verdict{}), text, append(to, "Carl@a.test")...))
		if got := s.listed(); got.Truncated != c.listed || slices.Contains(got.Addresses, "carl@a.test") != c.listed {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

package delivery_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

// newForwardingSite returns a split site where carl forwards to bob and fay, and keeps no copy.
func newForwardingSite(t *testing.T, level uint32) *site {
	s := newSplitSiteAt(t, level)
	s.forwardCarl(false, "bob@a.test", "fay@far.test")
	return s
}

func (s *site) forwardCarl(keepCopy bool, to ...string) {
	f := directory.Forwarding{KeepCopy: keepCopy}
	for _, address := range to {
		f.To = append(f.To, s.at(address))
	}
	s.must(s.dir.SetForwarding(s.t.Context(), s.at("carl@a.test"), f))
}

// move opens an account, and attempts the queued copies.
func (s *site) move(name string) {
	s.setMigrating(name, false)
	s.attemptAll()
}

// attemptAndCrash attempts the queued copies, but records no result.
func (s *site) attemptAndCrash() {
	for _, m := range s.outgoing() {
		s.DeliverHere(s.t.Context(), m.shard, &m.OutgoingMessage)
	}
}

func (s *site) expectForwarded() {
	s.t.Helper()
	s.expect("bob")
	s.expectWaiting("fay")
}

// acceptWithoutCarlsShard leaves carl's copy of a message to him and ann in the cross-shard queue.
func (s *site) acceptWithoutCarlsShard() {
	s.alias("staff@a.test", "ann@a.test", "carl@a.test")
	s.failCarlsShard(covey.Errorf(covey.Unavailable, "no leader"))
	s.accept("staff")
	s.failCarlsShard(nil)
}

func TestLateForwardWays(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"smtp", "lmtp", "login", "scheduled"} {
		t.Run(way, func(t *testing.T) {
			s := newForwardingSite(t, directory.LevelRoutes)
			s.must(errors.Join(s.transact(s.envelope(way), "carl").Outcomes...))
			s.attemptAll()
			s.setOnOldServer("carl", false)
			s.attemptAll()
			s.expect()
			s.expectWaiting("carl")
			want := s.queued().Recipients[0].Forward
			s.move("carl")
			s.expectForwarded()
			got := s.queued().Recipients[0].Forward
			if got.Sender != want.Sender || got.SenderAccount != want.SenderAccount {
				t.Errorf("the forward %+v has lost the sender of %+v", got, want)
			}
		})
	}
}

func TestLateForwardFromCrossShardQueueDuringUpgrade(t *testing.T) {
	t.Parallel()
	s := newForwardingSite(t, directory.LevelRoutes)
	s.acceptWithoutCarlsShard()
	s.expectWaiting("carl")
	s.move("carl")
	s.expect("ann", "bob")
	s.expectWaiting("fay")
}

func TestLateForwardWithFailedShard(t *testing.T) {
	t.Parallel()
	for failed := covey.ShardID(1); failed <= siteShards; failed++ {
		s := newForwardingSite(t, feature.Newest)
		s.accept("carl")
		s.setMigrating("carl", false)
		errs := map[covey.ShardID]error{failed: covey.Errorf(covey.Unavailable, "no leader")}
		s.c.Fail(func(id covey.ShardID, _ storage.Command) error { return errs[id] })
		if err := s.deliverQueued(); !errors.Is(err, covey.Unavailable) {
			t.Errorf("without shard %d: got %v, want Unavailable", failed, err)
		}
		s.failCarlsShard(nil)
		s.attemptAll()
		s.expectForwarded()
	}
}

func TestLateForward(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*site){
		"keeps a copy": func(s *site) {
			s.forwardCarl(true, "bob@a.test", "fay@far.test")
			s.accept("carl")
			s.move("carl")
			s.expect("bob", "carl")
			s.expectWaiting("fay")
		},
		"already forwarded on arrival": func(s *site) {
			s.forwardCarl(true, "bob@a.test", "fay@far.test")
			s.setOnOldServer("carl", false)
			s.accept("carl")
			s.move("carl")
			s.expect("bob", "carl")
			s.expectWaiting("fay")
		},
		"crashes, and another account moves": func(s *site) {
			s.forward("dora@a.test", "gil@far.test")
			s.accept("carl", "dora")
			s.setMigrating("carl", false)
			s.attemptAndCrash()
			s.attemptAndCrash()
			s.move("dora")
			s.expect("bob")
			s.expectWaiting("fay", "gil")
		},
		"target has not moved": func(s *site) {
			s.forwardCarl(false, "dora@a.test", "fay@far.test")
			s.forward("dora@a.test", "bob@a.test")
			s.accept("carl")
			s.setMigrating("carl", false)
			s.attemptAndCrash()
			s.attemptAll()
			s.expectWaiting("dora", "fay")
			s.move("dora")
			s.expectForwarded()
		},
		"target moves after a crash": func(s *site) {
			s.forwardCarl(false, "dora@a.test")
			s.accept("carl")
			s.setMigrating("carl", false)
			s.attemptAndCrash()
			s.move("dora")
			s.expect("dora")
			s.expectWaiting()
		},
		"target is full until after a crash": func(s *site) {
			s.accept("bob")
			s.must(s.dir.SetAccount(s.t.Context(), s.at("bob@a.test"), new(int64(1)), nil))
			s.accept("carl")
			s.setMigrating("carl", false)
			s.attemptAndCrash()
			s.expect("bob")
			s.must(s.dir.SetAccount(s.t.Context(), s.at("bob@a.test"), new(int64(0)), nil))
			s.attemptAll()
			s.expect("bob", "bob")
			s.expectWaiting("fay")
		},
		"loop": func(s *site) {
			s.forwardCarl(false, "dora@a.test")
			s.forward("dora@a.test", "carl@a.test")
			s.accept("carl")
			s.move("carl")
			s.move("dora")
			s.expect("dora")
			s.expectWaiting()
		},
		"alias without a mailbox": func(s *site) {
			s.alias("agency@a.test", "fay@far.test")
			s.forwardCarl(false, "agency@a.test")
			s.accept("carl")
			s.move("carl")
			s.expect()
			s.expectWaiting("fay")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newForwardingSite(t, feature.Newest)) })
	}
}

func TestLateForwardWithOtherFeatures(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*site){
		"moves between RCPT and DATA": func(s *site) {
			e := s.envelope("smtp")
			s.must(s.rcpt(&e, "carl@a.test"))
			s.setMigrating("carl", false)
			s.must(s.data(e))
			s.attemptAll()
			s.expectForwarded()
		},
		"moves while in the cross-shard queue": func(s *site) {
			s.acceptWithoutCarlsShard()
			s.setMigrating("carl", false)
			s.drain()
			s.attemptAll()
			s.expect("ann", "bob")
			s.expectWaiting("fay")
		},
		"moves without forwarding while in the cross-shard queue": func(s *site) {
			s.forwardCarl(false)
			s.acceptWithoutCarlsShard()
			s.setMigrating("carl", false)
			s.c.Fail(func(_ covey.ShardID, cmd storage.Command) error {
				d, _ := cmd.(storage.Deliver)
				for _, r := range d.Recipients {
					if r.Mailbox != storage.Inbox {
						s.t.Errorf("delivered to %q, for which no filters run", r.Mailbox)
					}
				}
				return nil
			})
			s.expect("ann", "carl")
			s.expectWaiting()
		},
		"list has the target too": func(s *site) {
			s.alias("staff@a.test", "bob@a.test", "carl@a.test")
			s.accept("staff")
			s.move("carl")
			s.expect("bob", "bob") // as if the old server had forwarded it
		},
		"spam": func(s *site) {
			s.must(s.try(checked(s.at("eve@far.test"), inbound.Verdict{Blocklists: []string{"list.test"}}), text, "carl@a.test"))
			s.move("carl")
			s.expect("carl")
			s.expectWaiting()
		},
		"renamed": func(s *site) {
			s.accept("carl")
			s.setMigrating("carl", false)
			s.rename("carl@a.test", "karl@a.test")
			s.attemptAll()
			s.expectForwarded()
		},
		"removed": func(s *site) {
			s.accept("carl")
			s.setMigrating("carl", false)
			s.remove("carl@a.test")
			s.attemptAll()
			s.expect("carl")
			s.expectWaiting()
		},
		"address reused": func(s *site) {
			s.accept("carl")
			s.setMigrating("carl", false)
			s.remove("carl@a.test")
			s.add("successor", "carl@a.test")
			s.forwardCarl(false, "ann@a.test")
			s.attemptAll()
			s.expect("carl")
		},
		"target in a journaled domain": func(s *site) {
			s.add("eva", "eva@b.test")
			s.journalTo("b.test", "vault@far.test", 0)
			s.forwardCarl(false, "eva@b.test")
			s.accept("carl")
			s.setMigrating("carl", false)
			s.attemptAndCrash()
			s.attemptAll()
			s.expect("eva")
			s.expectWaiting("vault")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newForwardingSite(t, feature.Newest)) })
	}
}

// The marks in the cross-shard queue outlast the migration, so they must not keep a command too large.
func TestLateForwardOfLargeList(t *testing.T) {
	t.Parallel()
	s := newForwardingSite(t, feature.Newest)
	var names, members []string
	for i := 0; len(names) <= storage.MaxAddressees; i++ {
		name := fmt.Sprint("member", i)
		if s.add(name, name+"@a.test").Shard == s.people["carl"].Shard {
			s.forward(name+"@a.test", "bob@a.test")
			s.setOnOldServer(name, true)
			names = append(names, name)
			members = append(members, name+"@a.test")
		}
	}
	s.alias("first@a.test", members[:len(members)/2]...)
	s.alias("second@a.test", members[len(members)/2:]...)
	s.accept("ann", "dora", "first", "second")
	for _, name := range append(names, "dora") {
		s.setMigrating(name, false)
	}
	s.drain()
	waiting := make(map[covey.AccountID]bool)
	for _, r := range s.queued().Recipients {
		waiting[r.Forward.Member] = true
	}
	if len(waiting) != storage.MaxAddressees {
		t.Errorf("%d copies wait to be forwarded, want %d", len(waiting), storage.MaxAddressees)
	}
	want := []string{"ann", "dora"} // dora has no forwarding, and takes no forwarder's place
	for _, name := range names {
		if !waiting[s.people[name].ID] {
			want = append(want, name)
		}
	}
	s.expect(want...)
}

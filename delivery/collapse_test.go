package delivery_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/memory"
)

// newLists returns a site in which all@, flat@ and nested@b.test reach the same 150 accounts, as do
// team0@ to team9@ together. It also returns the accounts' addresses, which are their names.
func newLists(t *testing.T) (s *site, members []string) {
	s = newSite(t, directory.LevelOffice)
	s.add("ann", "ann@a.test")
	var accounts []directory.NewAccount
	for i := range 150 {
		members = append(members, fmt.Sprintf("m%d@b.test", i))
		accounts = append(accounts, directory.NewAccount{Address: s.at(members[i])})
	}
	_, err := s.dir.AddAccounts(t.Context(), accounts)
	s.must(err)
	for _, name := range members {
		s.people[name], err = s.dir.Lookup(t.Context(), s.at(name))
		s.must(err)
	}
	var teams []string
	for i := range 10 {
		teams = append(teams, fmt.Sprintf("team%d@b.test", i))
		s.alias(teams[i], members[15*i:][:15]...)
	}
	s.alias("nested@b.test", teams...)
	s.alias("flat@b.test", members...)
	everyone := []covey.Address{{Domain: "b.test"}}
	s.must(s.dir.EditAlias(t.Context(), directory.EditAlias{Address: s.at("all@b.test"), Targets: everyone, Clear: directory.MembersOnly}))
	return s, members
}

// atEOF is an empty reader that calls itself.
type atEOF func()

func (f atEOF) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestOpenTransactionKeepsNoMembers(t *testing.T) {
	for way, lists := range map[string]string{
		"smtp": "all", "lmtp": "nested", "scheduled": "flat", "login": "team0 team1 team2 team3 team4 team5 team6 team7 team8 team9",
	} {
		t.Run(way, func(t *testing.T) {
			s, members := newLists(t)
			e, kept := s.envelope(way), 0
			for i, list := range strings.Fields(lists) {
				s.must(s.rcpt(&e, list+"@b.test"))
				kept += len(e.Recipients[i].Targets)
			}
			if kept > 64 {
				t.Errorf("the transaction keeps %d accounts", kept)
			}
			nothingReserved := func() {
				if used := s.memory.Stats().Used; used != 0 {
					t.Errorf("%d bytes are reserved", used)
				}
			}
			rec, err := s.Deliver(t.Context(), e, io.MultiReader(strings.NewReader(text), atEOF(nothingReserved)))
			s.must(errors.Join(append(rec.Outcomes, err)...))
			s.attemptAll()
			s.expect(members...)
			nothingReserved()
		})
	}
}

func TestExpansionNeedsMemory(t *testing.T) {
	s, _ := newLists(t)
	open := s.envelope("smtp")
	s.must(s.rcpt(&open, "all@b.test"))
	s.schedule("all@b.test")
	_, err := s.memory.Reserve(t.Context(), s.memory.Stats().Limit)
	s.must(err)
	e := s.envelope("smtp")
	for name, err := range map[string]error{
		"everyone":       s.rcpt(&e, "all@b.test"),
		"flat":           s.rcpt(&e, "flat@b.test"),
		"nested":         s.rcpt(&e, "nested@b.test"),
		"DATA":           s.data(open),
		"scheduled":      s.deliverQueued(),
		"vacation reply": s.Answer(t.Context(), delivery.Answer{Account: s.people["ann"], To: s.at("all@b.test"), Text: []byte(text)}),
	} {
		if !errors.Is(err, memory.ErrExhausted) {
			t.Errorf("%s: %v, want ErrExhausted", name, err)
		}
	}
	s.must(s.rcpt(&e, "ann@a.test"))
	s.must(s.data(e))
	s.expect("ann")
}

func TestLargeListKeepsItsRules(t *testing.T) {
	s, members := newLists(t)
	s.must(s.dir.EditAlias(t.Context(), directory.EditAlias{Address: s.at("closed@b.test"), Targets: []covey.Address{s.at("all@b.test")}, Set: directory.MembersOnly}))
	outsider, anonymous, late := s.envelope("login"), s.envelope("smtp"), s.envelope("smtp")
	s.must(s.rcpt(&anonymous, "closed@b.test"))
	s.must(s.rcpt(&late, "flat@b.test"))
	s.must(s.dir.RemoveAlias(t.Context(), s.at("flat@b.test")))
	for name, tt := range map[string]struct{ got, want error }{
		"not a member":       {s.rcpt(&outsider, "closed@b.test"), delivery.ErrMembersOnly},
		"second recipient":   {s.rcpt(&anonymous, "ann@a.test"), covey.Limit},
		"unverified":         {s.data(anonymous), delivery.ErrMembersOnly},
		"removed after RCPT": {s.data(late), covey.Unavailable},
	} {
		if !errors.Is(tt.got, tt.want) {
			t.Errorf("%s: %v, want %v", name, tt.got, tt.want)
		}
	}
	e := s.submission(members[1], members[1])
	s.setMigrating(members[0], true)
	s.must(s.rcpt(&e, "closed@b.test"))
	s.must(s.data(e))
	s.expect(members[1:]...)
	s.queued()
}

// The delivery to ann's domain expands the list in the other one, to see whether it leads to her too.
func TestListInAnotherDomainNeedsMemory(t *testing.T) {
	s, _ := newLists(t)
	e := s.envelope("scheduled")
	s.must(s.rcpt(&e, "ann@a.test"))
	s.must(s.rcpt(&e, "all@b.test"))
	s.must(s.data(e))
	_, err := s.memory.Reserve(t.Context(), s.memory.Stats().Limit)
	s.must(err)
	m := s.queued()
	m.Recipients = m.Recipients[:1]
	if err := s.DeliverHere(t.Context(), m.shard, &m.OutgoingMessage)[0]; !errors.Is(err, memory.ErrExhausted) {
		t.Errorf("got %v, want ErrExhausted", err)
	}
}

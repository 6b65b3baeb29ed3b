package delivery_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// newColleagues returns a site with ann and bob in one shard, and carl in the other.
func newColleagues(t *testing.T) *site {
	s := newSite(t, directory.LevelOwners)
	ann, carl, bob := s.add("ann", "ann@a.test"), s.add("carl", "carl@a.test"), s.add("bob", "bob@a.test")
	if ann.Shard != bob.Shard || ann.Shard == carl.Shard {
		t.Fatalf("ann, bob and carl are in shards %d, %d and %d", ann.Shard, bob.Shard, carl.Shard)
	}
	s.must(s.try(delivery.Envelope{}, "Subject: old\r\n\r\n", "carl@a.test"))
	return s
}

func (s *site) limitCarl(quota int64) {
	s.must(s.dir.SetAccount(s.t.Context(), s.at("carl@a.test"), &quota, nil))
}

// envelope returns the envelope of a message that arrives in the given way.
func (s *site) envelope(way string) delivery.Envelope {
	e := s.submission("ann", "ann@a.test")
	e.OneReply = way != "lmtp"
	switch way {
	case "smtp", "lmtp":
		e.Submission = nil
	case "scheduled":
		e.Submission.HoldUntil = s.c.Now().Add(time.Minute)
	}
	return e
}

// rcpt adds a recipient as a front end does.
func (s *site) rcpt(e *delivery.Envelope, to string) error {
	var user *directory.Account
	if e.Submission != nil {
		user = &e.Submission.Account
	}
	r, err := s.RecipientFor(s.t.Context(), s.at(to), user, e.Recipients)
	if err == nil {
		err = r.Admit(s.t.Context(), e.From, user, e.Recipients)
	}
	if err == nil {
		e.Recipients = append(e.Recipients, r)
	}
	return err
}

func (s *site) data(e delivery.Envelope) error {
	rec, err := s.Deliver(s.t.Context(), e, strings.NewReader(text))
	return cmp.Or(err, errors.Join(rec.Outcomes...))
}

// attemptAll attempts the queued recipients once, and removes those that get the message.
func (s *site) attemptAll() {
	for _, m := range s.outgoing() {
		for i, err := range s.DeliverHere(s.t.Context(), m.shard, &m.OutgoingMessage) {
			if err != nil {
				continue
			}
			done := storage.Selection{Message: m.Number, Recipients: []uint32{m.Recipients[i].Number}}
			_, err = s.c.Propose(s.t.Context(), m.shard, storage.ChangeOutgoing{Selection: done, Change: storage.Remove, Time: s.c.Now()})
			s.must(err)
		}
	}
}

func (s *site) copies(name string) int {
	return len(s.inbox(s.t, s.people[name].ID, s.people[name].Shard))
}

// failCarlsShard makes carl's shard fail with an error, or work again.
func (s *site) failCarlsShard(err error) {
	down := map[covey.ShardID]error{s.people["carl"].Shard: err}
	s.down = down
	s.c.Fail(func(id covey.ShardID, _ storage.Command) error { return down[id] })
}

// Whatever carl's state is, bob gets the message immediately. Loops are a property of the message; see
// TestLoops and TestNothingLeaves.
func TestOneRecipientsState(t *testing.T) {
	const (
		rcpt   = "fails at RCPT"
		data   = "fails after DATA"
		waits  = "waits"
		stored = "is stored"
	)
	var (
		none      = func(*site) {}
		full      = func(s *site) { s.limitCarl(1) }
		migrating = func(s *site) { s.setMigrating("carl", true) }
		down      = func(s *site) { s.failCarlsShard(covey.Errorf(covey.Unavailable, "no leader")) }
		diskFull  = func(s *site) { s.failCarlsShard(covey.Errorf(covey.DiskFull, "no space")) }
		disabled  = func(s *site) { s.must(s.dir.SetAccount(s.t.Context(), s.at("carl@a.test"), nil, new(true))) }
		removed   = func(s *site) { s.remove("carl@a.test") }
		renamed   = func(s *site) { s.rename("carl@a.test", "karl@a.test") }
	)
	ways := [...]string{"smtp", "lmtp", "login", "scheduled"}
	type results [len(ways)]string
	for _, tt := range []struct {
		name          string
		to            string // in addition to bob
		before, after func(*site)
		want          results
	}{
		{"unknown", "nobody", none, none, results{rcpt, rcpt, rcpt, rcpt}},
		{"disabled", "carl", disabled, none, results{stored, stored, stored, stored}},
		{"full", "carl", full, none, results{rcpt, rcpt, waits, waits}},
		{"full member", "staff", full, none, results{waits, waits, waits, waits}},
		{"full member and recipient", "staff carl", full, none, results{2: waits, waits}},
		{"full after RCPT", "carl", none, full, results{stored, stored, stored, waits}},
		{"migrating", "carl", migrating, none, results{rcpt, rcpt, waits, waits}},
		{"migrating after RCPT", "carl", none, migrating, results{waits, data, waits, waits}},
		{"migrating member and recipient", "carl staff", none, migrating, results{waits, waits, waits, waits}},
		{"shard down", "carl", down, none, results{rcpt, rcpt, waits}},
		{"disk full", "carl", diskFull, none, results{rcpt, rcpt, waits, waits}},
		{"disk full after RCPT", "carl", none, diskFull, results{waits, data, waits, waits}},
		{"removed after RCPT", "carl", none, removed, results{stored, stored, stored, stored}},
		{"renamed after RCPT", "carl", none, renamed, results{stored, stored, stored, stored}},
	} {
		for i, want := range tt.want {
			if want == "" {
				continue
			}
			t.Run(tt.name+"/"+ways[i], func(t *testing.T) {
				t.Parallel()
				s := newColleagues(t)
				s.alias("staff@a.test", "bob@a.test", "carl@a.test")
				tt.before(s)
				e, got := s.envelope(ways[i]), waits
				s.must(s.rcpt(&e, "bob@a.test"))
				for _, to := range strings.Fields(tt.to) {
					if s.rcpt(&e, to+"@a.test") != nil {
						got = rcpt
					}
				}
				tt.after(s)
				if s.data(e) != nil {
					got = data
				}
				s.attemptAll()
				if s.copies("carl") > 1 {
					got = stored
				}
				if got != want || s.copies("bob") != 1 {
					t.Fatalf("carl's copy %s and bob has %d; want %q and 1", got, s.copies("bob"), want)
				}
				if want != waits {
					return
				}
				s.limitCarl(0)
				s.setMigrating("carl", false)
				s.failCarlsShard(nil)
				s.attemptAll()
				s.expect("bob", "carl", "carl")
			})
		}
	}
}

func TestSubmissionNeedsOneShard(t *testing.T) {
	s := newColleagues(t)
	s.down = map[covey.ShardID]error{s.people["carl"].Shard: covey.DiskFull}
	e := s.envelope("login")
	s.must(s.rcpt(&e, "carl@a.test"))
	if err := s.data(e); !errors.Is(err, covey.DiskFull) {
		t.Errorf("got %v, want DiskFull", err)
	}
}

func TestReportsAboutAWaitingCopy(t *testing.T) {
	for asked, want := range map[delivery.Notify]delivery.Notify{
		0:                      delivery.NotifyFailure | delivery.NotifyDelay,
		delivery.NotifyFailure: delivery.NotifyFailure,
		delivery.NotifyNever:   delivery.NotifyNever,
	} {
		t.Run(fmt.Sprint(asked), func(t *testing.T) {
			s := newColleagues(t)
			s.limitCarl(1)
			e := s.envelope("login")
			e.Submission.EnvelopeID = "id"
			s.must(s.rcpt(&e, "carl@a.test"))
			e.Recipients[0].Notify = asked
			s.must(s.data(e))
			m := s.queued()
			if got := m.Recipients[0].Notify; got != want || m.EnvelopeID != "id" {
				t.Fatalf("queued with NOTIFY %v and ENVID %q, want %v and id", got, m.EnvelopeID, want)
			}
			if asked != 0 {
				return
			}
			s.rename("ann@a.test", "anna@a.test")
			s.rename("bob@a.test", "ann@a.test")
			late := storage.Report{Selection: storage.Selection{Message: m.Number, Recipients: []uint32{0}}, Delayed: m.Time}
			s.must(s.Report(t.Context(), m.shard, e.From, []byte("Subject: late\r\n\r\n"), late))
			s.expect("carl", "ann")
			s.must(s.bounce())
			if s.drain(); s.copies("ann") < 2 {
				t.Error("ann has no bounce")
			}
		})
	}
}

// The outbound queue delivers to one domain at a time, and both deliveries have dora's forward.
func TestWaitingMemberBesideARepeatedForward(t *testing.T) {
	s := newColleagues(t)
	if dora := s.add("dora", "dora@a.test"); dora.Shard != s.people["carl"].Shard {
		t.Fatalf("dora is in shard %d, want carl's", dora.Shard)
	}
	s.forward("dora@a.test", "dora@far.test")
	s.alias("staff@b.test", "dora@a.test", "carl@a.test")
	s.limitCarl(1)
	e := s.envelope("scheduled")
	s.must(s.rcpt(&e, "dora@a.test"))
	s.must(s.rcpt(&e, "staff@b.test"))
	s.must(s.data(e))
	m := s.queued()
	for _, i := range []int{0, 1, 1} { // the last is a retry
		one := m.OutgoingMessage
		one.Recipients = m.Recipients[i : i+1]
		s.must(s.DeliverHere(t.Context(), m.shard, &one)[0])
	}
	queued := make(map[string]int)
	for _, m := range s.outgoing() {
		for _, r := range m.Recipients {
			queued[r.Address]++
		}
	}
	if queued["carl@a.test"] != 1 || queued["dora@far.test"] != 1 {
		t.Errorf("queued %v, want carl@a.test and dora@far.test once each", queued)
	}
}

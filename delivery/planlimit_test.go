package delivery_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/storage"
)

// newCustomers returns a site where ann and amy are in a.test, which has an hourly limit, and bob is in b.test.
func newCustomers(t *testing.T, hourly string) *site {
	t.Parallel()
	s := newSite(t, feature.Newest)
	s.add("ann", "ann@a.test")
	s.add("amy", "amy@a.test")
	s.add("bob", "bob@b.test")
	s.setPlan("a.test", option.HourlyRecipients, hourly)
	return s
}

func (s *site) setPlan(domain, name, text string) {
	s.must(directory.Options{Directory: s.dir}.ChangeDomain(s.t.Context(), domain, map[string]string{name: text}))
}

// address returns the envelope of a user's message, as a front end builds it.
func (s *site) address(name string, to ...string) (delivery.Envelope, error) {
	e := s.submission(name, s.people[name].Address.String())
	e.OneReply = true
	for _, address := range to {
		err := s.rcpt(&e, address)
		if errors.Is(err, covey.Denied) {
			var r delivery.Recipient
			r, err = s.Outside(s.people[name].ID, s.at(address), 0)
			e.Recipients = append(e.Recipients, r)
		}
		if err != nil {
			return e, err
		}
	}
	return e, nil
}

// write submits a message that is not a resend of an earlier one.
func (s *site) write(name string, to ...string) error {
	e, err := s.address(name, to...)
	if err != nil {
		return err
	}
	s.c.Advance(time.Millisecond)
	return s.writeText(e, fmt.Sprint(s.c.Now()))
}

func (s *site) writeText(e delivery.Envelope, body string) error {
	rec, err := s.Deliver(s.t.Context(), e, strings.NewReader("Subject: hello\r\n\r\n"+body+"\r\n"))
	return errors.Join(err, errors.Join(rec.Outcomes...))
}

func (s *site) wantOverPlan(what string, err error) {
	s.t.Helper()
	over, ok := errors.AsType[*delivery.AllowanceError](err)
	if !ok || over.Domain != "a.test" || !errors.Is(err, covey.Limit) {
		s.t.Fatalf("%s: got %v, want the limit of a.test", what, err)
	}
}

func (s *site) addDomainAlias(name, target string) {
	s.must(s.dir.AddDomain(s.t.Context(), name))
	s.must(s.dir.EditAlias(s.t.Context(), directory.EditAlias{Address: covey.Address{Domain: name}, Targets: []covey.Address{{Domain: target}}}))
}

func TestPlanCountsRecipientsInOtherDomains(t *testing.T) {
	s := newCustomers(t, "3")
	s.addDomainAlias("alias.test", "a.test")
	s.must(s.write("ann", "x@far.test", "amy@a.test", "bob@b.test"))
	s.must(s.write("amy", "y@far.test", "ann@alias.test"))
	s.wantOverPlan("external", s.write("ann", "z@far.test"))
	s.wantOverPlan("another customer", s.write("amy", "bob@b.test"))
	s.must(s.write("ann", "amy@a.test", "amy@alias.test"))
	s.must(s.write("bob", "ann@a.test", "w@far.test", "x@far.test", "y@far.test", "z@far.test"))

	s.purge("ann@a.test")
	s.add("ann", "ann@a.test")
	s.wantOverPlan("a new account", s.write("ann", "z@far.test"))
	s.wantOverPlan("an automatic reply", s.Answer(t.Context(), delivery.Answer{Account: s.people["ann"], To: s.at("bob@b.test"), Text: []byte(text)}))
	if s.AllowForward(storage.Forward{Via: "list@alias.test"}) {
		t.Error("a domain alias has an allowance of its own")
	}

	s.c.Advance(time.Hour + 5*time.Minute)
	s.must(s.write("ann", "x@far.test", "y@far.test", "z@far.test"))
}

func TestMessageLargerThanThePlan(t *testing.T) {
	s := newCustomers(t, "2")
	e, err := s.address("ann", "x@far.test", "bob@b.test", "z@far.test")
	s.wantOverPlan("the third recipient", err) // which makes meeting messages wait, unlike other limits
	s.must(s.writeText(e, "for the first two"))
}

func TestPlanHoldsForConcurrentMessages(t *testing.T) {
	s := newCustomers(t, "3")
	var sent atomic.Int32
	var wg sync.WaitGroup
	var envelopes []delivery.Envelope
	for range 8 {
		e, err := s.address("ann", "bob@b.test")
		s.must(err)
		envelopes = append(envelopes, e)
	}
	for i, e := range envelopes {
		wg.Go(func() {
			if s.writeText(e, fmt.Sprint(i)) == nil {
				sent.Add(1)
			}
		})
	}
	wg.Wait()
	if sent.Load() != 3 || s.copies("bob") != 3 {
		t.Errorf("%d messages were accepted and %d stored, want 3", sent.Load(), s.copies("bob"))
	}
}

func TestPlanRefundsWhatIsNotSent(t *testing.T) {
	s := newCustomers(t, "1")
	e, err := s.address("ann", "bob@b.test")
	s.must(err)
	s.c.Fail(func(covey.ShardID, storage.Command) error { return covey.Errorf(covey.DiskFull, "no space") })
	if s.writeText(e, "lost") == nil {
		t.Fatal("a full disk stored the message")
	}
	s.c.Fail(func(covey.ShardID, storage.Command) error { return nil })

	e.Submission.HoldUntil = s.c.Now().Add(time.Minute)
	s.must(s.writeText(e, "scheduled"))
	s.wantOverPlan("after a scheduled message", s.write("ann", "bob@b.test"))
	m := s.queued()
	_, err = s.CheckResubmit(t.Context(), &m.OutgoingMessage)
	s.must(err)
	s.Refund(t.Context(), &m.OutgoingMessage)
	s.Refund(t.Context(), &m.OutgoingMessage)
	s.must(s.write("ann", "bob@b.test"))
	s.wantOverPlan("after two refunds", s.write("ann", "bob@b.test"))
}

func TestPlanCountsExternalForwards(t *testing.T) {
	s := newCustomers(t, "2")
	for i, want := range []bool{true, true, false} {
		if got := s.AllowForward(storage.Forward{Via: fmt.Sprintf("list%d@a.test", i)}); got != want {
			t.Errorf("forward %d: allowed = %t", i, got)
		}
	}
	s.wantOverPlan("after forwards", s.write("ann", "x@far.test"))
	if !s.AllowForward(storage.Forward{Via: "list@b.test"}) {
		t.Error("the limit applies to another domain")
	}
}

// attempt attempts the only queued message as package outbound does after the given attempts.
func (s *site) attempt(tries uint32, reply string) error {
	m := s.queued()
	m.Recipients[0].Tries = tries + 1
	m.Recipients[0].Reply = reply
	return s.DeliverHere(s.t.Context(), m.shard, &m.OutgoingMessage)[0]
}

func TestForwardToAnotherCustomerWaitsForThePlan(t *testing.T) {
	for name, setUp := range map[string]func(*site){
		"alias":   func(s *site) { s.alias("info@a.test", "bob@b.test") },
		"list":    func(s *site) { s.alias("info@a.test", "amy@a.test", "bob@b.test") },
		"account": func(s *site) { s.add("info", "info@a.test"); s.forward("info@a.test", "bob@b.test") },
	} {
		t.Run(name, func(t *testing.T) {
			s := newCustomers(t, "1")
			setUp(s)
			for _, body := range []string{"first", "second"} {
				s.must(s.try(delivery.Envelope{From: s.at("eve@far.test")}, "Subject: "+body+"\r\n\r\n", "info@a.test"))
			}
			for tries, reply := range []string{"", storage.OverLimitReply, fixedtext.AccountReleased} {
				if err := s.attempt(uint32(tries), reply); err == nil || err.Error() != storage.OverLimitReply || s.copies("bob") != 1 {
					t.Fatalf("after %q: got %v, and bob has %d copies", reply, err, s.copies("bob"))
				}
			}
			s.c.Advance(time.Hour + 5*time.Minute)
			s.must(s.attempt(3, storage.OverLimitReply))
			if s.copies("bob") != 2 {
				t.Errorf("bob has %d copies, want 2", s.copies("bob"))
			}
			s.wantOverPlan("after the waiting copy", s.write("ann", "x@far.test"))
		})
	}
}

func TestScheduledMessageToAListCountsItsMembers(t *testing.T) {
	s := newCustomers(t, "1")
	s.alias("info@a.test", "bob@b.test")
	s.must(s.write("ann", "bob@b.test"))
	e, err := s.address("ann", "info@a.test")
	s.must(err)
	e.Submission.HoldUntil = s.c.Now().Add(time.Minute)
	s.must(s.writeText(e, "later"))
	s.attemptAll()
	s.attemptAll()
	if m := s.queued(); s.copies("bob") != 1 || m.Recipients[0].Forward.Member != s.people["bob"].ID {
		t.Errorf("bob has %d copies, and the queue has %+v", s.copies("bob"), m.Recipients)
	}
}

func TestHeldAccountCannotFloodOtherCustomers(t *testing.T) {
	s := newCustomers(t, "")
	s.must(s.dir.UpdateSendHold(t.Context(), s.people["ann"].ID, func(h *directory.SendHold) { h.Since = s.c.Now() }))
	for range 21 {
		s.must(s.write("ann", "bob@b.test")) // without a plan
	}
	s.setPlan("a.test", option.MaxAccounts, "10")
	for range 20 {
		s.must(s.write("ann", "bob@b.test"))
	}
	if err := s.write("ann", "bob@b.test"); !errors.Is(err, covey.Limit) {
		t.Errorf("the 21st message: got %v, want Limit", err)
	}
	s.must(s.write("ann", "amy@a.test", "x@far.test"))
	s.must(s.write("amy", "bob@b.test"))
}

// If an alias's members were counted first, the message would never fit, and each attempt would use up the limit.
func TestAliasMembersCountAfterNamedRecipients(t *testing.T) {
	s := newCustomers(t, "2")
	s.alias("info@a.test", "bob@b.test")
	s.must(s.write("ann", "info@a.test", "x@far.test", "y@far.test"))
	if s.copies("bob") != 0 {
		t.Error("the alias's member got its copy over the limit")
	}
}

func TestPlanRefundsMembersOfAFailedMessage(t *testing.T) {
	s := newCustomers(t, "1")
	s.alias("info@a.test", "bob@b.test")
	s.c.Fail(func(covey.ShardID, storage.Command) error { return covey.Errorf(covey.DiskFull, "no space") })
	if s.write("ann", "info@a.test") == nil {
		t.Fatal("a full disk stored the message")
	}
	s.c.Fail(func(covey.ShardID, storage.Command) error { return nil })
	s.must(s.write("ann", "x@far.test"))
}

func TestPendingDomainReceivesThroughItsAliasWithoutLimit(t *testing.T) {
	s := newCustomers(t, "1")
	s.addDomainAlias("alias.test", "a.test")
	s.setPlan("a.test", option.Pending, option.On)
	for _, body := range []string{"first", "second"} {
		s.must(s.try(delivery.Envelope{From: s.at("eve@far.test")}, "Subject: "+body+"\r\n\r\n", "ann@alias.test"))
	}
	if s.copies("ann") != 2 {
		t.Errorf("ann has %d copies, want 2", s.copies("ann"))
	}
}

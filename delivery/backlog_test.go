package delivery_test

import (
	"errors"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/option"
)

func TestBacklogOfAFullAccount(t *testing.T) {
	s := newCustomers(t, "100")
	s.alias("staff@a.test", "ann@a.test", "amy@a.test")
	s.alias("friends@b.test", "bob@b.test", "amy@a.test")
	setQuota := func(quota int64) { s.must(s.dir.SetAccount(t.Context(), s.at("amy@a.test"), &quota, nil)) }
	s.must(s.write("ann", "amy@a.test"))
	setQuota(1)

	delivery.AddBacklog(s.Service, s.people["amy"].ID, 100<<20)
	s.must(s.write("ann", "amy@a.test")) // which exceeds the limit
	for _, to := range []string{"amy@a.test", "staff@a.test"} {
		if err := s.write("ann", to); !errors.Is(err, covey.OverQuota) {
			t.Errorf("to %s: got %v, want OverQuota", to, err)
		}
	}
	if err := s.rcpt(&delivery.Envelope{}, "staff@a.test"); !errors.Is(err, covey.OverQuota) {
		t.Errorf("to a list, without a login: got %v, want OverQuota", err)
	}
	s.must(s.write("bob", "friends@b.test"))

	setQuota(1 << 20)
	s.must(s.write("ann", "amy@a.test"))
	setQuota(1)
	s.setPlan("a.test", option.HourlyRecipients, "")
	s.must(s.write("ann", "amy@a.test"))
	s.setPlan("a.test", option.HourlyRecipients, "100")
	if err := s.write("ann", "amy@a.test"); !errors.Is(err, covey.OverQuota) {
		t.Errorf("after the quota was changed and restored: got %v, want OverQuota", err)
	}
	s.c.Advance(2 * time.Hour) // the waiting mail has expired
	s.must(s.write("ann", "amy@a.test"))
}

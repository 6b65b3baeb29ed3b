package outbound

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/storage"
)

// pendingConfig has the domain firm.test, which is pending.
func pendingConfig(created, since time.Time) *Config {
	return &Config{
		Local:         func(string) bool { return false },
		DomainCreated: func(string) time.Time { return created },
		PendingSince:  func(domain string) (time.Time, bool) { return since, domain == "firm.test" },
	}
}

func TestWhichMailForAPendingDomainStaysHere(t *testing.T) {
	since := time.Unix(1e9, 0)
	cfg := pendingConfig(since.Add(-time.Hour), since)
	resolved := storage.Forward{Resolution: &storage.Resolution{}}
	member := storage.Forward{Via: "all@firm.test", Member: 7}
	for name, tc := range map[string]struct {
		forward storage.Forward
		due     time.Time
		want    bool
	}{
		"external":                {storage.Forward{}, time.Time{}, false},
		"waiting member":          {member, since.Add(time.Hour), true},
		"with a success report":   {resolved, time.Time{}, true},
		"due while it was active": {resolved, since.Add(-time.Second), true},
		"due in the same second":  {resolved, since.Add(time.Second / 2), true},
		"due later":               {resolved, since.Add(time.Second), false},
	} {
		m := &storage.OutgoingMessage{Envelope: storage.Envelope{NotBefore: tc.due}}
		to := &storage.OutgoingRecipient{Addressee: storage.Addressee{Domain: "firm.test", Forward: tc.forward}}
		if got := cfg.routeOf(nil, m, to).isLocal(); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

func TestPendingDomainSignsOnlyMailFromWhenItWasActive(t *testing.T) {
	since := time.Unix(1e9, 0)
	earlier := since.Add(-time.Hour)
	for name, tc := range map[string]struct {
		created, queued time.Time
		want            bool
	}{
		"queued while active":        {earlier, since.Add(-time.Second), true},
		"queued while pending":       {earlier, since.Add(time.Second), false},
		"queued before it was added": {earlier, earlier.Add(-time.Hour), false},
		"never active":               {since, since.Add(-time.Second), false},
	} {
		if got := pendingConfig(tc.created, since).mayUseKey("firm.test", &storage.OutgoingMessage{Time: tc.queued}); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}

func TestPendingDomainWaitsIfItsMXIsThisCluster(t *testing.T) {
	dns := dnsstub.Start(t, 0)
	for _, host := range []string{"self", "other", "old"} {
		dns.Set(host+".example", "A", "127.0.0.1")
	}
	dns.Set("private.example", "A", "10.0.0.1")
	resolver, err := mx.New(mx.Config{
		Servers: []string{dns.Addr()}, Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
		Own: func() []string { return []string{"self.example"} },
	})
	if err != nil {
		t.Fatal(err)
	}
	cfg := pendingConfig(time.Time{}, time.Time{})
	cfg.Resolver = resolver
	cfg.Hostnames = func() []string { return []string{"self.example", "Other.example"} }
	for _, tc := range []struct {
		records []string
		want    error
	}{
		{[]string{"10 self.example."}, errNotActivated},
		{[]string{"10 other.example.", "20 old.example."}, errNotActivated},
		{[]string{"10 private.example."}, errNotActivated},
		{[]string{"10 old.example.", "20 other.example."}, nil},
	} {
		dns.Set("firm.test", "MX", tc.records...)
		route, err := cfg.route(t.Context(), "firm.test")
		if !errors.Is(err, tc.want) || err == nil && len(route.Hosts) != 1 {
			t.Errorf("%v: got %v, %v, want %v", tc.records, route.Hosts, err, tc.want)
		}
	}
	dns.Set("absent.test", "MX", "10 self.example.")
	if _, err := cfg.route(t.Context(), "absent.test"); !errors.Is(err, covey.Loop) {
		t.Errorf("a domain that is not hosted: got %v, want a loop", err)
	}
}

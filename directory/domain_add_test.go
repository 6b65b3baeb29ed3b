package directory

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/option"
)

func hostingSamples() []Command {
	return []Command{AddDomainWithOptions{AddDomain{"a.example", testTime}, option.NewSet(optionTexts{"n": "v"}, testTime)}}
}

func TestDomainAndOptionsAreAddedByOneCommand(t *testing.T) {
	l := withOptionOwners(t, feature.LevelHosting)
	hosting := Hosting{l.Service}
	before := l.Applied()
	texts := optionTexts{option.Pending: option.On, option.MaxAccounts: "10", option.Suspended: ""}
	if err := (Options{l.Service}).AddDomain(t.Context(), "Bücher.example", texts); err != nil {
		t.Fatal(err)
	}
	if n := l.Applied() - before; n != 1 {
		t.Errorf("%d commands were applied, want 1", n)
	}
	if !hosting.Pending("xn--bcher-kva.example") || hosting.Plan("bücher.example").MaxAccounts != 10 {
		t.Errorf("the domain has the options %v", Options{l.Service}.Domain("bücher.example"))
	}
	stored := map[string]domain{l.DomainName("bücher.example"): {}}
	if err := l.state.db.loadOptions(stored); err != nil {
		t.Fatal(err)
	}
	if got := stored[l.DomainName("bücher.example")].options; len(got) != 2 {
		t.Errorf("the database has %v, want two options", got)
	}
}

func TestRejectedDomainChangesNoOptions(t *testing.T) {
	pending := optionTexts{option.Pending: option.On}
	for name, c := range map[string]struct {
		level  uint32
		domain string
		texts  optionTexts
		want   covey.Kind
	}{
		"existing domain":   {feature.LevelHosting, "a.example", pending, covey.Exists},
		"during an upgrade": {feature.LevelHosting - 1, "c.example", pending, covey.Unavailable},
		"too large":         {feature.LevelHosting, "c.example", optionTexts{"n": strings.Repeat("x", option.MaxBytes)}, covey.Limit},
	} {
		l := withOptionOwners(t, c.level)
		err := Options{l.Service}.AddDomain(t.Context(), c.domain, c.texts)
		if !errors.Is(err, c.want) || l.Local("c.example") || (Hosting{l.Service}).Pending("a.example") {
			t.Errorf("%s: got %v and the domains %v, want %v and no change", name, err, l.Domains(), c.want)
		}
	}
}

func TestDefaultOptionsNeedNoUpgrade(t *testing.T) {
	l := withOptionOwners(t, feature.LevelHosting-1)
	if err := (Options{l.Service}).AddDomain(t.Context(), "c.example", optionTexts{option.Pending: ""}); err != nil {
		t.Fatal(err)
	}
}

func TestPendingDomainIsNeverSeenActive(t *testing.T) {
	l := withOptionOwners(t, feature.LevelHosting)
	done := make(chan struct{})
	var reader sync.WaitGroup
	defer reader.Wait()
	defer close(done)
	reader.Go(func() {
		for !(Hosting{l.Service}).Delivers("c.example") {
			select {
			case <-done:
				return
			default:
			}
		}
		t.Error("the domain was active")
	})
	add := AddDomainWithOptions{AddDomain{"c.example", testTime}, option.NewSet(optionTexts{option.Pending: option.On}, testTime)}
	for range 200 {
		l.must(add, RemoveDomain{"c.example"})
	}
}

func TestPendingDomainKeepsTheLoginDomain(t *testing.T) {
	l := newLocal(t, 1, feature.LevelHosting)
	l.must(AddDomain{"b.example", testTime})
	for _, name := range []string{"a.example", "c.example"} {
		if err := (Options{l.Service}).AddDomain(t.Context(), name, optionTexts{option.Pending: option.On}); err != nil {
			t.Fatal(err)
		}
		if got := (LoginDomain{l.Service}).Effective(); got != "b.example" {
			t.Errorf("after adding %s, the login domain is %q", name, got)
		}
	}
}

// The fallback domain is also the one that completes the addresses of host mail.
func TestPendingDomainKeepsThePostmaster(t *testing.T) {
	t.Parallel()
	l := withPeople(t, Level)
	if err := (Options{l.Service}).AddDomain(t.Context(), "0.example", optionTexts{option.Pending: option.On}); err != nil {
		t.Fatal(err)
	}
	l.must(addAccount("postmaster@0.example"))
	l.barePostmasterIs(alice)
	if got := (NodePostmaster{l.Service}).FallbackDomain(); got != "a.example" {
		t.Errorf("the fallback domain is %q", got)
	}
}

package directory

import (
	"errors"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func addWithQuota(name string, quota int64) AddAccounts {
	return AddAccounts{Accounts: []NewAccount{{Address: at(name), Quota: quota}}, Time: testTime}
}

func (l local) expectAssigned(when, domain string, wantBytes, wantUnlimited int64) {
	l.t.Helper()
	u, err := Hosting{l.Service}.Usage(domain)
	if err != nil || u.AssignedBytes != wantBytes || u.UnlimitedAccounts != wantUnlimited {
		l.t.Errorf("%s: %s has %+v (%v), want %d bytes and %d unlimited accounts", when, domain, u, err, wantBytes, wantUnlimited)
	}
}

func TestAssignedFollowsAccounts(t *testing.T) {
	t.Parallel()
	l := withOptionOwners(t, Level)
	const large = 5<<32 - 1
	for _, step := range []struct {
		name             string
		command          Command
		bytes, unlimited int64
	}{
		{"added", addWithQuota("bob", large), large, 1},
		{"given a quota", SetAccount{Address: at("alice"), Quota: ptr[int64](10)}, large + 10, 0},
		{"disabled", SetAccount{Address: at("alice"), Disabled: ptr(true)}, large + 10, 0},
		{"renamed", RenameAccount{at("alice"), at("alicia")}, large + 10, 0},
		{"retained", RetainAccount{at("bob"), testTime}, 10, 0},
		{"revived", ReviveAccount{Account: 2}, large + 10, 0},
		{"moved out", RenameAccount{at("bob"), at("bob@b.example")}, 10, 0},
		{"synced", SyncAccount{NewAccount: NewAccount{Address: at("sql"), Quota: 5}}, 15, 0},
		{"synced again", SyncAccount{NewAccount: NewAccount{Address: at("sql")}}, 10, 1},
		{"taken over", addWithQuota("sql", 7), 17, 0},
		{"removed", RemoveAccount{at("alicia"), testTime}, 7, 0},
		{"restored", RestoreAccount{Account: DumpedAccount{ID: 40, Quota: 3}, Address: at("x")}, 10, 0},
		{"huge", addWithQuota("huge", math.MaxInt64), math.MaxInt64, 0},
		{"huge twice", addWithQuota("huger", math.MaxInt64), math.MaxInt64, 0},
		{"huge once", RemoveAccount{at("huge"), testTime}, math.MaxInt64, 0},
		{"no longer huge", SetAccount{Address: at("huger"), Quota: ptr[int64](0)}, 10, 1},
	} {
		l.must(step.command)
		l.expectAssigned(step.name, "A.example", step.bytes, step.unlimited)
	}
	l.expectAssigned("the other domain", "b.example", large, 0)
	l.expectAssigned("an unknown domain", "c.example", 0, 0)

	restored := newLocal(t, 1, Level)
	restored.load(l.pages(nil))
	restored.expectAssigned("from a dump", "a.example", 10, 1)

	for _, addressBytes := range []int{1, 1 << 20} { // the addresses do not fit in the cache, or do
		state, err := OpenState(Config{Path: filepath.Join(t.TempDir(), "db"), AddressBytes: addressBytes})
		if err != nil {
			t.Fatal(err)
		}
		defer state.Close()
		staged, _, err := stage(t, state, chunks(t, l.state))
		if err := errors.Join(err, state.Install(staged, nil)); err != nil {
			t.Fatal(err)
		}
		replica := local{&Service{state: state}, t}
		replica.expectAssigned("from a snapshot", "a.example", 10, 1)
		replica.expectAssigned("from a snapshot", "b.example", large, 0)
	}
}

func TestCheckFindsAWrongSumOfQuotas(t *testing.T) {
	t.Parallel()
	l := withOptionOwners(t, Level)
	change := func(from, to int64) {
		domainStore{l.state}.changeQuota(Account{Address: covey.Address{Domain: "a.example"}, Quota: to}, from)
	}
	change(1, 2)
	if found := l.state.Check(t.Context()); len(found) != 1 || !strings.Contains(found[0].Error(), "quotas of domain a.example") {
		t.Errorf("got %v", found)
	}
	change(2, 1)
}

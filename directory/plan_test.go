package directory

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
)

func (l local) setPlan(domain string, texts optionTexts) {
	l.t.Helper()
	if err := (Options{l.Service}).ChangeDomain(l.t.Context(), domain, texts); err != nil {
		l.t.Fatal(err)
	}
}

// attempt applies a command, and returns its rejection or that of its first account.
func (l local) attempt(c Command) error {
	result, err := l.propose(l.t.Context(), c)
	if added, ok := result.([]AddResult); ok {
		return added[0].Err
	}
	return err
}

// fits applies commands that must be accepted.
func (l local) fits(cmds ...Command) {
	l.t.Helper()
	for _, c := range cmds {
		if err := l.attempt(c); err != nil {
			l.t.Fatalf("%T%+v: %v", c, c, err)
		}
	}
}

// exceeds applies commands that must be rejected with a message, and change nothing.
func (l local) exceeds(message string, cmds ...Command) {
	l.t.Helper()
	for _, c := range cmds {
		before := flatten(l.pages(nil))
		if err := l.attempt(c); !errors.Is(err, covey.Limit) || !strings.Contains(err.Error(), message) {
			l.t.Fatalf("%T%+v: got %v, want %q", c, c, err, message)
		}
		after := flatten(l.pages(nil))
		after.Head.Version = before.Head.Version
		if diff := cmp.Diff(before, after); diff != "" {
			l.t.Errorf("%T%+v changed the directory:\n%s", c, c, diff)
		}
	}
}

func quotaCommand(name string, quota int64) SetAccount {
	return SetAccount{Address: at(name), Quota: &quota}
}

func createAlias(name string, targets ...string) EditAlias {
	return EditAlias{Address: at(name), Edit: CreateAlias, Targets: setAlias(name, targets...).Targets}
}

func restoreWithQuota(name string, quota int64) RestoreAccount {
	return RestoreAccount{Account: DumpedAccount{ID: 40, Address: DumpedAddress(at(name)), Quota: quota}, Address: at(name), KeepID: true}
}

// withCustomers returns a directory in which alice (1) and gone (2, retained) are in a.example, and
// bob (3) is in b.example. Each has a quota of 100. The domain c.example is empty.
func withCustomers(t *testing.T) local {
	l := newLocal(t, 1, Level)
	l.must(AddDomain{"a.example", testTime}, AddDomain{"b.example", testTime}, AddDomain{"c.example", testTime})
	l.fits(addWithQuota("alice", 100), addWithQuota("gone", 100), addWithQuota("bob@b.example", 100), RetainAccount{at("gone"), testTime})
	return l
}

// newAccounts returns every command that adds an account with a quota of 100 to a.example.
func newAccounts() []Command {
	return []Command{
		addWithQuota("new", 100), ReviveAccount{Account: 2}, restoreWithQuota("restored", 100), RenameAccount{at("bob@b.example"), at("bob")},
		addWithQuota("sqlalias", 100),
	}
}

func TestPlanLimitsNewAccounts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ option, small, enough, message string }{
		{option.MaxAccounts, "1", "2", "a.example has 1 of 1 accounts"},
		{option.TotalQuota, "199", "200", "a.example has assigned 100 B of its total quota of 199 B, and this needs 100 B more"},
	} {
		for _, c := range newAccounts() {
			l := withCustomers(t)
			l.fits(SyncAlias{at("sqlalias"), []covey.Address{at("alice")}})
			l.setPlan("a.example", optionTexts{tt.option: tt.small})
			l.exceeds(tt.message, c)
			l.setPlan("a.example", optionTexts{tt.option: tt.enough})
			l.fits(c, addWithQuota("other@b.example", 0))
			l.exceeds("a.example has", addWithQuota("last", 1))
		}
	}
}

func TestPlanLimitsAliases(t *testing.T) {
	t.Parallel()
	list := createAlias("staff", "@a.example")
	for _, c := range []Command{
		setAlias("info", "alice"), createAlias("info", "x@far.example"), list, setAlias("@a.example", "alice"),
		RenameAccount{at("alice"), at("alicia")}, RenameAccount{at("alice"), at("alice@b.example")},
	} {
		l := withCustomers(t)
		l.setPlan("a.example", optionTexts{option.MaxAliases: "0"})
		l.exceeds("a.example has 0 of 0 aliases", c)
		l.setPlan("a.example", optionTexts{option.MaxAliases: "1"})
		l.fits(c)
		l.exceeds("a.example has 1 of 1 aliases", createAlias("more", "x@far.example"))
	}
}

func TestSmallerPlanAllowsAllButGrowth(t *testing.T) {
	t.Parallel()
	l := withCustomers(t)
	l.fits(addWithQuota("carol", 100), addWithQuota("free", 0), setAlias("alicia", "alice"), setAlias("info", "alice"), SyncAlias{at("sql"), []covey.Address{at("alice")}})
	l.setPlan("a.example", optionTexts{option.MaxAccounts: "1", option.MaxAliases: "1", option.TotalQuota: "50"})
	newPassword := addAccount("alice")
	newPassword.Update = true
	l.fits(
		newPassword, quotaCommand("alice", 100), quotaCommand("alice", 99), quotaCommand("free", 0), SetAccount{Address: at("free"), Disabled: ptr(true)},
		SetAlias{at("info"), []covey.Address{at("carol")}, ReplaceAlias}, EditAlias{Address: at("info"), Edit: AddTargets, Targets: []covey.Address{at("alice")}},
		setAlias("sql", "carol"), RenameAccount{at("alice"), at("alicia")}, RemoveAlias{at("info")}, RetainAccount{at("carol"), testTime},
	)
	l.exceeds("total quota of 50 B", quotaCommand("alicia", 100), quotaCommand("free", 1))
	l.exceeds("has 2 of 1 accounts", addWithQuota("carol", 1))
	l.exceeds("has 2 of 1 aliases", setAlias("info", "alicia"))
}

func TestTotalQuota(t *testing.T) {
	t.Parallel()
	l := withCustomers(t)
	l.fits(addWithQuota("free", 0), addWithQuota("free@b.example", 0), addWithQuota("left", 0), RetainAccount{at("left"), testTime})
	l.setPlan("a.example", optionTexts{option.TotalQuota: "300"})
	l.exceeds("cannot be unlimited",
		addWithQuota("new", 0), addWithQuota("new", DefaultQuota), quotaCommand("alice", 0), quotaCommand("alice", DefaultQuota),
		ReviveAccount{Account: 6}, restoreWithQuota("restored", 0), RenameAccount{at("free@b.example"), at("moved")})
	l.exceeds("`covey undelete --into`", ReviveAccount{Account: 6})
	disabling := quotaCommand("alice", 301)
	disabling.Disabled = ptr(true)
	l.exceeds("total quota of 300 B", disabling, quotaCommand("free", 201), addWithQuota("new", math.MaxInt64), quotaCommand("free", math.MaxInt64))
	l.fits(RenameAccount{at("free"), at("renamed")}, quotaCommand("renamed", 150), quotaCommand("alice", 150))
	l.expectAssigned("full", "a.example", 300, 0)

	l.setPlan("a.example", optionTexts{option.TotalQuota: fmt.Sprint(int64(math.MaxInt64))})
	l.fits(addWithQuota("huge", math.MaxInt64-300))
	l.exceeds("total quota", addWithQuota("new", 1), addWithQuota("new", math.MaxInt64))
}

func TestDefaultQuotaOfADomain(t *testing.T) {
	t.Parallel()
	l := withCustomers(t)
	l.setPlan("a.example", optionTexts{option.DefaultQuota: "7"})
	l.fits(SetSettings{Quota: ptr[int64](9)}, createAlias("@c.example", "@a.example"), SyncAccount{NewAccount: NewAccount{Address: at("taken"), Quota: 1}})
	for _, tt := range []struct {
		name    string
		command Command
		want    int64
	}{
		{"new", addWithQuota("new", DefaultQuota), 7},
		{"own", addWithQuota("own", 8), 8},
		{"free", addWithQuota("free", 0), 0},
		{"alice", quotaCommand("alice", DefaultQuota), 7},
		{"taken", addWithQuota("taken", DefaultQuota), 7},
		{"sql", SyncAccount{NewAccount: NewAccount{Address: at("sql"), Quota: DefaultQuota}}, 7},
		{"new@c.example", addWithQuota("new@c.example", DefaultQuota), 7},
		{"new@b.example", addWithQuota("new@b.example", DefaultQuota), 9},
		{"bob", RenameAccount{at("bob@b.example"), at("bob")}, 100},
	} {
		l.fits(tt.command)
		if got := l.credentials(tt.name).Quota; got != tt.want {
			t.Errorf("%s has a quota of %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestPlanCoversDomainAliases(t *testing.T) {
	t.Parallel()
	l := withCustomers(t)
	l.setPlan("a.example", optionTexts{option.MaxAccounts: "1", option.MaxAliases: "0"})
	l.fits(createAlias("@c.example", "@a.example"))
	l.exceeds("a.example has 1 of 1 accounts", addWithQuota("new@c.example", 1), createAlias("@b.example", "@a.example"))
	l.exceeds("a.example has 0 of 0 aliases", setAlias("info@c.example", "alice"))

	l.setPlan("a.example", optionTexts{option.MaxAccounts: "2", option.MaxAliases: "1", option.TotalQuota: "200"})
	l.fits(setAlias("@b.example", "bob@b.example"), EditAlias{Address: at("@b.example"), Edit: ReplaceTargets, Targets: []covey.Address{at("@a.example")}})
	l.exceeds("a.example has 2 of 2 accounts", addWithQuota("new", 1))
	l.exceeds("a.example has assigned 200 B", quotaCommand("alice", 101), quotaCommand("bob@b.example", 101))
	l.fits(RenameAccount{at("bob@b.example"), at("bob@c.example")})
	l.exceeds("a.example has 1 of 1 aliases", setAlias("info", "alice"))
	for name, want := range map[string]PlanUsage{"A.example": {2, 1, 200, 0}, "c.example": {1, 1, 100, 0}, "unknown.example": {}} {
		if got, err := (Hosting{l.Service}).Usage(name); got != want || err != nil {
			t.Errorf("the usage of %s is %+v (%v), want %+v", name, got, err, want)
		}
	}

	// The primary domain can itself become an alias.
	l.must(AddDomain{"d.example", testTime})
	l.setPlan("a.example", optionTexts{option.MaxAccounts: "", option.MaxAliases: "", option.TotalQuota: ""})
	l.setPlan("d.example", optionTexts{option.MaxAccounts: "2"})
	l.fits(createAlias("@a.example", "@d.example"))
	l.exceeds("d.example has 2 of 2 accounts", addWithQuota("new@c.example", 1), addWithQuota("new@d.example", 1))
	l.fits(SetAlias{at("@c.example"), []covey.Address{at("alice")}, ReplaceAlias}, addWithQuota("new@d.example", 1))
}

func TestPlanCountsButAcceptsExternalEntries(t *testing.T) {
	t.Parallel()
	l := withCustomers(t)
	l.setPlan("a.example", optionTexts{option.MaxAccounts: "1", option.MaxAliases: "0", option.TotalQuota: "100"})
	l.fits(
		SyncAccount{NewAccount: NewAccount{Address: at("free")}}, SyncAccount{NewAccount: NewAccount{Address: at("sql"), Quota: 5}},
		SyncAccount{NewAccount: NewAccount{Address: at("sql"), Quota: 50}}, SyncAlias{at("one"), []covey.Address{at("sql")}},
		EditAlias{Address: at("two"), Edit: syncTargets, Targets: []covey.Address{at("x@far.example")}},
	)
	l.exceeds("has 3 of 1 accounts", addWithQuota("new", 1))
	l.exceeds("has 2 of 0 aliases", setAlias("info", "alice"))
	l.exceeds("has assigned 150 B", addWithQuota("sql", 51))
	l.fits(addWithQuota("sql", 50))
}

func TestPlanIsExactInAnImport(t *testing.T) {
	t.Parallel()
	l := withCustomers(t)
	const limit, importers, lines = importBatch + 20, 3, importBatch + 1
	l.setPlan("a.example", optionTexts{option.MaxAccounts: fmt.Sprint(limit)})
	s, err := New(ServiceConfig{State: l.state, Proposer: &serialProposer{direct: direct{l.state}}})
	if err != nil {
		t.Fatal(err)
	}
	var results [importers]Imported
	var wg sync.WaitGroup
	for n := range results {
		var file strings.Builder
		for i := range lines {
			fmt.Fprintf(&file, "u%d.%d@a.example %s\n", n, i, testHash)
		}
		wg.Go(func() {
			var err error
			if results[n], err = s.Import(t.Context(), strings.NewReader(file.String()), 1, nil); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	added, failed := 0, 0
	for _, r := range results {
		added += r.Added
		failed += r.Failed
	}
	if d, _ := (DomainIndex{s}).Lookup("a.example"); d.Accounts != limit || added != limit-1 || added+failed != importers*lines {
		t.Errorf("the domain has %d accounts; %d were added and %d failed", d.Accounts, added, failed)
	}
}

// A serialProposer is a direct proposer for several goroutines.
type serialProposer struct {
	direct
	mu sync.Mutex
}

func (p *serialProposer) Propose(ctx context.Context, shard covey.ShardID, cmd []byte) (any, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.direct.Propose(ctx, shard, cmd)
}

func TestDumpLoadsADomainBeyondItsPlan(t *testing.T) {
	t.Parallel()
	l := populate(t).withForwarding()
	l.fits(createAlias("all", "@a.example"))
	l.setPlan("a.example", optionTexts{option.MaxAccounts: "1", option.MaxAliases: "0", option.TotalQuota: "1", option.Pending: option.On})
	l.setPlan("b.example", optionTexts{option.Suspended: option.On})
	restored := newLocal(t, 3, Level)
	restored.load(l.pages(nil))
	if diff := cmp.Diff(l.pages(nil)[1:], restored.pages(nil)[1:]); diff != "" {
		t.Errorf("the restored dump differs:\n%s", diff)
	}
	if h := (Hosting{restored.Service}); !h.Pending("a.example") || !h.Suspended("b.example") {
		t.Error("a state was lost")
	}
	restored.exceeds("of 1 accounts", addWithQuota("new", 1))
}

func TestHostingOptionsWaitForTheirLevel(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		option.Pending: option.On, option.Suspended: option.On, option.MaxAccounts: "0", option.MaxAliases: "0",
		option.TotalQuota: "1", option.DefaultQuota: "1", option.HourlyRecipients: "1",
	} {
		newer, older := withCustomers(t), newLocal(t, 1, LevelOptions)
		newer.setPlan("b.example", optionTexts{name: text})
		pages := newer.pages(nil)
		older.load(pages[:1])
		if err := older.Load(t.Context(), pages[1]); !errors.Is(err, covey.Unavailable) || len(older.Domains()) > 0 {
			t.Errorf("loading %s: %v, and the domains are %v", name, err, older.Domains())
		}
		older.must(AddDomain{"a.example", testTime})
		if err := (Options{older.Service}).ChangeDomain(t.Context(), "a.example", optionTexts{name: text}); !errors.Is(err, covey.Unavailable) {
			t.Errorf("setting %s: %v", name, err)
		}
	}
}

func TestPlanForecast(t *testing.T) {
	t.Parallel()
	l := withCustomers(t)
	l.setPlan("a.example", optionTexts{option.MaxAccounts: "1", option.MaxAliases: "1"})
	f := Hosting{l.Service}.Forecast()
	f.ChangeDomain("a.example", optionTexts{option.MaxAccounts: "3", option.TotalQuota: "300", option.DefaultQuota: "7"})
	f.ChangeDomain("new.example", optionTexts{option.MaxAccounts: "1"})
	for i, tt := range []struct {
		err  error
		want string
	}{
		{f.PutAccount(at("new"), 201), "has assigned 100 B"},
		{f.PutAccount(at("new"), 100), ""},
		{f.PutAccount(at("alice"), 201), "has assigned 200 B"},
		{f.PutAccount(at("alice"), 50), ""},
		{f.PutAlias(at("@b.example"), []covey.Address{at("@a.example")}), ""},
		{f.PutAccount(at("new"), 1), "a.example has 3 of 3 accounts"},
		{f.PutAlias(at("info@b.example"), []covey.Address{at("alice")}), ""},
		{f.PutAlias(at("sales"), []covey.Address{at("alice")}), "a.example has 1 of 1 aliases"},
		{f.PutAccount(at("new@new.example"), 0), ""},
		{f.PutAccount(at("new@new.example"), 0), "new.example has 1 of 1 accounts"},
	} {
		if (tt.err == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(tt.err), tt.want) {
			t.Errorf("change %d: got %v, want %q", i, tt.err, tt.want)
		}
	}
	for domain, want := range map[string]int64{"a.example": 7, "b.example": 7, "c.example": 9} {
		if got, err := f.DefaultQuota(domain, 9); got != want || err != nil {
			t.Errorf("the default quota of %s is %d (%v), want %d", domain, got, err, want)
		}
	}
	l.exceeds("a.example has 1 of 1 accounts", addWithQuota("new", 1))
}

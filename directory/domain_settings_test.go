package directory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/wire"
)

func domainSamples() []Command {
	return []Command{
		setSendLimits{"a.example", inheritAll(), SendLimits{1, 2, 3}},
		loadDomainSettings{[]DumpedDomain{{Name: "a.example", Settings: everySetting()}}},
	}
}

func everySetting() DomainSettings {
	return DomainSettings{TwoFactor: true, Colleagues: true, Language: "de", HasSendLimits: true, SendLimits: SendLimits{5, 0, InheritLimit}}
}

func onlyLimits(hourly, daily, bounces int) DomainSettings {
	return DomainSettings{HasSendLimits: true, SendLimits: SendLimits{hourly, daily, bounces}}
}

// configure changes all settings of a domain through the Service.
func (l local) configure(name string, d DomainSettings) {
	l.t.Helper()
	l.must(RequireTwoFactor{name, d.TwoFactor}, SetColleagues{name, d.Colleagues}, setLanguage{name, d.Language})
	l.changeLimits(name, func(limits *SendLimits) { *limits = d.limits() })
}

func (l local) updateLimits(ctx context.Context, domain string, fn func(*SendLimits)) error {
	if domain == "" {
		return l.UpdateClusterSendLimits(ctx, fn)
	}
	return l.UpdateDomainSendLimits(ctx, domain, fn)
}

func (l local) changeLimits(domain string, fn func(*SendLimits)) {
	l.t.Helper()
	if err := l.updateLimits(l.t.Context(), domain, fn); err != nil {
		l.t.Fatal(err)
	}
}

// expectSettings checks what the Service reports for domains. The cluster must inherit all limits.
func (l local) expectSettings(when string, want map[string]DomainSettings) {
	l.t.Helper()
	listed := l.SendLimitOverrides()
	for name, d := range want {
		a := Account{Address: covey.Address{Domain: name}}
		got := DomainSettings{
			TwoFactor:  l.RequiresTwoFactor(a),
			Colleagues: CalendarsOf(l.Service).ColleaguesSetting(name),
			Language:   l.Languages().Of(name),
		}
		got.SendLimits, got.HasSendLimits = listed[name]
		if got != d || l.SendLimitsOf(a) != d.limits() {
			l.t.Fatalf("%s: %s has %+v and is limited to %+v, want %+v", when, name, got, l.SendLimitsOf(a), d)
		}
	}
}

// expectStored is like expectSettings, but also checks a snapshot and a restored dump, which it returns.
func (l local) expectStored(when string, want map[string]DomainSettings) local {
	l.t.Helper()
	l.expectSettings(when, want)
	replica := newLocal(l.t, 1, Level)
	staged, _, err := stage(l.t, replica.state, chunks(l.t, l.state))
	if err := errors.Join(err, replica.state.Install(staged, nil)); err != nil {
		l.t.Fatal(err)
	}
	replica.expectSettings(when+", in a snapshot", want)
	restored := newLocal(l.t, 1, Level)
	restored.load(l.pages(nil))
	restored.expectSettings(when+", restored", want)
	return restored
}

func (l local) finishUpgrade() {
	l.t.Helper()
	l.must(UpdateNode{ID: 1, NodeInfo: NodeInfo{Level: Level}}, SetLevel{Level})
}

// withDomainTexts returns a directory with texts as release 3bd9d02 wrote them, and what they mean.
func withDomainTexts(t *testing.T) (local, map[string]DomainSettings) {
	l := newLocal(t, 1, LevelDomainSettings-1)
	want := map[string]DomainSettings{"a.example": everySetting(), "aa.example": {}, "b.example": onlyLimits(0, 0, 0), "reused.example": {}}
	for name := range want {
		l.must(AddDomain{name, testTime})
	}
	l.must(SetText{"two-factor", "<a.example><*>"}, SetText{"colleague-domains", "<a.example>"},
		SetText{"domain-languages", "<gone.example fr><a.example de>"},
		SetText{"domain-send-limits", `{"a.example":{"hourly":5,"daily":0,"bounces":-1,"created":"2023-11-14T22:13:20Z"},` +
			`"b.example":{"hourly":0,"daily":0,"bounces":0,"created":"2023-11-14T22:13:20Z"},` +
			`"reused.example":{"hourly":1,"daily":1,"bounces":1,"created":"2020-01-01T00:00:00Z"}}`})
	return l, want
}

func TestDomainTextsBecomeRows(t *testing.T) {
	t.Parallel()
	upgraded, want := withDomainTexts(t)
	upgraded.configure("aa.example", everySetting())
	want["aa.example"] = everySetting()
	if names := fmt.Sprint(upgraded.column("text", "name")); strings.Contains(names, domainPrefix) {
		t.Errorf("rows that older nodes lack: %s", names)
	}
	restored := upgraded.expectStored("before the upgrade", want)
	upgraded.finishUpgrade()
	for how, l := range map[string]local{"upgraded": upgraded, "from an old backup": restored} {
		if !l.expectStored(how, want).AdminsRequireTwoFactor() || !l.AdminsRequireTwoFactor() {
			t.Errorf("%s: admins no longer need two-factor authentication", how)
		}
		// Nothing brings back what the texts still say.
		l.configure("a.example", DomainSettings{})
		l.must(RemoveDomain{"aa.example"}, AddDomain{"aa.example", testTime}, AddDomain{"gone.example", testTime})
		l.must(RequireTwoFactor{allAdmins, false}, SetLevel{Level})
		reset := map[string]DomainSettings{"a.example": {}, "aa.example": {}, "gone.example": {}, "b.example": want["b.example"]}
		if l.expectStored(how+" and reset", reset).AdminsRequireTwoFactor() {
			t.Errorf("%s: admins still need two-factor authentication", how)
		}
	}
}

func TestLateTextKeepsNewerRows(t *testing.T) {
	t.Parallel()
	l, want := withDomainTexts(t)
	other, _ := withDomainTexts(t) // a node that has not seen the new level
	other.changeLimits("a.example", func(l *SendLimits) { l.Hourly = 6 })
	other.configure("b.example", DomainSettings{})
	other.configure("reused.example", everySetting())

	l.finishUpgrade()
	l.configure("a.example", onlyLimits(5, 70, 8))
	l.configure("aa.example", everySetting())
	for _, name := range []string{textDomainSendLimits, twoFactorText, languagesText, colleaguesText} {
		l.must(SetText{name, other.Text(name)})
	}
	want["a.example"] = onlyLimits(6, 70, 8)
	want["aa.example"] = everySetting()
	want["b.example"] = DomainSettings{}
	want["reused.example"] = everySetting()
	l.expectStored("after the late writes", want)
}

// longDomain returns a name of 126 bytes, so that 512 items fill a text exactly.
func longDomain(i int) string { return fmt.Sprintf("%058d.%059d.example", 0, i) }

func TestTwoFactorStaysOnDuringConversion(t *testing.T) {
	t.Parallel()
	const domains = 512
	l := newLocal(t, 1, LevelDomainSettings-1)
	var text strings.Builder
	for i := range domains {
		l.must(AddDomain{longDomain(i), testTime})
		text.WriteString("<" + longDomain(i) + ">")
	}
	l.must(SetText{twoFactorText, text.String()})
	last := longDomain(domains - 1)

	restored := newLocal(t, 1, Level)
	for _, page := range l.pages(nil) {
		for _, c := range splitPage(page) {
			restored.must(c)
			if restored.Local(last) && !restored.DomainRequiresTwoFactor(last) {
				t.Fatalf("off during a restore, after %T", c)
			}
		}
	}

	ctx, stop := context.WithCancel(t.Context())
	started := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		close(started)
		for ctx.Err() == nil {
			if !l.DomainRequiresTwoFactor(last) {
				t.Error("off during the upgrade")
				return
			}
		}
	})
	<-started
	l.finishUpgrade()
	stop()
	reader.Wait()
	l.must(RequireTwoFactor{allAdmins, true}) // although the text is full
	l.expectStored("after the upgrade", map[string]DomainSettings{last: {TwoFactor: true}})
}

func TestEveryDomainCanHaveEverySetting(t *testing.T) {
	t.Parallel()
	const domains = 600 // more than a text or a page holds
	l := newLocal(t, 1, Level)
	want := make(map[string]DomainSettings)
	for i := range domains {
		d := everySetting()
		d.SendLimits.Daily = i
		l.must(AddDomain{longDomain(i), testTime})
		l.configure(longDomain(i), d)
		want[longDomain(i)] = d
	}
	l.expectStored("with many domains", want)

	restored := newLocal(t, 1, Level)
	restored.load(l.pages(func(page int) { l.must(RemoveDomain{longDomain(domains - 1 - page)}) }))
	restored.expectSettings("dumped during removals", want)
}

func TestConcurrentSendLimitsAreKept(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		first, second string
		a, b          SendLimits
	}{
		{"a.example", "b.example", SendLimits{1, -1, -1}, SendLimits{-1, 2, -1}},
		{"a.example", "a.example", SendLimits{1, 2, -1}, inheritAll()},
		{"", "", SendLimits{1, 2, -1}, SendLimits{1, 2, -1}},
	} {
		l := newLocal(t, 1, Level)
		l.must(AddDomain{"a.example", testTime}, AddDomain{"b.example", testTime})
		overtake := sync.OnceFunc(func() { l.changeLimits(tt.second, func(l *SendLimits) { l.Daily = 2 }) })
		l.changeLimits(tt.first, func(l *SendLimits) {
			overtake()
			l.Hourly = 1
		})
		a := l.SendLimitsOf(Account{Address: at("x@a.example")})
		b := l.SendLimitsOf(Account{Address: at("x@b.example")})
		if a != tt.a || b != tt.b {
			t.Errorf("%+v: got %+v and %+v", tt, a, b)
		}
	}
}

func TestOneNodeKeepsConcurrentSendLimitsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	l := newLocal(t, 1, LevelDomainSettings-1)
	want := make(map[string]DomainSettings)
	for i := range 20 {
		l.must(AddDomain{longDomain(i), testTime})
		want[longDomain(i)] = onlyLimits(1, 2, InheritLimit)
	}
	var requests sync.WaitGroup
	for name := range want {
		for _, change := range []func(*SendLimits){func(l *SendLimits) { l.Hourly = 1 }, func(l *SendLimits) { l.Daily = 2 }} {
			requests.Go(func() {
				err := l.updateLimits(t.Context(), name, func(limits *SendLimits) {
					runtime.Gosched() // let the other requests read the same limits
					change(limits)
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
	}
	requests.Wait()
	l.expectSettings("afterwards", want)
}

func TestRecoveryKeepsDomainSettings(t *testing.T) {
	t.Parallel()
	l, want := withDomainTexts(t)
	l.finishUpgrade()
	want["a.example"] = DomainSettings{}
	want["b.example"] = everySetting()
	for name, d := range want {
		l.configure(name, d)
	}
	l.must(RecoverCluster{Cluster: covey.ClusterID{99}, Era: Era{ID: 7, Since: testTime}, Survivors: []covey.NodeID{1}, Voters: [][]covey.NodeID{{1}, {1}}})
	l.expectStored("after a recovery", want)
}

func TestSendLimitsThatAreNotStored(t *testing.T) {
	t.Parallel()
	l := newLocal(t, 1, Level)
	l.must(AddDomain{"a.example", testTime}, AddDomain{"b.example", testTime})
	ctx := t.Context()
	demoted := WithActor(ctx, &Actor{Entry: sampleEntry, RolesVersion: l.RolesVersion() + 1})
	raise := func(l *SendLimits) { l.Daily = 9 }
	for _, domain := range []string{"a.example", ""} {
		for want, got := range map[error]error{
			ErrRolesChanged:     l.updateLimits(demoted, domain, raise),
			dryrun.ErrValid:     l.updateLimits(dryrun.With(ctx), domain, raise),
			dryrun.ErrUnchanged: l.updateLimits(dryrun.With(ctx), domain, func(*SendLimits) {}),
			covey.Invalid:       l.updateLimits(ctx, domain, func(l *SendLimits) { l.Bounces = 100 }),
		} {
			if !errors.Is(got, want) {
				t.Errorf("domain %q: got %v, want %v", domain, got, want)
			}
		}
	}
	err := l.updateLimits(ctx, "b.example", func(limits *SendLimits) {
		l.must(RemoveDomain{"b.example"})
		raise(limits)
	})
	if !errors.Is(err, covey.NotFound) {
		t.Errorf("a domain that is removed meanwhile: %v", err)
	}
	if err := l.SetText(ctx, domainPrefix+"a.example", "x"); !errors.Is(err, covey.Invalid) {
		t.Errorf("a text with the name of a row: %v", err)
	}
	l.expectSettings("afterwards", map[string]DomainSettings{"a.example": {}, "b.example": {}})
}

// A backup reuses the previous run's pages if the version is the same.
func TestDomainSettingsChangeTheDumpVersion(t *testing.T) {
	t.Parallel()
	l, _ := withDomainTexts(t)
	l.must(UpdateNode{ID: 1, NodeInfo: NodeInfo{Level: Level}})
	for _, c := range []Command{
		SetLevel{Level}, setLanguage{"b.example", "fr"}, SetColleagues{"b.example", true}, RequireTwoFactor{"b.example", true},
		setSendLimits{Domain: "b.example", Limits: inheritAll()}, SetText{textDomainSendLimits, "{}"},
	} {
		before := l.pages(nil)[0].Head.Version
		l.must(c)
		if l.pages(nil)[0].Head.Version == before {
			t.Errorf("%T keeps the version", c)
		}
	}
}

func TestDumpedDomainSettingsKeepTheirEncoding(t *testing.T) {
	t.Parallel()
	const stored = `[{"domains":[{"name":"a.example","created":"2023-11-14T22:13:20Z","settings":{"two_factor":true,
		"colleagues":true,"language":"de","has_send_limits":true,"send_limits":{"hourly":5,"daily":0,"bounces":-1}}}]}]`
	var pages []*Dump
	if err := json.Unmarshal([]byte(stored), &pages); err != nil {
		t.Fatal(err)
	}
	l := newLocal(t, 1, Level)
	l.load(pages)
	l.expectSettings("loaded", map[string]DomainSettings{"a.example": everySetting()})
	older := newLocal(t, 1, LevelDomainSettings-1)
	if err := older.Load(t.Context(), pages[0]); !errors.Is(err, covey.Unavailable) {
		t.Errorf("a cluster that would ignore the settings: %v", err)
	}
}

// A row that cannot be read would keep every node from starting.
func FuzzDomainTexts(f *testing.F) {
	for _, text := range []string{"<a><b de>", "<a " + strings.Repeat("x", maxLanguageTag+1) + ">", "null", `{"a":{"hourly":-7}}`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		texts := parseDomainTexts(map[string]string{twoFactorText: text, colleaguesText: text, languagesText: text, textDomainSendLimits: text})
		for _, name := range texts.names() {
			want := texts.of(name, texts.limits[name].Created)
			r := wire.NewReader(appendDomainSettings(nil, want))
			got := readDomainSettings(r)
			if err := r.End(); err != nil || got != want {
				t.Errorf("%+v is read as %+v, %v", want, got, err)
			}
		}
	})
}

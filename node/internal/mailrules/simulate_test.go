package mailrules

import (
	"crypto/ed25519"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/node/admin"
)

func newSimulator(t testing.TB) *Service {
	trial := rule("trial", "", "reject", conditions{HELO: one("trial")})
	trial.LogOnly = true
	return newService(t, directory.Level,
		trial,
		rule("boss", "", "allow", conditions{Senders: one("boss@b.test")}),
		rule("bounce", "", "junk", conditions{Senders: one("<>")}),
		rule("plain", "", "reject", conditions{Clients: one("192.0.2.0/24"), TLS: "no"}),
		rule("closed", "", "reject", conditions{Recipients: one("ann@a.test")}),
		rule("rival", "outgoing", "reject", conditions{Accounts: one("ann@a.test"), Recipients: one("*@rival.test")}),
		rule("lottery", "", "junk", conditions{Headers: one("Subject: *won*")}),
		rule("listed", "", "reject", conditions{Spam: one("dnsbl")}),
		rule("large", "", "reject", conditions{Larger: 100}))
}

func TestSimulation(t *testing.T) {
	s := newSimulator(t)
	if _, err := s.cfg.Directory.RenameAccount(t.Context(), covey.Address{Local: "ann", Domain: "a.test"}, covey.Address{Local: "anna", Domain: "a.test"}); err != nil {
		t.Fatal(err)
	}
	const won = "Subject: =?utf-8?q?You_WON?=\n\nhi\n"
	sized := func(n int) []byte { return []byte("A: b\n\n" + strings.Repeat("x", n-10)) } // n bytes in SMTP
	for name, tc := range map[string]struct {
		query admin.RuleQuery
		want  string
	}{
		"nothing":            {admin.RuleQuery{}, "accept"},
		"LF":                 {admin.RuleQuery{Message: []byte(won)}, "junk lottery"},
		"byte order mark":    {admin.RuleQuery{Message: []byte("\ufeff" + won)}, "junk lottery"},
		"mbox":               {admin.RuleQuery{Message: []byte("From a@b.test Fri Jan  1 10:00:00 2027\n" + won)}, "junk lottery"},
		"at the size":        {admin.RuleQuery{Message: sized(100)}, "accept"},
		"above the size":     {admin.RuleQuery{Message: sized(101)}, "reject large"},
		"largest":            {admin.RuleQuery{Message: sized(maxMessage)}, "reject large"},
		"From":               {admin.RuleQuery{Message: []byte("From: B <boss@b.test>\n" + won)}, "accept boss"},
		"Return-Path":        {admin.RuleQuery{Message: []byte("From: boss@b.test\nreturn-path: <>\n" + won)}, "junk bounce"},
		"path in the body":   {admin.RuleQuery{Message: []byte(won + "Return-Path: <>\n")}, "junk lottery"},
		"given sender":       {admin.RuleQuery{Message: []byte("Return-Path: <>\n" + won), From: "<boss@b.test>"}, "accept boss"},
		"junk, no message":   {admin.RuleQuery{From: "<>"}, "junk bounce"},
		"no TLS":             {admin.RuleQuery{Client: "192.0.2.1", Message: []byte(won)}, "reject plain"},
		"TLS":                {admin.RuleQuery{Client: "192.0.2.1", TLS: true}, "accept"},
		"spam":               {admin.RuleQuery{Spam: "DNSBL"}, "reject listed"},
		"log only":           {admin.RuleQuery{HELO: "trial", To: []string{"x@a.test", "y@a.test"}}, "accept trial:x@a.test trial:y@a.test"},
		"all recipients":     {admin.RuleQuery{To: one("Ann+x@a.test")}, "reject closed:Ann+x@a.test"},
		"one recipient":      {admin.RuleQuery{To: []string{"ann@a.test", "x@a.test"}, Message: []byte(won)}, "junk closed:ann@a.test lottery"},
		"renamed account":    {admin.RuleQuery{Account: "Anna@a.test", To: one("x@rival.test")}, "reject rival:x@rival.test"},
		"only outgoing":      {admin.RuleQuery{Account: "anna@a.test", To: one("x@b.test"), Message: []byte(won)}, "accept"},
		"local one rejected": {admin.RuleQuery{Account: "anna@a.test", To: []string{"ann@a.test", "x@b.test"}, Message: []byte(won)}, "accept closed:ann@a.test"},
	} {
		result, err := s.Test(t.Context(), tc.query)
		got := result.Outcome
		for _, m := range result.Matches {
			got += " " + strings.TrimSuffix(m.Rule+":"+m.Recipient, ":")
		}
		if err != nil || got != tc.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, tc.want)
		}
	}
}

func TestSimulationRejectsBadInput(t *testing.T) {
	s := newSimulator(t)
	for name, tc := range map[string]struct {
		query admin.RuleQuery
		want  covey.Kind
	}{
		"PDF":        {admin.RuleQuery{Message: []byte("%PDF-1.4\n")}, covey.Invalid},
		"UTF-16":     {admin.RuleQuery{Message: []byte("\xff\xfeT\x00o\x00:\x00")}, covey.Invalid},
		"mbox":       {admin.RuleQuery{Message: []byte("From a\nA: b\n\nFrom b\nA: c\n")}, covey.Invalid},
		"relaying":   {admin.RuleQuery{From: "ann@a.test", To: one("x@rival.example")}, covey.Invalid},
		"too large":  {admin.RuleQuery{Message: make([]byte, maxMessage+1)}, covey.Limit},
		"recipients": {admin.RuleQuery{To: slices.Repeat(one("a@a.test"), maxRecipients+1)}, covey.Limit},
		"recipient":  {admin.RuleQuery{To: one("a.test")}, covey.Invalid},
		"sender":     {admin.RuleQuery{From: "a.test"}, covey.Invalid},
		"account":    {admin.RuleQuery{Account: "nobody@a.test"}, covey.NotFound},
		"client":     {admin.RuleQuery{Client: "192.0.2.0/24"}, covey.Invalid},
		"spam":       {admin.RuleQuery{Spam: "yes"}, covey.Invalid},
	} {
		if _, err := s.Test(t.Context(), tc.query); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}

func FuzzSimulation(f *testing.F) {
	s := newSimulator(f)
	for _, seed := range []string{"From ", "\ufeffA:", "From x\nReturn-Path:\n <a@b>\n\n", "Return-Path: <\r"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if _, err := s.Test(t.Context(), admin.RuleQuery{Message: text}); err != nil && !errors.Is(err, covey.Invalid) {
			t.Error(err)
		}
	})
}

func TestSimulationWithoutARecipientMatchesAnyAddress(t *testing.T) {
	s := newService(t, directory.Level, rule("closed", "", "reject", conditions{Recipients: one("*")}))
	if result, err := s.Test(t.Context(), admin.RuleQuery{}); err != nil || result.Outcome != "reject" {
		t.Errorf("got %+v, %v", result, err)
	}
}

func TestSimulationAppliesOutgoingRulesDespiteALocalRecipient(t *testing.T) {
	ann := conditions{Senders: one("ann@a.test")}
	s := newService(t, directory.Level, rule("grey", "", "junk", ann), rule("large", "outgoing", "reject", conditions{Larger: 1}))
	q := admin.RuleQuery{Account: "ann@a.test", To: []string{"x@a.test", "x@b.test"}, Message: []byte("A: b\n\n")}
	if result, err := s.Test(t.Context(), q); err != nil || result.Outcome != "reject" {
		t.Errorf("got %+v, %v", result, err)
	}
}

// A failed lookup must not pass for an address without an alias, which an exception might name.
func TestSimulationReportsAFailedAliasLookup(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "directory")
	open := func() (*directory.State, *directory.Service) {
		state, err := directory.OpenState(directory.Config{Path: path})
		must(err)
		dir, err := directory.New(directory.ServiceConfig{State: state, Proposer: directorytest.Direct(state), Hasher: password.NewHasher(0)})
		must(err)
		return state, dir
	}
	state, dir := open()
	info := directory.NodeInfo{Peer: "127.0.0.1:7947", Gossip: "127.0.0.1:7946", Version: "test", Level: directory.Level}
	first := &directory.AddNode{ID: 1, Key: make(ed25519.PublicKey, ed25519.PublicKeySize), NodeInfo: info}
	must(dir.Found(t.Context(), directory.Found{Cluster: covey.ClusterID{1}, Shards: directorytest.Shards, First: first}))
	ann := directorytest.Add(t, dir, "ann@a.test", "")
	must(dir.AddAlias(t.Context(), covey.Address{Local: "boss", Domain: "a.test"}, ann.Address))
	must(state.Close())
	state, dir = open() // the alias is no longer cached
	must(state.Close())
	s := &Service{Config{Directory: dir}, directory.MailRules{Directory: dir}}
	if result, err := s.Test(t.Context(), admin.RuleQuery{To: one("boss@a.test")}); err == nil {
		t.Errorf("got %+v", result)
	}
}

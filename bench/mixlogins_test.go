package bench

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func TestCacheMisses(t *testing.T) {
	cfg := shortMix(t, "127.0.0.1:1", "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3")
	cfg.Auth = true
	cfg.CacheMissCost = 10 * time.Millisecond
	m := readyMix(t, cfg)
	load := &MixLoad{Faster: 100, Messages: 6000}
	// Six logins per day are two per node, so each miss is followed by two hits.
	want := &MixCacheMisses{Logins: 300, CostMS: 10, CPUs: 1, MaxCPUs: 3}
	if diff := cmp.Diff(want, m.cacheMisses(load), cmpopts.EquateApprox(1e-9, 0)); diff != "" {
		t.Error(diff)
	}
	if got := m.cacheMisses(&MixLoad{Faster: 1, Messages: 6000}); got != nil {
		t.Errorf("in real time: got %+v", got)
	}
	m.cfg.CacheMissCost = -1
	if got := m.cacheMisses(load); got != nil {
		t.Errorf("without a cache: got %+v", got)
	}
}

func TestWarmPasswordsVisitsEveryNode(t *testing.T) {
	server, smtp, pop3 := serveMail(t, "")
	var sessions atomic.Int64
	second := serveTalk(t, func(c *sinkConn) {
		sessions.Add(1)
		server.pop3(c)
	})
	m := readyMix(t, shortMix(t, smtp, pop3+","+second))
	if err := m.warmPasswords(t.Context()); err != nil || sessions.Load() != int64(m.cfg.Users) {
		t.Errorf("got %d sessions, %v; want %d", sessions.Load(), err, m.cfg.Users)
	}
}

func TestHintsForARemoteCovey(t *testing.T) {
	for _, tt := range []struct{ step, reply, want string }{
		{"login", "-ERR TLS is required to log in", "--tls starttls"},
		{"login", "NO [PRIVACYREQUIRED] TLS is required to log in", "--tls starttls"},
		{"login", "538 5.7.11 Encryption required: send STARTTLS first", "--tls starttls"},
		{"greeting", "-ERR [SYS/TEMP] Too many connections from your address, at most 50", "per_address"},
		{"greeting", "* BYE [UNAVAILABLE] Too many connections from your address, at most 50", "per_address"},
		{"greeting", "421 4.7.0 mx1 Too many connections from your address, at most 50", "per_address"},
		{"login", "454 4.7.0 Temporary authentication failure", "overloaded"},
		{"RCPT", "450 4.7.1 Too many recipients", "outbound_recipients"},
	} {
		if got := hint(rejected(tt.step, tt.reply).class()); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.reply, got, tt.want)
		}
	}
}

package history

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// A clock stands still until it is moved.
type clock struct{ now time.Time }

func (c *clock) add(d time.Duration) { c.now = c.now.Add(d) }

func newClock() *clock { return &clock{time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)} }

// opened returns a Log on a file in dir.
func opened(t testing.TB, dir string, c *clock, change func(*Config)) *Log {
	t.Helper()
	cfg := Config{Path: filepath.Join(dir, "logons.db"), FS: durable.OS(), Now: func() time.Time { return c.now }}
	if change != nil {
		change(&cfg)
	}
	l := New(cfg)
	t.Cleanup(l.Close)
	return l
}

func client(protocol, remote string) Client {
	return Client{Protocol: protocol, Remote: netip.MustParseAddr(remote), TLS: true}
}

func of(t *testing.T, l *Log, id covey.AccountID) Logons {
	t.Helper()
	all, err := l.Of(id, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func same(t *testing.T, what string, want, got Logons) {
	t.Helper()
	if d := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{}), cmpopts.EquateEmpty()); d != "" {
		t.Errorf("%s (-want +got):\n%s", what, d)
	}
}

// A program that asks every minute makes one row, in memory and on the disk, and the one
// log-in from elsewhere stays.
func TestFolds(t *testing.T) {
	c, dir := newClock(), t.TempDir()
	l := opened(t, dir, c, nil)
	home, strange := client("pop3", "192.0.2.1"), client("imap", "203.0.113.9")
	start := c.now
	visit := func(who Client, stays time.Duration) {
		l.LoggedIn(7, who)
		ended := l.Begin(7, who, 0)
		c.add(stays)
		ended()
	}
	visit(strange, time.Hour)
	const times = 3000
	for i := range times {
		if i%500 == 0 {
			l.flush()
		}
		visit(home, time.Second)
		c.add(time.Minute - time.Second)
	}
	l.LoggedIn(8, home) // another's
	want := Logons{Past: []Logon{
		{Client: home, First: start.Add(time.Hour).Local(), Last: c.now.Add(time.Second - time.Minute).Local(), Times: times},
		{Client: strange, First: start.Local(), Last: start.Add(time.Hour).Local(), Times: 1},
	}}
	same(t, "partly in memory", want, of(t, l, 7))
	l.Close()
	same(t, "after a restart", want, of(t, opened(t, dir, c, nil), 7))
}

// What is open is not in the past, though its log-in is.
func TestOpenSessions(t *testing.T) {
	c, dir := newClock(), t.TempDir()
	l := opened(t, dir, c, nil)
	who := client("imap", "2001:db8::1")
	start := c.now.Local()
	l.LoggedIn(7, who)
	first := l.Begin(7, who, 0)
	open := Logon{Client: who, First: start, Times: 1}
	same(t, "one is open", Logons{Open: []Logon{open}}, of(t, l, 7))
	l.flush()
	same(t, "and its log-in is written", Logons{Open: []Logon{open}}, of(t, l, 7))
	c.add(time.Hour)
	other := client("imap", "2001:db8::2") // the same place
	l.LoggedIn(7, other)
	second := l.Begin(7, other, 0)
	c.add(time.Hour)
	first()
	want := Logons{
		Open: []Logon{{Client: other, First: start.Add(time.Hour), Times: 1}},
		Past: []Logon{{Client: who, First: start, Last: start.Add(2 * time.Hour), Times: 1}},
	}
	same(t, "one of two has ended", want, of(t, l, 7))
	l.Close() // with a session open, as when the process is killed
	l = opened(t, dir, c, nil)
	want = Logons{Past: []Logon{{Client: who, First: start, Last: start.Add(2 * time.Hour), Times: 2}}}
	same(t, "another process", want, of(t, l, 7))
	second()
}

// A session that ends when its row is gone counts as one.
func TestEndWithoutBeginning(t *testing.T) {
	c := newClock()
	l := opened(t, t.TempDir(), c, nil)
	who, start := client("imap", "192.0.2.1"), c.now.Local()
	l.LoggedIn(7, who)
	ended := l.Begin(7, who, 0)
	l.flush()
	c.add(retention + time.Hour)
	l.LoggedIn(8, who)
	l.flush() // the old row goes
	ended()
	want := Logons{Past: []Logon{{Client: who, First: start, Last: c.now.Local(), Times: 1}}}
	same(t, "in memory", want, of(t, l, 7))
	l.flush()
	same(t, "written", want, of(t, l, 7))
}

// Failures have their reason; those of many addresses push out neither log-ins nor the
// latest of themselves.
func TestBoundsOfAnAccount(t *testing.T) {
	c := newClock()
	l := opened(t, t.TempDir(), c, func(cfg *Config) { cfg.PerKind = 3 })
	l.LoggedIn(7, client("imap", "192.0.2.1"))
	for i := range 10 {
		c.add(time.Minute)
		l.Failed(7, client("submission", fmt.Sprint("198.51.100.", i)), "wrong password")
		l.Failed(8, client("submission", "198.51.100.1"), strings.Repeat("x", 1000))
		l.flush()
	}
	got := of(t, l, 7)
	var from []string
	for _, f := range got.Failed {
		from = append(from, f.Remote.String()+" "+f.Reason)
	}
	want := []string{"198.51.100.9 wrong password", "198.51.100.8 wrong password", "198.51.100.7 wrong password"}
	if d := cmp.Diff(want, from); d != "" || len(got.Past) != 1 {
		t.Errorf("log-ins %+v; failures (-want +got):\n%s", got.Past, d)
	}
	if f := of(t, l, 8).Failed; len(f) != 1 || f[0].Times != 10 || len(f[0].Reason) != maxDetail {
		t.Errorf("of one address: %+v", f)
	}
	some, err := l.Of(7, 2)
	if err != nil || !some.More || len(some.Failed) != 2 || len(some.Past) != 1 {
		t.Errorf("with a limit: %+v, %v", some, err)
	}
}

// The oldest rows go when there are too many, and when their time is over.
func TestBoundsOfAll(t *testing.T) {
	c := newClock()
	l := opened(t, t.TempDir(), c, func(cfg *Config) { cfg.Rows = 20 })
	for i := range covey.AccountID(25) {
		c.add(time.Second)
		l.LoggedIn(i, client("imap", "192.0.2.1"))
		l.flush()
	}
	known := func() (n int) {
		for i := range covey.AccountID(30) {
			n += len(of(t, l, i).Past)
		}
		return n
	}
	// Each time that there are 21, three go.
	if n := known(); n != 19 || len(of(t, l, 24).Past) != 1 || len(of(t, l, 0).Past) != 0 {
		t.Errorf("%d rows, want the latest 19", n)
	}
	c.add(retention)
	l.LoggedIn(28, client("imap", "192.0.2.1"))
	l.flush()
	if n := known(); n != 2 { // the latest is as old as may be
		t.Errorf("a month later there are %d rows, want 2", n)
	}
}

// What waits while the disk is full is there, and written later. Beyond the bound it is
// dropped and counted.
func TestFullDisk(t *testing.T) {
	c, dir := newClock(), t.TempDir()
	var full error
	l := opened(t, dir, c, func(cfg *Config) { cfg.Room = func() error { return full } })
	l.LoggedIn(7, client("imap", "192.0.2.1"))
	full = covey.Errorf(covey.DiskFull, "full")
	l.flush()
	if n := len(of(t, l, 7).Past); n != 1 {
		t.Errorf("%d log-ins are known while the disk is full, want 1", n)
	}
	for i := range covey.AccountID(maxPending) {
		l.LoggedIn(100+i, client("imap", "192.0.2.1"))
	}
	if len(l.pending) != maxPending {
		t.Errorf("%d rows wait, want %d", len(l.pending), maxPending)
	}
	full = nil
	l.Close()
	if n := len(of(t, opened(t, dir, c, nil), 7).Past); n != 1 {
		t.Errorf("%d log-ins are known later, want 1", n)
	}
}

// A damaged file is begun anew; one of a later program stays as it is.
func TestStrangeFiles(t *testing.T) {
	c, dir := newClock(), t.TempDir()
	path := filepath.Join(dir, "logons.db")
	if err := os.WriteFile(path, []byte(strings.Repeat("no database ", 1000)), 0o600); err != nil {
		t.Fatal(err)
	}
	l := opened(t, dir, c, nil)
	l.LoggedIn(7, client("imap", "192.0.2.1"))
	l.flush()
	if n := len(of(t, l, 7).Past); n != 1 {
		t.Errorf("%d log-ins in place of the damaged file, want 1", n)
	}
	if _, err := l.db.queryInt(fmt.Sprintf("PRAGMA user_version = %d", format+1)); err != nil {
		t.Fatal(err)
	}
	l.Close()
	l = opened(t, dir, c, nil)
	l.LoggedIn(7, client("imap", "192.0.2.1"))
	l.flush()
	if _, err := l.Of(7, 10); err == nil || !strings.Contains(err.Error(), "newer version") {
		t.Errorf("the file of a later program: %v", err)
	}
	if st, err := os.Stat(path); err != nil || st.Size() == 0 || st.Mode().Perm() != 0o600 {
		t.Errorf("it became %v, %v", st, err)
	}
}

// A /64 of IPv6 is one place, and so are an IPv4 address and its mapping.
func TestPlaces(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		same bool
	}{
		{"192.0.2.1", "192.0.2.1", true},
		{"192.0.2.1", "192.0.2.2", false},
		{"192.0.2.1", "::ffff:192.0.2.1", true},
		{"2001:db8::1", "2001:db8::ffff:1", true},
		{"2001:db8::1", "2001:db8:0:1::1", false},
		{"fe80::1%eth0", "fe80::2%eth1", true},
	} {
		a, b := Place(netip.MustParseAddr(tt.a)), Place(netip.MustParseAddr(tt.b))
		if (a == b) != tt.same {
			t.Errorf("places %v and %v of %s and %s, want same: %v", a, b, tt.a, tt.b, tt.same)
		}
	}
	if a := Place(netip.Addr{}); a.IsValid() {
		t.Errorf("place of no address: %v", a)
	}
}

// A nil Log keeps nothing.
func TestNone(t *testing.T) {
	var l *Log
	l.LoggedIn(1, Client{})
	l.Failed(1, Client{}, "")
	l.Begin(1, Client{}, 0)()
	l.Close()
}

// BenchmarkWrite is what a log-in costs the disk's goroutine, of accounts that are known.
func BenchmarkWrite(b *testing.B) {
	c := newClock()
	l := opened(b, b.TempDir(), c, nil)
	for b.Loop() {
		for i := range covey.AccountID(10_000) {
			l.LoggedIn(i, client("pop3", "192.0.2.1"))
		}
		l.flush()
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/10_000, "ns/row")
}

// BenchmarkLogin is what a session waits for.
func BenchmarkLogin(b *testing.B) {
	c := newClock()
	l := opened(b, b.TempDir(), c, nil)
	who := client("pop3", "192.0.2.1")
	b.ReportAllocs()
	i := covey.AccountID(0)
	for b.Loop() {
		i = (i + 1) % 10_000
		l.LoggedIn(i, who)
		l.Begin(i, who, 0)()
	}
}

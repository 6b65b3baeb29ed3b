package mta

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/sidecar"
	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/internal/world/servertest"
)

// A pair is a rig with a sidecar.
type pair struct {
	*rig
	t    *testing.T
	addr string
	log  servertest.Log
	cmd  atomic.Pointer[exec.Cmd] // of the last sidecar
}

func newPair(t *testing.T, change func(*Config)) *pair {
	t.Helper()
	p := &pair{t: t}
	p.rig = newRig(t, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(&p.log, nil))
		c.Sidecar = func() *exec.Cmd {
			// The race detector would have it wait a second before it ends.
			cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{sidecarName}, Env: []string{"GORACE=atexit_sleep_ms=0"}, Stderr: os.Stderr}
			p.cmd.Store(cmd)
			return cmd
		}
		if change != nil {
			change(c)
		}
	})
	p.addr = "unix:" + listen(t, p.ServeMaps)
	return p
}

// counted returns the counters of a collector by their labels, such as "mailbox found".
func counted(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	r := prometheus.NewRegistry()
	r.MustRegister(c)
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.Metric {
			var labels []string
			for _, l := range m.Label {
				labels = append(labels, l.GetValue())
			}
			all[strings.Join(labels, " ")] = m.Counter.GetValue()
		}
	}
	return all
}

// ask is rig.ask on a connection. It also reports whether the node had no part in the answer.
func (p *pair) ask(c *socketmap.Client, name, key string) (answer string, bySidecar bool) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), servertest.Patience)
	defer cancel()
	before := counted(p.t, p.counters.CounterVec) // the node's own
	answer, err := c.Ask(ctx, name, key)
	if err != nil {
		answer = covey.KindOf(err).String()
	}
	return answer, cmp.Equal(before, counted(p.t, p.counters.CounterVec))
}

// await asks until the sidecar gives an answer by itself.
func (p *pair) await(c *socketmap.Client, name, key, want string) {
	p.t.Helper()
	servertest.WaitFor(p.t, fmt.Sprintf("the sidecar's %q for %s %s", want, name, key), func() bool {
		got, bySidecar := p.ask(c, name, key)
		return got == want && bySidecar
	})
}

// kept returns a connection that the sidecar has.
func (p *pair) kept() *socketmap.Client {
	p.t.Helper()
	c, err := socketmap.Dial(p.t.Context(), p.addr)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = c.Close() })
	p.await(c, "domain", "example.org", "example.org")
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Whoever answers, the answer is the same; and the sidecar has what Postfix asks for a user's mail.
func TestSidecarAnswersAsTheNode(t *testing.T) {
	p := newPair(t, func(c *Config) {
		c.Owner = func(id covey.ShardID) (socketmap.LMTP, bool) {
			return socketmap.LMTP{Network: "tcp", Address: fmt.Sprintf("192.0.2.%d:24", id)}, id != 2
		}
	})
	directorytest.Add(t, p.directory, "uwe@bücher.example", "")
	directorytest.Add(t, p.directory, "bob+own@example.org", "")
	directorytest.Add(t, p.directory, `"a b"@example.org`, "")
	c := p.kept()
	for key, itself := range map[string]bool{
		"alice@example.org": true, "BOB@Example.Org": true, "bob+own@example.org": true, "ann@second.example": true,
		"a b@example.org": true, `"a b"@example.org`: true, "example.org": true, "@example.org": true, "alice": true,
		"alice@example.net": true, "example.net": true, ".org": true, "*": true, "": true, `"`: true,
		"alice+news@example.org": false, "sales@example.org": false, "nobody@example.org": false, "postmaster@example.org": false,
		"whoever@second.example": false, "uwe@bücher.example": false, "uwe@XN--bcher-kva.example": false, "bücher.example": false,
	} {
		for _, name := range []string{"transport", "mailbox", "alias", "senders", "domain", "aliases"} {
			got, bySidecar := p.ask(c, name, key)
			if want := p.rig.ask(name, key); got != want {
				t.Errorf("%s %s: %s, the node says %s", name, key, got, want)
			}
			if name == "transport" && bySidecar != itself || itself && !bySidecar {
				t.Errorf("%s %s: answered by the sidecar: %v, want %v", name, key, bySidecar, itself)
			}
		}
	}
}

// Once a change of the directory is made, no answer is as before, however late the sidecar is told.
func TestSidecarIsNeverBehind(t *testing.T) {
	var late sync.Mutex
	p := newPair(t, func(c *Config) {
		c.Here = func() socketmap.LMTP { late.Lock(); defer late.Unlock(); return here } // for each update
	})
	c, ctx, bob := p.kept(), t.Context(), directorytest.Address(t, "bob@example.org")
	for _, step := range []struct {
		change          func() error
		name, key, want string
	}{
		{func() error { return p.directory.AddDomain(ctx, "new.example") }, "domain", "new.example", "new.example"},
		{func() error { return p.directory.RemoveDomain(ctx, "new.example") }, "domain", "new.example", "not found"},
		{func() error { _, err := p.directory.RemoveAccount(ctx, bob); return err }, "mailbox", "bob@example.org", "not found"},
		{func() error { return p.directory.AddAlias(ctx, bob, p.alice.Address) }, "alias", "bob@example.org", "alice@example.org"},
	} {
		late.Lock()
		err := step.change()
		got, _ := p.ask(c, step.name, step.key)
		late.Unlock()
		if got != step.want || err != nil {
			t.Errorf("%s %s at once: %s, %v; want %s", step.name, step.key, got, err, step.want)
		}
		p.await(c, "mailbox", "ann@second.example", "second.example/ann/")
		if got, _ := p.ask(c, step.name, step.key); got != step.want {
			t.Errorf("%s %s once the sidecar is told: %s, want %s", step.name, step.key, got, step.want)
		}
	}
	directorytest.Add(t, p.directory, "carol@example.org", "")
	p.await(c, "mailbox", "carol@example.org", "example.org/carol/")
}

// A domain that the node has is not denied by the sidecar, also before who added it is told so.
func TestSidecarIsNotBehindReaders(t *testing.T) {
	p := newPair(t, nil)
	c := p.kept()
	var adding sync.WaitGroup
	defer adding.Wait()
	for i := range 50 {
		name := fmt.Sprintf("d%d.example", i)
		adding.Go(func() {
			if err := p.directory.AddDomain(t.Context(), name); err != nil {
				t.Error(err)
			}
		})
		for !p.directory.Local(name) && !t.Failed() {
			runtime.Gosched() // a timer would miss the moment
		}
		if got, err := c.Ask(t.Context(), "domain", name); got != name {
			t.Fatalf("domain %s: %v", name, err)
		}
	}
}

// Beside a node that stands still, a domain that the others have added would be refused for good.
func TestMirrorRunsOut(t *testing.T) {
	m := &mirror{page: new(sidecar.Page), seed: maphash.MakeSeed()}
	m.apply(update{Anew: true, Domains: map[string]bool{"example.org": true}})
	for _, want := range []error{covey.NotFound, socketmap.ErrPassOn} {
		if _, err := m.lookup(t.Context(), question{"domain", "new.example", true}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		m.told = m.told.Add(-validFor - time.Second)
	}
}

// More accounts than one update has, and more changes than may wait.
func TestSidecarGetsManyAccounts(t *testing.T) {
	var late sync.Mutex
	p := newPair(t, func(c *Config) {
		c.Here = func() socketmap.LMTP { late.Lock(); defer late.Unlock(); return here }
	})
	c := p.kept()
	const n = mostTouched + feedPage
	var list strings.Builder
	for i := range n {
		fmt.Fprintf(&list, "u%05d@example.org:{SSHA}6Lw8u+dmi39h9FJXXVdrOGC2x6mojMMU\n", i)
	}
	late.Lock()
	done, err := p.directory.Import(t.Context(), strings.NewReader(list.String()), 0, nil)
	p.feed.mu.Lock()
	if waiting := len(p.feed.touched); waiting > mostTouched {
		t.Errorf("%d changes wait, want at most %d", waiting, mostTouched)
	}
	p.feed.mu.Unlock()
	late.Unlock()
	if done.Added != n {
		t.Fatalf("%d accounts added, %v", done.Added, err)
	}
	p.await(c, "mailbox", "ann@second.example", "second.example/ann/") // the last in order
	for i := n - 1; i >= 0; i -= 97 {
		p.await(c, "mailbox", fmt.Sprintf("u%05d@example.org", i), fmt.Sprintf("example.org/u%05d/", i))
	}
}

// Whether an account from outside is still there, only the node can find out.
func TestSidecarAndOutside(t *testing.T) {
	d := directorytest.WithOutside(t, replaces("nobody"))
	owner := socketmap.LMTP{Network: "tcp", Address: "192.0.2.7:24"}
	p := newPair(t, func(c *Config) {
		c.Directory, c.Owner = d, func(covey.ShardID) (socketmap.LMTP, bool) { return owner, true }
	})
	alice := directorytest.Address(t, "alice@example.org")
	must(t, d.AddDomain(t.Context(), "example.org"))
	c := p.kept()
	_, err := d.Sync(t.Context(), directory.External{Address: alice})
	must(t, err)
	p.await(c, "transport", "alice@example.org", owner.String())
	if got, bySidecar := p.ask(c, "mailbox", "alice@example.org"); got != "example.org/alice/" || bySidecar {
		t.Errorf("mailbox: %s, by the sidecar: %v", got, bySidecar)
	}
	must(t, d.Withdraw(t.Context(), alice))
	p.await(c, "domain", "example.org", "example.org")
	if got, _ := p.ask(c, "transport", "alice@example.org"); got != here.String() {
		t.Errorf("transport of one who is gone: %s, want %s", got, here)
	}
}

// A node whose last domain has gone does not say that nobody is there.
func TestSidecarWithoutAnyDomain(t *testing.T) {
	d := directorytest.New(t)
	p := newPair(t, func(c *Config) { c.Directory = d })
	must(t, d.AddDomain(t.Context(), "example.org"))
	c := p.kept()
	must(t, d.RemoveDomain(t.Context(), "example.org"))
	for range 100 { // before and after the update
		if got, bySidecar := p.ask(c, "domain", "example.org"); got != "unavailable" || bySidecar {
			t.Fatalf("domain: %s, by the sidecar: %v; want the node's unavailable", got, bySidecar)
		}
	}
}

func TestSidecarFollowsLeaders(t *testing.T) {
	var moved atomic.Bool
	owner := socketmap.LMTP{Network: "tcp", Address: "192.0.2.7:24"}
	p := newPair(t, func(c *Config) { c.Owner = func(covey.ShardID) (socketmap.LMTP, bool) { return owner, moved.Load() } })
	c := p.kept()
	for _, want := range []socketmap.LMTP{here, owner, here} {
		moved.Store(want == owner)
		p.await(c, "transport", "alice@example.org", want.String())
	}
}

func TestSidecarOnTCP(t *testing.T) {
	p := newPair(t, nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	go func() { _ = p.ServeMaps(l) }() // Shutdown ends it
	p.addr = l.Addr().String()
	p.await(p.kept(), "transport", "alice@example.org", here.String())
}

// Each look-up is in the metrics once, and at once.
func TestSidecarIsCounted(t *testing.T) {
	p := newPair(t, nil)
	c := p.kept()
	for _, key := range []string{"alice@example.org", "sales@example.org", "alice@example.net", "nobody@example.org", "alice@example.com"} {
		p.ask(c, "mailbox", key)
	}
	for range 2 {
		if got := counted(t, p.Collectors()[0]); got["mailbox found"] != 2 || got["mailbox nothing"] != 3 {
			t.Errorf("counted %v, want 2 mailboxes found and 3 not", got)
		}
	}
}

// Questions that are sent ahead of their answers are not cut by the handing over, nor by the
// sidecar, and a peer that has said all gets all answers.
func TestSidecarAndQuestionsAhead(t *testing.T) {
	p := newPair(t, nil)
	p.kept()
	const n, questions, answers = 2000, "18:domain example.org,26:mailbox nobody@example.org,", "14:OK example.org,9:NOTFOUND ,"
	for _, single := range []int{0, keptAfter} {
		c, err := net.Dial("unix", strings.TrimPrefix(p.addr, "unix:"))
		must(t, err)
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(servertest.Patience))
		for range single {
			_, _ = io.WriteString(c, "7:alias x,") // the answer tells
			_, err := io.ReadFull(c, make([]byte, len("9:NOTFOUND ,")))
			must(t, err)
		}
		before := counted(t, p.counters.CounterVec)["domain found"]
		var writing sync.WaitGroup
		writing.Go(func() {
			_, _ = io.WriteString(c, strings.Repeat(questions, n)) // the answers tell
			_ = c.(*net.UnixConn).CloseWrite()
		})
		got, err := io.ReadAll(c)
		writing.Wait()
		if string(got) != strings.Repeat(answers, n) || err != nil {
			t.Errorf("after %d single questions: %d octets of answers, %v; want %d", single, len(got), err, n*len(answers))
		}
		if byNode := counted(t, p.counters.CounterVec)["domain found"] - before; single > 0 && byNode > 0 {
			t.Errorf("the node has answered %v questions of a connection that is kept", byNode)
		}
	}
}

func (p *pair) open() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.conns)
}

func TestSidecarGivesSlotsBack(t *testing.T) {
	p := newPair(t, nil)
	c := p.kept()
	if n := p.open(); n != 1 {
		t.Errorf("the node counts %d connections, want 1", n)
	}
	must(t, c.Close())
	servertest.WaitFor(t, "the end of the connection", func() bool { return p.open() == 0 })
}

// The MTA finds its connection closed, as after a restart, and the next one is served.
func TestSidecarIsKilled(t *testing.T) {
	p := newPair(t, nil)
	c := p.kept()
	p.feed.count() // takes the lock, after which the process has been started
	must(t, p.cmd.Load().Process.Kill())
	servertest.WaitFor(t, "the end of the connection", func() bool { return p.open() == 0 })
	if _, err := c.Ask(t.Context(), "domain", "example.org"); !errors.Is(err, covey.Unavailable) {
		t.Errorf("on the old connection: %v", err)
	}
	if got, err := socketmap.Ask(t.Context(), p.addr, "domain", "example.org"); got != "example.org" {
		t.Errorf("on a new one: %q, %v", got, err)
	}
	p.kept()
	if !strings.Contains(p.log.String(), "signal: killed") || counted(t, p.feed.failures)[""] != 1 {
		t.Errorf("the failure is not counted once, or the log does not say how it ended:\n%s", &p.log)
	}
}

func TestSidecarDoesNotStart(t *testing.T) {
	p := newPair(t, func(c *Config) { c.Sidecar = func() *exec.Cmd { return exec.Command("/no/such/program") } })
	c, err := socketmap.Dial(t.Context(), p.addr)
	must(t, err)
	defer c.Close()
	servertest.WaitFor(t, "a line in the log", func() bool {
		if got, _ := p.ask(c, "domain", "example.org"); got != "example.org" {
			t.Fatalf("domain: %s", got)
		}
		return strings.Contains(p.log.String(), "/no/such/program")
	})
}

func TestShutdownEndsTheSidecar(t *testing.T) {
	p := newPair(t, nil)
	c := p.kept()
	must(t, p.Shutdown(t.Context()))
	if p.cmd.Load().ProcessState == nil {
		t.Error("the sidecar was not waited for")
	}
	if _, err := c.Ask(t.Context(), "domain", "example.org"); !errors.Is(err, covey.Unavailable) {
		t.Errorf("after the shutdown: %v", err)
	}
}

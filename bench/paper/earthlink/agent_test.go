package earthlink

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/covey-mail/covey/bench/paper/module"
	"github.com/covey-mail/covey/bench/paper/nfsd"
)

// serveHome serves the mailbox of one user on a loopback address until the test ends.
func serveHome(t *testing.T, addr string) (home, mbox, server string) {
	t.Helper()
	home = t.TempDir()
	a := module.Account{Name: "s0000001", Serial: 1}
	if err := nfsd.Prepare(home, module.Accounts{a.Name: a, "other": {Name: "other", Node: 1}}, 0); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = nfsd.Serve(l, home) }()
	t.Cleanup(func() { _ = l.Close(); <-done })
	return home, filepath.Join(a.Dir(), "mbox"), l.Addr().String()
}

func TestAppendsByNFS(t *testing.T) {
	home, mbox, server := serveHome(t, "127.0.0.1:0")
	for _, text := range []string{"one\n", "two\n"} {
		if err := appendRemote(t.Context(), server, mbox, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(filepath.Join(home, mbox)); err != nil || string(got) != "one\ntwo\n" {
		t.Errorf("%q, %v", got, err)
	}
	if all, _ := filepath.Glob(filepath.Join(home, "*/*/*")); len(all) != 1 {
		t.Errorf("mailboxes of others were made: %v", all)
	}
}

// Many ports are taken, as by connections that are over. All are above those that Linux gives out, so that
// no other test misses one.
func TestFindsAPort(t *testing.T) {
	_, mbox, server := serveHome(t, "127.0.0.1:0")
	taken := 0
	for port := 61000; port < 64000; port++ {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			defer l.Close()
			taken++
		}
	}
	if taken < 2000 {
		t.Skipf("only %d ports could be taken", taken)
	}
	for range 100 {
		at := int64(0)
		if err := write(server, mbox, []byte("x"), &at); err != nil {
			t.Fatal(err)
		}
	}
}

// Whoever waits for the lock of a mailbox on another node counts as one that sleeps in NFS, as its owner does.
func TestCountsAsWaitingFromTheLockOn(t *testing.T) {
	a := Agent{Node: 1, Waiting: t.TempDir()}
	for node, want := range []int{1, 0, 1} {
		count := func() int {
			list, err := os.ReadDir(a.Waiting)
			if err != nil {
				t.Fatal(err)
			}
			return len(list)
		}
		during := -1
		unlock, err := a.lockMailbox(node, func() error { during = count(); return nil })
		if err != nil {
			t.Fatal(err)
		}
		if after := count(); during != want || after != want {
			t.Errorf("mailbox on node %d: %d wait during the lock, %d after it, want %d", node, during, after, want)
		}
		unlock()
		if _, err := a.lockMailbox(node, func() error { return context.Canceled }); !errors.Is(err, context.Canceled) || count() != 0 {
			t.Errorf("mailbox on node %d: %v, and %d still wait", node, err, count())
		}
	}
}

// A server that is down is waited for.
func TestWaitsForAServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	_ = l.Close()
	at := int64(-1)
	if err := write(addr, "00/1/s0000001/mbox", []byte("late\n"), &at); err == nil {
		t.Fatal("a server that is down took mail")
	}
	ended := make(chan error, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	go func() { ended <- appendRemote(ctx, addr, "00/1/s0000001/mbox", []byte("late\n")) }()
	select {
	case err := <-ended:
		t.Fatalf("it did not wait: %v", err)
	case <-time.After(retryInterval / 10): // it has tried by then, or will: nothing depends on that
	}
	home, mbox, _ := serveHome(t, addr)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(home, mbox)); err != nil || string(got) != "late\n" {
		t.Errorf("%q, %v", got, err)
	}
}

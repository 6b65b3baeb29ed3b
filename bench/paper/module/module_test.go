package module

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A site is some nodes' modules, each with a user of its own: user0 on the first, and so on.
type site struct {
	dirs, homes []string
	stops       []func()
}

func newSite(t *testing.T, version, nodes int) *site {
	t.Helper()
	s := new(site)
	accounts := make(Accounts)
	addrs := make([]string, nodes)
	for i := range nodes {
		name := fmt.Sprintf("user%d", i)
		accounts[name] = Account{name, 300*i + 7, i}
		// Addresses of their own: a node thread is chosen by the one that a connection comes from.
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.%d:0", i+1))
		if err != nil {
			t.Skip("no loopback addresses beside 127.0.0.1:", err)
		}
		addrs[i] = l.Addr().String()
		_ = l.Close()
	}
	for i := range nodes {
		dir, err := os.MkdirTemp("", "module") // short enough for the path of a socket
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		m, err := Listen(Config{Version: version, Node: i, Nodes: addrs, Dir: dir, Home: filepath.Join(dir, "home"), Accounts: accounts})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() { defer close(done); m.Run(ctx) }()
		stop := func() { cancel(); <-done }
		t.Cleanup(stop)
		s.dirs, s.homes, s.stops = append(s.dirs, dir), append(s.homes, filepath.Join(dir, "home")), append(s.stops, stop)
	}
	return s
}

func (s *site) mbox(t *testing.T, node int) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.homes[node], fmt.Sprintf("%02d/7/user%d/mbox", node, node)))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDeliverHereAndElsewhere(t *testing.T) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			s := newSite(t, version, 2)
			for node := range 2 {
				a := Agent{version, s.dirs[0], "a@example.net", fmt.Sprintf("user%d@example.org", node)}
				if code, err := a.Deliver(t.Context(), strings.NewReader("Subject: x\r\n\r\nFrom here\r\n")); code != Delivered || err != nil {
					t.Fatalf("to node %d: %d, %v", node, code, err)
				}
				got := s.mbox(t, node)
				if !strings.HasPrefix(got, "From a@example.net ") || !strings.HasSuffix(got, "\nSubject: x\n\n>From here\n\n") {
					t.Errorf("mailbox on node %d: %q", node, got)
				}
			}
			a := Agent{version, s.dirs[0], "", "nobody@example.org"}
			if code, err := a.Deliver(t.Context(), strings.NewReader("x")); code != NoUser || err == nil {
				t.Errorf("to nobody: %d, %v; want %d and why", code, err, NoUser)
			}
		})
	}
}

// A node that is down costs its own users only, and only until it is back.
func TestDeadNode(t *testing.T) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			s := newSite(t, version, 2)
			s.stops[1]()
			if code, _ := (Agent{version, s.dirs[0], "", "user1"}).Deliver(t.Context(), strings.NewReader("x")); code != TryAgain {
				t.Errorf("to the dead node: %d, want %d", code, TryAgain)
			}
			if code, err := (Agent{version, s.dirs[0], "", "user0"}).Deliver(t.Context(), strings.NewReader("x")); code != Delivered {
				t.Errorf("to the living one: %d, %v", code, err)
			}
		})
	}
}

func TestManyAtOnce(t *testing.T) {
	for _, version := range []int{1, 2} {
		s := newSite(t, version, 2)
		const many = 50
		var wg sync.WaitGroup
		for i := range many {
			wg.Go(func() {
				a := Agent{version, s.dirs[i%2], "", "user1"}
				if code, err := a.Deliver(t.Context(), strings.NewReader(fmt.Sprintf("number %d.", i))); code != Delivered {
					t.Errorf("version %d, message %d: %d, %v", version, i, code, err)
				}
			})
		}
		wg.Wait()
		got := s.mbox(t, 1)
		for i := range many {
			if n := strings.Count(got, fmt.Sprintf("\nnumber %d.\n", i)); n != 1 {
				t.Errorf("version %d: message %d is there %d times", version, i, n)
			}
		}
	}
}

func TestFullDiskIsAnError(t *testing.T) {
	if err := AppendTo("/dev/full", []byte("x")); err == nil {
		t.Error("no error from a full disk")
	}
}

func TestMboxText(t *testing.T) {
	now := time.Date(2003, 9, 15, 8, 0, 0, 0, time.UTC)
	for data, want := range map[string]string{
		"a\r\nFrom b\r\n":  "From s@x Mon Sep 15 08:00:00 2003\na\n>From b\n\n",
		"no end of a line": "From s@x Mon Sep 15 08:00:00 2003\nno end of a line\n\n",
		"":                 "From s@x Mon Sep 15 08:00:00 2003\n\n",
	} {
		if got := string(MboxText(&Entry{From: "s@x", Data: []byte(data)}, now)); got != want {
			t.Errorf("%q: got %q, want %q", data, got, want)
		}
	}
	if got := string(MboxText(&Entry{From: "a\nb"}, now)); !strings.HasPrefix(got, "From MAILER-DAEMON ") {
		t.Errorf("a sender with an end of line became %q", got)
	}
}

func FuzzReadEntry(f *testing.F) {
	var b bytes.Buffer
	_ = writeHead(&b, &Entry{ID: 3, From: "a@b", User: "c"}, 2)
	f.Add(append(b.Bytes(), "hi"...))
	f.Add([]byte("\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, in []byte) {
		e, err := readEntry(bytes.NewReader(in))
		if err != nil {
			return
		}
		var again bytes.Buffer
		if err := writeHead(&again, e, int64(len(e.Data))); err != nil {
			t.Fatal(err)
		}
		again.Write(e.Data)
		if !bytes.HasPrefix(in, again.Bytes()) {
			t.Errorf("%q was read as %+v", in, e)
		}
	})
}

func FuzzReadLocation(f *testing.F) {
	f.Add("unix /run/module.sock\n")
	f.Add("tcp 10.0.0.1:1999\n")
	f.Add("\n")
	f.Fuzz(func(t *testing.T, in string) {
		line, err := readLine(strings.NewReader(in))
		if err != nil {
			return
		}
		if p, known, err := parseLocation(line); err == nil && known && p.network+" "+p.addr != line {
			t.Errorf("%q was read as %+v", line, p)
		}
	})
}

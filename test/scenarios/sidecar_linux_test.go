package scenarios

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/internal/world/servertest"
	"github.com/covey-mail/covey/test/process"
)

var sidecarStarted = regexp.MustCompile(`sidecar started .* pid=(\d+)`)

// sidecarOf returns the sidecar of a node once it has a connection; ask is called until then.
func sidecarOf(t *testing.T, n *process.Node, ask func()) *os.Process {
	t.Helper()
	var pid string
	waitFor(t, "a sidecar with a connection", func() string {
		ask()
		if all := sidecarStarted.FindAllStringSubmatch(n.Log(), -1); all != nil {
			pid = all[len(all)-1][1]
			files, _ := filepath.Glob("/proc/" + pid + "/fd/*") // the pattern is right
			sockets := 0
			for _, f := range files {
				if to, _ := os.Readlink(f); strings.HasPrefix(to, "socket:") {
					sockets++
				}
			}
			if sockets >= 4 { // two to the node, and two for each connection
				return ""
			}
		}
		return n.Log()
	})
	id, _ := strconv.Atoi(pid) // it is digits
	p, err := os.FindProcess(id)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// An MTA on another host is told the same by the sidecar as by the node: no loopback address.
func TestSidecarForOtherHosts(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("namespaces are made by root alone")
	}
	if !alone(t) {
		return
	}
	s := newSite(t)
	c, err := socketmap.Dial(t.Context(), siteHost(0)+":2424") // from that address, which is not loopback
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	places := func() (wrong string) {
		for i, user := range s.users {
			if got, err := c.Ask(t.Context(), "transport", user); got != "lmtp:inet:["+siteHost(i)+"]:24" {
				wrong += fmt.Sprintf("%s of node %d: %q, %v\n", user, i+1, got, err)
			}
		}
		return wrong
	}
	sidecarOf(t, s.nodes[0], func() { places() })
	waitFor(t, "each user's node", places)
}

// A connection is not left with a sidecar that hangs, or whose node is gone.
func TestSidecarEnds(t *testing.T) {
	at := filepath.Join(t.TempDir(), "s")
	n := node(t, "COVEY_LISTEN_SOCKETMAP=unix:"+at)
	for _, fault := range []struct {
		name string
		make func(sidecar *os.Process) error
	}{
		{"it hangs", process.Freeze},
		{"it hangs and the node is killed", func(p *os.Process) error { defer n.Kill(); return process.Freeze(p) }},
	} {
		c, err := net.Dial("unix", at)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(2 * servertest.Patience))
		sidecar := sidecarOf(t, n, func() {
			const want = "14:OK example.org,"
			got := make([]byte, len(want))
			_, _ = io.WriteString(c, "18:domain example.org,") // the answer tells
			if _, err := io.ReadFull(c, got); string(got) != want {
				t.Fatalf("before %s: %q, %v", fault.name, got, err)
			}
		})
		if err := fault.make(sidecar); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Fatalf("%s: %v, want the end of the connection", fault.name, err)
		}
		waitFor(t, "its end", func() string {
			exe, _ := os.Readlink("/proc/" + strconv.Itoa(sidecar.Pid) + "/exe") // none of one that has ended
			return exe
		})
	}
	if !strings.Contains(n.Log(), "did not answer") {
		t.Errorf("the log does not say that it hung:\n%s", n.Log())
	}
}

package nodetest

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// readyz asks a node whether clients may be sent to it.
func readyz(t *testing.T, n *Node) (status int, text string) {
	t.Helper()
	return getMetricsRoute(t, n, "/readyz")
}

func getMetricsRoute(t *testing.T, n *Node, route string) (status int, text string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Config.Listen.Metrics[0]+route, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// becomes waits until a node answers readyz with a status and a text.
func becomes(t *testing.T, n *Node, status int, part string) {
	t.Helper()
	got, text := 0, ""
	defer func() {
		if t.Failed() {
			t.Logf("node %d: /readyz says %d %q", n.number, got, text)
		}
	}()
	WaitFor(t, "readyz has "+part, func() bool {
		got, text = readyz(t, n)
		return got == status && strings.Contains(text, part)
	})
}

// A node that is cut off is not ready, and its sessions hear the truth; the others
// are, and it is when it has found back.
func TestCutOffIsNotReady(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2})
	user := Users()[0]
	leader, others := leaderOf(t, c, user)
	for _, n := range c.Nodes() {
		becomes(t, n, 200, "ready")
	}
	imap, err := leader.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	defer imap.Close()
	pop := popIn(t, leader, user)
	defer pop.Close()
	c.Unplug(leader)
	for _, d := range []*mailclient.Conn{imap, pop} {
		if line, err := d.Line(); !strings.Contains(line, "moved to another node") {
			t.Errorf("a session at a node that is cut off hears %q, %v", line, err)
		}
	}
	becomes(t, leader, 503, "can reach only 1 of the directory's 3 voters")
	for _, n := range others {
		becomes(t, n, 200, "ready")
	}
	c.Heal()
	becomes(t, leader, 200, "ready")
}

// A shard that nobody leads makes no node unready, and is called by its name.
func TestLeaderlessIsNamed(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1})
	gone, others := leaderOf(t, c, Users()[0])
	shard := gone.Shard(Users()[0])
	gone.Kill()
	for _, n := range others {
		becomes(t, n, 200, "no leader for shard")
		c.WaitFor("status says that nobody leads it", func() bool { return n.Status().Shards[shard].Leader == "" })
	}
	// Nor can the dead one take anything over.
	_, err := Run(t.Context(), others[0], ops.NodeReplace, admin.NodeRequest{Node: others[1].Name(), By: gone.Name()})
	if !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), "is not running") {
		t.Errorf("replace by a dead node: %v, want Denied", err)
	}
}

// A node that is told to stop is not ready at once, and serves on for as long as load
// balancers need to notice.
func TestDrainBeforeStop(t *testing.T) {
	takesLong(t)
	c := New(t, Options{Shards: 1, Configure: func(cfg *node.Config) { cfg.Node.Drain = node.Duration(3 * time.Second) }})
	n := c.Node()
	n.Start()
	c.AddUsers()
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		n.Stop()
	}()
	becomes(t, n, 503, "stopping")
	if err := n.Send(Users()[0], "late"); err != nil {
		t.Errorf("a message while the node drains: %v", err)
	}
	<-stopped
	if _, err := n.Dial("smtp"); err == nil {
		t.Error("it serves after its stop")
	}
}

// One of two newcomers dies before it has a copy. Then the other votes beside the
// first, and what is acknowledged is on two disks.
func TestNewcomerDies(t *testing.T) {
	takesLong(t)
	c := New(t, Options{})
	first := c.Node()
	first.Start()
	c.AddUsers()
	second, third := c.Node(), c.Node()
	third.Start()
	third.Kill()
	second.Start()
	c.WaitFor("two nodes vote in each shard", func() bool {
		for _, sh := range first.Status().Shards {
			for _, n := range []*Node{first, second} {
				if !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == n.Name() && !r.Learner && !r.Silent }) {
					return false
				}
			}
		}
		return true
	})
	for _, u := range Users() {
		if err := second.Send(u, "on two disks"); err != nil {
			t.Error(err)
		}
	}
	third.Start()
	c.Settle()
}

// A node that comes back is ready when it has what was acknowledged meanwhile: who
// restarts one after the other may go on to the next then.
func TestReadyIsCaughtUp(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 1})
	away, others := c.nodes[2], c.nodes[:2]
	away.Kill()
	for i := range 400 {
		c.WaitFor("mail is taken", func() bool { return others[i%2].Send(Users()[i%8], "meanwhile") == nil })
	}
	want := others[0].Status().Shards
	away.Start()
	becomes(t, away, 200, "ready")
	c.Unplug(away) // so that it tells what it has itself
	for i, sh := range away.Status().Shards {
		if sh.Applied < want[i].Commit {
			t.Errorf("the node is ready, and has %d entries of shard %d, want %d", sh.Applied, sh.ID, want[i].Commit)
		}
	}
}

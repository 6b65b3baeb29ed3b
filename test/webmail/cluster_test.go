package webmail

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/test/process"
)

// A cluster is three nodes. Browsers reach the first two under one name with two addresses.
type cluster struct {
	t     *testing.T
	nodes []*process.Node
	ids   []string
	url   string
}

// newCluster starts one for example.org. Its nodes have more in their environment.
func newCluster(t *testing.T, more ...string) *cluster {
	t.Helper()
	if os.Getenv("COVEY_SCENARIOS") == "" {
		t.Skip("skipped; run it with: make scenarios")
	}
	dir := t.TempDir()
	bin, err := process.Build(dir)
	if err != nil {
		t.Fatal(err)
	}
	s := &cluster{t: t}
	port, first := s.port(), "127.0.0.1:"+s.port()
	s.url = "http://localhost:" + port
	for i, host := range []string{"127.0.0.1:" + port, "[::1]:" + port, "127.0.0.1:0"} {
		env := []string{"COVEY_LISTEN_HTTP=" + host, "COVEY_CLUSTER_SHARDS=6", "COVEY_LIMITS_DISK_RESERVE=16777216"}
		env = append(env, more...)
		if i == 0 {
			env = append(env, "COVEY_LISTEN_PEER="+first)
		} else {
			env = append(env, "COVEY_CLUSTER_JOIN="+first, "COVEY_CLUSTER_SECRET_FILE="+filepath.Join(dir, "0", "cluster.secret"))
		}
		n := process.Start(t, bin, filepath.Join(dir, fmt.Sprint(i)), env...)
		s.nodes, s.ids = append(s.nodes, n), append(s.ids, s.status(n).Node)
	}
	s.wait("three replicas of each shard, and a leader on each node", func() bool {
		status := s.status(s.nodes[0])
		if settled.Check(status, settled.Want{Nodes: 3, Voters: 3}) != nil {
			return false
		}
		leads := make(map[string]bool)
		for _, sh := range status.Shards {
			leads[sh.Leader] = leads[sh.Leader] || sh.ID > 0
		}
		return leads[s.ids[0]] && leads[s.ids[1]] && leads[s.ids[2]]
	})
	if _, err := s.nodes[0].Covey(t.Context(), "", "domain", "add", "example.org"); err != nil {
		t.Fatal(err)
	}
	return s
}

// port returns one that is free on both addresses of this host.
func (s *cluster) port() string {
	s.t.Helper()
	for range 20 {
		_, port, _ := net.SplitHostPort(servertest.Address(s.t))
		if six, err := net.Listen("tcp", "[::1]:"+port); err == nil {
			_ = six.Close() // nobody has connected
			return port
		}
	}
	s.t.Skip("skipped: the host has no ::1")
	return ""
}

func (s *cluster) status(n *process.Node) admin.Status {
	s.t.Helper()
	client := admin.NewClient(n.Data)
	defer client.Close()
	status, err := ops.NodeStatus.Call(s.t.Context(), client, admin.Empty{})
	if err != nil {
		s.t.Fatal(err)
	}
	return status
}

func (s *cluster) wait(what string, cond func() bool) {
	s.t.Helper()
	for by := time.Now().Add(time.Minute); !cond(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(by) {
			s.t.Fatalf("waited in vain for %s", what)
		}
	}
}

// userAt makes accounts until one has its mail on a node, and returns its name, which is its password.
func (s *cluster) userAt(node int) string {
	s.t.Helper()
	for i := range 50 {
		name := fmt.Sprintf("u%d-%d", node, i)
		text := ""
		_, err := s.nodes[2].Covey(s.t.Context(), name+"\n", "user", "add", name+"@example.org")
		if err == nil {
			text, err = s.nodes[2].Covey(s.t.Context(), "", "user", "show", name+"@example.org", "--json")
		}
		var user admin.User
		if err == nil {
			err = json.Unmarshal([]byte(text), &user)
		}
		if err != nil {
			s.t.Fatal(err)
		}
		if user.Leader == s.ids[node] {
			return name
		}
	}
	s.t.Fatalf("node %d has no mail", node)
	return ""
}

// send delivers a message through the third node.
func (s *cluster) send(user, subject string) {
	s.t.Helper()
	c, err := mailclient.Server{Addr: s.nodes[2].Addr("smtp")}.Connect()
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Ask("EHLO client.example.net", "MAIL FROM:<carol@example.net>", "RCPT TO:<"+user+"@example.org>", "DATA", "From: carol@example.net\r\nSubject: "+subject+"\r\n\r\nSee you there\r\n."); err != nil {
		s.t.Fatal(err)
	}
}

// front returns the node that the browser talks to: it has a stream of events.
func (s *cluster) front() (node int) {
	s.t.Helper()
	s.wait("a stream of events", func() bool {
		for i, n := range s.nodes {
			if n.State() == nil && strings.Contains(s.metrics(n), "\ncovey_web_streams 1\n") {
				node = i
				return true
			}
		}
		return false
	})
	return node
}

func (s *cluster) metrics(n *process.Node) string {
	s.t.Helper()
	req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+n.Addr("metrics")+"/metrics", http.NoBody)
	if err != nil {
		s.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(b)
}

func (s *cluster) logIn(ctx context.Context, user string) {
	s.t.Helper()
	do(s.t, ctx, chromedp.Navigate(s.url+"/login"))
	typeIn(s.t, ctx, "[name=user]", user+"@example.org")
	typeIn(s.t, ctx, "[name=password]", user+"\r")
	shown(s.t, ctx, "Inbox")
}

// shown waits until the main part of the page has a text.
func shown(t *testing.T, ctx context.Context, text string) {
	t.Helper()
	until(t, ctx, fmt.Sprintf("document.readyState === 'complete' && document.querySelector('.side ~ main')?.innerText.includes(%q)", text))
}

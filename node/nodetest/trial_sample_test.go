package nodetest

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/samplemail"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

const (
	sampleShards = 2

	// scrubPeriod is long enough for clients to meet the damage first. Simulated time costs CPU time too.
	scrubPeriod = 30 * time.Second

	disabledUser  = "u7@example.org"
	blockedSender = "pest@example.net"
)

// A sampleCluster is the data of a stopped cluster. Each trial starts from a copy, which is cheaper than
// filling a cluster, and gives all trials the same IDs and dates.
type sampleCluster struct {
	nodes   int
	files   fileTree
	peers   []string // the addresses that those files have
	stopped time.Time
	inboxes map[string]int // the number of messages, by user
}

// sampleUsers returns the accounts that have mail.
func sampleUsers() []string { return Users()[:4] }

func newSampleCluster(t *testing.T, nodes int) *sampleCluster {
	s := &sampleCluster{nodes: nodes, inboxes: make(map[string]int)}
	dns := dnsstub.Start(t, time.Minute)
	simtime.Test(t, func(t *testing.T) {
		c := s.configure(t)
		for _, n := range c.nodes {
			n.Config.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}}
			n.Start()
			s.peers = append(s.peers, n.PeerAddr())
		}
		c.AddUsers()
		c.Settle()
		first := c.nodes[0]
		fillSampleDirectory(t, first)
		s.fillShards(t, first)
		c.Settle()
		if nodes == 3 {
			awaitEndOfPair(c)
			noError(t, preferLeader(first, first))
		}
		c.WaitFor("all databases have checksums", func() bool {
			return !slices.ContainsFunc(first.Status().Peers, func(p admin.Peer) bool { return p.WithoutChecksums > 0 })
		})
		for _, n := range c.nodes {
			n.Stop()
		}
		for id := covey.ShardID(1); id <= sampleShards; id++ {
			if len(queryShard(t, first, id, "SELECT 1 FROM pack_data")) == 0 {
				t.Fatalf("shard %d has no packs", id)
			}
		}
		s.files = readTree(t, c.dir)
		s.stopped = time.Now()
	})
	return s
}

// configure returns a cluster whose nodes have no data.
func (s *sampleCluster) configure(t *testing.T) *Cluster {
	c := New(t, Options{Shards: sampleShards})
	for range s.nodes {
		n := c.Node()
		n.Config.Node.Zone = fmt.Sprint("zone", n.number)
		n.Config.Listen.HTTP = []string{c.address()}
	}
	return c
}

// clone returns a stopped copy of the cluster.
func (s *sampleCluster) clone(t *testing.T) *Cluster {
	<-time.After(time.Until(s.stopped))
	c := s.configure(t)
	s.files.write(t, c.dir)
	for i, n := range c.nodes {
		for slices.Contains(s.peers, n.PeerAddr()) {
			n.Move()
		}
		c.peers.alias(s.peers[i], n.PeerAddr())
		n.Config.Limits.ScrubEvery = node.Duration(scrubPeriod)
	}
	c.disrupted.Store(true)
	return c
}

// preferLeader asks for all shards to be led by one node.
func preferLeader(through, leader *Node) error {
	_, err := Run(through.cluster.t.Context(), through, ops.ClusterSet, admin.Settings{LeaderZone: &leader.Config.Node.Zone})
	return err
}

func aliasOfUser(user string) string { return "alias-" + user }

func fillSampleDirectory(t *testing.T, n *Node) {
	for _, user := range sampleUsers() {
		MustRun(t, n, ops.AliasAdd, admin.Alias{Address: aliasOfUser(user), Targets: []string{user}})
	}
	MustRun(t, n, ops.AliasAdd, admin.Alias{Address: "team@example.org", Targets: sampleUsers()})
	quota, disabled := int64(1<<30), true
	MustRun(t, n, ops.UserSet, admin.UserRequest{Address: sampleUsers()[0], Quota: &quota})
	MustRun(t, n, ops.UserSet, admin.UserRequest{Address: disabledUser, Disabled: &disabled})
	rule := admin.Rule{Name: "pest", Action: "reject", Text: "No thanks", RuleConditions: admin.RuleConditions{Senders: []string{blockedSender}}}
	MustRun(t, n, ops.RuleAdd, admin.RuleRequest{Rule: rule})
	MustRun(t, n, ops.QueueHold, admin.HoldRequest{Hold: true})
}

func (s *sampleCluster) fillShards(t *testing.T, n *Node) {
	deliver := func(user string, count int) {
		for range count {
			s.inboxes[user]++
			noError(t, deliverSample(n, user, fmt.Sprint("number", s.inboxes[user])))
		}
	}
	packed := make(map[covey.ShardID]bool)
	for _, user := range sampleUsers() {
		if id := n.Shard(user); !packed[id] {
			packed[id] = true
			deliver(user, 64)
		}
	}
	n.cluster.Settle()
	wantJobs(t, compact(t, n, admin.CompactRequest{}), s.nodes)
	for _, user := range sampleUsers() {
		deliver(user, 8)
		runIMAP(t, n, user, "CREATE Work", "SELECT INBOX", "COPY 7:8 Work", `STORE 1:2 +FLAGS (\Deleted)`, `STORE 7 +FLAGS (\Seen urgent)`, "SEARCH BODY bark")
		noError(t, putSampleEvent(n, user, "lunch"))
		queueSample(t, n, user)
	}
}

func sampleMessage(from, to, label string) string {
	m := samplemail.Message{From: from, To: to, Subject: label + " for " + to, Text: "The bark of " + label + " is only for " + to}
	if strings.HasSuffix(label, "8") {
		m.Files = []samplemail.File{{Name: "notes.txt", Type: "text/plain", Content: strings.Repeat(m.Text, 600)}}
	}
	return strings.ReplaceAll(m.String(), "\n.", "\n..") + "."
}

func deliverSample(n *Node, to, label string) error {
	conn, err := n.beginData(to)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Ask(sampleMessage(label+"@example.net", to, label))
	return err
}

func queueSample(t *testing.T, n *Node, user string) {
	conn, err := n.Dial("submission")
	noError(t, err)
	defer conn.Close()
	const to = "bob@remote.example"
	login := base64.StdEncoding.EncodeToString([]byte("\x00" + user + "\x00secret"))
	_, err = conn.Ask("EHLO client.example.net", "AUTH PLAIN "+login, "MAIL FROM:<"+user+">", "RCPT TO:<"+to+">", "DATA", sampleMessage(user, to, "queued"))
	noError(t, err)
}

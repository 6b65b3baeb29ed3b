package nodetest

import (
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node"
)

// steps are what a server of others has just been told when the node that sends dies: "" is
// nothing, and after "." it has the message. At the last one it answers all, and the node
// dies while it writes that down.
var steps = []string{"", "EHLO", "MAIL", "RCPT", "DATA", ".", "answers all"}

// An elsewhere is a cluster, and the servers of other domains.
type elsewhere struct {
	*Cluster
	t       *testing.T
	servers []*mxstub.Server // of the domains d0.example and so on
	before  map[*Node]float64
}

// domains is how many there are: of three nodes one sends to a third of them at least.
const domains = 3 * 7

// withServers starts nodes that send from addresses of their own, with so many replicas of
// each shard.
func withServers(t *testing.T, replicas int) *elsewhere {
	t.Helper()
	e := &elsewhere{t: t, before: make(map[*Node]float64)}
	dns := dnsstub.Start(t, time.Minute)
	byAddress := make(map[string]*mxstub.Server)
	for i := range domains {
		host := fmt.Sprintf("mx.d%d.example", i)
		srv := mxstub.New(t, mxstub.Config{Name: host})
		address := fmt.Sprint("127.0.7.", i+1)
		byAddress[address] = srv
		dns.Set(fmt.Sprintf("d%d.example", i), "MX", "10 "+host+".")
		dns.Set(host, "A", address)
		e.servers = append(e.servers, srv)
	}
	port := mxstub.ListenOnOnePort(t, byAddress)
	made := 0
	e.Cluster = Started(t, 3, Options{Replicas: replicas, Configure: func(cfg *node.Config) {
		made++
		cfg.Outbound = node.OutboundConfig{
			Resolver: []string{dns.Addr()}, Port: int(port), Allow: []string{"127.0.0.0/8"}, Source: []string{fmt.Sprintf("127.0.8.%d", made)},
		}
	}})
	return e
}

// submit has a user write to a domain, by way of a node.
func (e *elsewhere) submit(n *Node, user string, domain int, subject string) {
	e.t.Helper()
	login := base64.StdEncoding.EncodeToString([]byte("\x00" + user + "\x00secret"))
	e.WaitFor("a message is taken", func() bool {
		d, err := n.Dial("submission")
		if err != nil {
			return false
		}
		defer d.Close()
		_, err = d.Ask("EHLO client.example.net", "AUTH PLAIN "+login, "MAIL FROM:<"+user+">", fmt.Sprintf("RCPT TO:<bob@d%d.example>", domain), "DATA",
			"From: "+user+"\r\nSubject: "+subject+"\r\n\r\nbody\r\n.")
		return err == nil
	})
}

func (e *elsewhere) copies(domain int, subject string) int {
	return e.servers[domain].Copies(fmt.Sprintf("bob@d%d.example", domain), "Subject: "+subject+"\r\n")
}

// metric returns a metric of a node that runs.
func metric(t *testing.T, n *Node, name string) float64 {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Config.Listen.Metrics[0]+"/metrics", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			v, err := strconv.ParseFloat(strings.TrimSpace(value), 64)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
	}
	t.Fatalf("no metric %s", name)
	return 0
}

// sum adds up a metric over all nodes, and over the lives that they had.
func (e *elsewhere) sum(name string) (all float64) {
	for _, n := range e.Nodes() {
		all += metric(e.t, n, name)
		if strings.HasSuffix(name, "_total") {
			all += e.before[n]
		}
	}
	return all
}

// victim returns the node that sends to most domains, and these.
func (e *elsewhere) victim() (victim *Node, to []int) {
	e.t.Helper()
	for i := range e.servers {
		e.submit(e.Nodes()[i%3], Users()[i%len(Users())], i, "first")
	}
	for i := range e.servers {
		e.WaitFor("the first message arrives", func() bool { return e.copies(i, "first") == 1 })
	}
	for _, n := range e.Nodes() {
		source := netip.MustParseAddr(n.Config.Outbound.Source[0])
		var its []int
		for i, srv := range e.servers {
			if srv.Mails()[0].Source == source {
				its = append(its, i)
			}
		}
		if len(its) > len(to) {
			victim, to = n, its
		}
	}
	return victim, to
}

// The node that sends dies at each step of an attempt. Nothing is lost; what may have
// arrived comes once more at most, and that is counted.
func TestSenderDies(t *testing.T) {
	takesLong(t)
	seeds := []uint64{1}
	if *nightly {
		seeds = []uint64{1, 2, 3, 4, 5, 6, 7, 8}
	}
	if *seed != 0 {
		seeds = []uint64{*seed}
	}
	e := withServers(t, 3)
	victim, to := e.victim()
	for _, s := range seeds {
		e.kill(victim, to, s)
	}
	for _, u := range Users() {
		if list, _, err := e.Nodes()[0].Inbox(u); err != nil || len(list) > 0 {
			t.Errorf("%s has %d reports, %v; want none", u, len(list), err)
		}
	}
}

func (e *elsewhere) kill(victim *Node, to []int, seed uint64) {
	t, random := e.t, rand.New(rand.NewPCG(seed, 0))
	subject := fmt.Sprint("seed ", seed)
	there := make(chan string, 100*domains)
	random.Shuffle(len(to), func(i, j int) { to[i], to[j] = to[j], to[i] })
	for i, d := range to {
		step, greeted := steps[i%len(steps)], false
		e.servers[d].Script(func(line string) mxstub.Step {
			greeted = greeted || line == ""
			switch {
			case !greeted: // over the connection of the message before: it begins anew
				return mxstub.Step{Reply: "421 4.4.2 Too late"}
			case line == step, step != "" && strings.HasPrefix(line, step):
				there <- step
				return mxstub.Step{Then: mxstub.Silence}
			case step == steps[len(steps)-1] && line == ".":
				there <- step
			}
			return mxstub.Step{}
		})
		e.submit(e.Nodes()[random.IntN(3)], Users()[random.IntN(len(Users()))], d, subject)
	}
	for range to {
		select {
		case <-there:
		case <-time.After(waitTimeout):
			t.Fatal("not all servers were reached")
		}
	}
	<-time.After(time.Duration(random.IntN(20)) * time.Millisecond)
	extra := e.sum("covey_outbound_uncertain_total")
	e.before[victim] += metric(t, victim, "covey_outbound_uncertain_total")
	victim.Kill()
	for _, d := range to {
		e.servers[d].Script(nil)
	}
	<-time.After(time.Duration(random.IntN(500)) * time.Millisecond)
	victim.Start()
	for _, d := range to {
		e.WaitFor("each message arrives", func() bool { return e.copies(d, subject) > 0 })
	}
	e.WaitFor("nothing waits", func() bool { return e.sum("covey_outbound_queued") == 0 })
	copies := 0
	for _, d := range to {
		n := e.copies(d, subject)
		if n > 2 {
			t.Errorf("seed %d: %d copies for d%d.example, want 2 at most", seed, n, d)
		}
		copies += n - 1
	}
	counted := e.sum("covey_outbound_uncertain_total") - extra
	if float64(copies) > counted || copies == 0 {
		t.Errorf("seed %d: %d copies too many, and %v counted", seed, copies, counted)
	}
}

// A message leaves whole by a node that has no replica of its shard.
func TestSenderWithoutReplica(t *testing.T) {
	takesLong(t)
	e := withServers(t, 1)
	var body strings.Builder
	for i := range 40_000 { // of several parts
		fmt.Fprintf(&body, "line %d\r\n", i)
	}
	text := "large\r\n\r\n" + body.String()
	for i := range e.servers {
		e.submit(e.Nodes()[i%3], Users()[i%len(Users())], i, text)
	}
	for i := range e.servers {
		e.WaitFor("the message arrives whole", func() bool { return e.copies(i, text) == 1 })
	}
}

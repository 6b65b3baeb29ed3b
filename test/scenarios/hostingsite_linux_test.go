package scenarios

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/test/process"
)

// The firm is the customer that comes and goes, and the neighbor is the one that stays.
const (
	firmDomain = "firm.example"
	firmPath   = "/domains/" + firmDomain
	firmAnn    = "ann@" + firmDomain
	firmBob    = "bob@" + firmDomain
	firmFormer = "former@" + firmDomain // disabled by the firm's admin
	firmInfo   = "info@" + firmDomain   // an alias for Bob

	neighborDomain = "neighbor.example"
	neighborUser   = "nina@" + neighborDomain
	neighborList   = "partners@" + neighborDomain // Ann and Bob
)

// A provider is three nodes, and the servers that the firm uses before and afterwards.
type provider struct {
	t     *testing.T
	dir   string
	dns   *dnsstub.Server
	nodes [3]*process.Node
	stubs map[place]*mxstub.Server
	load  *hostingLoad

	billing, firmAdmin string // API tokens
	turn               int    // index of the node that got the last request
}

func providerHostname(i int) string { return fmt.Sprintf("mail%d.provider.example", i+1) }

// newProvider starts the servers; it runs alone.
func newProvider(t *testing.T) *provider {
	command(t, "", "ip", "link", "set", "lo", "up")
	for _, ip := range []string{siteHost(0), siteHost(1), siteHost(2), officeIP, customerIP} {
		command(t, "", "ip", "address", "add", ip+"/32", "dev", "lo")
	}
	// With a TTL of 0, a new MX applies immediately.
	p := &provider{t: t, dir: t.TempDir(), dns: dnsstub.Start(t, 0), stubs: make(map[place]*mxstub.Server)}
	p.startStub(atOldServer, "mx.old.example", "127.0.0.25")
	p.startStub(atNewServer, "mx.new.example", "127.0.0.26")
	p.setMX(atOldServer)
	p.dns.Set("far.example", "MX", "10 mail.far.example.")
	p.dns.Set("far.example", "TXT", `"v=spf1 ip4:`+customerIP+` -all"`)
	for i := range p.nodes {
		p.dns.Set(providerHostname(i), "A", siteHost(i))
		p.start(i)
	}
	p.awaitReplicas()
	p.billing = p.createToken("billing", "--role", "operator")
	return p
}

func (p *provider) startStub(at place, name, ip string) {
	// Like a cached DNS answer, a reused connection would outlast a change of the MX.
	p.stubs[at] = mxstub.New(p.t, mxstub.Config{Name: name, MaxMessages: 1})
	p.stubs[at].Listen(ip + ":25")
	p.dns.Set(name, "A", ip)
}

func (p *provider) setMX(to place) {
	records := map[place][]string{
		atOldServer: {"10 mx.old.example."},
		atNewServer: {"10 mx.new.example."},
	}
	for i := range p.nodes {
		records[atCluster] = append(records[atCluster], "10 "+providerHostname(i)+".")
	}
	p.dns.Set(firmDomain, "MX", records[to]...)
}

func (p *provider) start(i int) {
	host := siteHost(i)
	env := []string{
		"COVEY_NODE_HOSTNAME=" + providerHostname(i), "COVEY_LISTEN_CONSOLE=127.0.0.1:0",
		"COVEY_LISTEN_PEER=" + host + ":7947", "COVEY_LISTEN_GOSSIP=" + host + ":7946",
		"COVEY_LISTEN_SMTP=" + host + ":25", "COVEY_LISTEN_SUBMISSIONS=" + host + ":465",
		"COVEY_OUTBOUND_DISABLED=false", "COVEY_OUTBOUND_RESOLVER=" + p.dns.Addr(), "COVEY_OUTBOUND_ALLOW=127.0.0.0/8",
		"COVEY_CLUSTER_SHARDS=6",
	}
	if i > 0 {
		env = append(env, "COVEY_CLUSTER_JOIN="+siteHost(0)+":7947", "COVEY_CLUSTER_SECRET_FILE="+filepath.Join(p.nodes[0].Data, "cluster.secret"))
	}
	p.nodes[i] = process.Start(p.t, covey, filepath.Join(p.dir, fmt.Sprint(i)), env...)
}

// awaitReplicas waits until every shard can survive the loss of a node.
func (p *provider) awaitReplicas() {
	waitFor(p.t, "three replicas of every shard", func() string {
		if err := settled.Check(nodeStatus(p.t, p.nodes[0]), settled.Want{Nodes: len(p.nodes), Voters: len(p.nodes)}); err != nil {
			return err.Error()
		}
		return ""
	})
}

// createToken uses the command, because the API creates no tokens.
func (p *provider) createToken(args ...string) string {
	out, err := p.nodes[0].Covey(p.t.Context(), "", append([]string{"token", "create"}, args...)...)
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// next returns the running nodes in turn.
func (p *provider) next() *process.Node {
	for {
		p.turn = (p.turn + 1) % len(p.nodes)
		if n := p.nodes[p.turn]; n.State() == nil {
			return n
		}
	}
}

// An apiReply has the status 0 if there was no response.
type apiReply struct {
	status  int
	body    string
	notices []string
}

// request sends a request such as "GET /domains" to one node. Like a billing system, it repeats a
// request that had no effect (503), or that may have had one (504) but is idempotent.
func (p *provider) request(n *process.Node, token, request, body string) apiReply {
	method, path, _ := strings.Cut(request, " ")
	idempotent := method == http.MethodGet || method == http.MethodPatch
	for deadline := time.Now().Add(time.Minute); ; <-time.After(50 * time.Millisecond) {
		reply, err := p.roundTrip(method, "http://"+n.Addr("console")+"/api/v1"+path, token, body)
		if err != nil {
			return apiReply{body: err.Error()}
		}
		retry := reply.status == http.StatusServiceUnavailable || reply.status == http.StatusGatewayTimeout && idempotent
		if !retry || time.Now().After(deadline) {
			return reply
		}
	}
}

func (p *provider) roundTrip(method, url, token, body string) (apiReply, error) {
	req, err := http.NewRequestWithContext(p.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return apiReply{}, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return apiReply{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return apiReply{resp.StatusCode, string(text), resp.Header.Values("Covey-Notice")}, err
}

// expect sends a request to the next node, and returns the response, which must have a status and contain some texts.
func (p *provider) expect(token, request, body string, status int, texts ...string) string {
	p.t.Helper()
	reply := p.request(p.next(), token, request, body)
	if reply.status != status {
		p.t.Fatalf("%s %s: got %+v, want status %d", request, body, reply, status)
	}
	for _, text := range texts {
		if !strings.Contains(reply.body, text) {
			p.t.Fatalf("%s %s: %s lacks %q", request, body, reply.body, text)
		}
	}
	return reply.body
}

// get decodes the response to a request of the billing system.
func (p *provider) get(path string, into any) {
	p.t.Helper()
	body := p.expect(p.billing, "GET "+path, "", http.StatusOK)
	if err := json.Unmarshal([]byte(body), into); err != nil {
		p.t.Fatalf("%s: %v", body, err)
	}
}

// setFirm changes the firm's domain with one request. Then it reads it from every node, which
// must report the change, and from then on apply it to mail.
func (p *provider) setFirm(field, value string) {
	p.t.Helper()
	pair := fmt.Sprintf("%q:%s", field, value)
	p.expect(p.billing, "PATCH "+firmPath, "{"+pair+"}", http.StatusOK)
	for range p.nodes {
		p.expect(p.billing, "GET "+firmPath+"?usage=false", "", http.StatusOK, pair)
	}
}

// drain waits until all mail has been delivered. The writers must be paused.
func (p *provider) drain() {
	waitFor(p.t, "empty queues", func() string {
		for _, path := range []string{"/local-queue", "/queue", "/local-queue"} { // each queue can pass mail to the other
			var page struct {
				Items      []any
				NextCursor string `json:"next_cursor"`
				Incomplete bool
			}
			p.get(path, &page)
			if len(page.Items) > 0 || page.NextCursor != "" || page.Incomplete {
				return fmt.Sprintf("%s: %+v", path, page)
			}
		}
		return ""
	})
}

// awaitDeferral waits until queued mail for the firm has been deferred with the given text.
func (p *provider) awaitDeferral(text string) {
	waitFor(p.t, "a deferral with "+text, func() string {
		queue := p.expect(p.billing, "GET /queue?to="+firmDomain, "", http.StatusOK)
		if !strings.Contains(queue, text) {
			return queue
		}
		return ""
	})
}

// readInbox retries, because a session ends if the leader of its shard changes.
func (p *provider) readInbox(n *process.Node, address string) []mailclient.Message {
	return (&splitDomain{t: p.t, admin: n}).read(address, "INBOX")
}

// stored returns the firm's mail in a Covey.
func (p *provider) stored(n *process.Node) (copies []hostingCopy) {
	for _, address := range []string{firmAnn, firmBob} {
		for _, m := range p.readInbox(n, address) {
			copies = append(copies, hostingCopy{atCluster, address, m.Text})
		}
	}
	return copies
}

// storedByStubs returns the mail that the old and the new server have accepted.
func (p *provider) storedByStubs() (copies []hostingCopy) {
	for at, stub := range p.stubs {
		for _, m := range stub.Mails() {
			for _, arg := range m.To {
				address, _, _ := strings.Cut(strings.TrimPrefix(arg, "<"), ">")
				copies = append(copies, hostingCopy{at, firmMailbox(address), string(m.Data)})
			}
		}
	}
	return copies
}

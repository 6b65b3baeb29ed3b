package scenarios

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/test/process"
)

// The firm's first plan. Its total quota has room for one more account than it allows.
const (
	firmAccounts = 6
	firmQuota    = 100 << 20
	firmTotal    = (firmAccounts + 1) * firmQuota
)

// TestHostedCustomer lets a billing system take a customer from signing up to leaving, with API requests to
// all nodes in turn. Meanwhile another customer and another server write to it. Every acknowledged message
// must be stored once, by the server that was responsible when it was sent. The killed node excuses no
// duplicate, because no mail leaves the cluster at that time.
func TestHostedCustomer(t *testing.T) {
	if !alone(t) {
		return
	}
	p := newProvider(t)
	p.addNeighbor()
	p.load = newHostingLoad(t, p.dns.Addr(), steadyPhase("not a customer", atOldServer, atOldServer))
	stop := p.load.start()
	defer stop()
	p.load.await()

	p.change(steadyPhase("pending", atOldServer, atOldServer), p.signUp)
	p.moveIn()
	p.change(steadyPhase("smaller plan", atCluster, atCluster), p.downgrade)
	p.invoice()
	p.suspend()
	p.moveOut()
	exported := p.exportAndImport()
	p.remove()

	stop()
	p.drain()
	p.load.check(append(exported, p.storedByStubs()...))
	for _, m := range p.readInbox(p.next(), neighborUser) {
		t.Errorf("the neighbor has received:\n%s", m.Text)
	}
}

func steadyPhase(name string, neighbor, outsider place) hostingPhase {
	return hostingPhase{name, []place{neighbor}, []place{outsider}}
}

// change delivers the mail of the current phase, and then calls changeWithBacklog.
func (p *provider) change(next hostingPhase, step func()) {
	p.load.paused(func() {
		p.drain()
		p.load.enter(p.load.phase.towards(next))
	})
	p.changeWithBacklog(next, step)
}

// changeWithBacklog runs a step while the writers continue, and then waits for mail in the next phase.
func (p *provider) changeWithBacklog(next hostingPhase, step func()) {
	p.load.resetCounts()
	step()
	p.load.paused(func() { p.load.enter(next) })
	p.load.await()
}

// towards returns the phase in which mail may go to the places of both h and next.
func (h hostingPhase) towards(next hostingPhase) hostingPhase {
	return hostingPhase{"changing to " + next.name, slices.Concat(h.neighbor, next.neighbor), slices.Concat(h.outsider, next.outsider)}
}

func accountJSON(address string) string {
	return fmt.Sprintf(`{"address": %q, "password": %q}`, address, officePassword)
}

func (p *provider) addNeighbor() {
	p.expect(p.billing, "POST /domains", fmt.Sprintf(`{"name": %q, "max_accounts": 1}`, neighborDomain), http.StatusCreated)
	p.expect(p.billing, "POST /accounts", accountJSON(neighborUser), http.StatusCreated)
	list := fmt.Sprintf(`{"address": %q, "targets": [%q, %q], "list": true}`, neighborList, firmAnn, firmBob)
	p.expect(p.billing, "POST /aliases", list, http.StatusCreated)
	p.showListOnAllNodes()
}

// signUp adds the firm, whose admin then uses up the plan.
func (p *provider) signUp() {
	const domain = `{"name": %q, "pending": true, "max_accounts": %d, "max_aliases": 1, "total_quota_bytes": %d, "default_quota_bytes": %d}`
	p.expect(p.billing, "POST /domains", fmt.Sprintf(domain, firmDomain, firmAccounts, firmTotal, firmQuota), http.StatusCreated)
	p.firmAdmin = p.createToken("firm", "--role", "domain-admin", "--domain", firmDomain)
	for _, address := range []string{firmAnn, firmBob, firmFormer} {
		p.expect(p.firmAdmin, "POST /accounts", accountJSON(address), http.StatusCreated)
	}
	p.expect(p.firmAdmin, "PATCH /accounts/"+firmFormer, `{"disabled": true}`, http.StatusOK)
	p.addAccountsConcurrently(firmAccounts - 3)

	const alias = `{"address": %q, "targets": [%q]}`
	p.expect(p.firmAdmin, "POST /aliases", fmt.Sprintf(alias, firmInfo, firmBob), http.StatusCreated)
	p.expect(p.firmAdmin, "POST /aliases", fmt.Sprintf(alias, "@"+firmDomain, firmBob), http.StatusUnprocessableEntity, "1 of 1 aliases")
	p.expect(p.firmAdmin, "POST /accounts", accountJSON("extra@"+firmDomain), http.StatusUnprocessableEntity, "6 of 6 accounts")
	p.expect(p.firmAdmin, "PATCH /accounts/"+firmAnn, fmt.Sprintf(`{"quota_bytes": %d}`, 2*firmQuota+1), http.StatusUnprocessableEntity, "total quota")
	for _, change := range []string{`{"pending": false}`, `{"max_accounts": 100}`} {
		p.expect(p.firmAdmin, "PATCH "+firmPath, change, http.StatusForbidden)
	}
	p.checkAccounts()
	p.checkAnnCannotSend("not activated")
}

// addAccountsConcurrently asks each node for as many accounts as the plan has left.
func (p *provider) addAccountsConcurrently(left int) {
	replies := make([]apiReply, left*len(p.nodes))
	var requests sync.WaitGroup
	for i := range replies {
		n := p.next()
		requests.Go(func() {
			replies[i] = p.request(n, p.firmAdmin, "POST /accounts", accountJSON(fmt.Sprintf("staff%d@%s", i, firmDomain)))
		})
	}
	requests.Wait()
	statuses := make(map[int]int)
	for _, reply := range replies {
		statuses[reply.status]++
	}
	if statuses[http.StatusCreated] != left || statuses[http.StatusUnprocessableEntity] != len(replies)-left {
		p.t.Fatalf("the plan had %d accounts left, but the responses are %+v", left, replies)
	}
}

func (p *provider) checkAccounts() {
	p.t.Helper()
	var page struct{ Items []any }
	p.get("/accounts?prefix=@"+firmDomain, &page)
	if len(page.Items) != firmAccounts {
		p.t.Fatalf("the firm must have %d accounts, but has %v", firmAccounts, page.Items)
	}
}

func (p *provider) checkAnnCannotSend(reason string) {
	p.t.Helper()
	for i := range p.nodes {
		c, err := dialSubmission(siteHost(i), firmAnn)
		if err == nil {
			err = errors.Join(c.Mail(firmAnn), c.Rcpt(neighborUser))
			c.Close()
		}
		if !strings.Contains(fmt.Sprint(err), reason) {
			p.t.Errorf("sending through node %d: got %v, want %q", i, err, reason)
		}
	}
}

// moveIn changes the MX before the activation. In between, the neighbor's mail has to wait.
func (p *provider) moveIn() {
	p.load.paused(func() {
		p.drain()
		p.setMX(atCluster)
		p.load.enter(steadyPhase("pending, MX is the cluster", atCluster, atCluster))
	})
	p.load.await()
	p.awaitDeferral("not been activated")
	for _, c := range p.stored(p.next()) {
		if subject := subjectOf(c.text); !strings.HasPrefix(subject, string(outsiderByMX)) {
			p.t.Errorf("%s has the neighbor's %s before the activation", c.mailbox, subject)
		}
	}
	p.changeWithBacklog(steadyPhase("active", atCluster, atCluster), func() { p.setFirm("pending", "false") })

	// Ann joined the neighbor's list as an external address. From now on, Bob is on it as an account.
	p.load.paused(func() {
		p.drain()
		p.addBobAgain()
	})
}

// addBobAgain binds Bob's entry in the neighbor's list to whatever his address is now.
func (p *provider) addBobAgain() {
	const member = "/aliases/" + neighborList + "/targets/" + firmBob
	p.expect(p.billing, "DELETE "+member, "", http.StatusNoContent)
	p.expect(p.billing, "PUT "+member, "", http.StatusNoContent)
	p.showListOnAllNodes()
}

// showListOnAllNodes makes every node catch up with the directory before the list gets mail.
func (p *provider) showListOnAllNodes() {
	for range p.nodes {
		p.expect(p.billing, "GET /aliases/"+neighborList, "", http.StatusOK, firmAnn, firmBob)
	}
}

// downgrade sets limits that the firm already exceeds.
func (p *provider) downgrade() {
	p.expect(p.billing, "PATCH "+firmPath, fmt.Sprintf(`{"max_accounts": 2, "max_aliases": 0, "total_quota_bytes": %d}`, 2*firmQuota), http.StatusOK)
	p.expect(p.firmAdmin, "POST /accounts", accountJSON("extra@"+firmDomain), http.StatusUnprocessableEntity, "6 of 2 accounts")
	p.expect(p.firmAdmin, "PATCH /accounts/"+firmAnn, fmt.Sprintf(`{"quota_bytes": %d}`, firmQuota+1), http.StatusUnprocessableEntity, "total quota")
	p.checkAccounts()
}

// invoice measures the usage with all nodes, during a failover, and after it.
func (p *provider) invoice() {
	var stored int64
	p.load.paused(func() {
		p.drain()
		stored = p.storedBytes()
		for range p.nodes {
			if u := p.usage(); u != (firmUsage{Used: stored, Assigned: firmAccounts * firmQuota}) {
				p.t.Errorf("the usage is %+v, but the firm stores %d bytes", u, stored)
			}
		}
	})
	victim := p.leaderOf(firmAnn)
	p.changeWithBacklog(steadyPhase("a node is dead", atCluster, atCluster), func() {
		p.load.await()
		p.nodes[victim].Kill()
		p.checkUsageSince(stored)
	})
	p.load.paused(func() { p.checkUsageSince(p.storedBytes()) })
	p.changeWithBacklog(steadyPhase("the node is back", atCluster, atCluster), func() {
		p.start(victim)
		p.awaitReplicas()
	})
}

// leaderOf returns the index of the node that leads an account's shard.
func (p *provider) leaderOf(address string) int {
	var account struct{ Shard int }
	p.get("/accounts/"+address, &account)
	leader := -1
	waitFor(p.t, "the leader of "+address, func() string {
		leader = slices.IndexFunc(p.nodes[:], func(n *process.Node) bool {
			status := nodeStatus(p.t, n)
			return status.Shards[account.Shard].Leader == status.Node
		})
		if leader < 0 {
			return "there is none"
		}
		return ""
	})
	return leader
}

type firmUsage struct {
	Used       int64 `json:"used_bytes"`
	Assigned   int64 `json:"assigned_bytes"`
	Incomplete bool  `json:"incomplete"`
}

func (p *provider) usage() firmUsage {
	var page struct {
		Items []struct {
			Name  string
			Usage firmUsage
		}
		Incomplete bool
	}
	p.get("/domains?usage=true", &page)
	if len(page.Items) != 2 || page.Items[0].Name != firmDomain || page.Items[0].Usage.Incomplete && !page.Incomplete {
		p.t.Fatalf("the list of domains is %+v", page)
	}
	return page.Items[0].Usage
}

func (p *provider) storedBytes() (size int64) {
	for _, c := range p.stored(p.next()) {
		size += int64(len(c.text))
	}
	return size
}

// checkUsageSince checks the usage against what IMAP has shown before, and shows afterwards.
func (p *provider) checkUsageSince(before int64) {
	u := p.usage()
	after := p.storedBytes()
	p.t.Logf("usage %+v, between %d and %d bytes", u, before, after)
	if u.Used < before && !u.Incomplete || u.Used > after || u.Assigned != firmAccounts*firmQuota {
		p.t.Errorf("the usage is %+v, but the firm stored between %d and %d bytes", u, before, after)
	}
}

func (p *provider) suspend() {
	p.change(steadyPhase("suspended", atCluster, atCluster), p.suspendWithOpenSessions)
	for _, n := range p.nodes {
		if _, err := new(office).login(n, firmAnn, officePassword); !strings.Contains(fmt.Sprint(err), "suspended") {
			p.t.Errorf("logging in: got %v, want a reply that mentions the suspension", err)
		}
		p.expect(p.firmAdmin, "PATCH /accounts/"+firmFormer, `{"disabled": false}`, http.StatusForbidden, "suspended")
	}
	p.expect(p.firmAdmin, "PATCH "+firmPath, `{"suspended": false}`, http.StatusForbidden)
	p.checkAnnCannotSend("suspended")

	// This waits for empty queues first, so mail has to arrive during the suspension.
	p.change(steadyPhase("no longer suspended", atCluster, atCluster), func() { p.setFirm("suspended", "false") })
	p.expect(p.firmAdmin, "GET /accounts/"+firmFormer, "", http.StatusOK, `"disabled":true`)
	p.expect(p.firmAdmin, "GET /accounts/"+firmAnn, "", http.StatusOK, `"disabled":false`)
}

// suspendWithOpenSessions checks that the suspension ends an idle session on each node.
func (p *provider) suspendWithOpenSessions() {
	var sessions sync.WaitGroup
	defer sessions.Wait()
	for i, n := range p.nodes {
		c, err := new(office).login(n, firmAnn, officePassword)
		if err != nil {
			p.t.Fatal(err)
		}
		sessions.Go(func() {
			defer c.Close()
			if line, err := c.Line(); !strings.HasPrefix(line, "* BYE") {
				p.t.Errorf("the session on node %d got %q, %v, want BYE", i, line, err)
			}
		})
	}
	p.setFirm("suspended", "true")
}

// moveOut returns to pending before the MX changes. In between, the neighbor's mail waits for the new server.
func (p *provider) moveOut() {
	p.change(steadyPhase("pending again", atNewServer, atCluster), func() { p.setFirm("pending", "true") })
	p.awaitDeferral("not been activated")
	p.load.paused(func() {
		p.setMX(atNewServer)
		p.load.enter(steadyPhase("pending, MX is the new server", atNewServer, atNewServer))
	})
	p.load.await()
	p.load.paused(p.flushQueue)
}

// flushQueue is like drain, but does not wait for the backoff of deferred mail.
func (p *provider) flushQueue() {
	waitFor(p.t, "the deferred mail", func() string {
		p.expect(p.billing, "POST /queue/retry", fmt.Sprintf(`{"to": %q}`, firmDomain), http.StatusOK)
		if queue := p.expect(p.billing, "GET /queue", "", http.StatusOK); strings.Contains(queue, firmDomain) {
			return queue
		}
		return ""
	})
	p.drain()
}

// exportAndImport runs the commands in the export's README on another Covey, and returns the firm's mail there.
func (p *provider) exportAndImport() []hostingCopy {
	p.load.resetCounts()
	dir := filepath.Join(p.dir, "export")
	command(p.t, "", covey, "export", firmDomain, dir, "--data", p.next().Data)
	readme, err := os.ReadFile(filepath.Join(dir, "README.txt"))
	if err != nil {
		p.t.Fatal(err)
	}
	other := process.Start(p.t, covey, filepath.Join(p.dir, "other"))
	p.t.Chdir(dir)
	for line := range strings.Lines(string(readme)) {
		if args, ok := strings.CutPrefix(line, "    covey "); ok {
			command(p.t, "", covey, append(strings.Fields(args), "--data", other.Data)...)
		}
	}
	imported := p.stored(other) // with the same passwords
	byText := func(a, b hostingCopy) int { return strings.Compare(a.mailbox+a.text, b.mailbox+b.text) }
	want := slices.SortedFunc(slices.Values(p.stored(p.next())), byText)
	slices.SortFunc(imported, byText)
	if diff := cmp.Diff(want, imported, cmp.AllowUnexported(hostingCopy{})); diff != "" {
		p.t.Errorf("the mail differs (-cluster +imported):\n%s", diff)
	}
	if users := command(p.t, "", covey, "user", "list", "--data", other.Data); strings.Count(users, "@"+firmDomain) != firmAccounts {
		p.t.Errorf("imported accounts:\n%s", users)
	}
	if alias := command(p.t, "", covey, "alias", "list", "--data", other.Data); !strings.Contains(alias, firmBob) {
		p.t.Errorf("imported alias:\n%s", alias)
	}
	if _, err := new(office).login(other, firmFormer, officePassword); err == nil {
		p.t.Error("the import has enabled a disabled account")
	}
	return imported
}

// remove removes the firm, which must fail as long as the new server defers the neighbor's mail.
func (p *provider) remove() {
	const removal = "DELETE " + firmPath + "?with_accounts=true"
	p.stubs[atNewServer].Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT TO:<"+firmBob) {
			return mxstub.Step{Reply: "450 4.2.0 Mailbox is busy"}
		}
		return mxstub.Step{}
	})
	p.load.await()
	p.awaitDeferral("Mailbox is busy")
	p.expect(p.billing, removal, "", http.StatusConflict, "outbound queue")
	p.checkAccounts()

	p.stubs[atNewServer].Script(nil)
	p.load.paused(func() { // any message on its way would be a reason to reject the request
		p.flushQueue()
		p.expect(p.firmAdmin, removal, "", http.StatusForbidden)
		reply := p.request(p.next(), p.billing, removal, "")
		// A list skips a member whose account is gone, so the operator must learn of Bob's entry.
		isAboutBob := func(notice string) bool {
			return strings.Contains(notice, neighborList) && strings.Contains(notice, firmBob)
		}
		if reply.status != http.StatusNoContent || !slices.ContainsFunc(reply.notices, isAboutBob) {
			p.t.Fatalf("%s: got %+v, want status 204 and a notice about the neighbor's list", removal, reply)
		}
		p.t.Logf("notices: %q", reply.notices)
		p.addBobAgain()
		p.load.enter(steadyPhase("removed", atNewServer, atNewServer))
	})
	for range p.nodes {
		p.expect(p.billing, "GET "+firmPath, "", http.StatusNotFound)
	}
	p.expect(p.billing, "GET /accounts/"+firmAnn, "", http.StatusNotFound)
	p.load.await()
}

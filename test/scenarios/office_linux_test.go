package scenarios

import (
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/test/process"
)

const (
	officeIP          = "198.51.100.7" // the nodes listen on it, which makes it their clients' address too
	officePeople      = 300
	officeConnections = 5 // per person
	officePassword    = "plum-gravel-lantern-42"
	officeCustomer    = "customer@far.example"
)

// An office is three nodes with default limits, whose users are all behind one router.
type office struct {
	t      *testing.T
	nodes  []*process.Node
	remote *mxstub.Server
}

func employee(i int) string { return fmt.Sprintf("person%d@example.org", i) }

// TestOffice checks that nobody else notices an outdated phone, a full mailbox, a scanner or a stolen account.
func TestOffice(t *testing.T) {
	if !alone(t) {
		return
	}
	o := newOffice(t)
	ann, bob, full, scanner, stolen := employee(0), employee(1), employee(2), employee(3), employee(4)

	var phones sync.WaitGroup
	for _, n := range o.nodes {
		phones.Go(func() { o.repeatOldPassword(n, ann) })
	}
	phones.Wait()
	sessions := o.connectAll(o.nodes)

	o.submit(ann, "filler", strings.Repeat("filler\r\n", 2000), full)
	o.awaitOnce(full, "Subject: filler")
	o.covey("user", "set", full, "--quota", "10KiB")
	o.submit(ann, "minutes", "text\r\n", bob, full, officeCustomer)
	o.awaitOnce(bob, "Subject: minutes")
	o.awaitSent("Subject: minutes")

	o.submit(scanner, "scan", "one\n.\ntwo\rthree\r\n", bob)
	o.awaitOnce(bob, "one\r\n.\r\ntwo\r\nthree\r\n")

	o.covey("sending", "hold", stolen)
	script := `redirect "victim@far.example";`
	if err := mailclient.ActivateScript(o.nodes[0].Addr("managesieve"), stolen, officePassword, script); err != nil {
		t.Fatal(err)
	}
	o.submit(stolen, "spam", "text\r\n", stolen, "victim@far.example")
	o.submit(bob, "offer", "text\r\n", stolen, officeCustomer)
	o.awaitSent("Subject: offer")
	o.awaitOnce(stolen, "Subject: offer")
	o.awaitOnce(stolen, "Subject: spam")
	o.covey("sending", "remove", stolen, "--yes")

	for _, c := range sessions {
		if _, err := c.IMAP("NOOP"); err != nil {
			t.Fatalf("a session has ended: %v", err)
		}
		c.Close()
	}
	// The router restarts, and all clients choose the same node.
	phones.Go(func() { o.repeatOldPassword(o.nodes[1], ann) })
	defer phones.Wait()
	o.connectAll(o.nodes[1:2])

	if n, err := o.count(full, "Subject: minutes"); n != 0 || err != nil {
		t.Errorf("the full mailbox has %d copies (%v), want its copy to wait", n, err)
	}
	o.covey("user", "set", full, "--quota", "1GiB")
	o.covey("queue", "retry", "--all") // on a slow machine, the backoff is minutes by now
	o.awaitOnce(full, "Subject: minutes")
	if n := o.remote.Copies("victim@far.example", ""); n > 0 {
		t.Errorf("the stolen account has sent %d messages", n)
	}
}

func newOffice(t *testing.T) *office {
	command(t, "", "ip", "link", "set", "lo", "up")
	command(t, "", "ip", "address", "add", officeIP+"/32", "dev", "lo")
	o := &office{t: t, remote: mxstub.New(t, mxstub.Config{Name: "mx.far.example"})}
	o.remote.Listen("127.0.7.1:25")
	dns := dnsstub.Start(t, time.Minute)
	dns.Set("far.example", "MX", "10 mx.far.example.")
	dns.Set("mx.far.example", "A", "127.0.7.1")
	for i := range 3 {
		host := siteHost(i)
		command(t, "", "ip", "address", "add", host+"/32", "dev", "lo")
		env := []string{
			"COVEY_LISTEN_PEER=" + host + ":7947", "COVEY_LISTEN_GOSSIP=" + host + ":7946", "COVEY_LISTEN_MANAGESIEVE=127.0.0.1:0",
			"COVEY_LISTEN_IMAPS=" + officeIP + ":0", "COVEY_LISTEN_SUBMISSIONS=" + officeIP + ":0",
			"COVEY_OUTBOUND_DISABLED=false", "COVEY_OUTBOUND_RESOLVER=" + dns.Addr(), "COVEY_OUTBOUND_ALLOW=127.0.7.0/24",
		}
		if i > 0 {
			env = append(env, "COVEY_CLUSTER_JOIN="+siteHost(0)+":7947", "COVEY_CLUSTER_SECRET_FILE="+filepath.Join(o.nodes[0].Data, "cluster.secret"))
		}
		o.nodes = append(o.nodes, process.Start(t, covey, filepath.Join(t.TempDir(), "data"), env...))
	}
	o.covey("domain", "add", "example.org")
	o.addPeople()
	o.awaitBalance()
	return o
}

func (o *office) addPeople() {
	var list []byte
	for i := range officePeople {
		list = fmt.Appendln(list, employee(i), officePassword)
	}
	file := filepath.Join(o.t.TempDir(), "people")
	if err := os.WriteFile(file, list, 0o600); err != nil {
		o.t.Fatal(err)
	}
	o.covey("user", "import", file)
}

// awaitBalance waits until no leader is about to change, because that ends sessions.
func (o *office) awaitBalance() {
	waitFor(o.t, "balanced leaders", func() string {
		status := nodeStatus(o.t, o.nodes[0])
		if err := settled.Check(status, settled.Want{Nodes: len(o.nodes), Voters: len(o.nodes)}); err != nil {
			return err.Error()
		}
		leads := make(map[string]int)
		for _, sh := range status.Shards[1:] {
			leads[sh.Leader]++
		}
		counts := slices.Sorted(maps.Values(leads))
		if len(counts) != len(o.nodes) || slices.Max(counts)-counts[0] > 1 {
			return fmt.Sprint(leads)
		}
		return ""
	})
}

func (o *office) covey(args ...string) {
	o.t.Helper()
	if out, err := o.nodes[0].Covey(o.t.Context(), "", args...); err != nil {
		o.t.Fatalf("covey %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func (o *office) login(n *process.Node, user, password string) (*mailclient.Conn, error) {
	c, err := mailclient.Server{Addr: n.Addr("imaps"), TLS: true}.Connect()
	if err != nil {
		return nil, err
	}
	if _, err := c.IMAP("LOGIN " + user + " " + password); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// repeatOldPassword fails more often than an address may, on several connections because replies are slow.
func (o *office) repeatOldPassword(n *process.Node, user string) {
	var connections sync.WaitGroup
	for range officeConnections {
		connections.Go(func() {
			for range 3 {
				if _, err := o.login(n, user, "last-year"); err == nil {
					o.t.Error("the old password was accepted")
				}
			}
		})
	}
	connections.Wait()
}

// connectAll opens everyone's sessions simultaneously, and retries none.
func (o *office) connectAll(nodes []*process.Node) []*mailclient.Conn {
	o.t.Helper()
	sessions := make([]*mailclient.Conn, officePeople*officeConnections)
	errs := make([]error, len(sessions))
	start := time.Now()
	var all sync.WaitGroup
	for i := range sessions {
		person := i / officeConnections
		all.Go(func() {
			sessions[i], errs[i] = o.login(nodes[person%len(nodes)], employee(person), officePassword)
			if errs[i] == nil {
				o.t.Cleanup(sessions[i].Close)
				_, errs[i] = sessions[i].IMAP("SELECT INBOX")
			}
		})
	}
	all.Wait()
	o.t.Logf("%d logins at %d nodes took %v", len(sessions), len(nodes), time.Since(start))
	if errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(errs) > 0 {
		o.t.Fatalf("%d sessions failed; the first: %v", len(errs), errs[0])
	}
	return sessions
}

func (o *office) submit(from, subject, body string, to ...string) {
	o.t.Helper()
	c, err := mailclient.Server{Addr: o.nodes[0].Addr("submissions"), TLS: true}.Connect()
	if err != nil {
		o.t.Fatal(err)
	}
	defer c.Close()
	plain := base64.StdEncoding.EncodeToString([]byte("\x00" + from + "\x00" + officePassword))
	commands := []string{"EHLO pc.example.org", "AUTH PLAIN " + plain, "MAIL FROM:<" + from + ">"}
	for _, address := range to {
		commands = append(commands, "RCPT TO:<"+address+">")
	}
	commands = append(commands, "DATA", "From: "+from+"\r\nSubject: "+subject+"\r\n\r\n"+body+".")
	if _, err := c.Ask(commands...); err != nil {
		o.t.Fatalf("submit %q: %v", subject, err)
	}
}

// count returns the number of messages in an Inbox that contain the text.
func (o *office) count(user, text string) (n int, err error) {
	c, err := o.login(o.nodes[2], user, officePassword)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	v, err := c.View("EXAMINE", "INBOX", mailclient.Texts)
	for _, m := range v.List {
		if strings.Contains(m.Text, text) {
			n++
		}
	}
	return n, err
}

func (o *office) awaitOnce(user, text string) {
	o.t.Helper()
	waitFor(o.t, fmt.Sprintf("%q at %s", text, user), func() string {
		if n, err := o.count(user, text); n != 1 {
			return fmt.Sprintf("%d copies (%v)", n, err)
		}
		return ""
	})
}

func (o *office) awaitSent(text string) {
	o.t.Helper()
	waitFor(o.t, fmt.Sprintf("%q at the customer", text), func() string {
		if n := o.remote.Copies(officeCustomer, text); n != 1 {
			return fmt.Sprintf("%d copies", n)
		}
		return ""
	})
}

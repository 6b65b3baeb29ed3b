package nodetest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// A consoleClient is a browser without JavaScript, logged in to one node's console.
type consoleClient struct {
	t      *testing.T
	n      *Node
	client *http.Client
	csrf   string
}

func newConsoleClient(t *testing.T, n *Node, user string, role admin.Role) *consoleClient {
	t.Helper()
	MustRun(t, n, ops.RoleSet, admin.RoleRequest{Address: user, Role: role})
	jar, _ := cookiejar.New(nil) // never fails
	c := &consoleClient{t: t, n: n, client: &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}}
	_, page := c.do("POST /login", url.Values{"user": {user}, "password": {"secret"}, "next": {"/accounts"}})
	token := regexp.MustCompile(`name="csrf" value="([^"]+)"`).FindStringSubmatch(page)
	if token == nil {
		t.Fatalf("not logged in: %s", page)
	}
	c.csrf = token[1]
	return c
}

// do sends a request such as "GET /cluster", and follows redirects.
func (c *consoleClient) do(request string, form url.Values) (status int, page string) {
	c.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+c.n.Config.Listen.Console[0]+path, strings.NewReader(form.Encode()))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := c.client.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// await repeats a request until the response has a status and a text. Each of the fields is set to "yes".
func (c *consoleClient) await(status int, request, text string, fields ...string) {
	c.t.Helper()
	form := url.Values{"csrf": {c.csrf}}
	for _, name := range fields {
		form.Set(name, "yes")
	}
	WaitFor(c.t, fmt.Sprintf("%s returns %d with %q", request, status, text), func() bool {
		got, page := c.do(request, form)
		return got == status && strings.Contains(page, text)
	})
}

// unpaired returns two nodes with consoles that are not a pair, because replication is off.
func unpaired(t *testing.T) (c *Cluster, a, b *Node) {
	c = Started(t, 1, Options{Shards: 1, Configure: func(cfg *node.Config) { cfg.Listen.Console = []string{servertest.Address(t)} }})
	a = c.nodes[0]
	MustRun(t, a, ops.ClusterSet, admin.Settings{Replicas: new(1)})
	b = c.Node()
	b.Start()
	c.Settle()
	return c, a, b
}

func TestAPIFormsAndSwitchesPair(t *testing.T) {
	beside(t)
	c, a, b := unpaired(t)
	op := newAPIClient(t, a, admin.Operator)
	main := func(n *Node) string { return fmt.Sprintf(`{"main":%q}`, n.Name()) }
	finish := func(request string, n *Node, done string) {
		c.WaitFor(request+" has finished", func() bool {
			r := op.do(request, main(n))
			if r.status/100 == 2 && r.json[done] != (r.status == 200) {
				t.Errorf("%s: status %d with %s", request, r.status, r.text)
			}
			return r.status == 200
		})
		op.want(200, "GET /cluster/pair", "", `"paired":true`, `"done":true`, `"main":"`+n.Name())
	}
	op.want(200, "GET /cluster/pair", "", `"paired":false`)
	op.want(409, "POST /cluster/switch", main(b), "not a pair")
	op.want(409, "POST /cluster/pair", main(a), "eplication is off")
	op.want(200, "PATCH /settings", `{"replicas":3}`)
	finish("POST /cluster/pair", a, "in_sync")
	op.want(409, "POST /cluster/pair", main(b), "already a pair")

	readOnly := newAPIClient(t, a, admin.ReadOnly)
	readOnly.want(403, "GET /cluster/pair", "")
	readOnly.want(403, "POST /cluster/switch", main(b), "Your role")
	op.want(422, "POST /cluster/switch", `{}`)
	op.want(404, "POST /cluster/switch", `{"main":"nowhere"}`)
	finish("POST /cluster/switch", b, "done")
	awaitSwitched(c, b, a)
}

func TestConsoleFormsAndSwitchesPair(t *testing.T) {
	takesLong(t)
	c, a, b := unpaired(t)
	MustRun(t, a, ops.ClusterSet, admin.Settings{Replicas: new(3)})
	op := newConsoleClient(t, a, Users()[0], admin.Operator)
	readOnly := newConsoleClient(t, a, Users()[1], admin.ReadOnly)
	form := "POST /cluster/pair?main=" + a.Name()
	toA := "POST /cluster/switch?main=" + a.Name()
	toB := "POST /cluster/switch?main=" + b.Name()
	for _, request := range []string{"GET /cluster/pair", form, toB} {
		readOnly.await(403, request, "Your role", "confirmed")
	}
	op.await(200, "GET /cluster", "Form a pair")
	op.await(200, form, "as the main node?")
	op.await(200, "GET /cluster/pair", "not a pair")
	op.await(200, form, "Serves this page", "confirmed")
	op.await(200, "GET /cluster/pair?part=roles", "The standby is in sync")

	op.await(422, "POST /cluster/switch", "Choose a member", "confirmed")
	op.await(200, toB, "the main node?")
	awaitSwitched(c, a, b)

	// The console's node becomes the standby, and a form that is sent again does not switch back.
	for range 2 {
		op.await(200, toB, "Serves this page", "confirmed")
		awaitSwitched(c, b, a)
	}
	op.await(200, toA, "Serves this page", "confirmed")
	awaitSwitched(c, a, b)

	b.Stop()
	op.await(403, toB, "is not running", "confirmed")
	op.await(200, "GET /cluster/pair", "Waiting for node "+b.Name())
}

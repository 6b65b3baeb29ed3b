package containers

import (
	"encoding/json"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// user is the account of the guide. Its password is "secret".
const user = "alice@example.org"

func nodes() []string { return []string{"node1", "node2", "node3"} }

// A cluster is the containers of a compose file.
type cluster struct {
	t    *testing.T
	file string   // the compose file
	work string   // the operator's working directory
	sent []string // subjects of the messages that user has received
}

// newCluster returns a cluster that has not been started. Its containers and volumes are removed
// when the test ends.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	needDocker(t)
	c := &cluster{t: t, file: repositoryPath(t, "deploy/compose.yaml"), work: t.TempDir()}
	down := composeCommand(c.file, "down", "-v", "-t", "30")
	must(t, "", down...) // left by an interrupted run
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := execute(t, "", composeCommand(c.file, "logs", "--no-color", "--tail", "30")...)
			t.Log(logs)
		}
		must(t, "", down...)
	})
	return c
}

func (c *cluster) compose(args ...string) string {
	c.t.Helper()
	return must(c.t, "", composeCommand(c.file, args...)...)
}

// container returns the ID of a service's container, which changes when it is upgraded.
func (c *cluster) container(service string) string {
	c.t.Helper()
	const label = "label=com.docker.compose."
	return strings.TrimSpace(must(c.t, "", "docker", "ps", "-aq", "--filter", label+"project="+project, "--filter", label+"service="+service))
}

func (c *cluster) inspect(service, format string) string {
	c.t.Helper()
	return strings.TrimSpace(must(c.t, "", "docker", "inspect", "-f", format, c.container(service)))
}

func (c *cluster) covey(service, in string, args ...string) string {
	c.t.Helper()
	return must(c.t, in, append([]string{"docker", "exec", "-i", c.container(service), "/covey"}, args...)...)
}

// addr returns where a port of a container is reached from this host.
func (c *cluster) addr(service, port string) string {
	c.t.Helper()
	ip := c.inspect(service, "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}")
	if ip == "" {
		c.t.Fatalf("%s is not running", service)
	}
	return net.JoinHostPort(ip, port)
}

// send delivers a message and returns why it was not accepted.
func (c *cluster) send(service, to, subject string) error {
	conn, err := mailclient.Server{Addr: c.addr(service, "25")}.Connect()
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Ask("EHLO client.example.net", "MAIL FROM:<carol@example.net>", "RCPT TO:<"+to+">", "DATA",
		"Subject: "+subject+"\r\n\r\nbody of "+subject+"\r\n.")
	return err
}

// subjects reads a user's INBOX by IMAP over TLS.
func (c *cluster) subjects(service, user string) (list []string, err error) {
	conn, err := mailclient.Server{Addr: c.addr(service, "993"), TLS: true}.Connect()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if _, err := conn.IMAP("LOGIN " + user + " secret"); err != nil {
		return nil, err
	}
	v, err := conn.View("SELECT", "INBOX", mailclient.Subjects)
	for _, m := range v.List {
		list = append(list, m.Subject())
	}
	return list, err
}

// deliver sends a message to user through a node, and retries as a remote server would.
func (c *cluster) deliver(service, subject string) {
	c.t.Helper()
	waitFor(c.t, subject+" is accepted", func() bool {
		err := c.send(service, user, subject)
		if err != nil {
			c.t.Logf("%s: %v", subject, err)
		}
		return err == nil
	})
	c.sent = append(c.sent, subject)
}

// checkInbox checks that a node shows exactly the mail that was delivered.
func (c *cluster) checkInbox(service string) {
	c.t.Helper()
	var got []string
	waitFor(c.t, service+" shows what was sent", func() bool {
		var err error
		got, err = c.subjects(service, user)
		return err == nil && len(got) >= len(c.sent)
	})
	slices.Sort(got)
	if want := slices.Sorted(slices.Values(c.sent)); !slices.Equal(got, want) {
		c.t.Errorf("%s shows %q, want %q", service, got, want)
	}
}

func (c *cluster) status(service string) (s admin.Status) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(c.covey(service, "", "status", "--json")), &s); err != nil {
		c.t.Fatal(err)
	}
	return s
}

// awaitSettled waits until every node is ready, and every shard has a leader and three replicas.
func (c *cluster) awaitSettled() {
	c.t.Helper()
	for _, service := range nodes() {
		waitFor(c.t, service+" is healthy and ready", func() bool {
			_, err := execute(c.t, "", "docker", "exec", c.container(service), "/covey", "health")
			return err == nil && c.inspect(service, "{{.State.Health.Status}}") == "healthy"
		})
	}
	waitFor(c.t, "every shard has three replicas", func() bool {
		s := c.status("node1")
		return len(s.Peers) == 3 && settled.Check(s, settled.Want{Nodes: 3, Voters: 3}) == nil
	})
}

// addUser creates user and its domain.
func (c *cluster) addUser() {
	c.t.Helper()
	c.follow("docker compose exec node1 /covey domain add example.org")
	c.followWithInput("secret\n", "docker compose exec node1 /covey user add alice@example.org")
}

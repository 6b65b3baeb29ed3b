package pods

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/node/admin"
)

// waitFor waits until condition returns nil, and otherwise ends the test with its last error.
func (c *cluster) waitFor(what string, condition func() error) {
	c.t.Helper()
	deadline := time.Now().Add(waitTimeout)
	for err := condition(); err != nil; err = condition() {
		if time.Now().After(deadline) || !pause(c.t.Context(), pollInterval) {
			c.t.Fatalf("timed out waiting until %s: %v", what, err)
		}
	}
}

// holdFor ends the test if condition returns an error at any time during d.
func (c *cluster) holdFor(d time.Duration, what string, condition func() error) {
	c.t.Helper()
	for start := time.Now(); time.Since(start) < d; pause(c.t.Context(), pollInterval) {
		if err := condition(); err != nil {
			c.t.Fatalf("want that %s, but after %.1f s: %v", what, time.Since(start).Seconds(), err)
		}
	}
}

func (c *cluster) waitReady(pods ...*pod) {
	c.t.Helper()
	c.waitFor("the pods are ready", func() error { return allReady(pods...) })
}

func allReady(pods ...*pod) error {
	for _, p := range pods {
		if !p.isEndpoint() {
			return fmt.Errorf("%s is not ready", p.name)
		}
	}
	return nil
}

// waitHealthy waits until all pods are ready and report a healthy cluster.
func (c *cluster) waitHealthy() {
	c.t.Helper()
	c.waitReady(c.pods...)
	c.waitFor("every pod reports a healthy cluster", func() error {
		for _, p := range c.pods {
			status, err := c.status(p)
			if err == nil {
				err = checkHealth(status, len(c.pods))
			}
			if err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
		return nil
	})
}

// checkHealth returns an error unless there is one live member per pod and no other, and every
// shard has its replicas.
func checkHealth(status admin.Status, pods int) error {
	if len(status.Peers) != pods {
		return fmt.Errorf("there are %d members", len(status.Peers))
	}
	for _, peer := range status.Peers {
		if peer.Replicas < 2 {
			return fmt.Errorf("%s has no mailbox replica", peer.Hostname)
		}
	}
	return settled.Check(status, settled.Want{Nodes: pods, Voters: 3})
}

// waitDNS waits until every pod's name resolves to its current address.
func (c *cluster) waitDNS() {
	c.t.Helper()
	c.waitFor("DNS is current", func() error {
		for _, p := range c.pods {
			if c.dns.answer(p.name) != p.sandbox.addr {
				return fmt.Errorf("the name of %s is stale", p.name)
			}
		}
		return nil
	})
}

// get requests a path from a pod's metrics listener.
func (c *cluster) get(p *pod, path string) (string, error) {
	return p.get(c.t.Context(), "metrics", path, 10*time.Second)
}

func (c *cluster) status(p *pod) (status admin.Status, err error) {
	body, err := c.get(p, "/status.json")
	if err != nil {
		return status, err
	}
	err = json.Unmarshal([]byte(body), &status)
	return status, err
}

// covey runs a command in the first pod.
func (c *cluster) covey(stdin string, args ...string) string {
	c.t.Helper()
	stdout, err := c.pods[0].exec(stdin, args...)
	check(c.t, err)
	return stdout
}

// expectNoRestarts fails the test if the container of a current pod has exited.
func (c *cluster) expectNoRestarts() {
	c.t.Helper()
	for _, p := range c.pods {
		if n := p.restarts.Load(); n > 0 {
			c.t.Errorf("%s was restarted %d times", p.name, n)
		}
	}
}

// printDiagnosis prints each pod's status, and the end of its log without the lines about sessions.
func (c *cluster) printDiagnosis() {
	const maxLines = 40
	for _, p := range c.pods {
		status, _ := p.exec("", "status") // it exits with 1 if the cluster is not healthy
		log, err := os.ReadFile(p.log.Name())
		if err != nil {
			c.t.Error(err)
		}
		var lines []string
		for line := range strings.Lines(string(log)) {
			if !sessionLine.MatchString(line) {
				lines = append(lines, line)
			}
		}
		c.t.Logf("%s:\n%s\n%s", p.name, status, strings.Join(lines[max(0, len(lines)-maxLines):], ""))
	}
}

var sessionLine = regexp.MustCompile(` msg=(session|transaction|"imap session)`)

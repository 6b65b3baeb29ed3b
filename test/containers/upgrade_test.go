package containers

import (
	"path/filepath"
	"strings"
	"testing"
)

// previousRelease is the commit whose cluster is upgraded.
const previousRelease = "7a12bbb"

// A cluster that was started with the previous release's image and compose file keeps its volumes,
// and serves mail while it is upgraded one node at a time.
func TestComposeUpgrade(t *testing.T) {
	c := newCluster(t)
	current, old := c.file, t.TempDir()
	must(t, "", "sh", "-c", `git -C ../.. archive -o "$1/source.tar" "$0" && cd "$1" && tar -xf source.tar && rm source.tar`, previousRelease, old)
	c.file = filepath.Join(old, "deploy/compose.yaml")
	c.follow("docker compose up -d --build")
	c.awaitSettled()
	c.addUser()
	c.deliver("node1", "before the upgrade")
	before, oldImage := c.status("node1").Cluster, c.inspect("node1", "{{.Image}}")

	c.file = current
	c.follow("docker compose build")
	for i, service := range nodes() {
		next := nodes()[(i+1)%3]
		untouched := c.inspect(next, "{{.Id}} {{.State.StartedAt}}")
		if i == 0 {
			c.follow("docker compose run --rm -T admin node ok-to-stop --wait 10m node1")
			c.follow("docker compose up -d --no-deps node1")
		} else {
			c.compose("up", "-d", "--no-deps", service)
		}
		c.deliver(next, "while "+service+" starts")
		c.awaitSettled()
		c.deliver(service, "through the new "+service)
		c.checkInbox(next)
		if c.inspect(service, "{{.Image}}") == oldImage || c.inspect(next, "{{.Id}} {{.State.StartedAt}}") != untouched {
			t.Fatalf("want a new image for %s, and no restart of %s", service, next)
		}
	}
	if after := c.status("node1").Cluster; after != before {
		t.Errorf("cluster %s became %s", before, after)
	}
	c.wantNoFirstOperator()
	c.openConsole()
	c.backUp()
	if out := c.covey("node1", "", "check", "--cluster", "--contents"); strings.Contains(out, "not compared") {
		t.Errorf("want the contents of all nodes to be compared:\n%s", out)
	}
}

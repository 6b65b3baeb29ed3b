package containers

import (
	"strings"
	"testing"
)

// The compose file forms a cluster by itself, under the restrictions of the StatefulSet. Mail keeps
// flowing while one container is killed and while another is stopped, and both come back.
func TestComposeUp(t *testing.T) {
	c := newCluster(t)
	c.follow("docker compose up -d --build")
	c.awaitSettled()
	notices := must(t, "", "docker", "cp", c.container("node1")+":/usr/share/doc/covey/THIRD-PARTY-NOTICES", "-")
	if !strings.Contains(notices, "go.etcd.io/raft") {
		t.Error("the image's third-party notices do not list the modules")
	}
	for _, service := range append(nodes(), "secret", "password") {
		const format = "user={{.Config.User}} read-only={{.HostConfig.ReadonlyRootfs}} drop={{.HostConfig.CapDrop}} tmpfs={{len .HostConfig.Tmpfs}}"
		if got, want := c.inspect(service, format), "user=65532:65532 read-only=true drop=[ALL] tmpfs=0"; got != want {
			t.Errorf("%s runs with %s, want %s", service, got, want)
		}
	}
	if _, err := execute(t, "", "docker", "exec", c.container("node1"), "sh", "-c", ":"); err == nil {
		t.Error("the image has a shell")
	}
	c.addUser()
	c.deliver("node1", "first")
	c.checkInbox("node2")

	must(t, "", "docker", "kill", c.container("node1"))
	c.deliver("node3", "without node1")
	c.checkInbox("node2")
	must(t, "", "docker", "start", c.container("node1"))
	c.awaitSettled()

	c.compose("stop", "node2")
	if code := c.inspect("node2", "{{.State.ExitCode}}"); code != "0" { // 137 if the grace period was too short
		t.Errorf("stopped with status %s", code)
	}
	c.deliver("node1", "without node2")
	c.checkInbox("node3")
	must(t, "", "docker", "start", c.container("node2"))
	c.awaitSettled()
	c.checkInbox("node2")
}

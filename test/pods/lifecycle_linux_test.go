package pods

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestLifecycle takes one cluster through everything that an operator does to it, under load.
func TestLifecycle(t *testing.T) {
	t.Parallel()
	isolate(t, func(t *testing.T) {
		c := newCluster(t)
		// With less, a pod's name would be current before the next pod has stopped, whatever the probe does.
		c.dns.stale = max(c.dns.stale, 20*time.Second)
		three := renderChart(t)
		five := renderChart(t, "replicas=5")
		if *releasedBinary == "" {
			t.Log("skipping the upgrade, because the Git history lacks " + releasedCommit)
			c.helm("pre-install", three)
		} else {
			c.apply(releasedManifests(t))
		}
		c.waitHealthy()
		clients := c.createAccounts()
		l := c.startLoad(clients)

		if *releasedBinary != "" {
			l.phase("adopt and upgrade", func() { c.helm("pre-install", three) })
		}
		l.phase("drain every host", c.drainHosts)
		l.phase("lose a volume", c.loseVolume)
		l.phase("scale to five", func() { c.helm("pre-upgrade", five) })
		l.phase("scale to three", func() { c.scaleDown(three) })
		l.phase("scale to five again", func() { c.helm("pre-upgrade", five) })

		l.stop()
		c.expectAcknowledged(clients)
		c.waitFor("the contents of all replicas are equal", func() error {
			out, err := c.pods[0].exec("", "check", "--cluster", "--contents")
			if strings.Contains(out, "not compared") {
				return errors.New(out)
			}
			return err
		})
	})
}

// helm installs or upgrades a release, whose hook for the event must exist and pass.
func (c *cluster) helm(event string, r release) {
	c.t.Helper()
	if len(r.hooks[event]) == 0 {
		c.t.Fatalf("the chart has no %s hook", event)
	}
	check(c.t, c.runHooks(r, event))
	c.apply(r)
	c.waitHealthy()
	c.expectNoRestarts()
}

// drainHosts evicts every pod, since each has a host of its own.
func (c *cluster) drainHosts() {
	for ordinal := range c.pods {
		c.evict(ordinal)
	}
	c.waitHealthy()
	c.expectNoRestarts()
}

// loseVolume empties the volume of the first pod, which could also found a second cluster. Another
// pod is evicted as soon as the new one claims to be ready.
func (c *cluster) loseVolume() {
	lost := c.pods[0]
	c.killPods(lost)
	c.deleteClaim(c.dataClaim(lost))
	c.startPod(0)
	c.evict(1)
	c.waitHealthy()
	c.expectNoRestarts()
}

// scaleDown follows docs/guides/kubernetes.md, after checking that the hook prevents a shortcut.
func (c *cluster) scaleDown(r release) {
	err := c.runHooks(r, "pre-upgrade")
	if err == nil || !strings.Contains(err.Error(), "members") {
		c.t.Fatalf("the hook must refuse %d pods for %d members, but returned: %v", r.set.Replicas, len(c.pods), err)
	}
	c.logf("as expected: %v", err)
	for ordinal := len(c.pods) - 1; ordinal >= r.set.Replicas; ordinal-- {
		status, err := c.status(c.pods[ordinal])
		check(c.t, err)
		c.covey("", "node", "remove", status.Hostname)
		c.logf("%s is removed", status.Hostname)
	}
	c.helm("pre-upgrade", r)
}

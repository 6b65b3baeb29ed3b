package pods

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	domain     = "example.org"
	operator   = "admin@" + domain
	secretName = "covey"
	password   = "plum-trellis-ferry-91" // of the operator and of all other accounts

	// waitTimeout is only there to catch hangs. It is shorter than rebuild_after, so that a rebuild
	// by that timer cannot make a scenario pass.
	waitTimeout  = 3 * time.Minute
	pollInterval = 100 * time.Millisecond

	timeFormat = "15:04:05.000"
)

// A cluster stands in for Kubernetes and Helm. Its controllers act only when the scenario calls
// them, from the test's goroutine.
type cluster struct {
	t          *testing.T
	dir        string
	logs       string
	volumeSize string // of new volumes, as in mount -o size
	network    *network
	dns        *clusterDNS
	secrets    map[string]files

	mu      sync.Mutex // guards the fields below; the test's goroutine is the only writer and reads without it
	release release
	pods    []*pod // by ordinal
}

// newCluster returns a cluster that has a Secret but no pods. It must run under isolate.
func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, dir: os.Getenv(isolatedVariable), volumeSize: "2g", network: newNetwork(t)}
	shell(t, "mount -t tmpfs tmpfs "+c.dir)
	c.dns = newClusterDNS(t, "covey-nodes")
	c.logs = filepath.Join(cmp.Or(*logDir, c.dir), t.Name())
	check(t, os.MkdirAll(c.logs, 0o755))

	secretFile := filepath.Join(c.dir, "cluster.secret")
	_, err := output(exec.Command(*currentBinary, "secret", "new", secretFile))
	check(t, err)
	secret, err := os.ReadFile(secretFile)
	check(t, err)
	c.secrets = map[string]files{secretName: {"cluster.secret": string(secret), "operator.password": password}}

	t.Cleanup(func() {
		if t.Failed() {
			c.printDiagnosis()
		}
		c.killPods(c.pods...)
	})
	return c
}

func (c *cluster) logf(format string, args ...any) {
	fmt.Fprintln(c.t.Output(), time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
}

// createPod gives a pod its address, mounts and environment, but does not start it.
func (c *cluster) createPod(name, zone string, r release, template podTemplate) *pod {
	p := &pod{name: name, zone: zone, template: template, sandbox: c.network.add()}
	c.createRoot(p, r)
	check(c.t, p.resolveEnv())
	for _, s := range template.Spec.Security.Sysctls {
		path := "/proc/sys/" + strings.ReplaceAll(s.Name, ".", "/")
		check(c.t, p.sandbox.enter(func() error { return os.WriteFile(path, []byte(s.Value), 0) }))
	}
	return p
}

// startPod starts a pod of the StatefulSet, in place of the previous one with that ordinal.
func (c *cluster) startPod(ordinal int) *pod {
	p := c.createPod(fmt.Sprintf("covey-%d", ordinal), fmt.Sprintf("zone-%d", ordinal%3), c.release, c.release.set.Template)
	log, err := os.OpenFile(filepath.Join(c.logs, p.name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	check(c.t, err)
	p.log = log
	p.logf = func(format string, args ...any) {
		event := fmt.Sprintf(format, args...)
		c.logf("%s %s", p.name, event)
		fmt.Fprintf(log, "time=%s kubelet: the pod %s\n", time.Now().Format(time.RFC3339Nano), event)
	}
	p.logf("starts at %s", p.sandbox.addr)
	c.dns.update(p.name, p.sandbox.addr)

	ctx, cancel := context.WithCancel(context.Background())
	p.terminate = cancel
	p.done = make(chan struct{})
	go p.supervise(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()
	if ordinal == len(c.pods) {
		c.pods = append(c.pods, p)
	}
	c.pods[ordinal] = p
	return p
}

// deletePods stops pods together and gracefully, and waits until they are gone.
func (c *cluster) deletePods(pods ...*pod) {
	for _, p := range pods {
		p.logf("is deleted")
		p.terminating.Store(true)
		p.terminate()
	}
	for _, p := range pods {
		<-p.done
		c.network.remove(p.sandbox)
		shell(c.t, "umount --lazy "+p.root)
		check(c.t, p.log.Close())
	}
}

// killPods is like deletePods, without a grace period.
func (c *cluster) killPods(pods ...*pod) {
	pods = slices.DeleteFunc(slices.Clone(pods), func(p *pod) bool { return p.terminating.Load() })
	for _, p := range pods {
		p.terminate() // first, so that the container is not restarted
		p.kill()
	}
	c.deletePods(pods...)
}

// evict deletes a pod as soon as the disruption budget permits, and starts its successor.
func (c *cluster) evict(ordinal int) {
	c.t.Helper()
	victim := c.pods[ordinal]
	c.waitFor("the budget permits the eviction of "+victim.name, func() error {
		others := slices.DeleteFunc(c.endpoints(), func(p *pod) bool { return p == victim })
		if len(others) < len(c.pods)-c.release.budget.MaxUnavailable {
			return fmt.Errorf("only %d other pods are ready", len(others))
		}
		return nil
	})
	c.deletePods(victim)
	c.startPod(ordinal)
}

// runHooks runs the Jobs that Helm runs at an event, and returns the first failure.
func (c *cluster) runHooks(r release, event string) error {
	for _, j := range r.hooks[event] {
		var err error
		for range j.BackoffLimit + 1 {
			p := c.createPod("hook", "", r, j.Template)
			var stdout string
			stdout, err = p.exec("", p.container().Args...)
			c.network.remove(p.sandbox)
			if err == nil {
				c.logf("the %s hook passed: %s", event, strings.TrimSpace(stdout))
				break
			}
		}
		if err != nil {
			return fmt.Errorf("%s hook: %w", event, err)
		}
	}
	return nil
}

// apply scales the StatefulSet and then replaces its outdated pods, from the highest ordinal down.
// It does not wait for pods that it adds.
func (c *cluster) apply(r release) {
	c.t.Helper()
	kept := min(len(c.pods), r.set.Replicas)
	surplus := slices.Clone(c.pods[kept:])
	c.mu.Lock()
	c.release = r
	c.pods = c.pods[:kept]
	c.mu.Unlock()

	c.deletePods(surplus...)
	for _, p := range surplus {
		c.dns.update(p.name, netip.Addr{})
	}
	for ordinal := kept; ordinal < r.set.Replicas; ordinal++ {
		c.startPod(ordinal)
	}
	for ordinal, p := range slices.Backward(c.pods) {
		if !reflect.DeepEqual(p.template, r.set.Template) {
			c.deletePods(p)
			c.waitReady(c.startPod(ordinal))
		}
	}
}

// endpoints returns the pods to which the Service routes.
func (c *cluster) endpoints() []*pod {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.pods), func(p *pod) bool { return !p.isEndpoint() })
}

// route returns the address to which the Service sends a new connection. Any goroutine may call it.
func (c *cluster) route(port int) (string, error) {
	endpoints := c.endpoints()
	if len(endpoints) == 0 {
		return "", errors.New("the Service has no endpoints")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.release.service.Ports {
		if p.Port == port {
			return endpoints[rand.N(len(endpoints))].addr(p.TargetPort), nil
		}
	}
	return "", fmt.Errorf("the Service has no port %d", port)
}

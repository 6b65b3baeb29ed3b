package pods

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
)

// TestEvents runs its scenarios one after another, so that they take little CPU from TestLifecycle.
func TestEvents(t *testing.T) {
	t.Parallel()
	for _, scenario := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"Install", testInstall},
		{"NamesDoNotResolve", testNamesDoNotResolve},
		{"KilledPod", testKilledPod},
		{"ColdStart", testColdStart},
		{"SlowPod", testSlowPod},
		{"FullDisks", testFullDisks},
	} {
		t.Run(scenario.name, func(t *testing.T) { isolate(t, scenario.run) })
	}
}

// install installs the chart's three pods.
func (c *cluster) install() {
	c.t.Helper()
	c.helm("pre-install", renderChart(c.t))
}

// deliverToAll delivers a message to each account. It retries, as a mail server would.
func (c *cluster) deliverToAll(clients []*client) {
	c.t.Helper()
	for _, cl := range clients {
		c.waitFor(cl.address+" receives mail", cl.smtp)
	}
}

// A new cluster needs no command, and can lose a pod as soon as all are ready.
func testInstall(t *testing.T) {
	c := newCluster(t)
	r := renderChart(t)
	check(t, c.runHooks(r, "pre-install"))
	c.apply(r)
	c.waitReady(c.pods...)
	c.killPods(c.pods[2])

	c.waitFor("the operator can log in to webmail", func() error {
		addr, err := c.route(httpsPort)
		if err != nil {
			return err
		}
		return logIn(new(net.Dialer).DialContext, "https://"+addr, "Inbox")
	})
	// The console listens on the pod's loopback, where kubectl port-forward reaches it.
	portForward := func(_ context.Context, network, addr string) (conn net.Conn, err error) {
		err = c.pods[0].sandbox.enter(func() error {
			conn, err = net.Dial(network, addr)
			return err
		})
		return conn, err
	}
	c.waitFor("the operator can log in to the console", func() error {
		return logIn(portForward, "http://127.0.0.1:9926", `href="/accounts"`)
	})
	c.deliverToAll(c.createAccounts())

	c.startPod(2)
	c.waitHealthy()
	c.expectZones()
	c.expectNoRestarts()
}

// expectZones checks that each node knows the zone of its pod.
func (c *cluster) expectZones() {
	for _, p := range c.pods {
		status, err := c.status(p)
		check(c.t, err)
		for _, peer := range status.Peers {
			if peer.Node == status.Node && peer.Zone != p.zone {
				c.t.Errorf("%s is in zone %q, want %q", p.name, peer.Zone, p.zone)
			}
		}
	}
}

var csrfField = regexp.MustCompile(`name="csrf" value="([^"]*)"`)

// logIn submits the login form as the operator, and checks that the next page contains want.
func logIn(dial func(context.Context, string, string) (net.Conn, error), site, want string) error {
	jar, _ := cookiejar.New(nil) // never fails
	browser := http.Client{Jar: jar, Timeout: waitTimeout, Transport: &http.Transport{
		DialContext:       dial,
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // the pods' certificates are self-signed
	}}
	page, err := readPage(browser.Get(site + "/login"))
	if err != nil {
		return err
	}
	form := url.Values{"user": {operator}, "password": {password}}
	if match := csrfField.FindStringSubmatch(page); match != nil {
		form.Set("csrf", match[1])
	}
	page, err = readPage(browser.PostForm(site+"/login", form))
	if err == nil && !strings.Contains(page, want) {
		err = fmt.Errorf("the page after the login lacks %s:\n%s", want, page)
	}
	return err
}

func readPage(response *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return string(page), err
}

// A pod that waits for its peers is alive, and says what it waits for.
func testNamesDoNotResolve(t *testing.T) {
	c := newCluster(t)
	c.release = renderChart(t)
	p := c.startPod(0)
	explains := func() error {
		if _, err := c.get(p, "/healthz"); err != nil {
			return err
		}
		reason, err := c.get(p, "/readyz")
		if err == nil || !strings.Contains(reason, "covey-nodes") {
			return fmt.Errorf("/readyz does not name a peer: %q", reason)
		}
		return nil
	}
	c.waitFor("the pod says what it waits for", explains)
	c.holdFor(3*time.Second, "the pod keeps waiting", explains)

	// Its own name may be missing too, until the cache expires.
	c.killPods(p)
	c.dns.Fail(p.name+"."+c.dns.service, "A", dnsstub.NXDomain)
	p = c.startPod(0)
	c.waitFor("the pod says what it waits for", explains)

	c.apply(c.release)
	c.waitHealthy()
	c.expectNoRestarts()
}

// One pod's absence does not make the others unready, and neither does its return.
func testKilledPod(t *testing.T) {
	c := newCluster(t)
	c.install()
	clients := c.createAccounts()
	l := c.startLoad(clients)
	othersReady := func() error { return allReady(c.pods[:2]...) }
	l.phase("kill a pod", func() {
		c.killPods(c.pods[2])
		c.holdFor(2*c.dns.stale, "the other pods stay ready", othersReady)
	})
	l.phase("start it again", func() {
		p := c.startPod(2)
		c.waitFor("it is ready", func() error {
			check(t, othersReady())
			return allReady(p)
		})
	})
	l.phase("kill its container", func() {
		p := c.pods[2]
		p.kill()
		c.waitFor("it is restarted", func() error {
			check(t, othersReady())
			if p.restarts.Load() == 0 {
				return errors.New("it has not exited")
			}
			return allReady(p)
		})
	})
	l.stop()
	c.expectAcknowledged(clients)
}

// All pods start together with new addresses, while every name still has its old one.
func testColdStart(t *testing.T) {
	c := newCluster(t)
	c.install()
	clients := c.createAccounts()
	c.deliverToAll(clients)
	c.killPods(c.pods...)
	for ordinal := range c.pods {
		c.startPod(ordinal)
	}
	c.waitDNS()
	current := time.Now()
	c.waitHealthy()
	t.Logf("all nodes were alive %.1f s after DNS was current", time.Since(current).Seconds())
	c.deliverToAll(clients)
	c.expectAcknowledged(clients)
	c.expectNoRestarts()
}

// A pod whose replicas fall behind fails the probe, although it can still serve clients.
func testSlowPod(t *testing.T) {
	c := newCluster(t)
	c.install()
	clients := c.createAccounts()
	slow := c.pods[2]
	others := c.pods[:2]
	check(t, slow.nft("add table inet slow; add chain inet slow input { type filter hook input priority 0; }; "+
		"add rule inet slow input tcp dport 7947 limit rate over 200 kbytes/second drop"))
	stop := c.sendLargeMessages(clients)
	c.waitFor("the slow pod fails the probe", func() error {
		check(t, allReady(others...))
		if slow.isEndpoint() {
			return errors.New("it is ready")
		}
		return nil
	})
	c.holdFor(2*c.dns.stale, "only the slow pod is unready", func() error {
		if slow.isEndpoint() {
			return errors.New("it is ready again")
		}
		return allReady(others...)
	})
	c.waitFor("the slow pod passes plain /readyz", func() error {
		_, err := c.get(slow, "/readyz")
		return err
	})
	if slow.isEndpoint() {
		t.Error("the slow pod passed plain /readyz only after it had caught up")
	}
	stop()
	check(t, slow.nft("delete table inet slow"))
	c.waitHealthy()
	c.expectAcknowledged(clients)
	c.expectNoRestarts()
}

func (p *pod) nft(commands string) error {
	return p.sandbox.enter(func() error {
		_, err := output(exec.Command("nft", commands))
		return err
	})
}

// sendLargeMessages sends about 900 kB per second, until stop is called or each account has been
// sent ten messages.
func (c *cluster) sendLargeMessages(clients []*client) (stop func()) {
	const interval = 550 * time.Millisecond
	ctx, cancel := context.WithCancel(c.t.Context())
	var sending sync.WaitGroup
	for i, cl := range clients {
		cl.padding = 500_000
		cl.timeout = 10 * time.Second
		sending.Go(func() {
			delay := time.Duration(i) * interval
			for sent := 0; sent < 10 && pause(ctx, delay); sent++ {
				_ = cl.smtp() // a shard that the slow pod leads may defer the message
				delay = time.Duration(len(clients)) * interval
			}
		})
	}
	c.t.Cleanup(sending.Wait)
	return func() {
		cancel()
		sending.Wait()
	}
}

// Users must be able to read and delete mail when every disk is full.
func testFullDisks(t *testing.T) {
	c := newCluster(t)
	c.volumeSize = "400m"
	c.install()
	clients := c.createAccounts()
	c.deliverToAll(clients)
	hasEndpoints := func() error {
		_, err := c.route(imapsPort)
		return err
	}
	writer := clients[0]
	writer.padding = 500_000
	c.waitFor("every node reports a full disk", func() error {
		check(t, hasEndpoints())
		var missing error
		for _, p := range c.pods {
			status, err := c.status(p)
			if err != nil || !status.DiskFull {
				check(t, fill(c.claim(c.dataClaim(p))))
				missing = errors.Join(fmt.Errorf("%s does not", p.name), err)
			}
		}
		_ = writer.smtp() // a node notices a full disk when a write fails
		return missing
	})
	c.holdFor(2*c.dns.stale, "the Service has endpoints", hasEndpoints)
	c.expectAcknowledged(clients)
	c.expectNoRestarts()
}

// fill uses up the free space of a volume.
func fill(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, "filler"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	block := make([]byte, 1<<20)
	for err == nil {
		_, err = f.Write(block)
	}
	if errors.Is(err, syscall.ENOSPC) {
		return nil
	}
	return err
}

package pods

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
)

const (
	// gateway is the address of the bridge. DNS runs there, and clients and probes connect from it.
	gateway = "10.244.0.1"

	namespace     = "default"
	serviceDomain = namespace + ".svc.cluster.local"
	resolvConf    = "nameserver " + gateway + "\nsearch " + serviceDomain + " svc.cluster.local cluster.local\noptions ndots:5\n"

	// dnsCacheTTL is how long the DNS server of Kubernetes caches an answer by default.
	dnsCacheTTL = 30 * time.Second
)

// A network connects the pods with a bridge. It never reuses an address.
type network struct {
	t    *testing.T
	last netip.Addr
}

func newNetwork(t *testing.T) *network {
	shell(t,
		"mount -t tmpfs tmpfs /run", // keeps the names of the network namespaces private
		"ip link set lo up",
		"ip link add br0 address 02:00:00:00:00:01 type bridge", // otherwise its address changes with its ports
		"ip addr add "+gateway+"/16 dev br0",
		"ip link set br0 up",
	)
	return &network{t: t, last: netip.MustParseAddr(gateway)}
}

// A sandbox is the network namespace of one pod.
type sandbox struct {
	name string // of both the namespace and its link to the bridge
	addr netip.Addr
}

func (n *network) add() sandbox {
	n.last = n.last.Next()
	s := sandbox{name: fmt.Sprintf("pod%x", n.last.As4()), addr: n.last}
	shell(n.t,
		"ip netns add "+s.name,
		"ip link add "+s.name+" up master br0 type veth peer name eth0 netns "+s.name,
		"ip -n "+s.name+" addr add "+s.addr.String()+"/16 dev eth0",
		"ip -n "+s.name+" link set eth0 up",
		"ip -n "+s.name+" link set lo up",
		"ip -n "+s.name+" route add default via "+gateway,
	)
	return s
}

// remove deletes a sandbox. Packets for its address are then lost, without a reset.
func (n *network) remove(s sandbox) {
	shell(n.t, "ip link del "+s.name, "ip netns del "+s.name)
}

// enter calls f on a thread in the sandbox. Sockets and processes that f creates stay there.
func (s sandbox) enter(f func() error) error {
	ns, err := os.Open("/run/netns/" + s.name)
	if err != nil {
		return err
	}
	defer ns.Close()
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that no other goroutine gets this thread
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			result <- err
			return
		}
		result <- f()
	}()
	return <-result
}

// clusterDNS serves the names of a headless Service and its pods, as seen through a cache.
type clusterDNS struct {
	*dnsstub.Server
	service string        // the full name of the headless Service
	stale   time.Duration // how long a name keeps its old address

	mu      sync.Mutex            // guards answers
	answers map[string]netip.Addr // by pod name
}

func newClusterDNS(t *testing.T, service string) *clusterDNS {
	d := &clusterDNS{
		Server:  dnsstub.StartAt(t, gateway+":53", 0),
		service: service + "." + serviceDomain,
		stale:   10 * time.Second,
		answers: make(map[string]netip.Addr),
	}
	if *nightly {
		d.stale = dnsCacheTTL
	}
	return d
}

// update changes a pod's address, after a delay if the name has one already. The zero address
// removes the name.
func (d *clusterDNS) update(pod string, addr netip.Addr) {
	if d.answer(pod).IsValid() {
		time.AfterFunc(d.stale, func() { d.publish(pod, addr) })
		return
	}
	d.publish(pod, addr)
}

func (d *clusterDNS) answer(pod string) netip.Addr {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.answers[pod]
}

func (d *clusterDNS) publish(pod string, addr netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if addr.IsValid() {
		d.answers[pod] = addr
		d.Set(pod+"."+d.service, "A", addr.String())
	} else {
		delete(d.answers, pod)
		d.Fail(pod+"."+d.service, "A", dnsstub.NXDomain)
	}
	var all []string
	for _, name := range slices.Sorted(maps.Keys(d.answers)) {
		all = append(all, d.answers[name].String())
	}
	d.Set(d.service, "A", all...)
}

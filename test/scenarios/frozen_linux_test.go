package scenarios

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey/test/process"
)

// The addresses that deploy/haproxy/haproxy.cfg names.
const balancerIP = "10.0.0.5"

var balancedIPs = []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}

// unboundConfig sends queries for the delegated name to the nodes, with their case varied.
const unboundConfig = `server:
 interface: 127.0.0.53
 username: ""
 chroot: ""
 pidfile: ""
 use-syslog: no
 do-ip6: no
 use-caps-for-id: yes
 module-config: iterator
stub-zone:
 name: mx.example.org
`

// TestSendersAvoidAFrozenNode freezes one of three nodes, and checks both ways of keeping senders
// away from it: Covey's DNS through Unbound, and the shipped HAProxy configuration.
func TestSendersAvoidAFrozenNode(t *testing.T) {
	if !alone(t) {
		return
	}
	nodes := startBalancedNodes(t, 3)
	reached := startBalancers(t, 3)
	reached(balancedIPs...)
	if err := syscall.Kill(nodes[2].PID(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	reached(balancedIPs[:2]...)
	if err := syscall.Kill(nodes[2].PID(), syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	reached(balancedIPs...)
}

// TestSendersFollowAPair checks that DNS and HAProxy use both nodes of a pair, and the main node alone.
func TestSendersFollowAPair(t *testing.T) {
	if !alone(t) {
		return
	}
	nodes := startBalancedNodes(t, 2)
	reached := startBalancers(t, 2)
	reached(balancedIPs[:2]...)
	if err := syscall.Kill(nodes[1].PID(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	reached(balancedIPs[0])
	if err := syscall.Kill(nodes[1].PID(), syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	reached(balancedIPs[:2]...)
}

// startBalancers starts Unbound and HAProxy. The result waits until both use exactly the given nodes.
func startBalancers(t *testing.T, nodes int) (reached func(want ...string)) {
	t.Helper()
	dir := t.TempDir()
	shipped, err := os.ReadFile("../../deploy/haproxy/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	if nodes == 2 { // as the file's comment says
		shipped = regexp.MustCompile(`(?m)^ .*MAIL3.*\n`).ReplaceAll(shipped, nil)
	}
	for name, text := range map[string]string{
		"unbound.conf": unboundConfig + " stub-addr: " + strings.Join(balancedIPs[:nodes], "\n stub-addr: ") + "\n",
		// HAProxy shares its network namespace with the nodes here, so it must keep to its own address.
		"haproxy.cfg": strings.NewReplacer(" :25,", " "+balancerIP+":25,", ",:", ","+balancerIP+":", "mode tcp\n", "mode tcp\n    source "+balancerIP+"\n").Replace(string(shipped)),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	runUntilCleanup(t, "127.0.0.53:53", "unbound", "-d", "-c", filepath.Join(dir, "unbound.conf"))
	runUntilCleanup(t, balancerIP+":25", "haproxy", "-db", "-f", filepath.Join(dir, "haproxy.cfg"))

	return func(want ...string) {
		t.Helper()
		for _, how := range [][]string{{"@127.0.0.53"}, {"@" + want[0]}, {"@" + want[len(want)-1], "+tcp"}} {
			waitFor(t, fmt.Sprint("dig ", how, " to return ", want), func() string {
				out, _ := exec.CommandContext(t.Context(), "dig", append(how, "+short", "+time=2", "+tries=1", "mx.example.org")...).Output()
				return unless(strings.Fields(string(out)), want)
			})
		}
		waitFor(t, fmt.Sprint("HAProxy to use ", want), func() string { return unless(greeters(balancerIP+":25", 2*nodes), want) })
	}
}

// startBalancedNodes starts a cluster on balancedIPs, and waits until it has copied all shards.
func startBalancedNodes(t *testing.T, count int) (nodes []*process.Node) {
	t.Helper()
	command(t, "", "ip", "link", "set", "lo", "up")
	command(t, "", "ip", "address", "add", balancerIP+"/32", "dev", "lo")
	for i, ip := range balancedIPs[:count] {
		command(t, "", "ip", "address", "add", ip+"/32", "dev", "lo")
		env := []string{
			"COVEY_NODE_HOSTNAME=" + hostnameAt(ip), "COVEY_CLUSTER_SHARDS=1", "COVEY_LISTEN_PROXY_PROTOCOL=" + balancerIP + "/32",
			"COVEY_LISTEN_SMTP=" + ip + ":25", "COVEY_LISTEN_METRICS=" + ip + ":9925", "COVEY_LISTEN_PEER=" + ip + ":7947", "COVEY_LISTEN_GOSSIP=" + ip + ":7946",
			"COVEY_LISTEN_DNS=" + ip + ":53", "COVEY_DNS_NAME=mx.example.org", "COVEY_DNS_ADDRESSES=" + ip, "COVEY_DNS_TTL=1s",
		}
		if i > 0 {
			env = append(env, "COVEY_CLUSTER_JOIN="+balancedIPs[0]+":7947", "COVEY_CLUSTER_SECRET_FILE="+filepath.Join(nodes[0].Data, "cluster.secret"))
		}
		nodes = append(nodes, process.Start(t, covey, filepath.Join(t.TempDir(), "data"), env...))
	}
	waitForOutput(t, nodes[0], fmt.Sprintf("Healthy: %d nodes up", count), "status")
	voters := count
	if count == 2 { // the second node is a standby
		voters = 1
	}
	awaitSettled(t, voters, nodes...)
	return nodes
}

func hostnameAt(ip string) string { return "host-" + ip + ".example.org" }

// greeters connects several times, and returns the address of the node that greeted each time, or
// the error.
func greeters(addr string, times int) (list []string) {
	for range times {
		c, err := net.DialTimeout("tcp", addr, time.Second)
		if err != nil {
			return append(list, err.Error())
		}
		_ = c.SetDeadline(time.Now().Add(2 * time.Second))
		line, err := bufio.NewReader(c).ReadString('\n')
		_ = c.Close()
		i := slices.IndexFunc(balancedIPs, func(ip string) bool { return strings.HasPrefix(line, "220 "+hostnameAt(ip)) })
		if i < 0 {
			return append(list, fmt.Sprint(line, err))
		}
		list = append(list, balancedIPs[i])
	}
	return list
}

// unless describes got, unless it has exactly the elements of want.
func unless(got, want []string) string {
	if slices.Sort(got); slices.Equal(slices.Compact(got), want) {
		return ""
	}
	return fmt.Sprint("got ", got)
}

package paper

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// The subnet exists only inside the lab. Nodes have the addresses .1, .2 and so on.
const (
	subnet   = "10.77.0."
	labHost  = subnet + "254"
	mailHost = "mail.example.org" // the name that clients look up
	loadHost = "load.example.net"
)

func nodeIP(i int) string { return fmt.Sprint(subnet, i+1) }

func nodeName(i int) string { return fmt.Sprintf("node%d", i+1) }

func hostName(i int) string { return nodeName(i) + ".example.org" }

// createBridge creates the bridge that connects the nodes and the lab.
func createBridge() error {
	// One connection per message needs many ephemeral ports. The range excludes the database port,
	// to avoid collisions.
	for name, value := range map[string]string{"ip_local_port_range": "10000 65535", "tcp_tw_reuse": "1"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0o644); err != nil {
			return err
		}
	}
	return ip("link set lo up", "link add br0 type bridge", "addr add "+labHost+"/24 dev br0", "link set br0 up")
}

// createVeth connects node i, whose first process is pid, to the bridge. The MAC address is tied to
// the IP address, so ARP entries from an earlier cluster remain valid.
func createVeth(name string, i, pid int) error {
	return ip(fmt.Sprintf("link add %s type veth peer name eth0 address 02:00:00:00:00:%02x netns %d", name, i+1, pid), "link set "+name+" master br0 up")
}

// configureVeth configures the node's end of the veth pair.
func configureVeth(addr string) error {
	return ip("link set lo up", "addr add "+addr+"/24 dev eth0", "link set eth0 up")
}

// ip runs the ip command once for each line. Lines are split at white space, without quoting.
func ip(lines ...string) error {
	for _, l := range lines {
		if out, err := exec.Command("ip", strings.Fields(l)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", l, err, bytes.TrimSpace(out))
		}
	}
	return nil
}

// hosts returns the contents of the nodes' /etc/hosts, which keeps MTAs from waiting for DNS.
func hosts() string {
	var b strings.Builder
	fmt.Fprintf(&b, "127.0.0.1 localhost\n%s %s\n", labHost, loadHost)
	for i := range maxNodes {
		fmt.Fprintf(&b, "%s %s %s\n", nodeIP(i), hostName(i), nodeName(i))
	}
	return b.String()
}

package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/cmd/covey/internal/demo"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node"
)

const demoNodes = 3

// runCluster runs three nodes as child processes, and lets the user kill and restart them.
func (c *demoCmd) runCluster(ctx context.Context, io stdio, dir string) (err error) {
	if hasNode(dir) {
		return fmt.Errorf("%s has the data of a single node: leave out --nodes, or use another directory", dir)
	}
	screen := &demoScreen{out: io.out, plain: c.Log || io.env.get("TERM") == "dumb"}
	remote, err := openSink(screen)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remote.close()) }()
	offset, claim := claimDemoPorts()
	defer claim.Close()
	cluster, err := newDemoCluster(dir, remote.address(), offset)
	if err != nil {
		return err
	}
	defer cluster.kill()
	fmt.Fprintln(screen, "Starting three nodes...")
	for _, n := range cluster {
		if c.Log {
			n.log.copyTo = io.err
		}
		if err := n.restart(); err != nil {
			return err
		}
	}
	if err := cluster.awaitRedundancy(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	if err := populateDemo(ctx, cluster[0].data, cluster[0].addrs); err != nil {
		return err
	}
	c.printClusterGuide(screen, cluster)
	session := demoSession{cluster: cluster, screen: screen}
	session.run(ctx, io.in)
	return nil
}

const demoClusterText = `
Log in as alice@%[1]s, password %[2]s, on any node that is up.
Calendar and contacts apps (CalDAV, CardDAV) use the same addresses as webmail.
Inspect the cluster: %[3]s status --data %[4]s

Every second, bob@%[1]s (same password) gets a message through one node,
and it is read back through another. When a node stops or starts, all of these
messages are read again. Open the cluster map of node 1, and kill node 2.

`

func (c *demoCmd) printClusterGuide(w io.Writer, cluster demoCluster) {
	fmt.Fprint(w, "Covey is running on three nodes, and each has a copy of all mail.\n\n")
	for _, n := range cluster {
		fmt.Fprintf(w, "Node %d  Webmail: http://%s/  Cluster map: http://%s/cluster\n", n.number, n.addrs["http"], n.addrs["console"])
		fmt.Fprintf(w, "        SMTP %s, IMAP %s, process %d\n", n.addrs["smtp"], n.addrs["imap"], n.cmd.Process.Pid)
	}
	fmt.Fprintf(w, demoClusterText, demoDomain, demoPassword, selfCommand(), shellQuote(cluster[0].data))
	fmt.Fprintln(w, demoCommands)
	if c.Keep == "" {
		fmt.Fprint(w, "Press Ctrl-C to stop and delete the data.\n\n")
	} else {
		fmt.Fprint(w, "Press Ctrl-C to stop.\n\n")
	}
}

// A demoCluster is the nodes of covey demo --nodes 3, in order.
type demoCluster []*demoNode

// claimDemoPorts returns a port offset that no other cluster demo uses while the claim is open. Probing
// is not enough, because the ports of a node are free before it starts and while it is down.
func claimDemoPorts() (offset int, claim io.Closer) {
	const step = 200 // keeps the ports of all services apart
	for offset := demoOffset; offset < demoOffset+4*step; offset += step {
		if conn, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.1:", offset)); err == nil {
			return offset, conn
		}
	}
	return demoOffset, io.NopCloser(nil)
}

// newDemoCluster prepares dir and chooses the addresses. It starts nothing.
func newDemoCluster(dir, smarthost string, offset int) (demoCluster, error) {
	for number := 1; number <= demoNodes; number++ {
		if err := checkDemoDir(demoNodeDir(dir, number), demoNodeHostname(number)); err != nil {
			return nil, err
		}
	}
	secretFile := filepath.Join(dir, "cluster.secret")
	if err := ensureDemoSecret(secretFile); err != nil {
		return nil, err
	}
	var cluster demoCluster
	var peers []string
	taken := make(map[string]bool)
	for number := 1; number <= demoNodes; number++ {
		n, err := newDemoNode(dir, number, offset, taken)
		if err != nil {
			return nil, err
		}
		if node.Runs(n.data) {
			return nil, fmt.Errorf("another demo is running in %s", dir)
		}
		cluster = append(cluster, n)
		peers = append(peers, n.addrs["peer"])
	}
	for _, n := range cluster {
		n.env = append(n.env,
			"COVEY_CLUSTER_INIT=true",
			"COVEY_CLUSTER_JOIN="+strings.Join(peers, ","),
			"COVEY_CLUSTER_SECRET_FILE="+secretFile,
			"COVEY_CLUSTER_SHARDS=5", // with the directory, each node leads two
			"COVEY_OUTBOUND_SMARTHOST="+smarthost,
		)
	}
	return cluster, nil
}

func ensureDemoSecret(file string) error {
	if exists(file) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	secret := make([]byte, 32)
	rand.Read(secret)
	return durable.WriteFile(durable.OS(), file, hex.AppendEncode(nil, secret), 0o600)
}

// awaitRedundancy waits until any node may be killed, or until ctx is canceled.
func (c demoCluster) awaitRedundancy(ctx context.Context) error {
	const timeout = 2 * time.Minute
	deadline := time.Now().Add(timeout)
	for ctxtime.Sleep(ctx, 100*time.Millisecond) {
		for _, n := range c {
			if n.refresh() && n.state == demoDown {
				return fmt.Errorf("start node %d: %s", n.number, n.exitReason())
			}
		}
		if !slices.ContainsFunc(c, func(n *demoNode) bool { return !n.seesRedundancy(ctx) }) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the cluster is not ready after %v: add --log to see why", timeout)
		}
	}
	return nil
}

// servers returns the nodes that are up.
func (c demoCluster) servers() (list []demo.Server) {
	for _, n := range c {
		if n.state == demoUp {
			list = append(list, demo.Server{SMTP: n.addrs["smtp"], IMAP: n.addrs["imap"]})
		}
	}
	return list
}

// kill ends all nodes. Kept data is safe, and no node would be left to take over in a graceful stop.
func (c demoCluster) kill() {
	for _, n := range c {
		n.kill()
	}
}

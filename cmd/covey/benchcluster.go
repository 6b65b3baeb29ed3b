package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
)

const (
	benchReplicas = 3  // the default of a cluster
	maxBenchNodes = 16 // the default number of shards, so that every node can lead one
)

// A benchCluster is the node or the nodes that covey bench mix --self measures.
type benchCluster struct {
	setup benchSetup
	dir   string // holds the data and the logs; removed by stop
	nodes []*childNode
}

// startBenchCluster starts the nodes, creates the accounts and waits until the cluster is balanced.
func startBenchCluster(ctx context.Context, setup benchSetup) (*benchCluster, error) {
	dir, err := os.MkdirTemp("", "covey-bench-")
	if err != nil {
		return nil, err
	}
	c := &benchCluster{setup: setup, dir: dir}
	for _, step := range []func(context.Context) error{c.startNodes, c.awaitBalance, c.createAccounts} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, c.stop())
		}
	}
	return c, nil
}

// overrides returns the settings that differ from the defaults, apart from names and addresses.
func (c *benchCluster) overrides() []string {
	list := []string{"COVEY_LIMITS_OUTBOUND_RECIPIENTS=0"} // each account sends the mail of many users
	if c.setup.production {
		return append(list, "COVEY_INBOUND_TRUSTED=") // by default, mail from loopback is not checked
	}
	return append(list, "COVEY_OUTBOUND_UNSIGNED=true")
}

func (c *benchCluster) startNodes(ctx context.Context) error {
	taken := make(map[string]bool)
	for range c.setup.nodes {
		n, err := c.addNode(taken)
		if err != nil {
			return err
		}
		if err := n.start(ctx); err != nil {
			return err
		}
	}
	return nil
}

// addNode configures the next node, on addresses that are not in taken.
func (c *benchCluster) addNode(taken map[string]bool) (*childNode, error) {
	env := append(c.overrides(), "COVEY_NODE_HOSTNAME=mail."+thirdparty.Domain,
		"COVEY_OUTBOUND_SMARTHOST="+c.setup.smarthost, "COVEY_OUTBOUND_RESOLVER="+c.setup.resolver, "COVEY_OUTBOUND_DISABLED=false")
	if len(c.nodes) > 0 {
		first := c.nodes[0]
		env = append(env, "COVEY_CLUSTER_JOIN="+first.addrs["peer"], "COVEY_CLUSTER_SECRET_FILE="+filepath.Join(first.data, "cluster.secret"))
	}
	n := newChildNode(filepath.Join(c.dir, strconv.Itoa(len(c.nodes)+1)), env)
	for service := range childPorts() {
		if err := n.listen(service, "", taken); err != nil {
			return nil, err
		}
	}
	c.nodes = append(c.nodes, n)
	return n, nil
}

func (c *benchCluster) createAccounts(ctx context.Context) error {
	client := admin.NewClient(c.nodes[0].data)
	defer client.Close()
	if _, err := ops.DomainAdd.Call(ctx, client, admin.Name{Name: thirdparty.Domain}); err != nil {
		return err
	}
	list, err := userfile.Read(strings.NewReader(thirdparty.Lines(c.setup.accounts)), userfile.Options{})
	if err != nil {
		return err
	}
	_, err = list.Send(ctx, client, func(admin.ImportResult) {})
	return err
}

// awaitBalance waits until every node reports that the cluster is replicated and balanced.
func (c *benchCluster) awaitBalance(ctx context.Context) error {
	if len(c.nodes) == 1 {
		return nil
	}
	const timeout = 10 * time.Minute
	deadline := time.Now().Add(timeout)
	for i := 0; i < len(c.nodes); {
		status, err := c.nodes[i].status(ctx)
		if err != nil {
			return fmt.Errorf("node %d: %w", i+1, err)
		}
		switch err := checkBalance(&status, len(c.nodes)); {
		case err == nil:
			i++
		case time.Now().After(deadline):
			return fmt.Errorf("the cluster is not balanced after %v: %w", timeout, err)
		case !ctxtime.Sleep(ctx, 200*time.Millisecond):
			return context.Cause(ctx)
		}
	}
	return nil
}

// checkBalance returns an error unless the cluster has settled and each node leads its share of the
// shards, which include the directory.
func checkBalance(s *admin.Status, nodes int) error {
	if err := settled.Check(*s, settled.Want{Nodes: nodes, Voters: benchReplicas}); err != nil {
		return err
	}
	leads := make(map[string]int)
	for _, shard := range s.Shards {
		leads[shard.Leader]++
	}
	if len(leads) < nodes {
		return fmt.Errorf("only %d nodes lead shards", len(leads))
	}
	share := len(s.Shards) / nodes
	for node, count := range leads {
		if count < share || count > share+1 {
			return fmt.Errorf("node %s leads %d shards", node, count)
		}
	}
	return nil
}

// configure points cfg at the cluster.
func (c *benchCluster) configure(cfg *bench.MixConfig) {
	for service, field := range map[string]*string{"smtp": &cfg.SMTP, "submission": &cfg.Submission, "pop3": &cfg.POP3, "imap": &cfg.IMAP} {
		*field = strings.Join(c.addrs(service), ",")
	}
	cfg.Metrics = c.addrs("metrics")
	cfg.MorePIDs = append(cfg.MorePIDs, c.pids()...)
	cfg.Settings += "; defaults except for addresses, the smarthost, the resolver and " + strings.Join(c.overrides(), " ")
	size := "one node"
	if len(c.nodes) > 1 {
		size = fmt.Sprintf("%d nodes with %d replicas", len(c.nodes), benchReplicas)
	}
	cfg.About = "covey " + programVersion() + ", " + size + " on the generator's machine" + inMemoryNote(c.dir)
	// Otherwise a restart would move the leaders, or begin the load with everyone's password hash.
	if len(c.nodes) == 1 && !c.setup.production {
		cfg.Restart = c.restartCold
	}
}

func (c *benchCluster) addrs(service string) (list []string) {
	for _, n := range c.nodes {
		list = append(list, n.addrs[service])
	}
	return list
}

func (c *benchCluster) pids() (list []int) {
	for _, n := range c.nodes {
		list = append(list, n.cmd.Process.Pid)
	}
	return list
}

// restartCold implements bench.MixConfig.Restart for a single node.
func (c *benchCluster) restartCold(ctx context.Context) ([]int, error) {
	c.nodes[0].terminate()
	if err := thirdparty.DropCache(c.dir); err != nil {
		return nil, err
	}
	if err := c.nodes[0].start(ctx); err != nil {
		return nil, err
	}
	return c.pids(), nil
}

// reviveFirst starts the first node after it was killed, and waits until it leads its shards again.
func (c *benchCluster) reviveFirst(ctx context.Context) error {
	if err := c.nodes[0].start(ctx); err != nil {
		return err
	}
	return c.awaitBalance(ctx)
}

// stop ends the nodes and removes their data, which therefore needs no graceful shutdown.
func (c *benchCluster) stop() error {
	for _, n := range c.nodes {
		n.kill()
	}
	return os.RemoveAll(c.dir)
}

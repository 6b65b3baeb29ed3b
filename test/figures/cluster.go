package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

// A cluster is a set of nodes on this machine. Each node has its own IP address in 127/8, so that
// its ports are still free when it restarts.
type cluster struct {
	*lab
	nodes     []*member
	shards    int
	replicas  int
	disrupted bool // a node was stopped, so leadership may stay unbalanced for several minutes
}

// A member is one node of a cluster, which may be running or stopped.
type member struct {
	host    string // IP address
	peer    string // the address at which other nodes reach it
	dir     string
	id      string // node ID, as in covey status
	*server        // nil while the node is stopped
	env     []string
}

// clusterConfig holds the cluster settings that vary between rows.
type clusterConfig struct {
	nodes     int           // default 3
	shards    int           // default 16
	replicas  int           // default 3
	users     int           // default 320, or 96 with -short
	dirs      []string      // data directories of the nodes; created if nil
	console   bool          // each node serves the admin console on consolePort
	smarthost string        // receives all outbound mail; if empty, outbound mail is disabled
	standbys  int           // how many of the nodes, counted from the last, are permanent standbys
	delays    map[int]delay // by index: the nodes that their peers reach through a delayProxy
	env       []string      // more settings for every node, as NAME=value
}

// ports maps each service to its port, which is the same on every node.
var ports = map[string]int{
	"smtp": 2525, "submission": 2587, "submissions": 2465, "lmtp": 2424, "imap": 2143, "imaps": 2993,
	"pop3": 2110, "pop3s": 2995, "metrics": 9925, "peer": 7947, "gossip": 7946, "socketmap": 2479,
}

// newCluster starts the nodes one at a time, creates the accounts and waits until every shard has
// all its replicas.
func (l *lab) newCluster(ctx context.Context, cfg clusterConfig) (*cluster, error) {
	cfg.nodes = cmp.Or(cfg.nodes, 3)
	cfg.shards = cmp.Or(cfg.shards, 16)
	cfg.replicas = cmp.Or(cfg.replicas, 3)
	cfg.users = cmp.Or(cfg.users, l.fullOrShort(320, 96))
	c := &cluster{lab: l, shards: cfg.shards, replicas: min(cfg.replicas, cfg.nodes-cfg.standbys)}
	if c.replicas == 2 { // a pair has one voter
		c.replicas = 1
	}
	net := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), 1+rand.IntN(250))
	for i := range cfg.nodes {
		m := &member{host: net + strconv.Itoa(i+1)}
		if cfg.dirs != nil {
			m.dir = cfg.dirs[i]
		} else if dir, err := os.MkdirTemp(l.dir, "data-"); err != nil {
			return nil, err
		} else {
			m.dir = dir
		}
		m.env, m.peer = settings(m.host, cfg), m.addr("peer")
		if i >= cfg.nodes-cfg.standbys {
			m.env = append(m.env, "COVEY_NODE_STANDBY=true")
		}
		if d, ok := cfg.delays[i]; ok {
			front := member{host: net + strconv.Itoa(i+101)} // gossip is not delayed
			m.env = append(m.env, "COVEY_NODE_ADVERTISE="+front.host, "COVEY_LISTEN_GOSSIP="+front.addr("gossip"))
			m.peer = front.addr("peer")
			if err := l.delayProxy(m.peer, m.addr("peer"), d); err != nil {
				return nil, err
			}
		}
		if i > 0 {
			m.env = append(m.env, "COVEY_CLUSTER_JOIN="+c.nodes[0].peer, "COVEY_CLUSTER_SECRET_FILE="+c.nodes[0].dir+"/cluster.secret")
		}
		c.nodes = append(c.nodes, m)
		if err := c.startNode(i); err != nil {
			return nil, err
		}
		if i == 0 {
			if _, err := m.node.Covey(ctx, "", "domain", "add", thirdparty.Domain); err != nil {
				return nil, err
			}
		}
	}
	if _, err := c.nodes[0].node.Covey(ctx, thirdparty.Lines(thirdparty.Accounts("user", cfg.users)), "user", "import", "-"); err != nil {
		return nil, err
	}
	return c, c.settle(ctx)
}

// settings returns the environment for a node.
func settings(host string, cfg clusterConfig) []string {
	env := []string{
		"COVEY_CLUSTER_SHARDS=" + strconv.Itoa(cfg.shards), "COVEY_CLUSTER_REPLICAS=" + strconv.Itoa(cfg.replicas),
		"COVEY_LIMITS_LMTP_PEERS=127.0.0.0/8",
	}
	if cfg.smarthost != "" {
		env = append(env, outboundEnv(cfg.smarthost)...)
		env = append(env, "COVEY_OUTBOUND_SOURCE="+host)
	}
	if cfg.console {
		env = append(env, "COVEY_LISTEN_CONSOLE="+host+":"+consolePort)
	}
	for service, port := range ports {
		env = append(env, fmt.Sprintf("COVEY_LISTEN_%s=%s:%d", strings.ToUpper(service), host, port))
	}
	return append(env, cfg.env...)
}

// addr returns the listen address of one of the node's services.
func (m *member) addr(service string) string { return m.host + ":" + strconv.Itoa(ports[service]) }

// up reports whether the node was started and has not been stopped or killed.
func (m *member) up() bool { return m.server != nil }

// startNode starts a node and waits until it is ready. The node is stopped when the row ends.
func (c *cluster) startNode(i int) error {
	m := c.nodes[i]
	s, err := startCovey(c.bin, m.dir, m.env...)
	if err != nil {
		return fmt.Errorf("node %d: %w", i+1, err)
	}
	m.server = s
	c.stops = append(c.stops, s.Stop)
	return nil
}

// kill kills a node with SIGKILL and returns the time of the kill.
func (c *cluster) kill(i int) time.Time {
	at := time.Now()
	c.disrupted = true
	c.nodes[i].node.Kill()
	c.nodes[i].server = nil
	return at
}

// restart stops a node gracefully, starts it again and returns how long the shutdown took.
func (c *cluster) restart(i int) (stopped time.Duration, err error) {
	began := time.Now()
	c.disrupted = true
	err = c.nodes[i].node.Stop()
	c.nodes[i].server = nil
	stopped = time.Since(began)
	return stopped, errors.Join(err, c.startNode(i))
}

// addrs returns the addresses of a service as a comma-separated list. The second argument is the
// index of a node to omit, or -1 to include all nodes.
func (c *cluster) addrs(service string, except int) string {
	var list []string
	for i, m := range c.nodes {
		if i != except {
			list = append(list, m.addr(service))
		}
	}
	return strings.Join(list, ",")
}

// status returns the node's view of the cluster.
func (m *member) status(ctx context.Context) (admin.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	client := admin.NewClient(m.dir)
	defer client.Close()
	return ops.NodeStatus.Call(ctx, client, admin.Empty{})
}

// settleTimeout limits the wait for a cluster to become healthy.
const settleTimeout = 3 * time.Minute

// settle waits until every node reports that all nodes are alive and that every shard has a leader
// and a full set of up-to-date replicas. Unless a node was stopped earlier, it also waits for
// leadership to be spread over the nodes.
func (c *cluster) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		problem := c.problem(ctx)
		if problem == "" {
			return nil
		}
		if pause(ctx, 200*time.Millisecond) != nil {
			return fmt.Errorf("the cluster is not healthy after %v: %s", settleTimeout, problem)
		}
	}
}

// problem describes why the cluster has not settled, or returns "" if it has.
func (c *cluster) problem(ctx context.Context) string {
	for i, m := range c.nodes {
		if !m.up() {
			continue
		}
		s, err := m.status(ctx)
		if err != nil {
			return fmt.Sprintf("node %d: %v", i+1, err)
		}
		m.id = s.Node
		reason := unhealthy(&s, len(c.nodes), c.replicas)
		if reason == "" && !c.disrupted {
			reason = uneven(&s, len(c.nodes)-standbys(&s))
		}
		if reason != "" {
			return fmt.Sprintf("node %d: %s", i+1, reason)
		}
	}
	return ""
}

// standbys counts the nodes that have a learner of every shard.
func standbys(s *admin.Status) (n int) {
	for _, p := range s.Peers {
		if p.Role == "standby" {
			n++
		}
	}
	return n
}

// unhealthy describes why the cluster is not healthy, or returns "" if it is.
func unhealthy(s *admin.Status, nodes, replicas int) string {
	if len(s.Peers) != nodes {
		return fmt.Sprintf("%d of %d nodes", len(s.Peers), nodes)
	}
	if err := settled.Check(*s, settled.Want{Nodes: nodes}); err != nil {
		return err.Error()
	}
	for _, p := range s.Peers {
		if p.Standby != nil && !p.Standby.Current() {
			return fmt.Sprintf("standby %s is not in sync", p.Node)
		}
	}
	for _, sh := range s.Shards {
		want, learners := replicas, standbys(s)
		if sh.ID == 0 { // the directory is on every node, as voter or learner
			want, learners = nodes, 0
		}
		voters := 0
		for _, r := range sh.Replicas {
			if !r.Learner || sh.ID == 0 {
				voters++
			}
		}
		if voters != want || len(sh.Replicas) != want+learners {
			return fmt.Sprintf("shard %d: %d of %d replicas", sh.ID, voters, want)
		}
	}
	return ""
}

// uneven describes the problem if a node leads no shard although there are enough shards for all
// nodes. Otherwise it returns "".
func uneven(s *admin.Status, nodes int) string {
	leads := make(map[string]bool)
	for _, sh := range s.Shards {
		if sh.ID > 0 {
			leads[sh.Leader] = true
		}
	}
	if mailboxes := len(s.Shards) - 1; mailboxes >= nodes && len(leads) < nodes {
		return fmt.Sprintf("only %d nodes lead the %d shards", len(leads), mailboxes)
	}
	return ""
}

// shardsByLeader returns the IDs of the shards that each node leads, according to node i. On a busy
// machine a shard may briefly have no leader, so the call waits until every shard has one.
func (c *cluster) shardsByLeader(ctx context.Context, i int) (byNode map[int][]string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		s, err := c.nodes[i].status(ctx)
		if err != nil {
			return nil, err
		}
		byNode, missing := c.leaders(&s)
		if missing == "" {
			return byNode, nil
		}
		if err := pause(ctx, 100*time.Millisecond); err != nil {
			return nil, fmt.Errorf("shard %s has no leader: %w", missing, err)
		}
	}
}

// leaders returns the shards that each node leads or, if a shard has no leader, that shard's ID as
// the second result.
func (c *cluster) leaders(s *admin.Status) (byNode map[int][]string, missing string) {
	byNode = make(map[int][]string)
	for _, sh := range s.Shards {
		at := slices.IndexFunc(c.nodes, func(m *member) bool { return m.id == sh.Leader })
		switch {
		case at < 0:
			return nil, label(sh.ID)
		case sh.ID > 0:
			byNode[at] = append(byNode[at], label(sh.ID))
		}
	}
	return byNode, ""
}

func label(id covey.ShardID) string { return strconv.FormatUint(uint64(id), 10) }

// groups returns the shard of every account, keyed by address.
func (c *cluster) groups(ctx context.Context) (map[string]string, error) {
	text, err := c.nodes[0].node.Covey(ctx, "", "user", "list", "--json")
	if err != nil {
		return nil, err
	}
	var users []admin.User
	if err := json.Unmarshal([]byte(text), &users); err != nil {
		return nil, fmt.Errorf("parse the user list: %w", err)
	}
	shardOf := make(map[string]string)
	for _, u := range users {
		shardOf[u.Address] = label(u.Shard)
	}
	return shardOf, nil
}

// deliveries returns a closed-loop SMTP load that uses all nodes.
func (c *cluster) deliveries(users int) bench.Config {
	return bench.Config{
		Protocol: bench.SMTP, Addr: c.addrs("smtp", -1), Conns: c.numConns(64), Seed: uint64(time.Now().UnixNano()),
		Users: users, UserPattern: thirdparty.Pattern, Size: messageSize,
	}
}

// Parameters for choosing an open-loop rate.
const (
	steadyShare   = 0.4 // fraction of the closed-loop rate
	maxSteadyRate = 1000
	minSteadyRate = 50
)

// steadyRate returns an open-loop rate that the cluster sustains even with one node down.
func (c *cluster) steadyRate(ctx context.Context, users int) (float64, error) {
	cfg := c.deliveries(users)
	cfg.Duration = c.loadDuration(10*time.Second, time.Second)
	res, err := c.load(ctx, cfg)
	if err != nil {
		return 0, err
	}
	return min(max(steadyShare*res.Rate, minSteadyRate), maxSteadyRate), nil
}

// openConns is the connection limit of an open loop, so high that hung operations delay no others.
const openConns = 3000

// during runs a load, calls the given function after a delay, and waits for both to finish. Failed
// operations are not an error, because they are what is being measured.
func (c *cluster) during(ctx context.Context, cfg bench.Config, after time.Duration, do func() error) (res *bench.Result, err error) {
	err = together(
		func() (err error) {
			res, err = bench.Run(ctx, cfg)
			return errors.Join(err, ctx.Err())
		},
		func() error {
			if err := pause(ctx, after); err != nil {
				return err
			}
			return do()
		},
	)
	return res, err
}

// percentile returns the q-quantile of values, or 0 if values is empty.
func percentile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(values))
	return s[min(max(int(q*float64(len(s))+0.999999)-1, 0), len(s)-1)]
}

// failures counts failed operations by cause.
type failures map[string]int64

func (f failures) add(res *bench.Result) {
	for _, class := range res.Failures {
		f[class.What] += class.Count
	}
}

// String lists the most frequent causes.
func (f failures) String() string {
	const maxShown = 4
	names := slices.SortedFunc(maps.Keys(f), func(a, b string) int { return cmp.Or(cmp.Compare(f[b], f[a]), strings.Compare(a, b)) })
	parts := make([]string, 0, maxShown)
	for _, what := range names[:min(maxShown, len(names))] {
		parts = append(parts, fmt.Sprintf("%d × %s", f[what], what))
	}
	if len(parts) == 0 {
		return "none failed"
	}
	return strings.Join(parts, "; ")
}

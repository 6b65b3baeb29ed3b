package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/test/process"
)

// A fault is one way to break a cluster. Its function injects the fault, waits, and repairs it. If
// that function returns an error, the test harness itself has failed and the run ends.
type fault struct {
	name string // identifier for the -only flag
	what string
	do   func(c *cluster) error
	// unsupported, if set, returns the reason why this machine cannot inject the fault, or "" if it
	// can.
	unsupported func() string
	// endsProcess is true if the fault may cause a node to exit.
	endsProcess bool
	// clean is true if the fault must not interrupt any SMTP or LMTP transaction.
	clean bool
	// conflict is true if nodes may report a conflict of histories until the fault is repaired.
	conflict bool
}

// faults lists the faults. All of them need a cluster of at least three nodes; see also pairFaults.
var faults = []fault{
	{name: "F-01", what: "kill of a follower", do: func(c *cluster) error { return c.crash(c.follower()) }},
	{name: "F-02", what: "kill of a leader", do: func(c *cluster) error { return c.crash(c.leader()) }},
	{name: "F-03", what: "repeated kill of a leader", do: crashRepeatedly},
	{name: "F-05", what: "kill of a minority", do: func(c *cluster) error { return c.crash(c.sample((len(c.hosts) - 1) / 2)...) }},
	{name: "F-06", what: "kill of a majority", do: crashMajority},
	{name: "F-07", what: "frozen leader", do: freezeLeader},
	{name: "F-08", what: "CPU limited to 5 %", do: limitCPU, unsupported: needs("cpu", "cpu.cfs_quota_us")},
	{name: "F-09", what: "power cut of one node", do: func(c *cluster) error { return c.powerCut(c.random()) }},
	{name: "F-10", what: "power cut of all nodes", do: func(c *cluster) error { return c.powerCut(c.hosts...) }},
	{name: "F-11", what: "power cut during recovery", do: cutDuringRecovery},
	{name: "F-12", what: "power cut of one node and partition of another", do: cutAndPartition},
	{name: "F-17", what: "every write fails", do: failDisk, endsProcess: true},
	{name: "F-18", what: "disk full in the middle of a record", do: fillDiskMidRecord},
	{name: "F-19", what: "full disk on a follower", do: func(c *cluster) error { return c.fillDisks(c.follower()) }},
	{name: "F-20", what: "full disk on a leader", do: func(c *cluster) error { return c.fillDisks(c.leader()) }},
	{name: "F-21", what: "full disks on all nodes", do: func(c *cluster) error { return c.fillDisks(c.hosts...) }},
	{name: "F-22", what: "no file descriptors left", do: exhaustFiles},
	{name: "F-23", what: "slow disk on a follower", do: func(c *cluster) error { return c.slowDisk(c.follower()) }, unsupported: needs("blkio", "blkio.throttle.write_iops_device")},
	{name: "F-24", what: "slow or stalled disk on a leader", do: slowOrStalled, unsupported: needs("blkio", "blkio.throttle.write_iops_device")},
	{name: "F-25", what: "isolated leader", do: isolateLeader},
	{name: "F-26", what: "one-way partition of a leader", do: oneWayPartition},
	{name: "F-27", what: "partial partition between two nodes", do: partialCut},
	{name: "F-28", what: "flapping link", do: flap},
	{name: "F-30", what: "64 kbit/s while a node catches up", do: narrowLink},
	{name: "F-31", what: "gossip blocked", do: blockGossip},
	{name: "F-36", what: "rolling restart", do: rollingRestart, clean: true},
	{name: "F-38", what: "add, replace and remove nodes", do: changeMembers},
	{name: "F-39", what: "wiped disk", do: func(c *cluster) error { return c.wipe(c.random()) }},
	{name: "F-40", what: "a node returns after the log was truncated", do: staleNode},
	{name: "F-60", what: "a node joins before a failure is detected, then fails too", do: joinBeforeDeathIsNoticed},
	{name: "F-61", what: "all nodes are restored from disk copies of different ages", do: restoreFromBackups},
	{name: "F-70", what: "account moves", do: moveAccounts(noFault)},
	{name: "F-71", what: "account moves during a failure", do: moveAccounts(anyFailure)},
	{name: "F-72", what: "new shards and a rebalance, each during a failure", do: growAndRebalance},
	{name: "F-80", what: "a permanent standby 100 ms away", do: distantStandby, unsupported: needsTAP},
	{name: "F-90", what: "compaction and erasure", do: compactDuring(noFault), clean: true},
	{name: "F-91", what: "compaction and erasure during a failure", do: compactDuring(anyFailure)},
	{name: "F-92", what: "compaction and erasure on a full disk", do: compactDuring(fullDisk)},
	{name: "F-93", what: "bit rot in a database", do: bitRot((*cluster).random, noFault)},
	{name: "F-94", what: "bit rot in a database, and a failure during its repair", do: bitRot((*cluster).random, anyFailure)},
}

// needs returns a function for fault.unsupported that checks for a cgroup v1 controller.
func needs(controller, file string) func() string {
	return func() string {
		if hasController(controller, file) {
			return ""
		}
		return "cgroup v1 does not provide " + file
	}
}

// crash kills hosts and restarts them after a delay.
func (c *cluster) crash(hosts ...*host) error {
	for _, h := range hosts {
		h.logf("kill")
		h.kill()
	}
	c.sleep(1)
	return startAll(hosts)
}

func startAll(hosts []*host) error {
	var err error
	for _, h := range hosts {
		err = errors.Join(err, h.start())
	}
	return err
}

func crashRepeatedly(c *cluster) error {
	for range 3 {
		if err := c.crash(c.leader()); err != nil {
			return err
		}
		if err := c.await(context.Background(), time.Minute, "all nodes to be ready", c.allReady); err != nil {
			c.ledger.report(unrecovered, "%v", err)
			return nil
		}
	}
	return nil
}

func crashMajority(c *cluster) error {
	dead := c.sample(len(c.hosts)/2 + 1)
	for _, h := range dead {
		h.logf("kill, as part of a majority")
		h.kill()
	}
	end := c.noQuorum(c.hosts...)
	c.sleep(1.5)
	end()
	return startAll(dead)
}

func freezeLeader(c *cluster) error {
	h := c.leader()
	h.logf("freeze")
	if err := h.freeze(); err != nil {
		return err
	}
	c.sleep([]float64{0.5, 1, 3}[c.r.IntN(3)])
	h.logf("thaw")
	return h.thaw()
}

func limitCPU(c *cluster) error {
	h := c.random()
	h.logf("CPU limited to 5 %%")
	if err := h.setCgroupLimit("cpu", "cpu.cfs_quota_us", "5000"); err != nil {
		return err
	}
	c.sleep(2)
	return h.setCgroupLimit("cpu", "cpu.cfs_quota_us", "-1")
}

// powerCut cuts the power to all given hosts simultaneously and restores it after a delay.
func (c *cluster) powerCut(hosts ...*host) error {
	errs := make(chan error)
	for _, h := range hosts {
		h.logf("power cut")
		go func() { errs <- h.cutPower() }()
	}
	var err error
	for range hosts {
		err = errors.Join(err, <-errs)
	}
	if err != nil {
		return err
	}
	end := func() {}
	if len(hosts) > len(c.hosts)/2 {
		end = c.noQuorum(c.hosts...)
	}
	c.sleep(0.7)
	end()
	for _, h := range hosts {
		err = errors.Join(err, h.restorePower())
	}
	return err
}

func cutDuringRecovery(c *cluster) error {
	h := c.random()
	if err := c.powerCut(h); err != nil {
		return err
	}
	for range 1 + c.r.IntN(2) {
		<-time.After(time.Duration(c.r.IntN(1200)) * time.Millisecond)
		if err := c.powerCut(h); err != nil {
			return err
		}
	}
	return nil
}

// cutAndPartition isolates one node and then cuts the power to another. In a three-node cluster
// there is no quorum while both faults last.
func cutAndPartition(c *cluster) error {
	two := c.sample(2)
	dead, isolated := two[0], two[1]
	if err := c.isolate(isolated); err != nil {
		return err
	}
	c.sleep(0.5)
	dead.logf("power cut, while %s is isolated", isolated.name)
	if err := dead.cutPower(); err != nil {
		return err
	}
	end := func() {}
	if len(c.hosts) == 3 {
		end = c.noQuorum(c.hosts...)
	}
	c.sleep(0.5)
	end()
	if c.r.IntN(2) == 0 { // repair the two faults in random order
		if err := c.rejoin(); err != nil {
			return err
		}
		c.sleep(0.5)
		return dead.restorePower()
	}
	if err := dead.restorePower(); err != nil {
		return err
	}
	c.sleep(0.5)
	return c.rejoin()
}

// failDisk makes every write to a leader's disk fail. The process is frozen while the journal is
// shut down, for the reason given at cutPower.
func failDisk(c *cluster) error {
	h := c.leader()
	id := c.id(h)
	h.logf("disk fails")
	p := h.current()
	if err := errors.Join(process.FreezeIdle(p.cmd.Process), h.cutDisk(), h.thaw()); err != nil {
		return err
	}
	if err := c.await(context.Background(), 10*time.Second, "failover", func() error { return c.failedOver(id, h) }); err != nil {
		c.ledger.report(unrecovered, "the disk of %s failed: %v", h.name, err)
	}
	select {
	case <-p.done:
	case <-time.After(25 * time.Second): // sessions get 15 s to finish
		c.ledger.report(crashed, "%s is still running 25 s after its disk failed", h.name)
	}
	c.sleep(0.5)
	h.kill()
	return errors.Join(h.umount(), h.mount(), h.start())
}

// fillDisks keeps the disks completely full for a while. When a node releases its reserved space
// (so that users can still delete mail), fillDisks consumes that space too.
func (c *cluster) fillDisks(hosts ...*host) error {
	for end := time.Now().Add(2 * c.faultDuration); time.Now().Before(end); {
		for _, h := range hosts {
			if err := h.fill(0); err != nil {
				return err
			}
		}
		<-time.After(50 * time.Millisecond)
	}
	return freeAll(hosts)
}

func freeAll(hosts []*host) error {
	var err error
	for _, h := range hosts {
		err = errors.Join(err, h.free())
	}
	return err
}

// fillDiskMidRecord repeatedly leaves only a few KiB free, so that writes fail partway through a record.
// It occasionally frees the space again.
func fillDiskMidRecord(c *cluster) error {
	h := c.random()
	h.logf("disk fills up")
	for end := time.Now().Add(c.faultDuration); time.Now().Before(end); {
		if err := h.fill(int64(c.r.IntN(48 << 10))); err != nil {
			return err
		}
		<-time.After(time.Duration(20+c.r.IntN(60)) * time.Millisecond)
		if c.r.IntN(4) == 0 {
			if err := h.free(); err != nil {
				return err
			}
			<-time.After(100 * time.Millisecond)
		}
	}
	return h.free()
}

// slowDisk limits a disk to four writes per second, or about 300 ms per fsync.
func (c *cluster) slowDisk(h *host) error {
	dev, err := h.device()
	if err != nil {
		return err
	}
	h.logf("slow disk")
	const file = "blkio.throttle.write_iops_device"
	if err := h.setCgroupLimit("blkio", file, dev+" 4"); err != nil {
		return err
	}
	c.sleep(2)
	h.logf("disk is fast again")
	return h.setCgroupLimit("blkio", file, dev+" 0")
}

func slowOrStalled(c *cluster) error {
	h := c.leader()
	if c.r.IntN(2) == 0 {
		return c.slowDisk(h)
	}
	h.logf("stalled disk")
	if err := h.stallDisk(); err != nil {
		return err
	}
	c.sleep(2)
	h.logf("disk resumes")
	return h.thawDisk()
}

// isolate partitions a host from all other hosts. Clients can still reach it.
func (c *cluster) isolate(h *host) error {
	h.logf("isolated")
	var pairs [][2]*host
	for _, o := range c.others(h) {
		pairs = append(pairs, [2]*host{h, o})
	}
	return cutBetween(pairs...)
}

// rejoin removes all partitions.
func (c *cluster) rejoin() error {
	var err error
	for _, h := range c.hosts {
		err = errors.Join(err, h.acceptAll())
	}
	return err
}

func isolateLeader(c *cluster) error {
	h := c.leader()
	if err := c.isolate(h); err != nil {
		return err
	}
	end := c.noQuorum(h)
	c.sleep(1.5)
	end()
	return c.rejoin()
}

// oneWayPartition drops either the packets to the leader or those from it. TCP needs both
// directions, so the leader loses its quorum in either case.
func oneWayPartition(c *cluster) error {
	h := c.leader()
	var err error
	if c.r.IntN(2) == 0 {
		h.logf("inbound peer traffic dropped")
		var rules []string
		for _, o := range c.others(h) {
			rules = append(rules, "ip saddr "+o.ip)
		}
		err = h.dropInbound(rules...)
	} else {
		h.logf("outbound peer traffic dropped")
		for _, o := range c.others(h) {
			err = errors.Join(err, o.dropInbound("ip saddr "+h.ip))
		}
	}
	if err != nil {
		return err
	}
	end := c.noQuorum(h)
	c.sleep(1.5)
	end()
	return c.rejoin()
}

func partialCut(c *cluster) error {
	two := c.byShardsLed()[:2]
	two[0].logf("partitioned from %s", two[1].name)
	if err := cutBetween([2]*host{two[0], two[1]}); err != nil {
		return err
	}
	c.sleep(1.5)
	return c.rejoin()
}

func flap(c *cluster) error {
	h := c.random()
	h.logf("link flaps")
	for range 4 {
		if err := h.unplug(); err != nil {
			return err
		}
		c.sleep(0.2)
		if err := h.plug(); err != nil {
			return err
		}
		c.sleep(0.2)
	}
	return nil
}

// narrowLink kills a node, lets it fall behind and restarts it. The node's outgoing traffic is
// limited to 64 kbit/s while it catches up.
func narrowLink(c *cluster) error {
	h := c.follower()
	h.logf("kill, then restart on a slow link")
	h.kill()
	c.sleep(1)
	if err := h.throttle(64); err != nil {
		return err
	}
	if err := h.start(); err != nil {
		return err
	}
	c.sleep(1.5)
	return h.unthrottle()
}

// staleNode keeps a node down until the other nodes have truncated their logs past its position, so
// that it needs snapshots. Half of the time, a node loses power while it catches up.
func staleNode(c *cluster) error {
	h := c.random()
	h.logf("kill, for a long outage")
	h.kill()
	c.sleep(4)
	if err := h.start(); err != nil {
		return err
	}
	if c.r.IntN(2) == 0 {
		return nil
	}
	<-time.After(time.Duration(c.r.IntN(1500)) * time.Millisecond)
	return c.powerCut(c.random())
}

func blockGossip(c *cluster) error {
	proto := []string{"udp", "tcp"}[c.r.IntN(2)]
	for _, h := range c.hosts {
		h.logf("gossip over %s blocked", proto)
		if err := h.dropInbound(proto+" dport "+gossipPort, proto+" sport "+gossipPort); err != nil {
			return err
		}
	}
	c.sleep(2)
	return c.rejoin()
}

func rollingRestart(c *cluster) error {
	for _, h := range c.byShardsLed() {
		h.logf("SIGTERM")
		if err := h.stop(25 * time.Second); err != nil {
			c.ledger.report(brokenSession, "%v", err)
		}
		if err := h.start(); err != nil {
			return err
		}
		if err := c.await(context.Background(), time.Minute, "all nodes to be ready", c.settled); err != nil {
			c.ledger.report(unrecovered, "rolling restart: %v", err)
			return nil
		}
	}
	return nil
}

// settled returns an error unless it is safe for an operator to stop the next node.
func (c *cluster) settled() error {
	return errors.Join(c.allReady(), c.replicated())
}

// memberTimeout is how long a membership change may take.
const memberTimeout = 2 * time.Minute

// changeMembers adds a node, and then either removes an old node or replaces it with the new one.
func changeMembers(c *cluster) error {
	old := c.random()
	added, err := c.join()
	if err != nil {
		return err
	}
	if c.r.IntN(2) == 0 {
		old.logf("removing this node")
		err = c.changeMembership(ops.NodeRemove, admin.NodeRequest{Node: c.id(old)}, old)
	} else {
		old.logf("replacing this node with %s", added.name)
		err = c.changeMembership(ops.NodeReplace, admin.NodeRequest{Node: c.id(old), By: c.id(added)}, old)
	}
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
		return nil
	}
	old.kill()
	return c.retire(old)
}

// join adds a new host to the cluster and waits until it is ready.
func (c *cluster) join() (*host, error) {
	h, err := c.newMember(peerAddrs(c.hosts))
	if err != nil {
		return nil, err
	}
	c.hosts = append(c.hosts, h)
	if err := h.start(); err != nil {
		return nil, err
	}
	if err := c.await(context.Background(), memberTimeout, "the new node to be ready", c.allReady); err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	c.publishHosts()
	return h, nil
}

// failedOver returns an error unless every shard has a leader other than the node with the given
// ID. That node runs on h, so the status is requested from another host.
func (c *cluster) failedOver(id string, h *host) error {
	s, err := call(c.others(h)[0], ops.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	for _, g := range s.Shards {
		if g.Leader == id || g.Leader == "" {
			return fmt.Errorf("shard %d is led by %q", g.ID, g.Leader)
		}
	}
	return nil
}

// id returns a host's node ID, or "" if the host does not respond.
func (c *cluster) id(h *host) string {
	s, err := call(h, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return ""
	}
	return s.Node
}

// changeMembership repeats a membership change request until the change is complete. It never sends the request
// to the host that is leaving.
func (c *cluster) changeMembership(op ops.Op[admin.NodeRequest, admin.NodeMove], req admin.NodeRequest, leaving *host) error {
	return c.await(context.Background(), memberTimeout, fmt.Sprintf("%s of %s to finish", op, leaving.name), func() error {
		staying := c.others(leaving)
		m, err := call(staying[c.r.IntN(len(staying))], op, req)
		if err != nil {
			return err
		}
		if !m.Done {
			return fmt.Errorf("shards %v have yet to move", m.Shards)
		}
		return nil
	})
}

// retire removes a former member from the host list and unmounts its disk.
func (c *cluster) retire(h *host) error {
	c.hosts = c.others(h)
	c.publishHosts()
	return h.umount()
}

// wipe restarts a host with an empty disk. The host joins with a new node ID, which then
// replaces its old ID in the cluster.
func (c *cluster) wipe(h *host) error {
	old := c.id(h)
	h.logf("wiped")
	h.kill()
	if err := errors.Join(h.umount(), h.format()); err != nil {
		return err
	}
	c.sleep(0.5)
	c.setJoin(h, peerAddrs(c.others(h))) // its original peers may be gone
	if err := h.start(); err != nil {
		return err
	}
	if c.r.IntN(3) == 0 { // cut the power as in F-11: during the first start, or while the node receives snapshots
		<-time.After(time.Duration(c.r.IntN(3000)) * time.Millisecond)
		if err := c.powerCut(h); err != nil {
			return err
		}
	}
	err := c.await(context.Background(), memberTimeout, "the wiped node to be ready", c.allReady)
	if err == nil && c.id(h) == old {
		err = fmt.Errorf("%s reused node ID %s although it lost its log", h.name, old)
	}
	if err == nil {
		err = c.changeMembership(ops.NodeReplace, admin.NodeRequest{Node: old, By: c.id(h)}, h)
	}
	if err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	return nil
}

// exhaustFiles restarts a host with a low file descriptor limit and opens more idle connections
// than the limit allows.
func exhaustFiles(c *cluster) error {
	maxFiles := 256 + 4*c.addedShards
	h := c.random()
	h.logf("%d file descriptors", maxFiles)
	h.kill()
	h.files = maxFiles
	defer func() { h.files = 0 }()
	if err := h.start(); err != nil {
		return err
	}
	if err := c.await(context.Background(), recoverTimeout, "the node to be ready with a low file limit", c.allReady); err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	var idle []net.Conn
	for range 2 * maxFiles {
		port := []string{smtpPort, lmtpPort, peerPort}[c.r.IntN(3)]
		if conn, err := net.DialTimeout("tcp", net.JoinHostPort(h.ip, port), dialTimeout); err == nil { // the kernel accepts it even if the node does not
			idle = append(idle, conn)
		}
	}
	c.sleep(1.5)
	var err error
	for _, conn := range idle {
		err = errors.Join(err, conn.Close())
	}
	return err
}

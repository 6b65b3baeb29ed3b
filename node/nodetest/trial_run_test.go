package nodetest

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// Limits in simulated time.
const (
	handoverTimeout = 20 * time.Second // a request that fails for longer is an outage
	repairTimeout   = 90 * time.Second
)

// A trial damages a copy of a sampleCluster, and uses it.
type trial struct {
	trialPlan
	t       *testing.T
	control *trialControl
	cluster *Cluster
	nodes   []*servedNode

	damagedAt time.Time
	tolerated []trialOutcome
	outcome   trialOutcome // the worst so far
	outage    bool
}

func runTrial(t *testing.T, control *trialControl, plan trialPlan) trialOutcome {
	tr := &trial{trialPlan: plan, t: t, control: control, cluster: control.clone(t), tolerated: []trialOutcome{outcomeHealed}}
	for _, n := range tr.cluster.nodes {
		served := &servedNode{Node: n}
		served.serve()
		tr.nodes = append(tr.nodes, served)
	}
	noError(t, retryFor(waitTimeout, tr.settled))
	tr.compare(trialPhase{name: "writes before the damage", through: tr.cluster.nodes}, sampleWrites(1))
	noError(t, retryFor(waitTimeout, func() error { return leadsAll(tr.nodes[0].Node) }))

	tr.inflict()
	victimFirst := tr.victimFirst()
	if tr.backupFirst {
		tr.compareBackup(victimFirst)
	}
	tr.compare(trialPhase{name: beforeWrites, through: victimFirst}, control.reads())
	if !tr.backupFirst {
		tr.compareBackup(victimFirst)
	}
	written := tr.compare(trialPhase{name: "writes", through: victimFirst}, sampleWrites(2))
	victimLast := slices.Concat(victimFirst[1:], victimFirst[:1])
	tr.compare(trialPhase{name: afterWrites, through: victimLast, partial: !written}, control.reads())

	if len(tr.victims) > 0 && tr.awaitRepair() {
		for _, i := range tr.victims {
			n := tr.nodes[i].Node
			tr.promote(n)
			tr.compare(trialPhase{name: afterWrites, through: []*Node{n}, partial: !written}, control.reads())
		}
		tr.compareReplicas()
	}
	t.Logf("outcome: %v", tr.outcome)
	return tr.outcome
}

// record notes an outcome, and fails the test unless this trial's damage excuses it.
func (tr *trial) record(outcome trialOutcome, format string, args ...any) {
	tr.t.Helper()
	tr.outcome = max(tr.outcome, outcome)
	text := fmt.Sprintf("%s %v: %.1500s", time.Now().Format(time.TimeOnly), outcome, fmt.Sprintf(format, args...))
	if slices.Contains(tr.tolerated, outcome) {
		tr.t.Log(text)
	} else {
		tr.t.Error("unexpected: " + text)
	}
}

// retryFor calls try until it succeeds, at least once, and returns its last error.
func retryFor(timeout time.Duration, try func() error) error {
	for start := time.Now(); ; {
		err := try()
		if err == nil || time.Since(start) >= timeout {
			return err
		}
		<-time.After(min(100*time.Millisecond+time.Since(start)/4, 2*time.Second))
	}
}

func (tr *trial) victimFirst() []*Node {
	nodes := tr.cluster.Nodes()
	for place, i := range tr.victims {
		nodes[place], nodes[i] = nodes[i], nodes[place]
	}
	return nodes
}

// inflict damages the victims, and gives them time to resume their roles.
func (tr *trial) inflict() {
	var files []string
	kind := tr.file
	for _, i := range tr.victims {
		n := tr.nodes[i]
		if kind == databaseWAL {
			fillWAL(tr.t, n.Node)
		}
		switch tr.state {
		case victimStopped:
			n.release()
			n.Stop()
		case victimCrashed:
			n.release()
			crashWithWALs(tr.t, n.Node)
		}
		synctest.Wait() // no write is in flight
		file := randomOf(tr.rand, filesByKind(tr.t, n.Config.Node.Data)[kind]...)
		at := tr.damage.apply(tr.t, tr.rand, filepath.Join(n.Config.Node.Data, file))
		tr.t.Logf("%s damage: %s at %d of %s on %s node %d", time.Now().Format(time.TimeOnly), tr.damage, at, file, tr.state, n.number)
		files = append(files, file)
		kind = randomOf(tr.rand, shardDatabase, shardDatabase, directoryDatabase)
	}
	tr.damagedAt = time.Now()
	tr.tolerate(files)
	if tr.state == victimRunning {
		return
	}
	for _, i := range tr.victims {
		tr.nodes[i].serve()
	}
	_ = retryFor(handoverTimeout, func() error { // the requests that follow report what is wrong
		if tr.exitError() != nil || len(tr.repairs()) > 0 {
			return nil
		}
		return errors.Join(tr.settled(), leadsAll(tr.nodes[0].Node))
	})
}

// tolerate has the documented limits of the automatic repair.
func (tr *trial) tolerate(damaged []string) {
	sameShard := len(damaged) == 2 && damaged[0] == damaged[1]
	if tr.soleVoter || sameShard {
		tr.tolerated = append(tr.tolerated, outcomeOperator, outcomeNoStart, outcomeOutage)
	}
	// An older segment can hold Raft entries that are still kept. Only its bodies are repaired.
	lostEntries := tr.file == olderSegment && (tr.damage == truncation || tr.damage == missingFile)
	if tr.file == identityFile || tr.file == newestSegment || lostEntries {
		tr.tolerated = append(tr.tolerated, outcomeNoStart)
	}
}

func (tr *trial) exitError() (err error) {
	for _, n := range tr.nodes {
		err = errors.Join(err, n.exitError())
	}
	return err
}

func (tr *trial) settled() error {
	for _, n := range tr.nodes {
		if !n.Running() {
			return errors.Join(fmt.Errorf("node %d is not running", n.number), n.exitError())
		}
	}
	if reason := tr.cluster.unsettled(); reason != "" {
		return errors.New(reason)
	}
	return nil
}

func leadsAll(n *Node) error {
	s, err := Run(n.cluster.t.Context(), n, ops.NodeStatus, admin.Empty{})
	for _, shard := range s.Shards {
		if shard.Leader != n.Name() {
			return fmt.Errorf("node %d does not lead shard %d", n.number, shard.ID)
		}
	}
	return err
}

// repairs returns what the status of each victim says about its own repairs.
func (tr *trial) repairs() (list []admin.Repair) {
	for _, i := range tr.victims {
		n := tr.nodes[i].Node
		s, _ := Run(tr.t.Context(), n, ops.NodeStatus, admin.Empty{}) // it may be restarting
		list = append(list, slices.DeleteFunc(s.Repairs, func(r admin.Repair) bool { return r.Node != n.Name() })...)
	}
	return list
}

// awaitRepair reports whether the victims have become sound by themselves.
func (tr *trial) awaitRepair() bool {
	if tr.state == victimRunning && tr.file == olderSegment {
		tr.restartVictims() // the sample fits in the cache of decompressed blocks, which scrubbing uses too
	}
	// The current pass may be past the damage already, so the next one has to end.
	unnoticed := retryFor(time.Until(tr.damagedAt.Add(2*scrubPeriod)), func() error {
		if tr.exitError() == nil && len(tr.repairs()) < len(tr.victims) {
			return errors.New("no finding")
		}
		return nil
	})
	if !tr.awaitSound() {
		return false
	}
	if unnoticed == nil || tr.state != victimRunning {
		return true
	}
	// Many files are read only at startup, and an open file works even after it was deleted.
	tr.restartVictims()
	return tr.awaitSound()
}

func (tr *trial) restartVictims() {
	for _, i := range tr.victims {
		n := tr.nodes[i]
		n.release()
		n.Stop()
		n.serve()
	}
}

// awaitSound waits for the repairs that have begun, and then checks the victims.
func (tr *trial) awaitSound() bool {
	timeout := repairTimeout
	if slices.Contains(tr.tolerated, outcomeOperator) {
		timeout = handoverTimeout
	}
	unrepaired := retryFor(timeout, func() error {
		if tr.exitError() != nil {
			return nil
		}
		for _, r := range tr.repairs() {
			if r.State != admin.RepairDone {
				return fmt.Errorf("%+v", r)
			}
		}
		return tr.settled()
	})
	if err := tr.exitError(); err != nil {
		tr.record(outcomeNoStart, "%v", err)
		return false
	}
	if unrepaired != nil {
		tr.record(outcomeOperator, "%v", unrepaired)
		return false
	}
	return !slices.ContainsFunc(tr.victims, func(i int) bool { return !tr.check(tr.nodes[i].Node) })
}

// check runs covey check. That comes last, because its findings start a repair.
func (tr *trial) check(n *Node) (sound bool) {
	if repairs := tr.repairs(); len(repairs) > 0 || n.Logged("repaired a corrupt message body") {
		tr.record(outcomeHealed, "%+v", repairs)
	}
	reported := n.Logged("cannot repair a corrupt message body")
	result, err := Run(tr.t.Context(), n, ops.NodeCheck, admin.Empty{})
	if err == nil && len(result.Problems) == 0 {
		return true
	}
	outcome := outcomeSilent
	if reported {
		outcome = outcomeOperator
	}
	tr.record(outcome, "the check of node %d found %q, error %v", n.number, result.Problems, err)
	return false
}

// promote makes a node the leader of all shards, so that answers come from its files.
func (tr *trial) promote(n *Node) {
	err := retryFor(repairTimeout, func() (err error) {
		switch {
		case leadsAll(n) == nil:
			return nil
		case len(tr.nodes) == 2:
			_, err = Run(tr.t.Context(), n, ops.ClusterSwitch, admin.SwitchRequest{Main: n.Name()})
		default:
			err = preferLeader(n, n)
		}
		return errors.Join(err, leadsAll(n))
	})
	if err != nil {
		tr.record(outcomeOperator, "%v", err)
	}
}

func (tr *trial) compareReplicas() {
	for _, shard := range MustRun(tr.t, tr.nodes[0].Node, ops.CompareContents, admin.Empty{}) {
		if shard.Differ {
			tr.record(outcomeSilent, "the replicas differ: %+v", shard)
		}
	}
}

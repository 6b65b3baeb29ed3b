package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/opstest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// notRaced holds the operations that TestNoAcknowledgedChangeIsLost leaves out, by reason. Every other
// operation that is denied to read-only admins needs a change in concurrent_cases_test.go.
var notRaced = map[string][]string{
	"changes nothing": {
		admin.DanglingList, admin.BackupShow, admin.BackupBegin, admin.BackupClusters, admin.BackupRuns, admin.BackupKeys,
		admin.CompactStatus, admin.UserLeaving, admin.OIDCShow, admin.AccountsShow, admin.AccountsTry, admin.UserMoving,
		admin.RebalancePlan, admin.RebalanceStatus, admin.TokenList, admin.RouteList, admin.RouteTest, admin.SecretList,
		admin.UserReview, admin.Compare, admin.CompareContents, admin.NodeStatus, admin.DiagnoseNode, admin.NodeCheck, admin.NodeLoss,
		admin.SwitchStatus, admin.UserInShard, string(ops.UserExport), admin.RuleList, admin.RuleTest, admin.MailSearch,
	},
	"changes the nodes that the test runs through, or needs a pair or a lost quorum": {
		admin.NodeDrain, admin.NodeRemove, admin.NodeReplace, admin.NodeGiveUp, admin.ClusterSwitch, admin.ClusterPair, admin.ClusterFinalize,
		admin.ClusterRecover, admin.ShardRecreate,
	},
	"replaces one value of the whole cluster, so there is no second object or field": {
		admin.ClusterRenew, admin.ClusterRestored, admin.SecretRotate, admin.AccountsSet,
	},
	"starts or stops a single job, which can end by itself before it is checked": {
		admin.CompactStart, admin.CompactStop, admin.RebalanceStart, admin.RebalanceStop, admin.BackupStart,
	},
	"only adds messages or lessons to a shard, as Undelete and SpamTrain do": {admin.BackupRestore, admin.SpamLearn},
	"ends sessions, and stores nothing that another change could overwrite":  {admin.UserLogout},
	"changes only counters in the memory of each node":                       {admin.LoginUnblock},
}

func TestNoAcknowledgedChangeIsLost(t *testing.T) {
	t.Parallel()
	r := newAdminRace(t)
	r.createObjects()
	r.changeDomains()
	r.changeKeys()
	r.changeMail()
	r.changeAccounts()
	r.changeAliases()
	r.changeAccess()
	r.changeSpamLists()
	r.changeRoutes()
	r.changeRules()
	r.removeMail()
	r.changeReceiverLimits()
	r.changeBackups()
	r.changeCluster()
	r.changeInTurn()
	r.changeLifecycles()

	table := r.nodes[0].control
	excused := slices.Concat(slices.Collect(maps.Values(notRaced))...)
	for _, name := range table.Operations() {
		onlyReads := table.May(control.Caller{Role: admin.ReadOnly}, name)
		if !onlyReads && r.raced[name] == slices.Contains(excused, name) {
			t.Errorf("operation %s needs either a concurrent change or a reason in notRaced", name)
		}
	}
}

func TestHelpersRepeatOnlyReads(t *testing.T) {
	t.Parallel()
	table := run(t, onlySMTP(config(t.TempDir()))).control
	for _, name := range table.Operations() {
		forReadOnly := table.May(control.Caller{Role: admin.ReadOnly}, name)
		changesNothing := forReadOnly || slices.Contains(notRaced["changes nothing"], name)
		if forReadOnly && !opstest.OnlyReads(name) {
			t.Errorf("operation %s only reads: list it in opstest.OnlyReads", name)
		}
		if opstest.OnlyReads(name) && !changesNothing {
			t.Errorf("operation %s changes something: remove it from opstest.OnlyReads", name)
		}
	}
}

// An adminRace collects changes, and runs them concurrently through three nodes.
type adminRace struct {
	t       *testing.T
	nodes   []*Node
	pending []racedChange   // for the next round
	undos   []racedChange   // for the round after that
	raced   map[string]bool // by the name of the operation
}

type racedChange struct {
	op     string
	name   string
	run    func(*Node) error
	stored condition
}

// A condition reports whether a node shows a change.
type condition func(*Node) bool

func (c condition) not() condition { return func(n *Node) bool { return !c(n) } }

func newAdminRace(t *testing.T) *adminRace {
	cfg := config(t.TempDir())
	outside(t, &cfg)
	cfg.Node.Drop = ""
	first := withUsers(t, cfg)
	r := &adminRace{t: t, nodes: []*Node{first}, raced: make(map[string]bool)}
	for range 2 {
		next := joining(t, first)
		next.Outbound = cfg.Outbound
		next.Node.Drop = ""
		r.nodes = append(r.nodes, run(t, next))
	}
	awaitSettled(t, 3, r.nodes...)
	return r
}

// race adds a change to the next round.
func race[Req, Resp any](r *adminRace, op ops.Op[Req, Resp], req Req, stored condition) {
	r.pending = append(r.pending, newRacedChange(r, op, req, stored))
}

// raceUndo adds the opposite of the last change to the round after the next.
func raceUndo[Req, Resp any](r *adminRace, op ops.Op[Req, Resp], req Req) {
	last := r.pending[len(r.pending)-1]
	r.undos = append(r.undos, newRacedChange(r, op, req, last.stored.not()))
}

func newRacedChange[Req, Resp any](r *adminRace, op ops.Op[Req, Resp], req Req, stored condition) racedChange {
	r.raced[string(op)] = true
	text, _ := json.Marshal(req) // the call reports the error
	return racedChange{
		op:   string(op),
		name: fmt.Sprintf("%s %.200s", op, text),
		run: func(n *Node) error {
			// While a leader changes, a request fails without any effect.
			_, err := opstest.UntilAvailable(r.t.Context(), servertest.Timeout, func() (Resp, error) { return try(r.t, n, op, req) })
			return err
		},
		stored: stored,
	}
}

// round runs the pending changes, and then their opposites. No change may be visible before it is
// made, and every node must show all afterward.
func (r *adminRace) round() {
	r.t.Helper()
	r.catchUp()
	for _, c := range r.pending {
		if c.stored(r.nodes[0]) {
			r.t.Errorf("%s: the condition holds without the change", c.name)
		}
	}
	errs := make([]error, len(r.pending))
	var running sync.WaitGroup
	for i, c := range r.pending {
		running.Go(func() { errs[i] = c.run(r.nodeFor(i)) })
	}
	running.Wait()
	r.catchUp()
	for i, c := range r.pending {
		if errs[i] != nil {
			r.t.Errorf("%s: %v", c.name, errs[i])
			continue
		}
		// Only the directory has caught up. A node reads usage from its own replica of a shard, which may lag.
		waitFor(r.t, "every node shows the acknowledged change "+c.name, func() bool {
			return !slices.ContainsFunc(r.nodes, c.stored.not())
		})
	}
	r.pending = r.undos
	r.undos = nil
	if len(r.pending) > 0 {
		r.round()
	}
}

// nodeFor spreads the requests of each operation evenly over the nodes.
func (r *adminRace) nodeFor(change int) *Node {
	op := r.pending[change].op
	turn := slices.IndexFunc(r.pending, func(c racedChange) bool { return c.op == op })
	for _, c := range r.pending[:change] {
		if c.op == op {
			turn++
		}
	}
	return r.nodes[turn%len(r.nodes)]
}

func (r *adminRace) catchUp() {
	for _, n := range r.nodes {
		waitFor(r.t, "the node has caught up", func() bool { return n.engine.directory.CatchUp(r.t.Context()) == nil })
	}
}

// responds returns the condition that an object exists and that ok accepts it.
func responds[Req, Resp any](r *adminRace, op ops.Op[Req, Resp], req Req, ok func(Resp) bool) condition {
	return func(n *Node) bool {
		resp, err := opstest.UntilAvailable(r.t.Context(), servertest.Timeout, func() (Resp, error) { return try(r.t, n, op, req) })
		if err != nil && !errors.Is(err, covey.NotFound) {
			r.t.Errorf("%s %+v: %v", op, req, err)
		}
		return err == nil && ok(resp)
	}
}

// listsItem returns the condition that a list has an item that ok accepts.
func listsItem[Req, Item any](r *adminRace, op ops.Op[Req, []Item], req Req, ok func(Item) bool) condition {
	return responds(r, op, req, func(list []Item) bool { return slices.ContainsFunc(list, ok) })
}

func (r *adminRace) user(address string, ok func(admin.User) bool) condition {
	return responds(r, ops.UserShow, admin.Name{Name: address}, ok)
}

func (r *adminRace) userExists(address string) condition {
	return r.user(address, func(admin.User) bool { return true })
}

func (r *adminRace) alias(address string, ok func(admin.Alias) bool) condition {
	return responds(r, ops.AliasShow, admin.Name{Name: address}, ok)
}

func (r *adminRace) domain(name string, ok func(admin.Domain) bool) condition {
	return listsItem(r, ops.DomainList, admin.Empty{}, func(d admin.Domain) bool { return d.Name == name && ok(d) })
}

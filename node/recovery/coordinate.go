package recovery

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
)

// callTimeout limits one request to another node.
const callTimeout = 5 * time.Second

// Recover plans a recovery and, if the request confirms the survivors, starts it.
func (a *Agent) Recover(ctx context.Context, req admin.RecoverRequest) (admin.RecoverPlan, error) {
	stored, err := LoadRecord(a.cfg.Folder)
	if err != nil {
		return admin.RecoverPlan{}, err
	}
	if stored.Active() && !req.Force {
		return admin.RecoverPlan{}, ErrStarted
	}
	all, addrs, err := a.survey(ctx, a.ignored(req))
	if err != nil {
		return admin.RecoverPlan{}, err
	}
	var moved map[covey.ShardID]covey.NodeID
	if !req.UseMoved && !req.Takeover { // a standby's unfinished copy looks like one that was moved away
		moved = all.setAsideMoved()
	}
	var takeover *admin.TakeoverPlan
	if req.Takeover {
		takeover, err = a.checkTakeover(all, req.Force, stored.Active())
	} else {
		err = a.checkNeeded(all, req.Force, stored.Active())
	}
	if err != nil {
		return admin.RecoverPlan{}, err
	}
	p := Plan{Survivors: make(map[covey.NodeID]string), Discard: slices.Sorted(maps.Keys(moved))}
	_, _ = rand.Read(p.Cluster[:]) // never fails (crypto/rand)
	for node := range all {
		p.Survivors[node] = addrs[node]
	}
	for id := range all.highest() + 1 {
		p.Shards = append(p.Shards, all.planShard(id))
		_, c := all.newest(id)
		p.Ends = append(p.Ends, directory.LogEnd{Index: c.LastIndex, Term: c.LastTerm, Sum: c.Sum})
	}
	p.Seen = all.seenStarts()
	desc, err := a.describe(&p, all, moved)
	desc.Takeover = takeover
	if err != nil || len(req.Survivors) == 0 && !req.Start {
		return desc, err
	}
	if !req.Start && !slices.Equal(req.Survivors, desc.Survivors) {
		return desc, covey.Errorf(covey.Conflict, "the nodes that respond have changed since the plan was shown: run the command again")
	}
	if err := a.start(ctx, p); err != nil {
		return desc, err
	}
	desc.Started, desc.Cluster = true, p.Cluster.String()
	return desc, nil
}

// ErrStarted means that this node has committed an earlier plan, and has not finished it.
var ErrStarted = covey.Errorf(covey.Exists, "a recovery has already started on this node")

// survey collects the reports of all members that respond, and returns them with the members'
// addresses. It follows the member lists in the reports, because this node's may be out of date.
func (a *Agent) survey(ctx context.Context, ignored []covey.NodeID) (reports, map[covey.NodeID]string, error) {
	self := a.cfg.Folder.ID
	own, err := a.report()
	if err != nil {
		return nil, nil, err
	}
	all, addrs := reports{self: own}, map[covey.NodeID]string{self: own.Members[self]}
	tried := make(map[string]bool)
	for {
		next := make(map[covey.NodeID]string)
		for _, r := range all {
			for _, list := range []map[covey.NodeID]string{r.Newcomers, r.Members} {
				for node, addr := range list {
					if _, reported := all[node]; !reported && addr != "" && !tried[node.String()+addr] {
						next[node] = addr
					}
				}
			}
		}
		for _, node := range ignored {
			delete(next, node)
		}
		if len(next) == 0 {
			break
		}
		replies, err := a.callAll(ctx, next, request{})
		if err != nil {
			return nil, nil, err
		}
		for node, addr := range next {
			tried[node.String()+addr] = true
		}
		for node, reply := range replies {
			var r Report
			if err := json.Unmarshal(reply, &r); err != nil {
				return nil, nil, fmt.Errorf("decode the report of node %s: %w", node, err)
			}
			all[node], addrs[node] = r, next[node]
		}
	}
	source, _ := all.newest(covey.DirectoryShard)
	if source == 0 {
		return nil, nil, covey.Errorf(covey.NotFound, "no surviving node has the account directory: use covey restore instead")
	}
	for _, node := range all[source].Removed {
		delete(all, node)
	}
	for node := range all {
		if node != self && node != source && !all.listsMember(node) { // a newcomer whose join has not survived
			delete(all, node)
		}
	}
	if _, member := all[self]; !member {
		return nil, nil, covey.Errorf(covey.Denied, "this node was removed from the cluster: run the command on another node")
	}
	return all, addrs, nil
}

func (all reports) listsMember(node covey.NodeID) bool {
	for _, r := range all {
		if _, listed := r.Members[node]; listed {
			return true
		}
	}
	return false
}

// callAll sends a request to the nodes concurrently, and returns the replies of those that are
// running. It fails if a node is running but does not take part, because leaving it out would
// discard its data, and might split a working cluster.
func (a *Agent) callAll(ctx context.Context, nodes map[covey.NodeID]string, req request) (map[covey.NodeID][]byte, error) {
	b, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	callCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var mu sync.Mutex // guards replies and errs
	var errs []error
	replies := make(map[covey.NodeID][]byte)
	var calls sync.WaitGroup
	for node, addr := range nodes {
		calls.Go(func() {
			reply, from, err := a.cfg.Call(callCtx, addr, b)
			mu.Lock()
			defer mu.Unlock()
			claimed, _ := peer.ClaimedNode(err)
			switch {
			case claimed != 0 && claimed != node: // an emptied machine has created its own cluster and secret
			case errors.Is(err, peer.ErrOtherSecret):
				errs = append(errs, covey.Errorf(covey.Denied, "a node at %s, the address of node %s, uses a different cluster secret: check which secret file this node uses, or stop that node", addr, node))
			case from.Node != node: // it is down, and another node may have its address
			case a.cfg.Directory.FormerCluster(from.Cluster): // its disk is from before an earlier recovery
			case from.Cluster.String() != a.cfg.Folder.Self.Cluster && from.Cluster != (covey.ClusterID{}):
				errs = append(errs, covey.Errorf(covey.Denied, "node %s at %s has already been recovered, as cluster %s: start this node, which then joins it or says why it cannot", node, addr, from.Cluster))
			case err != nil:
				errs = append(errs, fmt.Errorf("node %s at %s is running but cannot take part in a recovery (%w): wait until it has started, upgrade it, or stop it", node, addr, err))
			default:
				replies[node] = reply
			}
		})
	}
	calls.Wait()
	return replies, errors.Join(append(errs, ctx.Err())...)
}

// checkNeeded refuses to recover a cluster whose majority is reachable.
func (a *Agent) checkNeeded(all reports, force, unfinished bool) error {
	if !all.hasQuorum(covey.DirectoryShard) || force && unfinished {
		return nil
	}
	without := 0
	for id, last := covey.ShardID(1), all.open(); id <= last; id++ {
		if !all.hasQuorum(id) && !a.cfg.Directory.Lost(id) {
			without++
		}
	}
	_, dir := all.newest(covey.DirectoryShard)
	refusal := fmt.Sprintf("refusing to recover: a majority is reachable (%d of %d voting nodes, including this one)", len(all.working(covey.DirectoryShard, dir.Voters)), len(dir.Voters))
	switch {
	case without == 0:
		return covey.Errorf(covey.Denied, "%s, so the cluster works if these nodes are running; use covey node replace or covey node remove for a lost node", refusal)
	case !force:
		return covey.Errorf(covey.Denied, "%s; %d of the shards have no quorum: start their nodes, or add --force if those are permanently lost", refusal, without)
	}
	return nil
}

// start distributes the plan and commits it.
func (a *Agent) start(ctx context.Context, p Plan) error {
	others := maps.Clone(p.Survivors)
	delete(others, a.cfg.Folder.ID)
	prepared, err := a.callAll(ctx, others, request{Prepare: &p})
	if err != nil {
		return err
	}
	if len(prepared) < len(others) {
		return covey.Errorf(covey.Unavailable, "a survivor has stopped responding; nothing was changed: run the command again")
	}
	a.mu.Lock()
	err = (&Record{Plan: p}).Advance(a.cfg.Folder, Committed)
	a.mu.Unlock()
	if err != nil {
		return err
	}
	a.cfg.Logger.Warn("recovering the cluster from a lost majority", "cluster", p.Cluster.String(), "survivors", p.Nodes())
	// A survivor may restart before it replies. One that misses the request commits in Met.
	_, _ = a.callAll(context.WithoutCancel(ctx), others, request{Commit: &p.Cluster})
	a.cfg.Stop(ErrRestart)
	return nil
}

// describe presents a plan to the operator. moved is the result of setAsideMoved.
func (a *Agent) describe(p *Plan, all reports, moved map[covey.ShardID]covey.NodeID) (admin.RecoverPlan, error) {
	desc := admin.RecoverPlan{Excluded: []admin.ExcludedNode{}}
	for _, node := range p.Nodes() {
		desc.Survivors = append(desc.Survivors, node.String())
	}
	members := all[p.Shards[covey.DirectoryShard].Voters[0]].Members
	for _, node := range slices.Sorted(maps.Keys(members)) {
		if _, survives := all[node]; !survives {
			desc.Excluded = append(desc.Excluded, admin.ExcludedNode{Node: node.String(), Address: members[node], Hostname: a.hostname(node)})
		}
	}
	for id := range all.open() + 1 { // a pending shard has no mail to lose
		shard := admin.RecoverShard{ID: id, Outcome: admin.ShardLost, Warning: all.damageWarning(id)}
		if source, c := all.newest(id); source != 0 {
			shard.Outcome, shard.Source, shard.LastIndex = admin.ShardRecovered, source.String(), c.LastIndex
		}
		if all.hasQuorum(id) {
			shard.Outcome = admin.ShardIntact
		}
		if node, ok := moved[id]; ok {
			shard.MovedFrom = node.String()
		}
		if a.cfg.Directory.Lost(id) { // its replica is from a restore that has not finished
			shard = admin.RecoverShard{ID: id, Outcome: admin.ShardLost}
		}
		if err := a.countAccounts(&shard); err != nil {
			return desc, err
		}
		desc.Shards = append(desc.Shards, shard)
	}
	return desc, nil
}

// countAccounts counts the accounts of a shard, and lists the first ones if it is lost.
func (a *Agent) countAccounts(shard *admin.RecoverShard) error {
	const pageSize, maxListed = 1000, 100
	for after := covey.AccountID(0); shard.ID != covey.DirectoryShard; {
		page, err := a.cfg.Directory.InShard(shard.ID, after, pageSize)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, account := range page {
			if shard.Outcome == admin.ShardLost && len(shard.Addresses) < maxListed {
				shard.Addresses = append(shard.Addresses, account.Address.String())
			}
			after = account.ID
		}
		shard.Accounts += len(page)
	}
	return nil
}

package console

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
)

type clusterPage struct {
	clusterMap
	Verdict   verdict
	Level     uint32
	Upgrade   *admin.Upgrade
	Rebalance admin.Rebalance
	Node      mapNode   // on a node's page
	Spares    []mapNode // the nodes that could replace Node
}

// HeldBackBy returns the nodes that have yet to be upgraded.
func (p clusterPage) HeldBackBy() []mapNode {
	return slices.DeleteFunc(slices.Clone(p.Nodes), func(n mapNode) bool { return !n.HoldsBack })
}

func (v *request) loadCluster() (page clusterPage, err error) {
	status, err := call(v, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return page, err
	}
	doctor.MarkUnresponsive(status.Peers)
	page.clusterMap, page.Verdict = newClusterMap(status), clusterVerdict(status)
	page.Level = status.ClusterLevel
	page.Upgrade = status.Upgrade
	page.Rebalance, err = call(v, ops.RebalanceStatus, admin.Empty{})
	return page, err
}

func (v *request) showCluster() error {
	page, err := v.loadCluster()
	if err != nil {
		return err
	}
	return v.showLive("cluster", "Cluster", page)
}

// loadNode is like loadCluster, and also finds the node that the request names by its ID.
func (v *request) loadNode() (clusterPage, error) {
	page, err := v.loadCluster()
	if err != nil {
		return page, err
	}
	for _, n := range page.Nodes {
		if n.Node == v.field("id") {
			page.Node = n
		} else if n.Tone == "good" {
			page.Spares = append(page.Spares, n)
		}
	}
	if page.Node.Node == "" {
		return page, userError{http.StatusNotFound, "This node is not a member of the cluster. It may have been removed."}
	}
	slices.SortStableFunc(page.Spares, func(a, b mapNode) int { return a.Replicas - b.Replicas })
	return page, nil
}

func (v *request) showNode() error {
	page, err := v.loadNode()
	if err != nil {
		return err
	}
	return v.show("cluster-node", page.Node.Name, page)
}

func nodeURL(n mapNode) string { return link("/cluster/node", "id", n.Node) }

const reconnectEffect = "Users of the shards that it leads are disconnected once, and their mail clients reconnect."

func (v *request) drainNode() error {
	page, err := v.loadNode()
	if err != nil {
		return err
	}
	n := page.Node
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Drain " + n.Name + "?", Button: "Drain node", Safe: true, Cancel: nodeURL(n), Effects: []string{
			"Its replicas move to the other nodes. No mail is lost.", reconnectEffect, "It stays in the cluster and keeps serving clients. You can undo this.",
		}})
	}
	if _, err := call(v, ops.NodeDrain, admin.NodeRequest{Node: n.Node}); err != nil {
		return err
	}
	return v.done("/cluster", "Started draining "+n.Name+".")
}

func (v *request) undoDrain() error {
	if _, err := call(v, ops.NodeDrain, admin.NodeRequest{Node: v.field("id"), Undo: true}); err != nil {
		return err
	}
	return v.done("/cluster", "The node can hold replicas again.")
}

// removalEffects describes the removal of a node whose mail is safe elsewhere.
func removalEffects(n mapNode, to string) []string {
	effects := []string{"Its replicas move to " + to + ", and it then leaves the cluster. No mail is lost.", reconnectEffect}
	if n.State != "alive" {
		effects = []string{"Its replicas are rebuilt on " + to + " from the remaining ones, and it then leaves the cluster."}
	}
	effects = append(effects, "Its trace records, login history and share of the charts are lost. It can join again only with an empty data directory.")
	if n.Self {
		effects = append(effects, "You are connected to this node. Continue on another node's console when it has left.")
	}
	return effects
}

// lossField carries the shards whose loss the operator has confirmed.
const lossField = "lost"

func (v *request) removeNode() error {
	page, err := v.loadNode()
	if err != nil {
		return err
	}
	n := page.Node
	loss, err := call(v, ops.NodeLoss, admin.NodeRequest{Node: n.Node})
	if err != nil {
		return err
	}
	// Ask again if the loss is not the one that was confirmed.
	if lost := fmt.Sprint(loss.Shards); !v.confirmed() || v.r.PostForm.Get(lossField) != lost {
		v.r.PostForm.Set(lossField, lost)
		return v.confirmNodeRemoval(page, loss.Shards)
	}
	move, err := call(v, ops.NodeRemove, admin.NodeRequest{Node: n.Node, AcceptLoss: len(loss.Shards) > 0, Finish: true})
	if err != nil {
		return err
	}
	return v.removalStarted(n, move)
}

func (v *request) confirmNodeRemoval(page clusterPage, lost []covey.ShardID) error {
	n := page.Node
	c := confirmation{Title: "Remove " + n.Name + "?", Button: "Remove node", Cancel: nodeURL(n), Effects: removalEffects(n, "the other nodes")}
	if len(lost) == 0 {
		return v.confirm(c)
	}
	accounts, err := v.describeAccountsIn(lost)
	if err != nil {
		return err
	}
	c.Button, c.Effects = "Remove node and lose its mail", []string{
		"This node is down and has the only replica of " + plural(len(lost), "shard") + ". All mail in them will be lost permanently, except what you can restore from a backup.",
		accounts, "If its disk is still readable, start the node again instead.",
	}
	return v.confirm(c)
}

// describeAccountsIn counts the accounts in some shards, and names the first few.
func (v *request) describeAccountsIn(shards []covey.ShardID) (string, error) {
	const maxNamed, maxCounted = 20, 5000
	var named []string
	total := 0
	for _, shard := range shards {
		for page := (admin.ShardPage{Shard: shard}); total < maxCounted; {
			users, err := call(v, ops.UserInShard, page)
			if err != nil {
				return "", err
			} else if len(users) == 0 {
				break
			}
			for _, u := range users[:min(len(users), maxNamed-len(named))] {
				named = append(named, u.Address)
			}
			total, page.After = total+len(users), users[len(users)-1].ID
		}
	}
	count := plural(total, "account")
	switch {
	case total == 0:
		return "These shards have no accounts.", nil
	case total >= maxCounted:
		count = "at least " + count
	}
	if total > len(named) {
		named = append(named, "and others")
	}
	return "This empties " + count + ": " + strings.Join(named, ", ") + ". The accounts themselves are kept.", nil
}

func (v *request) replaceNode() error {
	page, err := v.loadNode()
	if err != nil {
		return err
	}
	n := page.Node
	i := slices.IndexFunc(page.Spares, func(s mapNode) bool { return s.Node == v.field("by") })
	if i < 0 {
		return invalid("The replacement must be a member that is up and not draining.")
	}
	by := page.Spares[i]
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Replace " + n.Name + " with " + by.Name + "?", Button: "Replace node", Cancel: nodeURL(n), Effects: removalEffects(n, by.Name)})
	}
	move, err := call(v, ops.NodeReplace, admin.NodeRequest{Node: n.Node, By: by.Node, Finish: true})
	if err != nil {
		return err
	}
	return v.removalStarted(n, move)
}

func (v *request) removalStarted(n mapNode, move admin.NodeMove) error {
	if move.Done {
		return v.done("/cluster", n.Name+" was removed, and can be stopped now. "+sentence(move.Warning))
	}
	return v.done("/cluster", n.Name+" will be removed when its replicas have moved.")
}

// rebalanceRate is the limit of a rebalance that the console starts, in bytes per second.
const rebalanceRate = 20 << 20

func (v *request) startRebalance() error {
	if !v.confirmed() {
		plan, err := call(v, ops.RebalancePlan, admin.Empty{})
		if err != nil {
			return err
		} else if plan.Planned == 0 {
			return v.done("/cluster", "The shards are already balanced.")
		}
		amount := plural(plan.Planned, "account") + " with " + formatSize(plan.PlannedBytes) + " of mail"
		if plan.Partial {
			amount = "At least " + amount
		}
		return v.confirm(confirmation{Title: "Rebalance the shards?", Button: "Rebalance", Safe: true, Cancel: "/cluster", Effects: []string{
			amount + " will move to other shards, at up to " + formatSize(rebalanceRate) + " per second. No mail is lost.",
			"Each of these users is disconnected once, and their mail clients reconnect.", "You can stop at any time. Accounts that have moved stay where they are.",
		}})
	}
	if _, err := call(v, ops.RebalanceStart, admin.RebalanceRequest{Rate: new(int64(rebalanceRate))}); err != nil {
		return err
	}
	return v.done("/cluster", "The rebalance has started. It continues if you close this page.")
}

func (v *request) stopRebalance() error {
	if _, err := call(v, ops.RebalanceStop, admin.Empty{}); err != nil {
		return err
	}
	return v.done("/cluster", "The rebalance was stopped.")
}

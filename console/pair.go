package console

import (
	"errors"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
)

// The nodes carry out a change of roles by themselves, and sessions are in the directory, so this page
// keeps working while its own node changes roles. Its forms always name the future main node: a form
// that is submitted twice must not switch back.
const pairPath = "/cluster/pair"

type pairPage struct {
	clusterMap
	Roles         admin.Switch // zero if the cluster is not a pair
	Main, Standby mapNode
}

// Moved returns the number of shards that the change of roles has finished with.
func (p pairPage) Moved() int { return len(p.Shards) - len(p.Roles.Shards) }

// Paired reports whether the cluster is a pair.
func (m clusterMap) Paired() bool {
	return slices.ContainsFunc(m.Nodes, func(n mapNode) bool { return n.Main })
}

// Regular returns the nodes that are not permanent standbys.
func (m clusterMap) Regular() []mapNode {
	return slices.DeleteFunc(slices.Clone(m.Nodes), func(n mapNode) bool { return n.Standby != nil && n.Standby.Permanent })
}

// node returns the node with an ID, or the zero mapNode.
func (m clusterMap) node(id string) mapNode {
	for _, n := range m.Nodes {
		if n.Node == id {
			return n
		}
	}
	return mapNode{}
}

func (v *request) loadPair() (pairPage, error) {
	// The two requests run together, because each can wait for a frozen node, and live.js reports
	// this node as lost if a refresh takes much longer than one of them.
	var roles admin.Switch
	var rolesErr error
	var loading sync.WaitGroup
	loading.Go(func() { roles, rolesErr = call(v, ops.SwitchStatus, admin.Empty{}) })
	status, err := call(v, ops.NodeStatus, admin.Empty{})
	loading.Wait()
	if err != nil {
		return pairPage{}, err
	}
	if rolesErr != nil && !errors.Is(rolesErr, covey.Denied) { // Denied: not a pair
		return pairPage{}, rolesErr
	}
	doctor.MarkUnresponsive(status.Peers)
	m := newClusterMap(status)
	return pairPage{clusterMap: m, Roles: roles, Main: m.node(roles.Main), Standby: m.node(roles.Standby)}, nil
}

func (v *request) showPair() error {
	page, err := v.loadPair()
	if err != nil {
		return err
	}
	return v.showLive("cluster-pair", "Main node and standby", page)
}

// futureMain returns the node that the form names.
func (v *request) futureMain() (mapNode, error) {
	status, err := call(v, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return mapNode{}, err
	}
	main := newClusterMap(status).node(v.field("main"))
	if main.Node == "" {
		return main, invalid("Choose a member of the cluster as the main node.")
	}
	return main, nil
}

func (v *request) switchPair() error {
	main, err := v.futureMain()
	if err != nil {
		return err
	}
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Make " + main.Name + " the main node?", Button: "Switch", Safe: true, Cancel: pairPath, Effects: []string{
			"The other node becomes its standby. No mail is lost.",
			"Users are disconnected once, and their mail clients reconnect. You stay logged in to this console.",
			"Keep both nodes running until the switch has finished.",
		}})
	}
	roles, err := call(v, ops.ClusterSwitch, admin.SwitchRequest{Main: main.Node})
	if err != nil {
		return err
	}
	if roles.Done {
		return v.done(pairPath, main.Name+" is the main node.")
	}
	return v.done(pairPath, "The switch was started. It continues if you close this page.")
}

func (v *request) formPair() error {
	main, err := v.futureMain()
	if err != nil {
		return err
	}
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Form a pair with " + main.Name + " as the main node?", Button: "Form pair", Safe: true, Cancel: pairPath, Effects: []string{
			"Each node receives a copy of all mail. If one lacks the disk space, nothing is changed.",
			"Mail keeps flowing. Users of the other node's shards are disconnected once, and their mail clients reconnect.",
			"Afterwards, if the main node fails, mail is unavailable until it returns or you have the standby take over.",
		}})
	}
	roles, err := call(v, ops.ClusterPair, admin.SwitchRequest{Main: main.Node})
	if err != nil {
		return err
	}
	if roles.AlreadyPaired {
		return v.done(pairPath, "The cluster is already a pair.")
	}
	return v.done(pairPath, "The conversion was started. It continues if you close this page.")
}

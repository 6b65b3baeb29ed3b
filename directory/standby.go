package directory

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// standbyText holds the Standbys as JSON. It describes this cluster only, and is not part of a backup.
const standbyText = "standby.roles"

// A Pair is a main node, which is the only voter of every group, and its standby. The zero Pair
// means that the cluster is not a pair.
type Pair struct {
	Main    covey.NodeID `json:"main,omitempty"`
	Standby covey.NodeID `json:"standby,omitempty"`

	// Switching means that some groups may still be led by Standby, or have it as a voter.
	Switching bool `json:"switching,omitempty"`
}

// Partner returns the other node of the pair, or 0 if id is not in it.
func (p Pair) Partner(id covey.NodeID) covey.NodeID {
	switch id {
	case p.Main:
		return p.Standby
	case p.Standby:
		return p.Main
	}
	return 0
}

// Standbys lists the nodes that keep a learner of every group.
type Standbys struct {
	Pair      Pair           `json:"pair,omitzero"`
	Permanent []covey.NodeID `json:"permanent,omitempty"`

	// Ending means that the Pair's standby is becoming an ordinary node, because a third node has
	// joined or replication was turned off. The Pair is kept until then, so that entries still wait
	// for a second disk.
	Ending bool `json:"-"`
}

// Nodes returns the standbys, which placement must not choose as voters.
func (s Standbys) Nodes() []covey.NodeID {
	if s.Pair.Standby == 0 || s.Ending {
		return s.Permanent
	}
	return append(slices.Clone(s.Permanent), s.Pair.Standby)
}

// Paired reports whether the cluster is a pair that is not ending.
func (s Standbys) Paired() bool { return s.Pair != Pair{} && !s.Ending }

// Has reports whether a node is among Nodes.
func (s Standbys) Has(id covey.NodeID) bool { return slices.Contains(s.Nodes(), id) }

// Standbys returns the roles of the current members. A node's role is visible before the node is,
// so call Nodes first.
func (s *Service) Standbys() Standbys {
	m, _ := s.state.view()
	c := s.state.viewCluster()
	return c.standbys(s.Text(standbyText), m.replicas)
}

// standbys decodes standbyText, and leaves out the nodes that are not members.
func (c *cluster) standbys(text string, replicas int) (s Standbys) {
	if text == "" || json.Unmarshal([]byte(text), &s) != nil {
		return Standbys{}
	}
	gone := func(id covey.NodeID) bool {
		n, known := c.known[id]
		return !known || n.State == Removed
	}
	s.Permanent = slices.DeleteFunc(s.Permanent, gone)
	switch {
	case gone(s.Pair.Main):
		s.Pair = Pair{}
	case gone(s.Pair.Standby):
		s.Pair = c.nextPair(s)
	}
	s.Ending = s.Pair != Pair{} && (replicas == 1 || c.hasThird(s))
	return s
}

// nextPair returns the pair that remains when the standby has been removed. If a third node has
// joined but is not a voter yet, it becomes the standby. Otherwise the two would divide the shards,
// with one copy of each.
func (c *cluster) nextPair(s Standbys) Pair {
	others := slices.DeleteFunc(c.regular(s), func(id covey.NodeID) bool { return id == s.Pair.Main })
	if len(others) != 1 {
		return Pair{}
	}
	for _, voters := range c.shards {
		if !slices.Equal(voters, []covey.NodeID{s.Pair.Main}) {
			return Pair{}
		}
	}
	return Pair{Main: s.Pair.Main, Standby: others[0]}
}

// hasThird reports whether a member is in neither the pair nor among the permanent standbys. A
// draining member does not count, because it may be the node that the standby replaces.
func (c *cluster) hasThird(s Standbys) bool {
	return slices.ContainsFunc(c.regular(s), func(id covey.NodeID) bool { return s.Pair.Partner(id) == 0 && c.known[id].State != Draining })
}

// regular returns the members that are not permanent standbys.
func (c *cluster) regular(s Standbys) (ids []covey.NodeID) {
	for _, n := range c.members {
		if !slices.Contains(s.Permanent, n.ID) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func (s *State) standbys() Standbys { return s.cluster.standbys(s.texts[standbyText], s.meta.replicas) }

// standbysStep returns a step for applyAll that stores the roles.
func (s *State) standbysStep(roles Standbys) func() (any, error) {
	if roles.Pair == (Pair{}) && len(roles.Permanent) == 0 {
		return s.textStep(standbyText, "")
	}
	text, _ := json.Marshal(roles) // numbers and booleans cannot fail
	return s.textStep(standbyText, string(text))
}

// recoverStandbys ends the pair. Permanent standbys keep their role, and hand the groups that continue
// from them to the other survivors. If there are no others, the directory's voter becomes an ordinary
// node.
func (s *State) recoverStandbys(survivors []covey.NodeID, voter covey.NodeID) (any, error) {
	if s.texts[standbyText] == "" {
		return nil, nil
	}
	permanent := s.standbys().Permanent
	if !slices.ContainsFunc(survivors, func(id covey.NodeID) bool { return !slices.Contains(permanent, id) }) {
		permanent = slices.DeleteFunc(permanent, func(id covey.NodeID) bool { return id == voter })
	}
	return s.standbysStep(Standbys{Permanent: permanent})()
}

// JoinNode is AddNode for clusters at LevelStandby. A new node becomes a permanent standby if it asks
// to. Otherwise, the second node of a cluster with replication becomes the standby of a pair. A
// member that joins again keeps its role.
type JoinNode struct {
	AddNode
	Permanent bool
}

func (JoinNode) format() commandFormat { return commandFormat{version16, typeAddNode} }

func (c JoinNode) encode(b []byte) []byte { return wire.AppendBool(c.AddNode.encode(b), c.Permanent) }

func readJoinNode(r *wire.Reader) JoinNode {
	return JoinNode{AddNode: readAddNode(r), Permanent: r.Bool()}
}

func (c JoinNode) apply(s *State) (any, error) {
	roles, before := s.standbys(), s.texts[standbyText]
	regular := s.cluster.regular(roles)
	switch _, known := s.cluster.known[c.ID]; {
	case known:
		return c.AddNode.apply(s)
	case c.Permanent:
		roles.Permanent = append(roles.Permanent, c.ID)
	case len(regular) == 1 && s.meta.replicas > 1:
		roles.Pair = Pair{Main: regular[0], Standby: c.ID}
	}
	// The role comes first, or the planner could move shards to the node.
	result, err := applyAll(s.standbysStep(roles), func() (any, error) { return c.AddNode.apply(s) })
	if result != nil && err == nil {
		_, err = s.textStep(standbyText, before)()
	}
	return result, err
}

// JoinNode adds a node to the cluster and gives it its role; see the JoinNode command. Below
// LevelStandby it is like AddNode, and rejects a permanent standby. It sets c.Time.
func (s *Service) JoinNode(ctx context.Context, c JoinNode) error {
	if !feature.Standbys.On(s.Level()) && !c.Permanent {
		return s.AddNode(ctx, c.ID, c.Key, c.NodeInfo)
	}
	c.Time = s.now()
	if err := c.check(); err != nil {
		return err
	}
	return s.submit(ctx, c)
}

// SetPair replaces the Pair, and fails with Conflict unless it is Was or already To. If either node
// changes, the shard map assigns every group to the main node in the same step, and the groups' leaders
// then carry out the change. The zero To ends the pair.
type SetPair struct {
	Was, To Pair
}

func (SetPair) format() commandFormat { return commandFormat{version16, typeSetPair} }

func (SetPair) changes() dumpChange { return dumpChange{headOnly: true} }

func (c SetPair) encode(b []byte) []byte { return c.To.append(c.Was.append(b)) }

func (p Pair) append(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(wire.AppendUint(b, uint64(p.Main)), uint64(p.Standby)), p.Switching)
}

func readSetPair(r *wire.Reader) SetPair { return SetPair{Was: readPair(r), To: readPair(r)} }

func readPair(r *wire.Reader) Pair {
	return Pair{Main: covey.NodeID(r.Uint()), Standby: covey.NodeID(r.Uint()), Switching: r.Bool()}
}

func (c SetPair) apply(s *State) (any, error) {
	roles := s.standbys()
	regular := s.cluster.regular(roles)
	switch {
	case roles.Pair == c.To:
		return nil, nil
	case roles.Pair != c.Was:
		return covey.Errorf(covey.Conflict, "the roles of the nodes were changed concurrently"), nil
	case c.To == Pair{}:
	case s.cluster.hasThird(Standbys{Pair: c.To, Permanent: roles.Permanent}) || c.To.Main == c.To.Standby || !slices.Contains(regular, c.To.Main) || !slices.Contains(regular, c.To.Standby):
		return covey.Errorf(covey.Denied, "a pair needs exactly two nodes, not counting permanent standbys"), nil
	case s.meta.replicas == 1:
		return covey.Errorf(covey.Denied, "replication is off; run `covey cluster set --replicas 3` first"), nil
	}
	roles.Pair = c.To
	steps := []func() (any, error){s.standbysStep(roles)}
	if c.To.Main != 0 && (c.To.Main != c.Was.Main || c.To.Standby != c.Was.Standby) {
		all := SetShardMap{Expected: s.cluster.epoch, Changes: make(map[covey.ShardID][]covey.NodeID)}
		for id := range s.cluster.shards {
			all.Changes[id] = []covey.NodeID{c.To.Main}
		}
		steps = append(steps, func() (any, error) { return all.apply(s) })
	}
	return applyAll(steps...)
}

// SetPair replaces the Pair; see the SetPair command.
func (s *Service) SetPair(ctx context.Context, was, to Pair) error {
	return s.submit(ctx, SetPair{Was: was, To: to})
}

package topology

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/compare"
	"github.com/covey-mail/covey/node/internal/differing"
	"github.com/covey-mail/covey/node/internal/peers"
)

// syncTimeout is how long a switch waits for the standby to be in sync, which takes a moment after
// a restart or another switch.
const syncTimeout = 3 * time.Second

// SwitchPair makes a node the main node of a pair.
func (s *Service) SwitchPair(ctx context.Context, r admin.SwitchRequest) (admin.Switch, error) {
	// An unfinished switch can leave the directory without a quorum, and must still be reported.
	stale := s.cfg.CatchUp(ctx)
	pair, err := s.currentPair()
	if err != nil {
		return admin.Switch{}, err
	}
	to := pair.Standby
	if pair.Switching {
		to = pair.Main
	}
	if r.Main != "" {
		m, err := s.cfg.Peers.Member(ctx, r.Main)
		if err != nil {
			return admin.Switch{}, err
		}
		to = m.ID
	}
	switch {
	case pair.Partner(to) == 0:
		err = covey.Errorf(covey.Invalid, "node %s is not part of the pair", r.Main)
	case stale != nil && !pair.Switching && pair.Main == s.cfg.Self:
		err = covey.Errorf(covey.Unavailable, "a switch needs the directory: %v", stale)
	case stale != nil && !pair.Switching:
		err = covey.Errorf(covey.Unavailable, "a switch needs both nodes, but %s", s.mainDownAdvice(pair))
	case to == pair.Standby:
		err = s.swapRoles(ctx, pair)
	}
	if err != nil {
		return admin.Switch{}, err
	}
	return s.SwitchStatus(ctx, admin.Empty{})
}

func (s *Service) currentPair() (directory.Pair, error) {
	standbys := s.cfg.Directory.Standbys()
	if standbys.Paired() {
		return standbys.Pair, nil
	}
	advice := "`covey cluster pair` converts a cluster of two nodes"
	n := len(s.cfg.View.RegularNodes())
	switch {
	case n < 2:
		advice = "a switch needs a second node that is not a permanent standby"
	case n > 2:
		advice = fmt.Sprintf("to take one of its %d nodes out of service, use `covey node drain`", n)
	}
	return directory.Pair{}, covey.Errorf(covey.Denied, "the cluster is not a pair; %s", advice)
}

func (s *Service) mainDownAdvice(pair directory.Pair) string {
	return fmt.Sprintf("main node %s does not respond: start it, or if it is permanently lost, switch it off and run `covey cluster takeover` on the standby",
		s.nodeLabel(pair.Main))
}

// swapRoles starts a switch, or reverses an unfinished one. Reversing does not need the other node,
// whose failure is the usual reason for it.
func (s *Service) swapRoles(ctx context.Context, pair directory.Pair) error {
	if err := s.checkCanLead(ctx, pair.Standby); err != nil {
		return err
	}
	if !pair.Switching {
		if err := s.awaitSync(ctx, pair); err != nil {
			return err
		}
		if err := checkLeaders(s.shardsForSwitch(ctx, pair)); err != nil {
			return err
		}
	}
	return s.cfg.Directory.SetPair(ctx, pair, directory.Pair{Main: pair.Standby, Standby: pair.Main, Switching: true})
}

// shardsForSwitch describes the shards, without the differences that a switch may be meant to repair:
// those in the contents alone, unless a majority has found the standby to be wrong.
func (s *Service) shardsForSwitch(ctx context.Context, pair directory.Pair) []admin.Shard {
	shards := s.cfg.View.All(ctx)
	marks := differing.Parse(s.cfg.Directory.Text(differing.Text))
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	for i, sh := range shards {
		if len(marks[sh.ID]) == 0 || marks[sh.ID][pair.Standby.String()] == differing.Outvoted {
			continue
		}
		histories := compare.Shard(ctx, s.cfg.Member.AskHash, sh.ID, []covey.NodeID{pair.Main, pair.Standby})
		if !slices.ContainsFunc(histories.Replicas, func(r compare.Replica) bool { return r.Differs || !r.Known }) {
			shards[i].Differ = nil
		}
	}
	return shards
}

// checkCanLead returns an error if a node cannot become the main node now.
func (s *Service) checkCanLead(ctx context.Context, id covey.NodeID) error {
	if m, _ := s.cfg.Directory.Node(id); m.State == directory.Draining {
		return covey.Errorf(covey.Denied, "node %s is drained: run `covey node drain --undo %s` first", s.nodeLabel(id), id)
	}
	if s.cfg.Links.DiskFull(id) {
		return covey.Errorf(covey.Denied, "the disk of node %s is full: free space there first", s.nodeLabel(id))
	}
	if !s.isRunning(ctx, id) {
		return covey.Errorf(covey.Denied, "node %s is not running: start it first", s.nodeLabel(id))
	}
	return nil
}

func (s *Service) awaitSync(ctx context.Context, pair directory.Pair) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	responded := false
	for range ctxtime.NowAndEvery(ctx, 100*time.Millisecond) {
		status, err := s.cfg.Member.Pair(ctx)
		if err == nil && status.InSync {
			return nil
		}
		responded = responded || err == nil
	}
	if !responded {
		return covey.Errorf(covey.Denied, "%s", s.mainDownAdvice(pair))
	}
	return covey.Errorf(covey.Denied,
		"standby %s is not in sync with main node %s: try again when `covey status` shows that it is",
		s.nodeLabel(pair.Standby), s.nodeLabel(pair.Main))
}

// checkLeaders returns an error if a shard is unavailable, since its move could not finish, or if its
// replicas differ.
func checkLeaders(shards []admin.Shard) error {
	var down []covey.ShardID
	for _, sh := range shards {
		if len(sh.Differ) > 0 {
			return covey.Errorf(covey.Denied,
				"the replicas of shard %d differ, so users would see other mail after a switch; see \"Replicas differ\" in docs/guides/troubleshooting.md",
				sh.ID)
		}
		standbyDamaged := slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Damaged && r.Node != sh.Leader })
		if sh.Leader == "" || sh.Unverified || sh.Stopped != "" || standbyDamaged {
			down = append(down, sh.ID)
		}
	}
	if len(down) > 0 {
		return covey.Errorf(covey.Unavailable, "%s must be working on both nodes first; see `covey status`", cluster.ShardList(down))
	}
	return nil
}

// FormPair converts a cluster of two nodes into a pair.
func (s *Service) FormPair(ctx context.Context, r admin.SwitchRequest) (admin.Switch, error) {
	if s.cfg.Directory.Standbys().Paired() {
		return s.repeatFormPair(ctx, r)
	}
	if err := s.cfg.CatchUp(ctx); err != nil {
		return admin.Switch{}, err
	}
	nodes := s.cfg.View.RegularNodes()
	switch {
	case len(nodes) != 2:
		return admin.Switch{}, covey.Errorf(covey.Denied,
			"a pair needs exactly two nodes, not counting permanent standbys; the cluster has %d", len(nodes))
	case !feature.Standbys.On(s.cfg.Directory.Level()):
		return admin.Switch{}, feature.Standbys.Err()
	}
	main := s.cfg.Self
	if r.Main != "" {
		m, err := s.cfg.Peers.Member(ctx, r.Main)
		if err != nil {
			return admin.Switch{}, err
		}
		main = m.ID
	}
	i := slices.Index(nodes, main)
	if i < 0 {
		return admin.Switch{}, covey.Errorf(covey.Invalid,
			"node %s is a permanent standby; name another node with --main", s.nodeLabel(main))
	}
	for _, id := range nodes {
		if err := s.checkCanLead(ctx, id); err != nil {
			return admin.Switch{}, err
		}
	}
	if err := s.checkSpaceForAll(ctx, nodes); err != nil {
		return admin.Switch{}, err
	}
	to := directory.Pair{Main: main, Standby: nodes[1-i], Switching: true}
	if err := s.cfg.Directory.SetPair(ctx, s.cfg.Directory.Standbys().Pair, to); err != nil {
		return admin.Switch{}, err
	}
	return s.SwitchStatus(ctx, admin.Empty{})
}

// repeatFormPair is FormPair for a cluster that is a pair already.
func (s *Service) repeatFormPair(ctx context.Context, r admin.SwitchRequest) (admin.Switch, error) {
	status, err := s.SwitchStatus(ctx, admin.Empty{})
	status.AlreadyPaired = status.Done
	if err != nil || r.Main == "" {
		return status, err
	}
	m, err := s.cfg.Peers.Member(ctx, r.Main)
	if err == nil && m.ID.String() != status.Main {
		err = covey.Errorf(covey.Denied,
			"the cluster is already a pair with main node %s; `covey cluster switch` changes that",
			admin.NodeLabel(status.Main, status.MainHostname))
	}
	return status, err
}

// checkSpaceForAll returns an error unless each node has disk space for the shards that it lacks.
func (s *Service) checkSpaceForAll(ctx context.Context, nodes []covey.NodeID) error {
	shards := s.cfg.View.All(ctx)
	if err := checkLeaders(shards); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	loads := s.cfg.Links.Loads(ctx)
	ratio := 1.0
	if log := s.cfg.Log.Totals(); log.Size > 0 && s.cfg.Directory.Compression() {
		ratio = float64(log.Disk) / float64(log.Size)
	}
	for _, id := range nodes {
		load, known := loads[id]
		if id == s.cfg.Self {
			load = s.cfg.Load()
			known = true
		} else if g, ok := s.cfg.Links.Gossiped(id); ok && !known {
			load = g.Load
			known = true
		}
		if !known {
			return covey.Errorf(covey.Unavailable, "node %s did not report its free disk space; try again", id)
		}
		if err := checkSpace(id, int64(load.DiskFree), shards, ratio); err != nil {
			return err
		}
	}
	return nil
}

// checkSpace returns an error unless the shards that a node lacks fit in its free space. Compression
// shrinks mail to ratio times its size, but each shard arrives uncompressed.
func checkSpace(id covey.NodeID, free int64, shards []admin.Shard, ratio float64) error {
	var plain, largest int64
	for _, sh := range shards {
		if !hasCopy(sh, id) {
			plain += sh.LiveData
			largest = max(largest, sh.LiveData)
		}
	}
	need := largest + int64(ratio*float64(plain-largest)) + plain/4 // LiveData does not include the databases
	if free < need {
		return covey.Errorf(covey.Denied,
			"node %s needs %s for a copy of the other node's mail, but has %s free: add disk space first",
			id, bytesize.Format(need), bytesize.Format(free))
	}
	return nil
}

func replicaOn(sh admin.Shard, id covey.NodeID) (admin.Replica, bool) {
	i := slices.IndexFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == id.String() })
	if i < 0 {
		return admin.Replica{}, false
	}
	return sh.Replicas[i], true
}

// hasCopy reports whether a node has a complete replica of a shard, and keeps up with the leader.
func hasCopy(sh admin.Shard, id covey.NodeID) bool {
	r, ok := replicaOn(sh, id)
	return ok && !sh.Unverified && !r.Silent && !r.Copying && r.Behind == nil && r.Lag < sh.Commit
}

// SwitchStatus reports the progress of the latest change of roles.
func (s *Service) SwitchStatus(ctx context.Context, _ admin.Empty) (admin.Switch, error) {
	pair, err := s.currentPair()
	if err != nil {
		return admin.Switch{}, err
	}
	status := admin.Switch{
		Main:    pair.Main.String(),
		Standby: pair.Standby.String(),
		Done:    !pair.Switching,
		Shards:  []covey.ShardID{},
	}
	status.MainHostname = s.cfg.Peers.Hostname(pair.Main)
	status.StandbyHostname = s.cfg.Peers.Hostname(pair.Standby)
	if status.Done {
		ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
		defer cancel()
		sync, err := s.cfg.Member.Pair(ctx)
		status.InSync = err == nil && sync.InSync
		if status.InSync {
			return status, nil
		}
	}
	var copying []covey.ShardID
	for _, sh := range s.cfg.View.All(ctx) {
		copied := hasCopy(sh, pair.Main) && hasCopy(sh, pair.Standby)
		if !copied {
			copying = append(copying, sh.ID)
		}
		if !copied || sh.Leader != status.Main || votes(sh, pair.Standby) {
			status.Shards = append(status.Shards, sh.ID)
		}
	}
	if len(copying) > 0 {
		status.Waiting = "waiting for replicas to be copied: if this stalls, check the disk space in `covey status`"
	}
	for _, id := range []covey.NodeID{pair.Main, pair.Standby} {
		if !s.isRunning(ctx, id) {
			status.Waiting = fmt.Sprintf("waiting for node %s: start it, or if it is permanently lost, run `covey cluster takeover` on the other node",
				s.nodeLabel(id))
		}
	}
	return status, nil
}

// votes reports whether a node is a voter of a shard.
func votes(sh admin.Shard, id covey.NodeID) bool {
	r, ok := replicaOn(sh, id)
	return ok && !r.Learner
}

func (s *Service) nodeLabel(id covey.NodeID) string {
	return admin.NodeLabel(id.String(), s.cfg.Peers.Hostname(id))
}

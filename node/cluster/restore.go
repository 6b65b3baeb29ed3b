package cluster

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/replica"
)

// A node started with accept_older_disks asks all other nodes what their copies hold, and passes
// the replies to its groups, which elect the newest copy (see replica/DESIGN.md, "Restoring from
// backups"). None of this needs a leader, because the directory itself may be waiting. Nothing is
// stored, so a node that restarts during a restore asks again.

const (
	surveyInterval = 250 * time.Millisecond
	surveyTimeout  = 2 * time.Second // for one node's reply

	accountCheckInterval = time.Second // longer, because each attempt reads the outbound queues
)

// A nodeReport is the reply to MethodCopies.
type nodeReport struct {
	Groups  map[covey.ShardID]replica.Report `json:"groups"`
	Stopped []covey.ShardID                  `json:"stopped"` // groups that have failed on the node

	// The current and removed members, according to the node's copy of the directory.
	Members []covey.NodeID `json:"members"`
	Removed []covey.NodeID `json:"removed"`

	GivenUp []covey.NodeID `json:"given_up"` // nodes that the operator gave up on, via any node
}

// givenUp is the set of nodes that the operator does not want a restore to wait for.
type givenUp struct {
	mu    sync.Mutex
	nodes map[covey.NodeID]bool
}

func (g *givenUp) add(ids ...covey.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.nodes == nil {
		g.nodes = make(map[covey.NodeID]bool)
	}
	for _, id := range ids {
		g.nodes[id] = true
	}
}

// list returns the set, after dropping nodes that have returned, so that the next restore waits for
// them again.
func (g *givenUp) list(back func(covey.NodeID) bool) []covey.NodeID {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.nodes, func(id covey.NodeID, _ bool) bool { return back(id) })
	return slices.Sorted(maps.Keys(g.nodes))
}

// restores reports whether this node was started to restore from disk copies.
func (n *Member) restores() bool {
	return n.links.cfg.AcceptOlderDisks && !n.links.cfg.alone() && !n.founder
}

// Restoring reports whether this node's replica of a group is still being restored. The directory
// counts as restored only when the node can be restarted without accept_older_disks.
func (n *Member) Restoring(g replica.Status) bool {
	if g.Restoring || g.Group != covey.DirectoryShard || !n.restores() {
		return g.Restoring
	}
	return n.CheckOwnDisk() != nil || !n.accountIDs.checked.Load()
}

// GiveUp lets the restore continue without a node. The other nodes learn of this from this node's
// report.
func (n *Member) GiveUp(ctx context.Context, id covey.NodeID) error {
	if !n.restores() {
		return covey.Errorf(covey.Denied, "this node was not started with accept_older_disks, so it is not waiting for any node")
	}
	// The operator may give up on a node that is running but cannot report, such as an older
	// version.
	if _, answers := callAll[nodeReport](ctx, n, MethodCopies, []covey.NodeID{id})[id]; answers || id == n.folder.ID {
		return covey.Errorf(covey.Denied, "node %s is running and takes part in the restore: stop it first if its copy must not be used", id)
	}
	n.log.Warn("restore: giving up on a node; mail that only its copy holds is lost", "id", id.String())
	n.givenUp.add(id)
	return nil
}

func (n *Member) ownReport() nodeReport {
	r := nodeReport{Groups: make(map[covey.ShardID]replica.Report), GivenUp: n.givenUp.list(n.hasReturned)}
	for _, g := range n.host.Status() {
		if report, err := n.host.Report(g.Group); err == nil {
			r.Groups[g.Group] = report
		} else {
			r.Stopped = append(r.Stopped, g.Group)
		}
	}
	for _, id := range n.directory.Ever() {
		if m, _ := n.directory.Node(id); m.State == directory.Removed {
			r.Removed = append(r.Removed, id)
		} else {
			r.Members = append(r.Members, id)
		}
	}
	return r
}

// hasReturned reports whether a node is connected and runs a version that can report its copies.
func (n *Member) hasReturned(id covey.NodeID) bool {
	m, _ := n.directory.Node(id)
	return n.links.Connected(id) && feature.ReservedIDs.On(m.Level)
}

func (n *Member) serveCopies(context.Context, covey.NodeID, []byte) ([]byte, error) {
	return json.Marshal(n.ownReport())
}

// callAll calls a method on other nodes concurrently, and returns the JSON replies it receives.
func callAll[Reply any](ctx context.Context, n *Member, method peer.Method, nodes []covey.NodeID) map[covey.NodeID]Reply {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var mu sync.Mutex
	var calls sync.WaitGroup
	replies := make(map[covey.NodeID]Reply)
	for _, id := range nodes {
		if id == n.folder.ID {
			continue
		}
		calls.Go(func() {
			var reply Reply
			if b, err := n.links.Call(ctx, id, method); err != nil || json.Unmarshal(b, &reply) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			replies[id] = reply
		})
	}
	calls.Wait()
	return replies
}

// runRestore surveys the other nodes whenever a group needs it, until ctx ends.
func (n *Member) runRestore(ctx context.Context) {
	c := reportSet{self: n.folder.ID, reports: make(map[covey.NodeID]nodeReport)}
	var logged []covey.NodeID
	var checkedAt time.Time
	accepted := false
	for range ctxtime.NowAndEvery(ctx, surveyInterval) {
		groups := n.host.Status()
		if slices.ContainsFunc(groups, needsSurvey) {
			if waiting := n.survey(ctx, &c); !slices.Equal(waiting, logged) {
				if logged = waiting; len(waiting) > 0 {
					n.log.Warn("restore: waiting for nodes to report their copies; start them, or see covey node give-up", "nodes", waiting)
				}
			}
		} else {
			clear(c.reports) // they would be out of date when a group next needs them
		}
		n.links.restoring.Store(groups[0].Restoring) // the directory is added first
		if !accepted && !groups[0].Restoring {
			n.links.lineage.Accept()
			accepted = true
		}
		if !groups[0].Restoring && time.Since(checkedAt) >= accountCheckInterval {
			_ = n.checkAccountIDs(ctx) // retried later; creating an account reports the error
			checkedAt = time.Now()
		}
	}
}

func needsSurvey(g replica.Status) bool {
	return g.Fault == nil && (g.Restoring || len(g.Voters) == 0 && g.Leader == 0)
}

// survey asks all known nodes once, updates the groups, and returns the nodes that they wait for.
func (n *Member) survey(ctx context.Context, c *reportSet) (waiting []covey.NodeID) {
	fresh := callAll[nodeReport](ctx, n, MethodCopies, n.links.known())
	for _, r := range fresh {
		n.givenUp.add(r.GivenUp...)
	}
	fresh[n.folder.ID] = n.ownReport()
	c.update(fresh, fresh[n.folder.ID].GivenUp)
	last := n.directory.Shards()
	for _, r := range c.reports { // shards may have been added since this node's backup
		for id := range r.Groups {
			last = max(last, min(id, folder.MaxShards))
		}
	}
	for id := covey.ShardID(0); id <= last; id++ {
		if newest, _ := c.newest(id); id != covey.DirectoryShard && slices.Contains(newest.Voters, n.folder.ID) {
			n.openToVote(id, c)
		}
		s := c.survey(id)
		waiting = append(waiting, s.Waiting...)
		n.host.SetSurvey(id, s)
	}
	slices.Sort(waiting)
	return slices.Compact(waiting)
}

// openToVote opens an empty replica of a shard that was assigned to this node after its backup,
// because the newest copy may need this node's vote. Once the shard has a leader, the shard map
// decides whether the replica stays.
func (n *Member) openToVote(id covey.ShardID, c *reportSet) {
	n.replicas.changing.Lock()
	defer n.replicas.changing.Unlock()
	if _, here := n.replicas.Get(id); here || c.led(id) {
		return
	}
	if err := n.replicas.TakeIn(id); err != nil {
		n.log.Error("restore: could not open an empty replica", "shard", uint32(id), "err", err)
	}
}

// A reportSet holds the latest report of each node, including this one.
type reportSet struct {
	self    covey.NodeID
	reports map[covey.NodeID]nodeReport
	silent  []covey.NodeID // nodes that reported earlier, but not in the last round
	givenUp []covey.NodeID // nodes that the operator gave up on and that did not report in the last round
}

func (c *reportSet) update(fresh map[covey.NodeID]nodeReport, givenUp []covey.NodeID) {
	answered := func(id covey.NodeID) bool { _, ok := fresh[id]; return ok }
	c.givenUp = slices.DeleteFunc(slices.Clone(givenUp), answered)
	maps.Copy(c.reports, fresh)
	for _, id := range c.givenUp {
		delete(c.reports, id)
	}
	c.silent = slices.DeleteFunc(slices.Collect(maps.Keys(c.reports)), answered)
}

// newest returns the newest reported copy of a group. Among equals it prefers a node that answers.
func (c *reportSet) newest(id covey.ShardID) (newest replica.Report, found bool) {
	for _, node := range slices.Sorted(maps.Keys(c.reports)) {
		r, has := c.reports[node].Groups[id]
		if has && (!found || newest.Older(r) || !r.Older(newest) && slices.Contains(c.silent, newest.Node)) {
			newest, found = r, true
		}
	}
	return newest, found
}

func (c *reportSet) led(id covey.ShardID) bool {
	for node, r := range c.reports {
		if r.Groups[id].Leads && !slices.Contains(c.silent, node) {
			return true
		}
	}
	return false
}

// survey returns the Survey for a group. The group waits for every member of the cluster, not only
// for its own voters, because the shard may have moved between two backups and only its new node
// knows that. The member list comes from the newest copy of the directory, so a node removed
// between two backups is not waited for.
func (c *reportSet) survey(id covey.ShardID) (s replica.Survey) {
	dir, _ := c.newest(covey.DirectoryShard)
	members := c.reports[dir.Node]
	newest, _ := c.newest(id)
	for _, node := range slices.Concat(members.Members, dir.Voters, newest.Voters) {
		r, reported := c.reports[node]
		if (!reported || slices.Contains(r.Stopped, id)) && !slices.Contains(members.Removed, node) && !slices.Contains(c.givenUp, node) {
			s.Waiting = append(s.Waiting, node)
		}
	}
	if slices.Contains(c.silent, newest.Node) {
		s.Waiting = append(s.Waiting, newest.Node)
	}
	slices.Sort(s.Waiting)
	s.Waiting = slices.Compact(s.Waiting)
	for node, r := range c.reports {
		if report, has := r.Groups[id]; has && node != c.self {
			report.Leads = report.Leads && !slices.Contains(c.silent, node)
			s.Reports = append(s.Reports, report)
		}
	}
	return s
}

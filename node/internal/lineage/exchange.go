package lineage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
)

const (
	callTimeout = 3 * time.Second
	maxAddr     = 300 // bytes
	maxFormer   = 64  // cluster IDs in a message
)

// ErrConflict is wrapped in the error of a check that has found different histories.
var ErrConflict = covey.Errorf(covey.Denied, "the histories differ")

var (
	errStarting   = covey.Errorf(covey.Unavailable, "the node is starting")
	errUnexpected = covey.Errorf(covey.Unavailable, "unexpected reply to the history check")
)

// A message is a request or a reply. A check takes two calls. In the first, the nodes exchange claims,
// and the reply has the responder's finding. The second brings the caller's.
type message struct {
	Cluster covey.ClusterID `json:"cluster"`
	Addr    string          `json:"addr"`
	To      covey.NodeID    `json:"to"` // the node that the rest is about; 0 if the sender does not know it yet

	// Within a cluster.
	Marks     []Mark   `json:"marks"`
	Accepting bool     `json:"accepting,omitempty"`
	Claim     *claim   `json:"claim,omitempty"`
	Finding   *finding `json:"finding,omitempty"`
	Levels    levels   `json:"levels,omitzero"`

	// Between clusters.
	Ancestry *ancestry `json:"ancestry,omitempty"`

	// Relayed replaces the rest. It is a conflict with a node that has stopped, so that the other
	// members cannot see it for themselves.
	Relayed  *Conflict    `json:"relayed,omitempty"`
	Rejoined covey.NodeID `json:"rejoined,omitempty"` // ends such a conflict
}

func decode(b []byte) (*message, error) {
	m := new(message)
	if err := json.Unmarshal(b, m); err != nil {
		return nil, covey.Errorf(covey.Invalid, "decode history check: %w", err)
	}
	tooLong := len(m.Addr) > maxAddr || len(m.Marks) > maxStarts ||
		m.Relayed != nil && len(m.Relayed.Addr)+len(m.Relayed.Cluster)+len(m.Relayed.Kind) > 2*maxAddr ||
		m.Claim != nil && len(m.Claim.Seen) > maxStarts ||
		m.Ancestry != nil && (len(m.Ancestry.Former) > maxFormer || len(m.Ancestry.Survivors) > directory.MaxNodes)
	if tooLong || m.Finding != nil && m.Claim == nil {
		return nil, covey.Errorf(covey.Invalid, "malformed history check")
	}
	return m, nil
}

func (m *message) side(node covey.NodeID) side {
	return side{finding: m.Finding, node: node, quorum: m.Claim.Quorum, accepting: m.Accepting}
}

// Check compares this node's history with that of the node at addr, which is probably the expected
// one, and acts on the result. It returns nil if the two may link. The Remote is as for
// peer.Net.CallAddr.
func (c *Checker) Check(ctx context.Context, expected covey.NodeID, addr string) (peer.Remote, error) {
	if !c.active.Load() {
		return peer.Remote{}, errStarting
	}
	own := c.compose(expected)
	theirs, from, err := c.call(ctx, addr, own)
	if from.Node != expected && from.Node != c.self && from.Cluster == own.Cluster {
		own = c.compose(from.Node)
		theirs, from, err = c.call(ctx, addr, own)
	}
	switch {
	case errors.Is(err, peer.ErrOtherSecret):
		c.metOtherSecret(addr, err)
		return from, err
	case from.Node == 0 || from.Node == c.self:
		return from, err
	case from.Cluster == covey.ClusterID{}:
		return from, covey.Errorf(covey.Unavailable, "node %s is %w", from.Node, peer.ErrNoCluster)
	case from.Cluster != own.Cluster:
		cause := c.callOtherCluster(ctx, from, addr)
		return from, fmt.Errorf("node %s belongs to cluster %s, but node %s belongs to %s: %w", from.Node, from.Cluster, c.self, own.Cluster, cause)
	case from.Node != own.To:
		return from, errUnexpected
	case IsOlderVersion(err):
		return from, c.metOlderVersion(from, addr, own.Claim, err)
	case err != nil:
		return from, err
	case theirs.Finding == nil:
		return from, errUnexpected
	}
	own.Finding = c.examine(from.Node, theirs.Claim)
	// The other node is told first, because this one may stop.
	_, _, err = c.call(ctx, addr, own)
	if conflict := c.conclude(from.Node, own, theirs); conflict != nil {
		return from, conflict
	}
	return from, err
}

// call names no cluster, so that it also reaches a node that rejects this one.
func (c *Checker) call(ctx context.Context, addr string, m *message) (*message, peer.Remote, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request, _ := json.Marshal(m) // its types cannot fail
	b, from, err := c.cfg.Net.CallAsOutsider(ctx, addr, c.cfg.Method, request)
	if err != nil {
		return nil, from, err
	}
	reply, err := decode(b)
	return reply, from, err
}

// Serve is the handler of Config.Method.
func (c *Checker) Serve(ctx context.Context, from peer.Remote, request []byte) ([]byte, error) {
	if !c.active.Load() {
		return nil, errStarting
	}
	theirs, err := decode(request)
	if err != nil {
		return nil, err
	}
	from.Cluster = theirs.Cluster
	if from.Cluster != c.cfg.Net.Cluster() {
		return c.serveOtherCluster(ctx, from, theirs)
	}
	if theirs.Relayed != nil && !c.engine.removed(from.Node) {
		c.note(*theirs.Relayed)
	}
	if theirs.Rejoined != 0 {
		c.forget(theirs.Rejoined)
	}
	if theirs.To != c.self || theirs.Claim == nil {
		return json.Marshal(c.compose(0))
	}
	own := c.compose(from.Node)
	own.Finding = c.examine(from.Node, theirs.Claim)
	if theirs.Finding != nil {
		_ = c.conclude(from.Node, own, theirs) // the caller reaches the same verdict
	}
	return json.Marshal(own)
}

// compose returns the first message for a node of this cluster, or for an unknown node if to is 0.
func (c *Checker) compose(to covey.NodeID) *message {
	m := &message{Cluster: c.cfg.Net.Cluster(), Addr: c.cfg.OwnAddr(), To: to, Accepting: c.cfg.Accepting}
	if to == 0 {
		return m
	}
	m.Claim = &claim{Tips: c.engine.tips(c.self, to), Quorum: c.hasQuorumWithout(to)}
	m.Levels = levels{Supported: c.cfg.Level, InUse: c.engine.Directory.Level(), Version: c.cfg.Version}
	if c.directoryIsCurrent() {
		member, _ := c.engine.Directory.Node(to)
		m.Claim.Stamp = member.Stamp
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m.Marks = c.record.Marks()
	m.Claim.Seen = c.record.Seen[to]
	if n := len(m.Claim.Seen); n > 0 && slices.Contains(c.record.Retracted, to) {
		m.Claim.Seen = m.Claim.Seen[:n-1]
	}
	return m
}

// directoryIsCurrent is false until the directory has arrived, or has recorded a recovery.
func (c *Checker) directoryIsCurrent() bool {
	id, _ := c.engine.Directory.Cluster()
	return id == c.cfg.Net.Cluster()
}

func (c *Checker) hasQuorumWithout(others ...covey.NodeID) bool {
	voters := c.engine.voters()
	reached := 0
	for _, id := range voters {
		if !slices.Contains(others, id) && (id == c.self || c.cfg.Net.Reaches(id)) {
			reached++
		}
	}
	return reached > len(voters)/2
}

func (c *Checker) examine(other covey.NodeID, theirs *claim) *finding {
	logs := c.engine.logsAt(c.self, theirs.Tips)
	c.mu.Lock()
	f := c.record.examine(theirs, c.engine.Stamp(), logs)
	c.mu.Unlock()
	if c.Err() != nil {
		f.Lost = true
		f.Stance = obeys
	}
	if f.Stance == "" {
		f.Stance = c.stanceToward(other, theirs.Quorum)
	}
	return f
}

// stanceToward decides whether another node may stop this one.
func (c *Checker) stanceToward(other covey.NodeID, hasQuorum bool) stance {
	minority := len(c.engine.voters()) >= 3 && !hasQuorum
	switch {
	case c.engine.removed(other), minority && c.hasQuorumWithout(other):
		return overrules
	case minority, c.cfg.Accepting:
		return waits
	}
	return obeys
}

// conclude acts on a complete exchange, and returns an error if the histories differ.
func (c *Checker) conclude(other covey.NodeID, own, theirs *message) error {
	v := judge(own.side(c.self), theirs.side(other))
	if !v.conflict {
		if err := c.compareLevels(other, own, theirs); err != nil {
			return err
		}
		return c.pass(other, theirs.Marks)
	}
	conflict := Conflict{Kind: Diverged, Node: other, Addr: theirs.Addr, Cluster: own.Cluster.String(), Outsider: v.outsider}
	switch {
	case slices.Contains(v.older, other):
		conflict.Kind = Older
	case slices.Contains(v.older, c.self):
		conflict.Kind = Newer
	}
	conflict.Stopped = v.stops(theirs.side(other))
	conflict.Served = own.Finding.Forked || theirs.Finding.Forked
	if conflict.Stopped {
		c.retractPass(other, theirs.Marks)
	}
	c.report(conflict)
	if v.stops(own.side(c.self)) {
		c.fence(other)
	}
	return fmt.Errorf("%w: %s", ErrConflict, conflict.describe(other.String()))
}

// pass records a successful check. marks is nil for a node of an older version.
func (c *Checker) pass(other covey.NodeID, marks []Mark) error {
	stored := c.update(func(r *Record) bool {
		c.passed[other] = time.Now()
		_, changed := r.Conflicts[other]
		delete(r.Conflicts, other)
		r.Retracted = slices.DeleteFunc(r.Retracted, func(id covey.NodeID) bool { return id == other })
		if marks != nil && !slices.Equal(r.Seen[other], marks) {
			r.Seen[other] = marks
			changed = true
		}
		return changed
	})
	if !stored && c.cfg.Accepting { // the old marks would accuse the other node after the restore
		return covey.Errorf(covey.Unavailable, "cannot record that the disk of node %s is accepted; see the log", other)
	}
	return nil
}

// retractPass stops requiring a start that passed this node's check before the rollback was proved. The
// node's current disk lacks that start, and would be rejected in turn. It stays in Seen for the rejoin,
// because a snapshot with memory continues a start that really was shared.
func (c *Checker) retractPass(other covey.NodeID, marks []Mark) {
	c.update(func(r *Record) bool {
		if len(marks) < 2 || !slices.Equal(r.Seen[other], marks) || slices.Contains(r.Retracted, other) {
			return false
		}
		r.Retracted = append(r.Retracted, other)
		return true
	})
}

// Versions before directory.LevelLineage can be recognized only by the text of their errors.
const (
	unknownMethodText = "does not know join method"
	staleStampText    = "is older than the state the cluster last saw"
)

// IsOlderVersion reports whether a call that names no cluster has failed because it reached such a version.
func IsOlderVersion(err error) bool {
	return err != nil && (strings.Contains(err.Error(), unknownMethodText) || strings.Contains(err.Error(), staleStampText))
}

// metOlderVersion handles a member that cannot compare histories, so that stamps are the only evidence.
func (c *Checker) metOlderVersion(from peer.Remote, addr string, own *claim, reply error) error {
	conflict := Conflict{Node: from.Node, Addr: addr, Cluster: from.Cluster.String()}
	c.mu.Lock()
	proved := c.record.Conflicts[from.Node].Kind == Older
	c.mu.Unlock()
	// A main node of that version keeps counting, so a higher stamp does not undo a proof.
	isMain := slices.Equal(c.engine.voters(), []covey.NodeID{from.Node})
	canCount := isMain || c.engine.Directory.Standbys().Has(from.Node) // its disk may be from before a switch
	stale := !from.Stamp.Follows(own.Stamp) || proved && canCount && from.Stamp != own.Stamp
	switch {
	case strings.Contains(reply.Error(), staleStampText):
		conflict.Kind = Newer
		conflict.Outsider = c.self
	case !c.cfg.Accepting && stale:
		conflict.Kind = Older
		conflict.Outsider = from.Node
	case c.requiresCheck() && c.engine.member(from.Node):
		conflict.Kind = Downgraded
	default:
		return c.pass(from.Node, nil)
	}
	stance := c.stanceToward(from.Node, false)
	if stance == overrules {
		conflict.Outsider = from.Node
	}
	c.report(conflict)
	if conflict.Kind == Newer && stance == obeys {
		c.fence(from.Node)
	}
	return fmt.Errorf("%w: %s", ErrConflict, conflict.describe(from.Node.String()))
}

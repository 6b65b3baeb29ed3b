package lineage

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/replica"
)

// passTTL is how long after a successful check a node may open a link.
const passTTL = 15 * time.Second

// Network is implemented by *peer.Net.
type Network interface {
	Cluster() covey.ClusterID
	CallAsOutsider(ctx context.Context, addr string, m peer.Method, request []byte) ([]byte, peer.Remote, error)
	Reaches(covey.NodeID) bool
	Recheck()
}

// Config holds what a Checker needs from the start. All fields are required.
type Config struct {
	Folder    *folder.Folder
	Net       Network
	Method    peer.Method // the join method that reaches Checker.Serve
	Accepting bool        // accept_older_disks
	Level     uint32      // the highest cluster level that this node supports
	Version   string      // of the binary
	Logger    *slog.Logger

	Addr      func(covey.NodeID) (string, bool) // the best known peer address of a member
	Alive     func(covey.NodeID) bool           // according to gossip
	OwnAddr   func() string
	JoinAddrs func() []string
}

// Actions are what a Checker needs from the running node. All fields are required.
type Actions struct {
	Stop    func(error)       // must not block
	Exclude func(peer.Remote) // stops this node permanently, because that node's cluster has replaced its own

	// TookOver asks a node of an older version whether its cluster has taken over from this node.
	TookOver func(ctx context.Context, addr string) bool
}

// A Checker compares its node's history with those of the others, and keeps nodes with different
// histories from linking. It implements peer.Guard, and is safe for concurrent use.
type Checker struct {
	cfg     Config
	self    covey.NodeID
	engine  *engine     // set by RecordStart
	actions Actions     // set by Activate
	active  atomic.Bool // both are set
	serving atomic.Bool // the checks at startup are over

	saving  sync.Mutex // serializes writes of the record; taken before mu
	saveErr error      // of the last write; guarded by saving

	unrelayed atomic.Bool // a node has stopped since the last call to relay
	ownAddrs  sync.Map    // the set of addresses at which this node has reached itself

	mu        sync.Mutex // guards the following
	record    *Record
	passed    map[covey.NodeID]time.Time
	supported map[covey.NodeID]uint32 // see SupportedBy
}

// New returns a Checker that allows no links until Activate is called.
func New(cfg Config) *Checker {
	return &Checker{cfg: cfg, self: cfg.Folder.ID, record: new(Record), passed: make(map[covey.NodeID]time.Time), supported: make(map[covey.NodeID]uint32)}
}

// RecordStart stores a new Start. Call it when the replicas are open, and before they run.
func (c *Checker) RecordStart(e Engine) error {
	return c.recordStart(engine{Log: e.Log, Host: e.Host, Directory: e.Directory, Stamp: e.Stamp})
}

func (c *Checker) recordStart(e engine) error {
	r, err := Load(c.cfg.Folder)
	if err != nil {
		return err
	}
	// Further starts would only push out the one at which the disk left its history.
	if r.RolledBack == 0 || c.cfg.Accepting {
		r.addStart(c.cfg.Folder.Self.Boot, e.positions(c.self))
	}
	if err := r.save(c.cfg.Folder); err != nil {
		return fmt.Errorf("record this start: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.engine = &e
	c.record = r
	return nil
}

// Activate starts the checks. Call it once the directory has replayed its log.
func (c *Checker) Activate(a Actions) {
	c.actions = a
	c.active.Store(true)
}

// update changes the record, and stores it if change reports that it has done something. If the disk
// is full, the node relies on its memory until a later call succeeds: an outdated record can miss a
// rollback, but cannot invent one.
func (c *Checker) update(change func(*Record) bool) (stored bool) {
	c.saving.Lock()
	defer c.saving.Unlock()
	c.mu.Lock()
	changed := change(c.record)
	c.mu.Unlock()
	if !changed && c.saveErr == nil {
		return true
	}
	err := c.record.save(c.cfg.Folder) // saving keeps other writers out
	if err != nil && c.saveErr == nil {
		c.cfg.Logger.Warn("cannot store the result of a history check; retrying", "err", err)
	}
	c.saveErr = err
	return err == nil
}

// Accept records that the restore with accept_older_disks has finished.
func (c *Checker) Accept() {
	if !c.active.Load() {
		return
	}
	c.update(func(r *Record) bool {
		current := &r.Starts[len(r.Starts)-1]
		changed := !current.Accepted
		current.Accepted = true
		r.RolledBack = 0
		r.Stopped = false
		return changed
	})
}

// Err returns why this node must not serve, or nil.
func (c *Checker) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cfg.Accepting {
		return nil
	}
	return c.record.Err()
}

// servesAlone reports whether this node is the only voter of some group, so that Raft cannot keep it
// from serving an old copy.
func (c *Checker) servesAlone() bool {
	return slices.ContainsFunc(c.engine.Host.Status(), func(g replica.Status) bool {
		sole, _ := c.engine.sole(g.Group, c.self)
		return sole
	})
}

// fence takes this node out of service, because another has proved that its disk was rolled back. A
// node that needs the others only loses its links, so that the operator can still query it.
func (c *Checker) fence(by covey.NodeID) {
	if c.Err() != nil {
		return
	}
	stop := c.servesAlone()
	c.update(func(r *Record) bool {
		r.RolledBack = by
		r.Stopped = stop
		return true
	})
	if stop {
		c.actions.Stop(c.Err())
		return
	}
	c.cfg.Logger.Error("this node is running on an outdated disk copy, so other nodes reject it", "err", c.Err())
	c.cfg.Net.Recheck()
}

// BeforeLink implements peer.Guard.
func (c *Checker) BeforeLink(ctx context.Context, to covey.NodeID, addr string) error {
	from, err := c.Check(ctx, to, addr)
	if err == nil && from.Node != to {
		return covey.Errorf(covey.Denied, "reached node %s instead of %s", from.Node, to)
	}
	return err
}

// AdmitLink implements peer.Guard. A node that skips the check runs a version that the cluster has left
// behind, as after a reverted upgrade.
func (c *Checker) AdmitLink(from covey.NodeID) error {
	if !c.active.Load() {
		return errStarting
	}
	c.mu.Lock()
	passed := c.passed[from]
	c.mu.Unlock()
	if c.requiresCheck() && time.Since(passed) > passTTL {
		return covey.Errorf(covey.Unavailable, "node %s has not compared its history with that of node %s", from, c.self)
	}
	return nil
}

// AdmitNode implements peer.Guard.
func (c *Checker) AdmitNode(from covey.NodeID) error {
	if _, refused := c.Refused(from); refused {
		return covey.Errorf(covey.Denied, "the history of node %s differs from that of node %s; see covey status there", from, c.self)
	}
	return nil
}

func (c *Checker) requiresCheck() bool {
	return !c.cfg.Accepting && feature.Lineage.On(c.engine.Directory.Level())
}

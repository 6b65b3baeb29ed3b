package recovery

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// Config holds what an Agent needs from its node, which may be stopped. All fields are required.
type Config struct {
	Folder    *folder.Folder
	Log       *seglog.Log
	Directory *directory.Service // only read
	Logger    *slog.Logger

	// Addr returns the best known peer address of a member.
	Addr func(directory.Node) string
	// Hostname returns a node's host name, or "" if it is unknown. It may be nil.
	Hostname func(covey.NodeID) string
	// Newcomers returns the value of Report.Newcomers. It may be nil.
	Newcomers func() map[covey.NodeID]string
	// Failed returns the shards whose local replica has stopped with an error.
	Failed func() []covey.ShardID
	// Damaged reports whether the local replica of a shard is known to be damaged. It may be nil.
	Damaged func(covey.ShardID) bool
	// Call sends a request to Agent.Serve on the node at addr, as peer.Net.CallAddr does.
	Call func(ctx context.Context, addr string, request []byte) ([]byte, peer.Remote, error)
	// Stop makes the node stop with an error: ErrRestart, or the reason why it must not run. It must
	// not block.
	Stop func(error)
}

// ErrRestart is passed to Config.Stop when the node has committed a plan.
var ErrRestart = covey.Errorf(covey.Unavailable, "the node must restart to recover the cluster")

// An Agent plays one node's part in planning a recovery. It is safe for concurrent use.
type Agent struct {
	cfg Config

	mu       sync.Mutex // guards the stored plan and excluded
	excluded bool

	contacts contacts
}

// NewAgent returns an Agent. It does no I/O.
func NewAgent(cfg Config) *Agent { return &Agent{cfg: cfg} }

func (a *Agent) hostname(id covey.NodeID) string {
	if a.cfg.Hostname == nil {
		return ""
	}
	return a.cfg.Hostname(id)
}

// A request asks for a Report, unless one of its fields is set.
type request struct {
	Prepare *Plan            `json:"prepare,omitempty"`
	Commit  *covey.ClusterID `json:"commit,omitempty"` // names the prepared plan
}

// Serve handles a request from another node, which the caller has verified to be a member.
func (a *Agent) Serve(b []byte) ([]byte, error) {
	var req request
	if err := json.Unmarshal(b, &req); err != nil {
		return nil, covey.Errorf(covey.Invalid, "decode recovery request: %w", err)
	}
	switch {
	case req.Prepare != nil:
		return nil, a.prepare(*req.Prepare)
	case req.Commit != nil:
		err := a.commit(*req.Commit)
		if err == nil {
			a.cfg.Stop(ErrRestart)
		}
		return nil, err
	}
	r, err := a.report()
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

func (a *Agent) report() (Report, error) {
	r := Report{Copies: make(map[covey.ShardID]Copy), Members: make(map[covey.NodeID]string)}
	roles := a.cfg.Directory.Standbys()
	r.Paired, r.Permanent = roles.Pair.Partner(a.cfg.Folder.ID) != 0, slices.Contains(roles.Permanent, a.cfg.Folder.ID)
	r.Seen = a.seenStarts()
	if a.cfg.Newcomers != nil {
		r.Newcomers = a.cfg.Newcomers()
	}
	growth := a.cfg.Directory.Growth()
	r.Shards, r.Moved = covey.ShardID(growth.Shards), loadMoved(a.cfg.Directory)
	for id := range max(a.cfg.Folder.HighestShard(a.cfg.Log.Groups()), covey.ShardID(growth.Target())) + 1 {
		state, err := replica.Inspect(a.cfg.Log.Group(id))
		if err != nil {
			return r, err
		}
		conf, _ := a.cfg.Log.Group(id).ConfState()
		members := slices.Concat(conf.GetVoters(), conf.GetVotersOutgoing(), conf.GetLearners())
		sum := replica.EntrySum(a.cfg.Log.Group(id), state.LastIndex, state.LastTerm)
		damaged := a.cfg.Damaged != nil && a.cfg.Damaged(id)
		r.Copies[id] = Copy{LogState: state, Sum: sum, Damaged: damaged, Left: len(members) > 0 && !slices.Contains(members, uint64(a.cfg.Folder.ID))}
	}
	for _, id := range a.cfg.Failed() {
		c := r.Copies[id]
		c.Failed = true
		r.Copies[id] = c
	}
	for _, id := range a.cfg.Directory.Ever() {
		if m, _ := a.cfg.Directory.Node(id); m.State == directory.Removed {
			r.Removed = append(r.Removed, id)
		} else {
			r.Members[id] = a.cfg.Addr(m)
		}
	}
	return r, nil
}

func (a *Agent) prepare(p Plan) error {
	if err := p.check(a.cfg.Folder.ID, a.cfg.Folder.Self.Shards); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	stored, err := LoadRecord(a.cfg.Folder)
	if err != nil {
		return err
	}
	if stored.Active() {
		return covey.Errorf(covey.Conflict, "another recovery has already started on node %s", a.cfg.Folder.ID)
	}
	return (&Record{Plan: p}).Advance(a.cfg.Folder, Prepared)
}

func (a *Agent) commit(cluster covey.ClusterID) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	stored, err := LoadRecord(a.cfg.Folder)
	switch {
	case err != nil:
		return err
	case stored == nil || stored.Plan.Cluster != cluster:
		return covey.Errorf(covey.NotFound, "node %s is not prepared for this recovery", a.cfg.Folder.ID)
	case stored.Active():
		return nil
	}
	return stored.Advance(a.cfg.Folder, Committed)
}

// Follow commits the prepared plan if a member already has its cluster ID.
func (a *Agent) Follow(member peer.Remote) {
	if stored, _ := LoadRecord(a.cfg.Folder); stored != nil && stored.Plan.Cluster == member.Cluster {
		a.Met(member)
	}
}

// Met handles a member that has answered with another cluster ID. Only a recovery changes a node's
// cluster ID, so unless this is the newer cluster, either this node is about to follow or it was
// left out.
func (a *Agent) Met(member peer.Remote) {
	a.mu.Lock()
	defer a.mu.Unlock()
	stored, err := LoadRecord(a.cfg.Folder)
	switch {
	// The plan is deleted only after the directory lists the former ID, so it is read first.
	case a.excluded || stored.Active() || a.cfg.Directory.FormerCluster(member.Cluster):
	case err != nil:
		a.cfg.Stop(err)
	case stored != nil && stored.Plan.Cluster == member.Cluster:
		if err = stored.Advance(a.cfg.Folder, Committed); err == nil {
			err = ErrRestart
		}
		a.cfg.Stop(err)
	default:
		// Stop rather than idle: with a majority of the old nodes, this one would accept mail that
		// no user ever sees, and send queued mail again.
		a.excluded = true
		e := Exclusion{Node: member.Node.String(), Cluster: member.Cluster.String()}
		e.Takeover = lostMain(a.cfg.Directory, []covey.NodeID{member.Node}) == a.cfg.Folder.ID
		if err := e.Save(a.cfg.Folder); err != nil {
			a.cfg.Logger.Warn("cannot record that this node is excluded from the cluster", "err", err)
		}
		a.cfg.Stop(e.Err())
	}
}

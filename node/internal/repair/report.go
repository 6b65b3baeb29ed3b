package repair

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/folder"
)

// reportTTL is how long a report counts unless its node repeats or replaces it.
const reportTTL = 10 * time.Second

// A report lists all damaged replicas of a node. The value is true if the node asks for the replica's removal.
type report map[covey.ShardID]bool

// A decision is a leader's reply to a request for removal.
type decision struct {
	Removed bool   `json:"removed,omitempty"` // the replica is no member, and a majority has all that is committed
	Waiting string `json:"waiting,omitempty"` // otherwise, why not
}

// decisions has an entry for each requested shard that the replying node leads.
type decisions map[covey.ShardID]decision

func (r report) encode() []byte {
	b, _ := json.Marshal(r) // these types cannot fail
	return b
}

func decodeReport(b []byte) (report, error) {
	const maxEntryBytes = 16
	if len(b) > (folder.MaxShards+1)*maxEntryBytes {
		return nil, covey.Errorf(covey.TooBig, "the report of damaged replicas has %d bytes", len(b))
	}
	var r report
	if err := json.Unmarshal(b, &r); err != nil {
		return nil, covey.Errorf(covey.Invalid, "decode the report of damaged replicas: %w", err)
	}
	return r, nil
}

// reports holds the latest report of each other node. The zero value is empty.
type reports struct {
	mu     sync.Mutex
	byNode map[covey.NodeID]timedReport
}

type timedReport struct {
	report report
	at     time.Time
}

func (r *reports) put(from covey.NodeID, latest report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = make(map[covey.NodeID]timedReport)
	}
	r.byNode[from] = timedReport{latest, time.Now()}
}

// of returns a node's report, which the caller must not modify.
func (r *reports) of(node covey.NodeID) report {
	r.mu.Lock()
	defer r.mu.Unlock()
	latest := r.byNode[node]
	if time.Since(latest.at) > reportTTL {
		return nil
	}
	return latest.report
}

// damaged reports whether a node, which may be this one, has found damage in its replica of a shard.
func (s *Service) damaged(id covey.ShardID, node covey.NodeID) bool {
	if node == s.cfg.Self {
		return s.cfg.Ledger.Damaged(id)
	}
	_, reported := s.reports.of(node)[id]
	return reported
}

// send sends a report to the other nodes. Those that fail, such as older versions, get the next one.
func (s *Service) send(ctx context.Context, r report) decisions {
	var others []covey.NodeID
	for _, m := range s.cfg.Directory.Nodes() {
		if m.ID != s.cfg.Self && s.cfg.Links.Connected(m.ID) {
			others = append(others, m.ID)
		}
	}
	return gather(ctx, others, func(ctx context.Context, to covey.NodeID) ([]byte, error) {
		return s.cfg.Links.Call(ctx, to, cluster.MethodDamage, r.encode())
	})
}

// gather calls several nodes concurrently, and merges the replies of those that answer.
func gather[Node covey.NodeID | string](ctx context.Context, nodes []Node, call func(context.Context, Node) ([]byte, error)) decisions {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	all := make(decisions)
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, node := range nodes {
		calls.Go(func() {
			b, err := call(ctx, node)
			if err != nil {
				return
			}
			var reply decisions
			if err := json.Unmarshal(b, &reply); err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(all, reply)
		})
	}
	calls.Wait()
	return all
}

func (s *Service) serveReport(ctx context.Context, from covey.NodeID, request []byte) ([]byte, error) {
	r, err := decodeReport(request)
	if err != nil {
		return nil, err
	}
	s.reports.put(from, r)
	ctx, cancel := context.WithTimeout(ctx, callTimeout*3/4) // one slow shard must not cost the whole reply
	defer cancel()
	reply := make(decisions)
	for _, g := range s.cfg.Host.Status() {
		if r[g.Group] && g.Leader == s.cfg.Self {
			reply[g.Group] = s.decide(ctx, g, from)
		}
	}
	return json.Marshal(reply)
}

// serveStartupReport is serveReport for a node that has no links, because it cannot read its directory.
func (s *Service) serveStartupReport(ctx context.Context, from peer.Remote, request []byte) ([]byte, error) {
	key, member := s.cfg.Directory.Pin(from.Node)
	if !member || !key.Equal(from.Key) {
		return nil, covey.Errorf(covey.Denied, "node %s is not a member of the cluster", from.Node)
	}
	return s.serveReport(ctx, from.Node, request)
}

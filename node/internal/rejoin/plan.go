package rejoin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// A plan is what the first run has found out. It is stored before the cluster is changed, because the
// merge itself and later deletions destroy the evidence.
type plan struct {
	Forks []bounds `json:"forks"` // indexed by shard ID

	// Renew is set if both sides may have served under the UIDVALIDITY values of the cluster's Era.
	Renew bool   `json:"renew,omitempty"`
	Era   uint64 `json:"era,omitempty"`
}

// loadPlan reads the plan of an earlier run, or makes and stores one.
func (m *merge) loadPlan(ctx context.Context) error {
	const maxSize = 4 << 20
	path := filepath.Join(m.old.Dir, "forks.json")
	b, err := durable.ReadFile(m.old.FS, path, maxSize)
	if err == nil {
		err = json.Unmarshal(b, &m.plan)
	}
	if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	m.plan.Era = m.cluster.Era
	for id := range m.old.Shards + 1 {
		found, err := m.findFork(ctx, id)
		if err != nil {
			return fmt.Errorf("shard %d: %w", id, err)
		}
		m.plan.Forks = append(m.plan.Forks, found)
		if m.cluster.Same && id != covey.DirectoryShard { // a takeover has renewed them already
			log := m.old.Log.Group(id)
			last, _ := log.LastIndex()             // never fails
			served := m.cluster.own.grew(id, last) // an election adds an entry, even if clients only read
			m.plan.Renew = m.plan.Renew || served || found.Low < last
		}
	}
	if m.trustsEnds() {
		m.extendForks()
	}
	b, _ = json.Marshal(m.plan) // numbers cannot fail
	return durable.WriteFile(m.old.FS, path, b, 0o600)
}

// trustsEnds reports whether the takeover recorded no starts, as in older versions, and neither the disk
// stamp nor any shard suggests that the histories parted before it.
func (m *merge) trustsEnds() bool {
	c := m.cluster
	if c.Same || len(c.Seen) > 0 || c.own.rolledBack {
		return false
	}
	for i, end := range c.Ends {
		id := covey.ShardID(i)
		log := m.old.Log.Group(id)
		last, _ := log.LastIndex() // never fails
		if min(last, m.fork(id).High) < end.Index || contradicts(log, end) {
			return false
		}
	}
	return true
}

// extendForks moves each fork to the recorded end if the node has not restarted since the last entry that
// is known to be shared. The cluster may have purged or sent the mail in between.
func (m *merge) extendForks() {
	for i, found := range m.plan.Forks {
		id := covey.ShardID(i)
		end := directory.Takeover{Ends: m.cluster.Ends}.End(id)
		if m.cluster.own.oneRun(id, m.old.Log.Group(id), found.Low, end) {
			m.plan.Forks[id].Low = found.High
		}
	}
}

// fork returns where the old node's log of a shard and the cluster's part.
func (m *merge) fork(id covey.ShardID) bounds {
	if int(id) >= len(m.plan.Forks) {
		return bounds{}
	}
	return m.plan.Forks[id]
}

// findFork starts from the records, and compares the logs and then the mail if they leave any doubt.
func (m *merge) findFork(ctx context.Context, id covey.ShardID) (bounds, error) {
	c := m.cluster
	if id > c.Shards {
		return bounds{}, nil
	}
	state, err := replica.Inspect(m.old.Log.Group(id))
	if err != nil {
		return bounds{}, err
	}
	found, end, certain := m.estimate(id, state)
	// Before starts were recorded, the other node may have appended this log to another, so that even
	// equal ends prove nothing about earlier entries.
	alwaysChecked := c.own.shared && c.self.Starts[0].Boot == 1
	spliceable := !alwaysChecked && !c.Same && !c.Survivor && end > 0
	if certain && !spliceable || slices.Contains(c.Lost, id) {
		return found, nil
	}
	proved, err := m.compareLogs(ctx, id, end)
	if err != nil {
		return found, err
	}
	found = found.within(proved)
	confirmed := proved.settled(state.LastIndex) || found.Low == end && !c.own.rolledBack
	if id == covey.DirectoryShard || c.own.shared && confirmed && !spliceable {
		return found, nil
	}
	if _, err = m.old.Open(ctx, id); err == nil {
		proved, err = m.compareMail(ctx, id, found.High)
	}
	if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Corrupt) { // the merge reports corruption
		return found, nil
	}
	return found.within(proved), err
}

// estimate returns the fork according to the takeover record and the starts, and the highest index at
// which it can be if the starts mislead.
func (m *merge) estimate(id covey.ShardID, state replica.LogState) (found bounds, end uint64, certain bool) {
	c, own := m.cluster, m.cluster.own
	sole := own.wasSole(id) || slices.Equal(state.Voters, []covey.NodeID{c.self.Node})
	passive := !sole && !own.grew(id, state.LastIndex) // it may have found a majority of other old disks
	switch {
	case (c.Same || c.Survivor) && own.rolledBack && !c.RolledBack && passive:
		return bounds{state.LastIndex, state.LastIndex}, state.LastIndex, true
	case c.Same && own.rolledBack && !c.RolledBack:
		found = own.estimate(id, unbounded, true)
		if sole && !c.Member { // node remove --accept-loss may have emptied the shard
			found.Low = 0
		}
		return found, unbounded, false
	case c.Same && !own.rolledBack && !sole:
		theirs := past{unseen: c.Unseen, shared: true, rolledBack: true}
		return theirs.estimate(id, unbounded, true), unbounded, false
	case c.Same:
		return bounds{0, unbounded}, unbounded, false
	}
	log, recorded := m.old.Log.Group(id), directory.Takeover{Ends: c.Ends}.End(id)
	sum := replica.EntrySum(log, recorded.Index, recorded.Term)
	if recorded.Index == 0 || sum != 0 && sum == recorded.Sum {
		return bounds{recorded.Index, recorded.Index}, recorded.Index, true
	}
	tooShort := sole && state.LastIndex < recorded.Index
	end = fork(log, recorded)
	disagrees := end == recorded.Index && (tooShort || contradicts(log, recorded))
	if passive && !own.rolledBack && !disagrees {
		own = own.withoutIdleStarts(id, state.LastIndex)
	}
	return own.estimate(id, end, disagrees), end, false
}

// contradicts reports whether a log has an older term or another command at a recorded end.
func contradicts(log *seglog.Group, end directory.LogEnd) bool {
	if term, err := log.Term(end.Index); err == nil && term < end.Term {
		return true
	}
	sum := replica.EntrySum(log, end.Index, end.Term)
	return sum != 0 && end.Sum != 0 && sum != end.Sum
}

package storage_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// countingCompactor replaces the machine's compactor by one with cfg, and returns the
// number of checkpoints it requests, by group.
func (m *machine) countingCompactor(cfg storage.CompactorConfig) map[covey.ShardID]int {
	m.t.Helper()
	checkpoints := map[covey.ShardID]int{}
	cfg.Log = m.log
	cfg.Shards = func() map[covey.ShardID]storage.Placer {
		return map[covey.ShardID]storage.Placer{1: m.states[1], 2: m.states[2]}
	}
	cfg.Checkpoint = func(ctx context.Context, id covey.ShardID) error {
		checkpoints[id]++
		return m.checkpoint(ctx, id)
	}
	var err error
	if m.c, err = storage.NewCompactor(cfg); err != nil {
		m.t.Fatal(err)
	}
	return checkpoints
}

func (m *machine) passes(n int) {
	m.t.Helper()
	for range n {
		if err := m.c.Pass(m.t.Context()); err != nil {
			m.t.Fatal(err)
		}
	}
}

// deliverAndDelete delivers 100 messages to shard 1 and deletes so many of every ten.
func (m *machine) deliverAndDelete(tenths covey.UID) {
	m.t.Helper()
	body := []byte(strings.Repeat("0123456789abcdef", 250))
	for i := range 100 {
		m.propose(1, storage.Deliver{
			ID: covey.DeliveryID{Node: 1, Seq: uint64(i)}, Time: noon, Recipients: []storage.Recipient{{Account: 1, Mailbox: "INBOX"}},
			Body: storage.Body{Inline: body, Size: int64(len(body))},
		})
	}
	for uid := covey.UID(1); uid < 100; uid += 10 {
		m.propose(1, storage.Expunge{Account: 1, Mailbox: 1, UIDs: []storage.UIDRange{{First: uid, Last: uid + tenths - 1}}})
	}
}

// Dead segments stay while a member lacks their entries, without causing checkpoints,
// and go as soon as every member has them.
func TestCompactWaitsOnlyForLaggingMembers(t *testing.T) {
	m := startWith(t, t.TempDir(), seglog.Config{Dir: "/log", FS: durabletest.NewDisk(), SegmentSize: 64 << 10, CacheBytes: -1})
	defer m.close()
	checkpoints := m.countingCompactor(storage.CompactorConfig{})
	m.deliverAndDelete(10)
	before := len(m.log.Segments())
	m.passes(3)
	if n := len(m.log.Segments()); n != before || len(checkpoints) > 0 {
		t.Errorf("a member lacks everything: %d of %d segments are left, checkpoints %v", n, before, checkpoints)
	}
	m.log.Group(1).SetReplicated(m.last[1] / 2)
	m.passes(1)
	if n := len(m.log.Segments()); n == before || n < before/2 {
		t.Errorf("a member lacks half: %d of %d segments are left", n, before)
	}
	m.log.Group(1).SetReplicated(m.last[1])
	m.passes(1)
	if n := len(m.log.Segments()); n != 1 {
		t.Errorf("all members are up to date: %d of %d segments are left", n, before)
	}
}

// The empty entry of an election is in no checkpoint until a command follows it.
func TestCompactAfterElectionInIdleGroup(t *testing.T) {
	m := startMachine(t, durabletest.NewDisk(), t.TempDir())
	defer m.close()
	m.countingCompactor(storage.CompactorConfig{ProposeNoop: func(_ context.Context, id covey.ShardID) error {
		m.propose(id, storage.Confirm{})
		return nil
	}})
	m.last[2]++
	var b seglog.Batch
	b.Append(2, []*raftpb.Entry{{Index: new(m.last[2]), Term: new(uint64(1))}})
	if err := m.log.Write(&b, seglog.Synced); err != nil {
		t.Fatal(err)
	}
	m.deliverAndDelete(10)
	m.passes(3)
	if n := len(m.log.Segments()); n != 1 || m.last[2] != 2 {
		t.Errorf("%d segments are left and the idle group has %d entries, want 1 and 2", n, m.last[2])
	}
}

// A full disk gets back the space of a minority of the mail, copies no more than fits,
// and stops when there is nothing more to gain.
func TestCompactFullDisk(t *testing.T) {
	for _, tenths := range []covey.UID{1, 3} {
		m := startMachine(t, durabletest.NewDisk(), t.TempDir())
		m.deliverAndDelete(tenths)
		before, live := m.size()
		free, short := int64(0), false
		var need int64
		checkpoints := m.countingCompactor(storage.CompactorConfig{
			Space: func() (int64, bool) { return free, short }, NeedSpace: func(n int64) { need = n },
		})
		m.passes(1)
		if size, _ := m.size(); size != before {
			t.Errorf("%d0%% deleted, enough space: the log went from %d to %d bytes", tenths, before, size)
		}

		short = true
		m.passes(1)
		if !slices.ContainsFunc(m.log.Segments(), func(s seglog.SegmentInfo) bool { return s.Number >= 2 && s.Number <= 4 }) {
			t.Errorf("%d0%% deleted: more was copied than fits", tenths)
		}

		free = 100 << 10
		if m.passes(1); need == 0 {
			t.Errorf("%d0%% deleted: no space is requested for the remaining segments", tenths)
		}
		m.passes(10)
		if size, _ := m.size(); before-size < (before-live)/2 {
			t.Errorf("%d0%% deleted, full disk: the log went from %d to %d bytes, of which %d are live", tenths, before, size, live)
		}
		clear(checkpoints)
		if m.passes(1); len(checkpoints) > 0 || need != 0 {
			t.Errorf("%d0%% deleted: compaction does not end", tenths)
		}
		for _, err := range storage.CheckBodies(t.Context(), m.states[1], m.log) {
			t.Error(err)
		}
		m.close()
	}
}

// Package rejoin adds the mail that only an excluded or rolled-back node has to the cluster that
// continued without it. It reads a stopped node and writes through package transfer. DESIGN.md explains
// how it finds that mail and why it can be repeated.
package rejoin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/transfer"
)

// OldNode is the stopped node that rejoins. All fields are required.
type OldNode struct {
	FS        durable.FS
	Dir       string // its data directory, where Merge keeps its progress and saves the mail that it does not merge
	Log       *seglog.Log
	Directory *directory.Service
	Shards    covey.ShardID // the highest shard that it may have

	// Open returns a temporary copy of a shard with the whole log applied, or covey.NotFound. Mail
	// reads from that copy until the next call.
	Open func(context.Context, covey.ShardID) (storage.State, error)
	Mail *transfer.Client
}

// A merge is one call of Merge.
type merge struct {
	old     OldNode
	cluster *Cluster
	plan    plan
	journal *journal
	report  admin.RejoinReport
	unowned map[covey.AccountID]*admin.UnownedAccount
	owners  map[covey.AccountID]owner        // cache for ownerOf
	reused  map[covey.AccountID]bool         // IDs that the cluster has given to another account
	waiting map[covey.AccountID][]queuedBody // the cluster's delivery queues, as of the start
	sending *recipientSet                    // the cluster's outbound queues; nil until they are needed

	uncertain, deleted savedMail
}

// Merge adds the old node's new mail to the cluster. Mail that cannot be read or stored is listed in the
// report. An error means that the merge was interrupted. In both cases, another call continues it.
func Merge(ctx context.Context, old OldNode, c *Cluster) (_ admin.RejoinReport, err error) {
	m := &merge{old: old, cluster: c, unowned: map[covey.AccountID]*admin.UnownedAccount{}, owners: map[covey.AccountID]owner{}}
	m.reused = map[covey.AccountID]bool{}
	m.uncertain = savedMail{"uncertain", &m.report.Uncertain, map[string]int{}}
	m.deleted = savedMail{"deleted", &m.report.Deleted, map[string]int{}}
	if m.journal, err = openJournal(old.FS, old.Dir); err != nil {
		return m.report, fmt.Errorf("open the list of merged messages: %w", err)
	}
	err = errors.Join(m.run(ctx), m.journal.close())
	for _, id := range slices.Sorted(maps.Keys(m.unowned)) {
		m.report.Unowned = append(m.report.Unowned, *m.unowned[id])
	}
	if len(m.report.Uncertain) > 0 {
		m.problem("messages that are either new or were purged or sent by the cluster, because it is unknown where exactly this node's history parted from the cluster's")
	}
	if c.Erased.After(old.Directory.LastErasure()) || !c.Same && c.Erased.After(c.Time) {
		m.report.Erased = c.Erased
	}
	m.report.Takeover, m.report.SameCluster = c.Time, c.Same
	return m.report, err
}

func (m *merge) run(ctx context.Context) error {
	if err := m.loadPlan(ctx); err != nil {
		return fmt.Errorf("find where the histories parted: %w", err)
	}
	if m.plan.Renew {
		if _, err := m.cluster.send(ctx, opRenew, m.plan.Era, nil); err != nil {
			return fmt.Errorf("renew UIDVALIDITY: %w", err)
		}
		m.report.Renewed = true
	}
	if err := m.listNewAccounts(ctx); err != nil {
		return err
	}
	m.noteDirectoryChanges(ctx)
	if err := m.readWaiting(ctx); err != nil {
		return err
	}
	for id := covey.ShardID(1); id <= m.old.Shards; id++ {
		st, err := m.old.Open(ctx, id)
		if err == nil {
			err = (&shardMerge{m, id, st}).run(ctx)
		} else if errors.Is(err, covey.NotFound) {
			continue
		}
		if errors.Is(err, covey.Corrupt) { // the other shards may be intact
			m.problem("shard %d of the old node: %v", id, err)
		} else if err != nil {
			return fmt.Errorf("merge shard %d: %w", id, err)
		}
	}
	return m.finish(ctx)
}

// finish tells the cluster that the old node is gone.
func (m *merge) finish(ctx context.Context) error {
	if !m.cluster.Extended {
		return nil
	}
	member, err := decode[covey.NodeID](m.cluster.send(ctx, opFinish, 0, nil))
	if member != 0 {
		m.report.Replace = member.String()
	}
	return err
}

func (m *merge) problem(format string, args ...any) {
	const maxProblems = 100
	if n := len(m.report.Problems); n < maxProblems {
		m.report.Problems = append(m.report.Problems, fmt.Sprintf(format, args...))
	} else if n == maxProblems {
		m.report.Problems = append(m.report.Problems, "further problems are not listed")
	}
}

// isLost reports whether the cluster cannot store mail in a shard yet, and if so lists that as a problem.
func (m *merge) isLost(id covey.ShardID, subject string) bool {
	lost := slices.Contains(m.cluster.Lost, id)
	if lost {
		m.problem("%s: shard %d is lost; run covey restore --lost-shards or covey cluster give-up first", subject, id)
	}
	return lost
}

// eachShard calls fn for the cluster's shards that are in service.
func (m *merge) eachShard(fn func(covey.ShardID) error) error {
	for id := covey.ShardID(1); id <= m.cluster.Shards; id++ {
		if slices.Contains(m.cluster.Lost, id) {
			continue
		}
		if err := fn(id); err != nil {
			return fmt.Errorf("read the queues of shard %d: %w", id, err)
		}
	}
	return nil
}

// A shardMerge handles one shard of the old node.
type shardMerge struct {
	*merge
	id    covey.ShardID
	state storage.State
}

func (s *shardMerge) run(ctx context.Context) error {
	if err := s.undoDepartures(ctx); err != nil {
		return err
	}
	err := s.old.Mail.Fingerprints(ctx, s.id, func(f storage.Fingerprint) error {
		if err := s.mergeFolders(ctx, f.Account); err != nil {
			return err
		}
		if err := s.mergeSnoozes(ctx, f.Account); err != nil {
			return err
		}
		if err := s.mergeObjects(ctx, f.Account); err != nil {
			return err
		}
		if err := s.noteRemovals(ctx, f.Account); err != nil {
			return err
		}
		return s.noteChanges(ctx, f.Account)
	})
	if err != nil {
		return err
	}
	if err := s.mergeQueue(ctx); err != nil {
		return err
	}
	return s.old.Mail.Outgoing(ctx, s.id, func(o *storage.OutgoingMessage) error { return s.mergeOutbound(ctx, o) })
}

// undoDepartures makes the accounts readable that the old node had almost moved when it stopped. Neither
// of their shards may serve them, but the source still has all of their mail.
func (s *shardMerge) undoDepartures(ctx context.Context) error {
	moves, err := s.state.Moves()
	if err != nil {
		return err
	}
	for _, move := range moves.Unfinished {
		was, err := findOwner(ctx, s.old.Directory, move.Account)
		if err != nil {
			return err
		}
		if move.Phase == storage.Departed && was.Shard == s.id {
			step := storage.MoveStep{Op: storage.MoveReturn, Account: move.Account, Move: move.Move}
			s.state.Apply([]seglog.Command{{Index: s.state.Applied() + 1, Data: storage.Encode(step)}})
		}
	}
	return nil
}

// hadNoCopy reports whether the takeover found no replica of the shard.
func (s *shardMerge) hadNoCopy() bool {
	return int(s.id) < len(s.cluster.Ends) && s.cluster.Ends[s.id].Index == 0
}

// ageOf says when the old node first stored one of an account's bodies.
func (s *shardMerge) ageOf(account covey.AccountID, body covey.BodyID) (age, error) {
	origin, err := s.state.ObjectID(account, storage.EmailObject, uint64(body))
	if errors.Is(err, storage.ErrMoved) { // outbound mail that has stayed behind
		origin, err = storage.ObjectID{Shard: s.id, Number: uint64(body)}, nil
	}
	switch {
	case err != nil || s.hadNoCopy():
		return afterFork, err
	case s.old.Log.Group(origin.Shard).Empty(): // the fork of a shard without a replica is unknown
		return s.fork(s.id).ageOf(uint64(body)), nil
	}
	return s.fork(origin.Shard).ageOf(origin.Number), nil
}

// read calls fn with a body of the old node.
func (s *shardMerge) read(ctx context.Context, body covey.BodyID, fn func(io.Reader) error) error {
	return s.old.Mail.Bodies(ctx, s.id, []covey.BodyID{body}, func(_ covey.BodyID, r io.Reader) error { return fn(r) })
}

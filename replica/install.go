package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/snapshot"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/storage/seglog"
)

// An install is a snapshot that the core has accepted and that is replacing the state. Log writes
// for the group are held until it is installed.
type install struct {
	meta *raftpb.SnapshotMetadata
	held []heldAppend // the first one carries the snapshot
}

type heldAppend struct {
	message  *raftpb.Message
	mustSync bool
}

// An installation is the applier's part of an install.
type installation struct {
	restorer snapshot.Restorer
	meta     *raftpb.SnapshotMetadata
}

// append handles a MsgStorageAppend.
func (l *loop) append(g *group, m *raftpb.Message, mustSync bool) {
	switch {
	case !raft.IsEmptySnap(m.GetSnapshot()):
		l.install(g, m, mustSync)
	case g.installing != nil:
		g.installing.held = append(g.installing.held, heldAppend{m, mustSync})
	default:
		l.addToBatch(g, m, mustSync)
	}
}

// install asks the applier to replace the state with the accepted snapshot. The task runs after all
// earlier tasks, and after the group's pending log writes; see installRecord.
func (l *loop) install(g *group, m *raftpb.Message, mustSync bool) {
	f := g.staged
	if f == nil {
		panic(covey.Errorf(covey.Internal, "snapshot at %d was never fetched", m.GetSnapshot().GetMetadata().GetIndex()))
	}
	g.staged, g.fetch = nil, nil
	f.accepted <- true
	meta := m.GetSnapshot().GetMetadata()
	g.installing = &install{meta: meta, held: []heldAppend{{m, mustSync}}}
	g.conf, g.confIndex = meta.GetConfState(), meta.GetIndex()
	g.fetchesFull = 0
	g.setLastCommitted(position{meta.GetIndex(), meta.GetTerm()})
	g.publishMembers()
	g.publish()
	g.heldTasks++
	l.pending.tasks = append(l.pending.tasks, heldTask{g, task{install: &installation{f.restorer, meta}}})
}

// installed notifies the loop that a snapshot has durably replaced the state.
type installed struct{ group *group }

// handle writes the snapshot record to the log, in one batch with its hard state.
func (e installed) handle(l *loop) {
	g := e.group
	if g.dead || g.installing == nil {
		return
	}
	in := g.installing
	g.installing = nil
	l.h.metrics.copies.WithLabelValues("installed").Inc()
	g.logger.Info("snapshot installed", "index", in.meta.GetIndex())
	l.pending.records.Snapshot(g.id, in.meta)
	l.pending.sync = true
	for _, h := range in.held {
		l.addToBatch(g, h.message, h.mustSync)
	}
	g.publish()
	l.mark(g)
}

func (installed) drop(*loop) {}

// install replaces the state with a snapshot.
func (g *group) install(in *installation) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = panicError(g.id, "install snapshot", v)
		}
	}()
	rec, err := g.record(in.meta)
	if err != nil {
		return err
	}
	for wait := fullBackoff; ; wait = min(2*wait, maxFullBackoff) {
		err := g.sm.(Snapshotter).Install(in.restorer, rec)
		if err == nil {
			break
		}
		if !errors.Is(err, covey.DiskFull) {
			return errors.Join(fmt.Errorf("install snapshot: %w", err), in.restorer.Abort())
		}
		g.logger.Error("no disk space to install the snapshot; waiting", "error", err)
		if !g.pause(wait) {
			return errors.Join(errStopping, in.restorer.Abort())
		}
	}
	index := in.meta.GetIndex()
	g.covered, g.applyConf, g.applyConfIndex = index, in.meta.GetConfState(), index
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.waiting {
		if p.stepped && p.index <= index {
			g.finishLocked(p, nil, covey.Errorf(covey.Unknown, "shard %d: a snapshot that may contain the command was installed", g.id))
		}
	}
	g.applied = index
	g.wakeReadersLocked()
	return nil
}

// pause waits for d. It returns false if the group or the host has stopped.
func (g *group) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return g.stopReason() == nil
	case <-g.h.stopped:
		return false
	}
}

// An installRecord is stored by the state machine with an installed snapshot. It describes the
// snapshot and the state of the group's log just before. A crash between the installation and the
// log's snapshot record leaves the log in exactly that state, and Add then writes the missing
// record. A log in any other state has lost data.
//
// Encoding: a version byte (1); last index, term, vote and the length of the rest as varints; a
// raftpb.SnapshotMetadata protocol buffer.
type installRecord struct {
	last, term, vote uint64 // the log's values before the installation
	meta             *raftpb.SnapshotMetadata
}

const recordVersion = 1

// record returns the encoded installRecord for a snapshot that is about to be installed. The group
// must have no pending log writes.
func (g *group) record(meta *raftpb.SnapshotMetadata) ([]byte, error) {
	hs, _, err := g.log.InitialState()
	if err != nil {
		return nil, err
	}
	last, err := g.log.LastIndex()
	if err != nil {
		return nil, err
	}
	return (&installRecord{last: last, term: hs.GetTerm(), vote: hs.GetVote(), meta: meta}).encode()
}

func (r *installRecord) encode() ([]byte, error) {
	meta, err := proto.Marshal(r.meta)
	if err != nil {
		return nil, err
	}
	b := []byte{recordVersion}
	b = wire.AppendUint(b, r.last)
	b = wire.AppendUint(b, r.term)
	b = wire.AppendUint(b, r.vote)
	return wire.AppendBytes(b, meta), nil
}

// parseRecord decodes an installRecord. It returns nil if b is empty.
func parseRecord(b []byte) (*installRecord, error) {
	if len(b) == 0 {
		return nil, nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return nil, covey.Errorf(covey.Corrupt, "snapshot install record has version %d, but this binary reads version %d", v, recordVersion)
	}
	rec := &installRecord{last: r.Uint(), term: r.Uint(), vote: r.Uint(), meta: &raftpb.SnapshotMetadata{}}
	meta := r.Bytes()
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("snapshot install record: %w", err)
	}
	if err := proto.Unmarshal(meta, rec.meta); err != nil {
		return nil, covey.Errorf(covey.Corrupt, "snapshot install record: %w", err)
	}
	if rec.meta.GetIndex() == 0 || rec.meta.GetIndex() >= maxIndex || rec.meta.GetTerm() == 0 || !validConf(rec.meta.GetConfState()) {
		return nil, covey.Errorf(covey.Corrupt, "snapshot install record: invalid membership or index %d", rec.meta.GetIndex())
	}
	return rec, nil
}

// snapshotUnlogged reports whether the log lacks the record of an installed snapshot: the log is
// unchanged since before the installation, and the state machine has applied nothing since.
func (r *installRecord) snapshotUnlogged(log *seglog.Group, applied uint64) (bool, error) {
	if r == nil || applied > r.meta.GetIndex() {
		return false, nil
	}
	hs, _, err := log.InitialState()
	if err != nil {
		return false, err
	}
	last, err := log.LastIndex()
	if err != nil || last != r.last || hs.GetTerm() != r.term || hs.GetVote() != r.vote {
		return false, err
	}
	first, err := log.FirstIndex()
	if err != nil || first > r.meta.GetIndex()+1 {
		return false, err
	}
	term, err := log.Term(r.meta.GetIndex())
	switch {
	case errors.Is(err, raft.ErrUnavailable):
		return true, nil
	case err != nil:
		return false, err
	}
	return term != r.meta.GetTerm(), nil
}

// logInstalledSnapshot logs an installed snapshot if the node crashed before it could do so.
func (g *group) logInstalledSnapshot(r *installRecord) error {
	missing, err := r.snapshotUnlogged(g.log, g.sm.Applied())
	if err != nil || !missing {
		return err
	}
	var b seglog.Batch
	b.Snapshot(g.id, r.meta)
	// The node has not voted in any term later than the one in the log.
	hs := &raftpb.HardState{Term: new(r.term), Vote: new(r.vote), Commit: r.meta.Index}
	if r.meta.GetTerm() > r.term {
		hs.Term, hs.Vote = r.meta.Term, nil
	}
	b.HardState(g.id, hs)
	if err := g.h.cfg.Log.Write(&b, seglog.Synced); err != nil {
		return fmt.Errorf("write snapshot record: %w", err)
	}
	g.logger.Info("recorded a snapshot that was installed before a crash", "index", r.meta.GetIndex())
	return nil
}

// installedRecord returns a copy of the encoded installRecord that sm has stored, or nil.
func installedRecord(sm StateMachine) []byte {
	if s, ok := sm.(Snapshotter); ok {
		return slices.Clone(s.Installed())
	}
	return nil
}

package seglog

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// A Batch collects the records for one Write. The zero value is ready to use, and Reset allows
// reuse. It is not safe for concurrent use.
//
// Calls for one Raft group take effect in order. Hard states and memberships are written after all
// entries of the batch, so that a partly written batch never has a commit index without its
// entries.
type Batch struct {
	buf      []byte   // the kindBatch record, then the other records; header checksums are not set yet
	changes  []change // in the order of buf
	trailing []change // hard states and memberships, encoded by seal
	fixed    int      // len(buf) before seal appended the trailing records; 0 if not sealed
	fixedN   int      // len(changes) at the same point
	vote     [8]byte  // scratch space for seal
}

// A change is a record together with its decoded payload.
type change struct {
	record
	at   int64 // offset in buf
	vote uint64
	ent  *raftpb.Entry
	conf *raftpb.ConfState
}

// Append adds entries with consecutive indexes. They replace any entries that the group already has
// at or after the first of these indexes. The data is copied, but the entries may also be cached
// and must not be modified afterwards.
func (b *Batch) Append(g covey.ShardID, ents []*raftpb.Entry) {
	for _, e := range ents {
		data := e.GetData()
		b.add(change{ent: e, record: record{
			kind: kindEntry, entry: e.GetType(), group: g, index: e.GetIndex(), term: e.GetTerm(),
		}}, data)
	}
}

// HardState sets the group's term, vote and commit index. The last call for a group wins.
func (b *Batch) HardState(g covey.ShardID, hs *raftpb.HardState) {
	b.trailing = append(b.trailing, change{vote: hs.GetVote(), record: record{
		kind: kindHardState, group: g, index: hs.GetCommit(), term: hs.GetTerm(),
	}})
}

// ConfState sets the group's membership as of the given index, which the group's state machine must
// have applied. It makes a copy of cs.
func (b *Batch) ConfState(g covey.ShardID, cs *raftpb.ConfState, index uint64) {
	b.trailing = append(b.trailing, change{conf: cloneConf(cs), record: record{
		kind: kindConfState, group: g, index: index,
	}})
}

// Snapshot records that the snapshot described by meta has been durably installed. The group's log
// is emptied and continues after the snapshot's index, with the snapshot's membership.
func (b *Batch) Snapshot(g covey.ShardID, meta *raftpb.SnapshotMetadata) {
	cs := cloneConf(raftpb.EnsureConfState(meta.GetConfState()))
	b.add(change{conf: cs, record: record{
		kind: kindSnapshot, group: g, index: meta.GetIndex(), term: meta.GetTerm(),
	}}, appendConf(nil, cs))
}

// Leave records that the group has been removed from this node, so that it has no entries and no
// membership. The term and vote in hs, and the index and term of the last entry, are kept
// permanently, because they limit how the replica may vote if it rejoins. Leave must be the batch's
// last call for the group.
func (b *Batch) Leave(g covey.ShardID, hs *raftpb.HardState, last, term uint64) {
	b.add(change{conf: &raftpb.ConfState{}, record: record{kind: kindSnapshot, group: g, index: last, term: term}}, appendConf(nil, &raftpb.ConfState{}))
	b.trailing = slices.DeleteFunc(b.trailing, func(c change) bool { return c.group == g })
	b.HardState(g, &raftpb.HardState{Term: hs.Term, Vote: hs.Vote})
}

// first records that a group's entries up to p are no longer needed.
func (b *Batch) first(g covey.ShardID, p position) {
	b.add(change{record: record{kind: kindFirst, group: g, index: p.index, term: p.term}}, nil)
}

// body adds a copy of a message body, and records the extent it was copied from.
func (b *Batch) body(from Extent, data []byte) {
	b.add(change{record: record{kind: kindBodyCopy, index: from.Segment, term: uint64(from.Offset)}}, data)
}

// Reset empties the batch. It keeps the buffer unless that is very large.
func (b *Batch) Reset() {
	clear(b.changes) // release the entries
	clear(b.trailing)
	const maxRetained = 16 << 20
	if cap(b.buf) > maxRetained {
		b.buf = nil
	}
	*b = Batch{buf: b.buf[:0], changes: b.changes[:0], trailing: b.trailing[:0]}
}

// Empty reports whether there is nothing to write.
func (b *Batch) Empty() bool { return len(b.changes) == 0 && len(b.trailing) == 0 }

// Bytes returns the approximate size of the batch on disk.
func (b *Batch) Bytes() int { return len(b.buf) + len(b.trailing)*(recordHeader+align) }

func (b *Batch) add(c change, payload []byte) {
	if len(b.buf) == 0 {
		b.buf = append(b.buf, make([]byte, recordHeader)...)
	}
	b.unseal()
	c.at, c.length = int64(len(b.buf)), uint32(min(len(payload), maxPayload+1))
	c.checksum = crc32.Checksum(payload, castagnoli)
	var head [recordHeader]byte
	c.put(head[:])
	if need := recordHeader + len(payload) + align; need > cap(b.buf)-len(b.buf) {
		b.buf = slices.Grow(b.buf, max(need, len(b.buf))) // plain append would grow in small steps and copy a large batch many times
	}
	b.buf = append(append(b.buf, head[:]...), payload...)
	var zeros [align]byte
	b.buf = append(b.buf, zeros[:pad(int64(len(payload)))-int64(len(payload))]...)
	b.changes = append(b.changes, c)
}

// seal encodes the trailing records. It may be called again after a failed Write or after further
// additions.
func (b *Batch) seal() {
	b.unseal()
	fixed, fixedN := len(b.buf), len(b.changes)
	for _, c := range b.trailing {
		payload := b.vote[:]
		if c.kind == kindHardState {
			binary.LittleEndian.PutUint64(payload, c.vote)
		} else {
			payload = appendConf(nil, c.conf)
		}
		b.add(c, payload)
	}
	b.fixed, b.fixedN = max(fixed, recordHeader), fixedN
}

func (b *Batch) unseal() {
	if b.fixed > 0 {
		b.buf, b.changes, b.fixed = b.buf[:b.fixed], b.changes[:b.fixedN], 0
	}
}

// writeChecksums completes the record headers for a given offset in a segment. The last argument is
// how many bytes of the segment are known to be on stable storage.
func (b *Batch) writeChecksums(salt uint64, offset, synced int64) {
	own := record{kind: kindBatch, index: uint64(synced), term: uint64(len(b.buf) - recordHeader)}
	own.put(b.buf)
	putHeaderChecksum(b.buf, salt, offset)
	for i := range b.changes {
		at := b.changes[i].at
		putHeaderChecksum(b.buf[at:], salt, offset+at)
	}
}

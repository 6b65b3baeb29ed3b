package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A shardRun backs up one shard.
type shardRun struct {
	run *run
	id  covey.ShardID

	history []string // see trimHistory
	started bool     // the shard's mark names this run
	markErr error

	base   *manifest // nil if everything must be read
	repair bool      // the base may refer to damaged packs

	// unverified means that the mark is unreadable. The index is then that of a run which may be from
	// before a rollback, so it only stands in for what cannot be read.
	unverified bool

	index  shardIndex // starts as that of the base
	stored []byte     // the last version of the index that was stored
	at     ref        // where
}

// useBase makes the shard build on a manifest.
func (s *shardRun) useBase(ctx context.Context, m *manifest) error {
	at := m.shards[s.id-1]
	index, err := readList(ctx, s.run.reader, at, decodeShard)
	if err != nil {
		return err
	}
	s.base, s.index = m, index
	if !s.run.damaged[at.pack] {
		s.stored, s.at = index.encode(), at
	}
	for id := range s.run.damaged {
		if _, ok := slices.BinarySearch(m.avoided, id); !ok {
			s.repair = true
		}
	}
	return nil
}

// putIndex stores the shard's index if it has changed.
func (s *shardRun) putIndex(ctx context.Context) (at ref, err error) {
	if data := s.index.encode(); !bytes.Equal(data, s.stored) {
		s.stored = data
		s.at, err = s.run.lists.add(ctx, data)
	}
	return s.at, err
}

// An Outgoing is a message of the outbound queue in a backup.
type Outgoing struct {
	storage.OutgoingMessage

	// Copy is set for a message that was scheduled from a draft. It is where the sender's copy was,
	// in terms of the IDs in Account.Folders, and is zero if the sender had deleted it.
	Copy *storage.Located `json:",omitempty"`
}

func (s *shardRun) copyOutgoing(ctx context.Context) error {
	mail := s.run.cluster.Mail
	return s.copyQueue(ctx, "outbound", &s.index.outgoing, func(add func(queueEntry) error) error {
		return mail.Outgoing(ctx, s.id, func(m *storage.OutgoingMessage) (err error) {
			out, entry := Outgoing{OutgoingMessage: *m}, queueEntry{body: Body{ID: covey.BodyID(m.Number)}}
			if m.Account != 0 {
				entry.accounts = []covey.AccountID{m.Account}
			}
			if m.Account != 0 && !m.NotBefore.IsZero() {
				if out.Copy, err = mail.ScheduledCopy(ctx, transfer.Account{ID: m.Account, Shard: s.id}, m.Number); err != nil {
					return err
				}
			}
			if entry.envelope, err = json.Marshal(out); err != nil {
				return err
			}
			return add(entry)
		})
	})
}

func (s *shardRun) copyQueued(ctx context.Context) error {
	return s.copyQueue(ctx, "delivery", &s.index.queued, func(add func(queueEntry) error) error {
		return s.run.cluster.Mail.Queue(ctx, s.id, func(q *storage.Queued) (err error) {
			entry := queueEntry{body: Body{ID: q.Body}}
			for _, r := range q.Rest {
				entry.accounts = append(entry.accounts, r.Account)
			}
			if entry.envelope, err = json.Marshal(q); err != nil {
				return err
			}
			return add(entry)
		})
	})
}

// Chunks of records and queues end at this size at the latest.
const maxChunk = 128 << 10

// copyQueue replaces the chunks of a queue with the entries that the read function delivers.
func (s *shardRun) copyQueue(ctx context.Context, name string, chunks *[]chunk, read func(add func(queueEntry) error) error) error {
	b := s.run
	for _, c := range *chunks {
		old, err := readList(ctx, b.reader, c.list, decodeQueue)
		if err != nil && !isDamage(err) {
			return err
		}
		if s.unverified {
			continue
		}
		for _, q := range old {
			b.bodies.remember(s.id, q.body)
		}
	}
	w, size := b.newChunkWriter(*chunks), 0
	var batch []queueEntry
	flush := func() error {
		entries, err := s.withBodies(ctx, batch)
		if batch, size = nil, 0; err != nil || len(entries) == 0 {
			return err
		}
		return w.add(ctx, encodeQueue(entries))
	}
	var last queueEntry
	err := read(func(q queueEntry) error {
		last = q
		batch, size = append(batch, q), size+len(q.envelope)
		// The boundary depends only on the entry, so a change to the queue alters few chunks.
		if mix(uint64(q.body.ID))%32 == 0 || size >= maxChunk {
			return flush()
		}
		return nil
	})
	damaged := b.isShardDamage(err)
	if damaged {
		b.skip(Lost{part: fmt.Sprintf("any messages in the %s queue of shard %d", name, s.id), Reason: err.Error()})
		err = nil
	}
	if err == nil {
		err = flush()
	}
	if err == nil && damaged {
		err = s.keepQueueAfter(ctx, w, *chunks, last.position())
	}
	*chunks = w.chunks
	return err
}

// withBodies stores the bodies of queue entries. It omits an entry whose body is gone: that message
// has been delivered, and will be found later in the run if it is still in the cluster.
func (s *shardRun) withBodies(ctx context.Context, batch []queueEntry) ([]queueEntry, error) {
	ids := make([]covey.BodyID, len(batch))
	for i, q := range batch {
		ids[i] = q.body.ID
	}
	bodies, err := s.run.bodies.copy(ctx, s.id, ids)
	if err != nil {
		return nil, err
	}
	kept := batch[:0]
	for _, q := range batch {
		got := bodies[q.body.ID]
		switch q.body = got.Body; {
		case got.gone():
			continue
		case got.err != nil:
			lost := Lost{Reason: fmt.Sprintf("queued message %d of shard %d: %v", q.body.ID, s.id, got.err)}
			if len(q.accounts) > 0 {
				lost.id = q.accounts[0]
			}
			s.run.reportLost(lost)
			s.run.manifest.Unreadable++
		default:
			s.run.manifest.Queued++
		}
		kept = append(kept, q)
	}
	return kept, nil
}

// A tableUpdate merges a shard's fingerprints with its previous table. Each old page is responsible
// for the IDs up to the first ID of the next one.
type tableUpdate struct {
	*shardRun
	old, done []tablePage
	batch     []storage.Fingerprint // in the range of old[0]
	entries   []accountEntry        // follow those in done
}

func (s *shardRun) copyAccounts(ctx context.Context) error {
	t := tableUpdate{shardRun: s, old: s.index.table}
	s.run.bodies.finishShardsBefore(s.id)
	err := s.eachAccount(ctx, func(f storage.Fingerprint) error {
		for len(t.old) > 1 && f.Account >= t.old[1].first {
			if err := t.endRange(ctx); err != nil {
				return err
			}
		}
		t.batch = append(t.batch, f)
		if len(t.batch) == pagesize.Of(1024) {
			return t.copyBatch(ctx)
		}
		return nil
	})
	if err == nil {
		err = t.endRange(ctx)
	}
	s.index.table = t.done
	return err
}

func (t *tableUpdate) endRange(ctx context.Context) error {
	var sum uint64
	for _, f := range t.batch {
		sum = addFingerprint(sum, f.Account, f.Sum)
	}
	if len(t.old) > 0 && t.old[0].sum == sum && len(t.batch) > 0 && len(t.entries) == 0 && !t.repair {
		t.done, t.old, t.batch = append(t.done, t.old[0]), t.old[1:], t.batch[:0]
		return nil
	}
	if err := t.copyBatch(ctx); err != nil {
		return err
	}
	t.old = t.old[min(1, len(t.old)):]
	return t.endPage(ctx)
}

func addFingerprint(sum uint64, id covey.AccountID, fingerprint uint64) uint64 {
	var b [24]byte
	for i, n := range [...]uint64{sum, uint64(id), fingerprint} {
		binary.LittleEndian.PutUint64(b[8*i:], n)
	}
	return xxhash.Sum64(b[:])
}

// copyBatch backs up the accounts of the batch that have changed.
func (t *tableUpdate) copyBatch(ctx context.Context) (err error) {
	var old []accountEntry
	if len(t.old) > 0 && len(t.batch) > 0 {
		if old, err = readList(ctx, t.run.reader, t.old[0].list, decodeEntries); isDamage(err) {
			old = nil
		} else if err != nil {
			return err
		}
	}
	for _, f := range t.batch {
		var entry accountEntry
		for len(old) > 0 && old[0].id <= f.Account {
			if old[0].id == f.Account {
				entry = old[0]
			}
			old = old[1:]
		}
		changed := entry.sum != f.Sum || entry.sum == 0 || t.repair
		if changed {
			if entry, err = t.copyOrKeepAccount(ctx, f, entry); err != nil {
				return fmt.Errorf("account %d: %w", f.Account, err)
			}
		}
		if entry.id == 0 { // unreadable, and not in the previous run
			continue
		}
		if t.entries = append(t.entries, entry); len(t.entries) >= t.run.sizes.pageAccounts {
			err = t.endPage(ctx)
		}
		if err == nil && changed && t.run.checkpointDue() {
			err = t.checkpoint(ctx, old)
		}
		if err != nil {
			return err
		}
	}
	t.batch = t.batch[:0]
	return nil
}

func (t *tableUpdate) endPage(ctx context.Context) (err error) {
	t.done, err = t.appendPage(ctx, t.done, t.entries)
	t.entries = t.entries[:0]
	return err
}

func (t *tableUpdate) appendPage(ctx context.Context, table []tablePage, entries []accountEntry) (_ []tablePage, err error) {
	if len(entries) == 0 {
		return table, nil
	}
	p := tablePage{first: entries[0].id, last: entries[len(entries)-1].id, accounts: int64(len(entries))}
	for _, e := range entries {
		p.sum = addFingerprint(p.sum, e.id, e.sum)
		p.add(e.totals)
	}
	p.list, err = t.run.lists.add(ctx, encodeEntries(entries))
	return append(table, p), err
}

// checkpoint saves the new entries, followed by the old ones that the run has not reached.
func (t *tableUpdate) checkpoint(ctx context.Context, rest []accountEntry) error {
	table, err := t.appendPage(ctx, slices.Clone(t.done), slices.Concat(t.entries, rest))
	if err != nil {
		return err
	}
	t.index.table = append(table, t.old[min(1, len(t.old)):]...)
	return t.run.checkpoint(ctx)
}

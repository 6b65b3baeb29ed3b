package backup

import (
	"context"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

var errDamaged = covey.Errorf(covey.Corrupt, "bad page")

// A shardDamage says which reads of a shard fail.
type shardDamage struct {
	rows, prefixes         storage.UIDRange // in every mailbox
	folders                covey.AccountID
	records, mark, stopped bool
	queueTails             bool // all but the first page
	moves                  func() error
}

type damagedShards struct {
	mailbox.Shards
	damage *shardDamage
}

func (s damagedShards) Read(ctx context.Context, id covey.ShardID) (storage.Reader, error) {
	r, err := s.Shards.Read(ctx, id)
	return damagedReader{r, s.damage}, err
}

type damagedReader struct {
	storage.Reader
	*shardDamage
}

func (r damagedReader) Messages(ctx context.Context, q storage.Query, fn func(*storage.Message) error) error {
	touches := func(bad storage.UIDRange) bool { return countUIDs(q.UIDs, bad.First, bad.Last) > 0 }
	if touches(r.rows) || touches(r.prefixes) && !q.OmitPrefix {
		return errDamaged
	}
	return r.Reader.Messages(ctx, q, fn)
}

func (r damagedReader) AccountChanges(id covey.AccountID, known map[covey.MailboxID]covey.ModSeq, limit int) (storage.AccountChanges, error) {
	if limit == 1 { // from storage.Collections
		return r.Reader.AccountChanges(id, known, limit)
	}
	return storage.AccountChanges{}, errDamaged
}

func (r damagedReader) Fingerprints(after covey.AccountID, limit int) ([]storage.Fingerprint, error) {
	if r.records || r.folders != 0 {
		return nil, errDamaged
	}
	return r.Reader.Fingerprints(after, limit)
}

func (r damagedReader) Mailboxes(id covey.AccountID) ([]storage.Mailbox, error) {
	if id == r.folders {
		return nil, errDamaged
	}
	return r.Reader.Mailboxes(id)
}

func (r damagedReader) Records(id covey.AccountID, kind storage.RecordKind, after string, limit int) ([]storage.Record, error) {
	if r.records && id == 1 {
		return nil, errDamaged
	}
	return r.Reader.Records(id, kind, after, limit)
}

func (r damagedReader) BackupMark(repository string) ([]byte, error) {
	if r.mark {
		return nil, errDamaged
	}
	return r.Reader.BackupMark(repository)
}

func (r damagedReader) OutgoingAfter(after uint64, limit int) ([]storage.OutgoingMessage, error) {
	if r.queueTails && after > 0 {
		return nil, errDamaged
	}
	return r.Reader.OutgoingAfter(after, limit)
}

func (r damagedReader) Queue(after uint64, limit int) ([]storage.Queued, error) {
	if r.queueTails && after > 0 {
		return nil, errDamaged
	}
	return r.Reader.Queue(after, limit)
}

func (r damagedReader) Moves() (storage.Moves, error) {
	if r.moves != nil {
		return storage.Moves{}, r.moves()
	}
	return r.Reader.Moves()
}

func TestRunWithDamagedShard(t *testing.T) {
	const (
		user     = " of user1@example.org"
		inbox    = ` in folder "INBOX"` + user
		kept     = "changed flags and deletions" + inbox
		bare     = "the header fields added at delivery of "
		changes  = "new mail and other changes"
		outbound = "any messages in the outbound queue of shard 1"
		delivery = "any messages in the delivery queue of shard 1"
	)
	uids := storage.UIDRange{First: 4, Last: 8}
	for _, tt := range []struct {
		name     string
		damage   shardDamage
		earlier  bool // a run has the first 6 of user1's 10 messages
		messages int64
		lost     []string
	}{
		{"pack, first run", shardDamage{prefixes: uids}, false, 12, []string{bare + "UIDs 4 to 8" + inbox}},
		{"pack", shardDamage{prefixes: uids}, true, 12, []string{kept, bare + "UIDs 7 to 8" + inbox}},
		{"rows", shardDamage{rows: uids}, true, 10, []string{kept, "UIDs 7 to 8" + inbox}},
		{"folders", shardDamage{folders: 1}, true, 8, []string{changes + user}},
		{"records", shardDamage{records: true}, true, 12, []string{"the current filters and settings" + user}},
		{"records and mark", shardDamage{records: true, mark: true}, true, 12, []string{"the current filters and settings" + user}},
		{"stopped, first run", shardDamage{stopped: true}, false, 1, []string{outbound, delivery, "all mail" + user, "all mail of user3@example.org"}},
		{"stopped", shardDamage{stopped: true}, true, 7, []string{outbound, delivery, changes + user, "all mail of user3@example.org"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t, 2, 3)
			f.deliver(1, 6, 100)
			f.apply(1, f.outgoing(1))
			f.apply(1, storage.ChangeRecords{Account: 1, Time: noon, Changes: []storage.RecordChange{{Kind: storage.SessionRecord, Key: "k", Value: []byte("v")}}})
			var complete string
			var saved contents
			if tt.earlier {
				complete, saved = f.run().ID, f.live()
				delete(saved, "1/INBOX") // its counters change
			}
			f.deliver(1, 4, 100)
			f.deliver(2, 1, 100)
			f.deliver(3, 1, 100)
			f.damage = &tt.damage
			for range 2 { // the second run must not take the first for complete
				got := must(f.tryRun())
				var lost []string
				for _, l := range got.Lost {
					lost = append(lost, l.What())
				}
				if diff := cmp.Diff(tt.lost, lost); diff != "" || got.Messages != tt.messages || got.Unreadable == 0 {
					t.Fatalf("got %+v, want %d messages (-want +got):\n%s", got.Info, tt.messages, diff)
				}
				if pruned := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id})); pruned.Spared != complete {
					t.Errorf("prune: got %+v, want run %q spared", pruned, complete)
				}
				has := f.backedUp(got.ID)
				for key, want := range saved {
					if has[key] != want {
						t.Errorf("%s: got %q, want the earlier copy %q", key, has[key], want)
					}
				}
			}
			f.damage = nil
			if got := f.run(); got.Unreadable != 0 {
				t.Errorf("after the repair: %+v", got)
			}
			if pruned := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id})); pruned.Kept != 1 {
				t.Errorf("prune after the repair: %+v", pruned)
			}
			f.expectIntact()
		})
	}
}

// Without the mark, nothing shows that the shard was rolled back and has reused its IDs.
func TestRunWithUnreadableMarkTrustsNoIDs(t *testing.T) {
	f := newFixture(t, 1, 1)
	for _, f.damage = range []*shardDamage{nil, {mark: true}} {
		f.rollBack(0)
		f.deliver(1, 3, 100)
		f.apply(1, f.outgoing(1))
		f.run()
	}
}

func TestRunSalvagesAroundHugeGap(t *testing.T) {
	f := newFixture(t, 1, 1)
	box := f.apply(1, storage.ImportMailbox{Account: 1, Name: "A", UIDValidity: 7, Time: noon}).Mailbox
	next := box.UIDNext
	for _, uid := range []covey.UID{1, 2, 3e9, 3e9 + 1, storage.MaxUID} {
		f.apply(1, storage.Import{Account: 1, Mailbox: box.ID, UIDValidity: 7, UIDNext: next, UID: uid, Time: noon, Body: storage.Body{Inline: []byte("x"), Size: 1}})
		next = uid + 1
	}
	f.damage = &shardDamage{rows: storage.UIDRange{First: 2, Last: 3e9}}
	got := must(f.tryRun())
	want := []Lost{{Account: address(1), Folder: "A", UID: 2, lastUID: 3e9, Reason: errDamaged.Error(), id: 1}}
	if got.Messages != 3 || !slices.Equal(got.Lost, want) {
		t.Errorf("got %+v, want 3 messages and %+v", got, want)
	}
}

func TestRunKeepsQueueEntriesAfterDamage(t *testing.T) {
	pagesize.Set(t, 2)
	f := newFixture(t, 2, 2)
	for range 5 {
		f.apply(1, f.outgoing(1))
	}
	want := f.run().Queued
	f.damage = &shardDamage{queueTails: true}
	if got := f.run(); got.Queued != want || got.Unreadable != 2 {
		t.Errorf("got %+v, want %d queued messages and 2 unreadable queues", got.Info, want)
	}
	f.expectIntact()
}

func TestRunRepeatsIfMovesBecomeUnreadable(t *testing.T) {
	f := newFixture(t, 1, 1)
	reads := 0
	f.damage = &shardDamage{moves: func() error {
		reads++
		if reads == 1 {
			return nil
		}
		return errDamaged
	}}
	f.run()
	if reads != 4 {
		t.Errorf("the moves were read %d times, want twice in each of two attempts", reads)
	}
}

package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/sievestore"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// maxPasses limits the attempts to catch up with an account. A pass fails only if thousands of
// messages have changed since the previous one and some are moved or deleted during the pass.
const maxPasses = 100

// An accountRun backs up one account.
type accountRun struct {
	run     *run
	account transfer.Account
	list    accountList

	// oldPages are the base's pages that have not been searched for bodies. A new message with an
	// old body, as after a move, finds it there.
	oldPages []page

	salvaged bool // some of the account was damaged, so the next run must read it again
	skipped  []Lost
}

// copyAccount brings an account's entry up to date. The old entry is zero for a new account.
func (s *shardRun) copyAccount(ctx context.Context, f storage.Fingerprint, old accountEntry) (entry accountEntry, err error) {
	b := s.run
	a := &accountRun{run: b, account: transfer.Account{ID: f.Account, Shard: s.id}}
	intact := old.id != 0 && !b.damaged[old.list.pack]
	if old.id != 0 {
		if a.list, err = readList(ctx, b.reader, old.list, decodeAccount); isDamage(err) {
			a.list, intact = accountList{}, false
		} else if err != nil {
			return entry, err
		}
	}
	if s.unverified { // the old records are reused only if the current ones are equal or unreadable
		a.list = accountList{records: a.list.records}
		intact = false
	}
	for i := range a.list.folders {
		box := &a.list.folders[i]
		a.oldPages = append(a.oldPages, box.pages...)
		if !s.repair {
			continue
		}
		if ok, err := a.undamaged(ctx, box.pages); err != nil {
			return entry, err
		} else if !ok {
			box.pages, box.HighestModSeq, intact = nil, 0, false
		}
	}
	if intact && b.usable(a.list.records) && old.sum == f.Sum && old.sum != 0 {
		return old, nil
	}
	// A corrupt block then affects fewer accounts, and restoring one account reads less.
	if len(b.data.block.data) >= b.sizes.piece/4 {
		b.data.endBlock(ctx)
	}
	if f, err = a.copyFolders(ctx); err != nil {
		return entry, err
	}
	oldRecords := a.list.records
	records, err := a.copyRecords(ctx, f.Records)
	if b.isShardDamage(err) {
		a.list.records = oldRecords
		a.salvaged = true
		a.skipped = append(a.skipped, Lost{part: "the current filters and settings", Reason: err.Error()})
	} else if err != nil {
		return entry, err
	}
	entry = accountEntry{id: a.account.ID, sum: f.Sum}
	for i := range a.list.folders {
		t := a.list.folders[i].totals()
		if a.list.folders[i].Use == storage.Collection {
			b.manifest.collections = true
			t = totals{messages: t.lost, lost: t.lost} // objects count only if they are unreadable
		}
		entry.add(t)
	}
	// If a record was added after the fingerprint was taken, deleting it would restore that
	// fingerprint.
	if entry.lost > 0 || a.salvaged || records > f.Records {
		entry.sum = 0
	}
	if err := a.reportLost(ctx); err != nil {
		return entry, err
	}
	entry.list, err = b.lists.add(ctx, a.list.encode())
	return entry, err
}

// undamaged reports whether the pages and their bodies are all outside the damaged packs.
func (a *accountRun) undamaged(ctx context.Context, pages []page) (bool, error) {
	for _, p := range pages {
		list, err := a.readPage(ctx, p)
		if err != nil && !errors.Is(err, errBadPage) {
			return false, err
		}
		if err != nil || a.run.damaged[p.list.pack] || slices.ContainsFunc(list, func(m Message) bool { return a.run.bodies.isDamaged(m.Body) }) {
			return false, nil
		}
	}
	return true, nil
}

var errBadPage = errors.New("a page of the previous run is damaged")

func (a *accountRun) readPage(ctx context.Context, p page) ([]Message, error) {
	if b := a.run; p.list.pack == b.lists.pack.id { // written by an earlier pass, and not stored yet
		b.lists.flush(ctx)
	}
	if a.run.lists.wrote(p.list.pack) {
		if err := a.run.up.wait(); err != nil {
			return nil, err
		}
	}
	list, err := readList(ctx, a.run.reader, p.list, decodeMessages)
	if isDamage(err) {
		return nil, errBadPage
	}
	return list, err
}

// copyFolders makes the list show the account's folders as they were at one point in time, and
// returns the fingerprint at that time. Reading them one after the other is not enough: a message
// could move from a folder that has not been read yet to one that has.
func (a *accountRun) copyFolders(ctx context.Context) (storage.Fingerprint, error) {
	limit := a.run.sizes.atomicMessages
	for pass := range maxPasses {
		old, known := map[covey.MailboxID]folder{}, map[covey.MailboxID]covey.ModSeq{}
		for _, f := range a.list.folders {
			old[f.ID], known[f.ID] = f, f.HighestModSeq
		}
		changes, err := a.run.cluster.Mail.AccountChanges(ctx, a.account, known, limit)
		if a.run.isShardDamage(err) {
			changes, err = a.listWithoutChanges(ctx)
		}
		if err != nil {
			return storage.Fingerprint{}, err
		}
		exact := true
		a.skipped = nil // each pass salvages a damaged folder again
		a.list.folders, a.list.hidden = make([]folder, len(changes.Mailboxes)), changes.Hidden
		for i, box := range changes.Mailboxes {
			f := &a.list.folders[i]
			if f.Mailbox = box; box.ID == 0 || box.NoSelect {
				continue
			}
			ok, err := a.updateFolder(ctx, f, old[box.ID], &changes, pass == 0)
			if a.run.isShardDamage(err) {
				ok, err = a.salvageFolder(ctx, f, old[box.ID])
			}
			if err != nil {
				return storage.Fingerprint{}, err
			}
			exact = exact && ok
		}
		if exact {
			return changes.Fingerprint, nil
		}
		limit = min(2*limit, transfer.MaxAccountChanges)
	}
	return storage.Fingerprint{}, covey.Errorf(covey.Conflict, "the folders do not match their messages, as when a client keeps moving thousands of them; "+
		"run the backup again, and if this repeats, run covey check on each node")
}

var errPastListing = errors.New("the message arrived after the folders were listed")

// updateFolder fills in f.pages. It reports whether they have exactly the messages that the folder
// had when it was listed, except for those that have been deleted since.
func (a *accountRun) updateFolder(ctx context.Context, f *folder, old folder, changes *storage.AccountChanges, retryLost bool) (exact bool, err error) {
	changed, had := old.HighestModSeq != f.HighestModSeq, old.totals()
	if f.pages = old.pages; !changed && had.messages == int64(f.Messages) && (!retryLost || had.lost == 0) {
		return true, nil
	}
	mail := a.run.cluster.Mail
	u := &folderUpdate{accountRun: a, box: f.Mailbox, old: old.pages, retryLost: retryLost}
	switch {
	case !changed:
		u.uids = []storage.UIDRange{{First: 1, Last: f.UIDNext - 1}}
	case changes.Complete:
		c := changes.Changed[f.ID]
		u.uids = c.UIDs
		for i := 0; i < len(c.Messages) && err == nil; i++ {
			err = u.add(ctx, &c.Messages[i])
		}
	default:
		if len(old.pages) > 0 {
			_, u.uids, err = mail.UIDs(ctx, a.account, f.ID)
		}
		if err == nil {
			err = mail.Messages(ctx, a.account, f.ID, old.HighestModSeq, func(m *storage.Message) error {
				if m.UID >= f.UIDNext {
					return errPastListing
				}
				return u.add(ctx, m)
			})
		}
	}
	if err == nil || errors.Is(err, errPastListing) {
		f.pages, err = u.finish(ctx)
	}
	if err := a.run.up.err(); err != nil {
		return false, err
	}
	if err != nil && !errors.Is(err, covey.NotFound) && !errors.Is(err, errBadPage) {
		return false, err
	}
	// Every message that was read was in the folder when it was listed, so equal counts mean equal sets.
	exact = err == nil && f.totals().messages+u.gone == int64(f.Messages)
	if err != nil || !exact && (changes.Complete || !changed) { // deleted, or the old pages are of no use
		f.pages, f.HighestModSeq = nil, 0
	}
	// An object that is gone may have been edited. Without another pass, the run would have neither version.
	return exact && (u.gone == 0 || f.Use != storage.Collection), nil
}

// reportLost reports the unreadable messages that are in the final list.
func (a *accountRun) reportLost(ctx context.Context) error {
	for _, l := range a.skipped {
		l.id = a.account.ID
		a.run.skip(l)
	}
	for _, f := range a.list.folders {
		for _, p := range f.pages {
			if p.lost == 0 || len(a.run.result.Lost) >= maxLostListed {
				continue
			}
			list, err := a.readPage(ctx, p)
			if err != nil {
				return err
			}
			for _, m := range list {
				if m.Body.lost {
					a.run.reportLost(Lost{Folder: collection.Label(f.Name), UID: m.UID, Reason: reasonLost, id: a.account.ID})
				}
			}
		}
	}
	return nil
}

// copyRecords replaces the account's records, and returns their number. Each kind starts a new
// chunk, so that a new browser session does not store the contacts again.
func (a *accountRun) copyRecords(ctx context.Context, expected int) (n int, err error) {
	old := a.list.records
	if a.list.records = nil; expected == 0 {
		return 0, nil
	}
	for range sievestore.MaxScans {
		var scripts sievestore.Snapshot
		if n, err = a.scanRecords(ctx, a.run.newChunkWriter(old), &scripts); err != nil || scripts.Consistent() {
			break
		}
	}
	return n, err
}

// scanRecords is one attempt of copyRecords. It also adds the records to scripts.
func (a *accountRun) scanRecords(ctx context.Context, w *chunkWriter, scripts *sievestore.Snapshot) (n int, err error) {
	var e listEncoder
	var kind storage.RecordKind
	err = a.run.cluster.Mail.Records(ctx, a.account, func(r storage.Record) (err error) {
		n++
		if r.Kind == storage.PushRecord { // it holds secrets, and is never restored
			return nil
		}
		if len(e.b) >= maxChunk || len(e.b) > 0 && r.Kind != kind {
			err = w.add(ctx, e.b)
			e.b = e.b[:0]
		}
		kind = r.Kind
		e.record(r)
		return errors.Join(err, scripts.Add(r))
	})
	if err == nil && len(e.b) > 0 {
		err = w.add(ctx, e.b)
	}
	a.list.records = w.chunks
	return n, err
}

package backup

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// This file holds what a run does when a shard's database is damaged. See "Damaged shards" in DESIGN.md.

// isShardDamage reports whether err is about corruption in the cluster, and not in the repository.
func (b *run) isShardDamage(err error) bool {
	return errors.Is(err, covey.Corrupt) && b.up.err() == nil
}

// skip records data that the run leaves out, or takes from the previous run.
func (b *run) skip(l Lost) {
	b.reportLost(l)
	b.manifest.Unreadable += max(l.messages, 1)
	b.skipped = true
}

// useLatestRun gives a shard whose mark is unreadable the index of the cluster's latest run.
func (s *shardRun) useLatestRun(ctx context.Context) error {
	b := s.run
	runs, err := b.repo.manifests(ctx, runsPrefix)
	if err != nil {
		return err
	}
	for _, m := range slices.Backward(runs) {
		if m.Cluster != b.manifest.Cluster || int(s.id) > len(m.shards) {
			continue
		}
		index, err := readList(ctx, b.reader, m.shards[s.id-1], decodeShard)
		if isDamage(err) {
			continue
		}
		if err != nil {
			return err
		}
		s.index = index
		s.repair = true // so that no fingerprint is compared
		b.manifest.collections = b.manifest.collections || m.collections
		break
	}
	return nil
}

// eachAccount calls fn for the shard's accounts in ascending order. If the shard cannot list them,
// the directory provides the rest.
func (s *shardRun) eachAccount(ctx context.Context, fn func(storage.Fingerprint) error) error {
	var last covey.AccountID
	var fnErr error
	err := s.run.cluster.Mail.Fingerprints(ctx, s.id, func(f storage.Fingerprint) error {
		last = f.Account
		fnErr = fn(f)
		return fnErr
	})
	if fnErr != nil || !s.run.isShardDamage(err) {
		return err
	}
	// Not 0, which would match the entries that an earlier run has left to be read again.
	const unknownSum = 1
	var rest []covey.AccountID
	err = s.run.cluster.Directory(ctx, func(page *directory.Dump) error {
		for _, a := range page.Accounts {
			if a.Shard == s.id && a.ID > last {
				rest = append(rest, a.ID)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, id := range rest {
		if err := fn(storage.Fingerprint{Account: id, Sum: unknownSum}); err != nil {
			return err
		}
	}
	return nil
}

// copyOrKeepAccount is like copyAccount, but returns the old entry, which may be zero, if the account
// cannot be read.
func (s *shardRun) copyOrKeepAccount(ctx context.Context, f storage.Fingerprint, old accountEntry) (accountEntry, error) {
	entry, err := s.copyAccount(ctx, f, old)
	if !s.run.isShardDamage(err) {
		return entry, err
	}
	lost := Lost{part: "all mail", Reason: err.Error(), id: f.Account}
	if old.id != 0 {
		lost.part = "new mail and other changes"
	}
	s.run.skip(lost)
	old.sum = 0
	return old, nil
}

// position returns the key by which the entry's queue is sorted, or 0 for the zero entry.
func (q queueEntry) position() uint64 {
	var key struct{ Number, Index uint64 } // of an Outgoing or a storage.Queued
	if err := json.Unmarshal(q.envelope, &key); err != nil {
		return 0
	}
	return max(key.Number, key.Index)
}

// keepQueueAfter adds the previous run's queue entries that follow the last readable one.
func (s *shardRun) keepQueueAfter(ctx context.Context, w *chunkWriter, old []chunk, last uint64) error {
	for _, c := range old {
		entries, err := readList(ctx, s.run.reader, c.list, decodeQueue)
		if isDamage(err) {
			continue
		}
		if err != nil {
			return err
		}
		entries = slices.DeleteFunc(entries, func(q queueEntry) bool { return q.position() <= last })
		if len(entries) == 0 {
			continue
		}
		s.run.manifest.Queued += int64(len(entries))
		if err := w.add(ctx, encodeQueue(entries)); err != nil {
			return err
		}
	}
	return nil
}

// listWithoutChanges replaces AccountChanges, which fails if any of the account's tables is damaged.
func (a *accountRun) listWithoutChanges(ctx context.Context) (storage.AccountChanges, error) {
	listing, err := a.run.cluster.Mail.Folders(ctx, a.account)
	if err != nil {
		return storage.AccountChanges{}, err
	}
	collections, err := transfer.Objects{Client: a.run.cluster.Mail, Account: a.account}.Collections(ctx)
	if err != nil {
		return storage.AccountChanges{}, err
	}
	return storage.AccountChanges{
		Fingerprint: storage.Fingerprint{Account: a.account.ID, Records: math.MaxInt},
		Mailboxes:   append(listing.Folders, collections...),
		Hidden:      listing.Hidden,
	}, nil
}

// A folderSalvage rebuilds a folder from its readable messages, and from the previous run's copies of
// the others.
type folderSalvage struct {
	update *folderUpdate
	pages  []page    // of the previous run, not reached yet
	opened []Message // the rest of the page before those

	lost    []Lost
	extends bool // no complete message has followed the last of lost
	keptOld bool
	hasGaps bool
}

// salvageFolder is like updateFolder for a folder with damaged messages.
func (a *accountRun) salvageFolder(ctx context.Context, f *folder, old folder) (exact bool, err error) {
	s := folderSalvage{update: &folderUpdate{accountRun: a, box: f.Mailbox}, pages: old.pages}
	f.pages, f.HighestModSeq = nil, 0 // the next run reads all messages again
	uids := storage.UIDRange{First: 1, Last: f.UIDNext - 1}
	err = a.run.cluster.Mail.Salvage(ctx, a.account, f.ID, uids, func(item *transfer.Salvaged) error { return s.add(ctx, item) })
	if errors.Is(err, covey.NotFound) { // deleted since it was listed
		return false, a.run.up.err()
	}
	if err != nil {
		return false, err
	}
	if f.pages, err = s.update.finish(ctx); err != nil {
		return false, err
	}
	a.salvaged = true
	for _, l := range s.lost {
		l.Folder = collection.Label(f.Name)
		a.skipped = append(a.skipped, l)
	}
	return s.hasGaps || f.totals().messages == int64(f.Messages), nil
}

func (s *folderSalvage) add(ctx context.Context, item *transfer.Salvaged) error {
	m := &item.Message
	switch {
	case item.Gap.First != 0:
		return s.fillGap(ctx, item.Gap, item.Cause)
	case item.Lacks == "":
		s.extends = false
		return s.update.add(ctx, m)
	case s.update.box.Use == storage.Collection: // an event or contact cannot be restored without its name
		return s.fillGap(ctx, storage.UIDRange{First: m.UID, Last: m.UID}, item.Cause)
	}
	old, err := s.firstOld(ctx, storage.UIDRange{First: m.UID, Last: m.UID})
	if err != nil {
		return err
	}
	if old != nil && len(old.Prefix) >= m.PrefixSize && old.UIDL != "" { // otherwise it was salvaged too
		return s.keep(ctx, old, item.Cause)
	}
	s.report(Lost{UID: m.UID, lastUID: m.UID, part: item.Lacks, Reason: item.Cause, messages: 1})
	return s.update.add(ctx, m)
}

// fillGap keeps the previous run's messages in a range of UIDs, and reports the other UIDs.
func (s *folderSalvage) fillGap(ctx context.Context, gap storage.UIDRange, cause string) error {
	s.hasGaps = true
	for gap.First <= gap.Last {
		old, err := s.firstOld(ctx, gap)
		if err != nil {
			return err
		}
		if old == nil {
			s.report(Lost{UID: gap.First, lastUID: gap.Last, Reason: cause})
			return nil
		}
		if old.UID > gap.First {
			s.report(Lost{UID: gap.First, lastUID: old.UID - 1, Reason: cause})
		}
		if err := s.keep(ctx, old, cause); err != nil {
			return err
		}
		gap.First = old.UID + 1
	}
	return nil
}

// firstOld returns the previous run's first message in a range, or nil. The ranges must ascend.
func (s *folderSalvage) firstOld(ctx context.Context, uids storage.UIDRange) (*Message, error) {
	for {
		for len(s.opened) > 0 && s.opened[0].UID < uids.First {
			s.opened = s.opened[1:]
		}
		if len(s.opened) > 0 && s.opened[0].UID <= uids.Last {
			return &s.opened[0], nil
		}
		if len(s.opened) > 0 || len(s.pages) == 0 {
			return nil, nil
		}
		list, err := s.update.readPage(ctx, s.pages[0])
		if err != nil && !errors.Is(err, errBadPage) {
			return nil, err
		}
		s.opened, s.pages = list, s.pages[1:]
	}
}

func (s *folderSalvage) keep(ctx context.Context, old *Message, cause string) error {
	if !s.keptOld {
		s.keptOld = true
		s.lost = append(s.lost, Lost{AllChanges: true, Reason: cause})
	}
	s.extends = false
	s.update.run.bodies.remember(s.update.account.Shard, old.Body)
	return s.update.addListed(ctx, *old)
}

// report adds a range of UIDs, or extends the previous one.
func (s *folderSalvage) report(l Lost) {
	last := len(s.lost) - 1
	if s.extends && s.lost[last].part == l.part {
		s.lost[last].lastUID = l.lastUID
		s.lost[last].messages += l.messages
		return
	}
	s.extends = len(s.lost)+len(s.update.skipped) < maxLostListed
	if s.extends {
		s.lost = append(s.lost, l)
	}
}

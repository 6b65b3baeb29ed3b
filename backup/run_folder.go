package backup

import (
	"context"
	"errors"
	"slices"
	"sort"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// batchMessages is the number of messages whose bodies are requested together.
const batchMessages = 1024

// A folderUpdate merges a folder's changed messages into its previous pages. It reads and rewrites
// only the pages that change.
type folderUpdate struct {
	*accountRun
	box       storage.Mailbox
	uids      []storage.UIDRange // old messages with other UIDs are dropped
	retryLost bool               // try again to read the bodies that an earlier run could not

	batch   []Message // changed messages that do not have their bodies yet
	old     []page    // not reached yet
	opened  []Message // the rest of the old page that is being merged
	pending []Message // follow the pages in done
	done    []page
	gone    int64 // messages that were deleted before their bodies were read
}

// add adds a new or modified message. UIDs must ascend.
func (u *folderUpdate) add(ctx context.Context, m *storage.Message) error {
	return u.addListed(ctx, Message{UID: m.UID, Flags: m.Flags, Date: m.Date, Prefix: m.Prefix, UIDL: m.UIDL, Origin: m.Origin, Body: Body{ID: m.Body}})
}

func (u *folderUpdate) addListed(ctx context.Context, m Message) error {
	u.batch = append(u.batch, m)
	if len(u.batch) < pagesize.Of(batchMessages) {
		return nil
	}
	return u.mergeBatch(ctx)
}

func (u *folderUpdate) mergeBatch(ctx context.Context) error {
	if err := u.findOldBodies(ctx); err != nil {
		return err
	}
	gone, err := u.fillBodies(ctx, u.batch)
	if err != nil {
		return err
	}
	for _, m := range u.batch {
		if err := u.advance(ctx, m.UID); err != nil {
			return err
		}
		if gone[m.UID] {
			u.gone++
		} else if err := u.emit(ctx, m); err != nil {
			return err
		}
	}
	if u.box.Use != storage.Collection {
		u.run.progress.Messages += int64(len(u.batch))
	}
	notify(u.run.opts.Progress, u.run.progress)
	u.batch = u.batch[:0]
	return nil
}

// findOldBodies loads the bodies of the batch that the base already has into the cache.
func (u *folderUpdate) findOldBodies(ctx context.Context) error {
	if len(u.oldPages) == 0 {
		return nil
	}
	bodies, shard := u.run.bodies, u.account.Shard
	load := func(p page) error {
		list, err := u.readPage(ctx, p)
		if errors.Is(err, errBadPage) {
			return nil
		}
		for _, m := range list {
			bodies.remember(shard, m.Body)
		}
		return err
	}
	known := func(id covey.BodyID) bool { _, ok := bodies.lookup(shard, id); return ok }
	for _, m := range u.opened {
		bodies.remember(shard, m.Body)
	}
	var wanted []covey.BodyID
	loaded := -1
	for _, m := range u.batch {
		// A message whose flags have changed is in the page for its UID.
		i := sort.Search(len(u.old), func(i int) bool { return u.old[i].last >= m.UID })
		if i < len(u.old) && i != loaded && !known(m.Body.ID) {
			if loaded = i; u.old[i].first <= m.UID {
				if err := load(u.old[i]); err != nil {
					return err
				}
			}
		}
		if !known(m.Body.ID) {
			wanted = append(wanted, m.Body.ID)
		}
	}
	slices.Sort(wanted)
	rest := u.oldPages[:0]
	for _, p := range u.oldPages {
		if i, _ := slices.BinarySearch(wanted, p.minBody); i == len(wanted) || wanted[i] > p.maxBody {
			rest = append(rest, p)
			continue
		}
		if err := load(p); err != nil {
			return err
		}
		wanted = slices.DeleteFunc(wanted, known)
	}
	u.oldPages = rest
	return nil
}

// fillBodies stores the bodies of messages and sets their Body fields. It returns the messages that
// have been deleted in the meantime.
func (u *folderUpdate) fillBodies(ctx context.Context, list []Message) (gone map[covey.UID]bool, err error) {
	ids := make([]covey.BodyID, len(list))
	for i := range list {
		ids[i] = list[i].Body.ID
	}
	bodies, err := u.run.bodies.copy(ctx, u.account.Shard, ids)
	if err != nil {
		return nil, err
	}
	var current []storage.UIDRange
	for i := range list {
		m, got := &list[i], bodies[ids[i]]
		if m.Body = got.Body; !got.gone() {
			continue
		}
		// A message that still exists without a body is reported instead of being left out silently.
		if gone == nil {
			gone = map[covey.UID]bool{}
			if _, current, err = u.run.cluster.Mail.UIDs(ctx, u.account, u.box.ID); err != nil && !errors.Is(err, covey.NotFound) {
				return nil, err
			}
		}
		gone[m.UID] = countUIDs(current, m.UID, m.UID) == 0
	}
	return gone, nil
}

// countUIDs returns how many of the UIDs are between first and last, inclusive.
func countUIDs(uids []storage.UIDRange, first, last covey.UID) (n int64) {
	for _, r := range uids[sort.Search(len(uids), func(i int) bool { return uids[i].Last >= first }):] {
		if r.First > last {
			break
		}
		n += int64(min(r.Last, last)-max(r.First, first)) + 1
	}
	return n
}

// advance carries over the old messages below a UID, and drops the old message with that UID.
func (u *folderUpdate) advance(ctx context.Context, uid covey.UID) error {
	for {
		for len(u.opened) > 0 && u.opened[0].UID <= uid {
			m := u.opened[0]
			if u.opened = u.opened[1:]; m.UID < uid {
				if err := u.emit(ctx, m); err != nil {
					return err
				}
			}
		}
		if len(u.opened) > 0 || len(u.old) == 0 || u.old[0].first > uid {
			return nil
		}
		p := u.old[0]
		u.old = u.old[1:]
		var err error
		switch left := u.remaining(p); {
		case left == 0:
		case left == p.messages && p.last < uid && (p.lost == 0 || !u.retryLost) && !u.absorbs(p):
			err = u.endPage(ctx)
			u.done = append(u.done, p)
		default:
			err = u.open(ctx, p)
		}
		if err != nil {
			return err
		}
	}
}

// remaining returns an upper limit on the number of a page's messages that still exist.
func (u *folderUpdate) remaining(p page) int64 {
	return min(p.messages, countUIDs(u.uids, p.first, p.last))
}

// absorbs reports whether an unchanged page should be merged with the pending messages. Merging only
// pages that are no larger keeps the number of small pages logarithmic, and the cost proportional to
// the change.
func (u *folderUpdate) absorbs(p page) bool {
	n := int64(len(u.pending))
	return p.messages <= n && p.messages+n <= int64(u.run.sizes.pageMessages) && !u.run.lists.wrote(p.list.pack)
}

// open reads the messages of an old page that still exist.
func (u *folderUpdate) open(ctx context.Context, p page) error {
	list, err := u.readPage(ctx, p)
	if err != nil {
		return err
	}
	u.opened = slices.DeleteFunc(list, func(m Message) bool { return countUIDs(u.uids, m.UID, m.UID) == 0 })
	for i := 0; i < len(u.opened) && u.retryLost && err == nil; i++ {
		if u.opened[i].Body.lost {
			_, err = u.fillBodies(ctx, u.opened[i:i+1])
		}
	}
	return err
}

func (u *folderUpdate) emit(ctx context.Context, m Message) error {
	if u.pending = append(u.pending, m); len(u.pending) < u.run.sizes.pageMessages {
		return nil
	}
	return u.endPage(ctx)
}

// endPage stores the pending messages as a page.
func (u *folderUpdate) endPage(ctx context.Context) (err error) {
	if len(u.pending) == 0 {
		return nil
	}
	for n := len(u.done); n > 0 && u.absorbs(u.done[n-1]); n-- {
		list, err := u.readPage(ctx, u.done[n-1])
		if err != nil {
			return err
		}
		u.pending, u.done = append(list, u.pending...), u.done[:n-1]
	}
	list := u.pending
	p := page{first: list[0].UID, last: list[len(list)-1].UID, minBody: list[0].Body.ID}
	for _, m := range list {
		p.minBody, p.maxBody = min(p.minBody, m.Body.ID), max(p.maxBody, m.Body.ID)
		if p.messages++; m.Body.lost {
			p.lost++
		} else {
			p.bytes += int64(len(m.Prefix)) + m.Body.Size
		}
	}
	p.list, err = u.run.lists.add(ctx, encodeMessages(list))
	u.done, u.pending = append(u.done, p), list[:0]
	return err
}

// finish returns the folder's new pages.
func (u *folderUpdate) finish(ctx context.Context) ([]page, error) {
	err := u.mergeBatch(ctx)
	if err == nil {
		err = u.advance(ctx, storage.MaxUID+1)
	}
	if err == nil {
		err = u.endPage(ctx)
	}
	return u.done, err
}

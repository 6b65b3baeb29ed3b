package rejoin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A message is new mail for an account, from one of its folders or from a delivery queue.
type message struct {
	transfer.NewMessage
	key    key
	age    age
	folder string
	use    storage.SpecialUse
	body   covey.BodyID
	size   int64 // of the body
}

// messages calls fn for each message of a list, which need not fit in memory.
type messages func(fn func(*message) error) error

// eachNew lists the new messages in an account's folders.
func (s *shardMerge) eachNew(ctx context.Context, id covey.AccountID, fn func(*message) error) error {
	boxes, err := s.state.Mailboxes(id)
	if err != nil {
		return err
	}
	for _, box := range boxes {
		if box.Messages == 0 {
			continue
		}
		err := s.state.Messages(ctx, storage.Query{Mailbox: box.ID}, func(m *storage.Message) error {
			age, err := s.ageOf(id, m.Body)
			if err != nil || age == beforeFork {
				return err
			}
			return fn(&message{
				NewMessage: transfer.NewMessage{Flags: m.Flags, Date: m.Date, Prefix: m.Prefix},
				key:        key{inFolder, s.id, uint64(box.ID), uint64(m.UID)},
				folder:     box.Name, age: age, use: box.Use, body: m.Body, size: m.Size - int64(len(m.Prefix)),
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// mergeQueue stores the new entries of the delivery queue in their recipients' folders. The cluster
// has the older entries in its own queue.
func (s *shardMerge) mergeQueue(ctx context.Context) error {
	byAccount := map[covey.AccountID][]message{}
	err := s.old.Mail.Queue(ctx, s.id, func(q *storage.Queued) error {
		age := s.fork(s.id).ageOf(q.Index)
		if age == beforeFork {
			return nil
		}
		extents, err := s.state.Body(q.Body)
		var size int64
		for _, e := range extents {
			size += int64(e.Length)
		}
		for _, r := range q.Rest {
			byAccount[r.Account] = append(byAccount[r.Account], message{
				NewMessage: transfer.NewMessage{Date: q.Time, Prefix: delivery.QueuedPrefix(q, r)},
				key:        key{inQueue, s.id, q.Index, uint64(r.Account)}, age: age, folder: r.Mailbox, body: q.Body, size: size,
			})
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(byAccount)) {
		err := s.mergeAccount(ctx, id, func(fn func(*message) error) (err error) {
			for i := 0; i < len(byAccount[id]) && err == nil; i++ {
				err = fn(&byAccount[id][i])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// A queuedBody is a message in one of the cluster's delivery queues.
type queuedBody struct {
	shard covey.ShardID
	body  covey.BodyID
}

// readWaiting reads the cluster's delivery queues. It runs before any folder is read, so that a message
// that is delivered in between is seen in one of them.
func (m *merge) readWaiting(ctx context.Context) error {
	m.waiting = map[covey.AccountID][]queuedBody{}
	return m.eachShard(func(id covey.ShardID) error {
		return m.cluster.mail.Queue(ctx, id, func(q *storage.Queued) error {
			for _, r := range q.Rest {
				m.waiting[r.Account] = append(m.waiting[r.Account], queuedBody{id, q.Body})
			}
			return nil
		})
	})
}

// An accountMerge adds a list of messages to one account.
type accountMerge struct {
	*shardMerge
	owner   owner
	sizes   inventory.Sizes // of the bodies in the list
	queued  map[int64]bool  // arrival times of the queued messages in the list
	have    *inventory.Inventory
	digests map[covey.BodyID]inventory.Digest // of the bodies that the account may have

	folder   string // that appender is for
	appender *transfer.Appender
}

func (s *shardMerge) mergeAccount(ctx context.Context, id covey.AccountID, list messages) error {
	a := &accountMerge{shardMerge: s, queued: map[int64]bool{}, digests: map[covey.BodyID]inventory.Digest{}}
	total, merged := 0, 0
	err := list(func(m *message) error {
		if total++; s.journal.done[m.key] {
			merged++
		}
		if a.sizes.Add(m.size); m.key.Kind == inQueue {
			a.queued[m.Date.Unix()] = true
		}
		return nil
	})
	if err != nil || merged == total {
		s.report.Present += merged
		return err
	}
	if a.owner, err = s.ownerOf(ctx, id); err != nil {
		return err
	}
	if a.owner.ID == 0 {
		return s.reportUnowned(ctx, id, list)
	}
	if s.isLost(a.owner.Shard, a.owner.Address) {
		return nil
	}
	if err := a.compare(ctx, list); err != nil {
		return err
	}
	err = list(func(m *message) error { return a.add(ctx, m) })
	return cmp.Or(err, a.flush(ctx)) // also after an error, to record what has been stored
}

func (s *shardMerge) reportUnowned(ctx context.Context, id covey.AccountID, list messages) error {
	u, err := s.withoutOwner(ctx, id)
	if u == nil {
		return err
	}
	return list(func(m *message) error {
		if m.key.Kind == inQueue {
			return s.saveFile(ctx, u, m.Prefix, m.body)
		}
		u.Messages++
		return nil
	})
}

// compare finds the messages of the list that the account has, has deleted, or is about to receive. It
// compares bodies, because the spam filter edits the prefix on delivery.
func (a *accountMerge) compare(ctx context.Context, list messages) error {
	mail := a.cluster.mail
	var waiting []inventory.Digest
	for _, q := range a.waiting[a.owner.ID] {
		d, err := mail.Digests(ctx, q.shard, []storage.Message{{Body: q.body}})
		if err != nil {
			return err
		}
		waiting = append(waiting, d...)
	}
	// An older message that the old node had in a folder too is at most an identical twin.
	shared := covey.BodyID(a.fork(a.owner.Shard).Low)
	if a.hadNoCopy() {
		shared = 0
	}
	var err error
	a.have, err = mail.Inventory(ctx, a.owner.account(), func(m *storage.Message, _ *inventory.Copy) bool {
		m.Size, m.Prefix = m.Size-int64(len(m.Prefix)), nil
		return a.sizes.Has(m.Size) && (m.Body > shared || a.queued[m.Date.Unix()])
	})
	if err != nil {
		return err
	}
	for _, d := range waiting {
		if d != 0 {
			a.have.Add(inventory.Copy{Digest: d}, 0)
		}
	}
	return list(func(m *message) error {
		if len(waiting) == 0 && !a.have.MayHave(m.size) {
			return nil
		}
		return a.read(ctx, m.body, func(r io.Reader) error {
			a.digests[m.body], _ = inventory.Sum(nil, r) // add reports a body that cannot be read
			a.have.Reserve(a.digests[m.body], m.folder)
			return ctx.Err()
		})
	})
}

// add stores a message unless the cluster has or had it.
func (a *accountMerge) add(ctx context.Context, m *message) error {
	// The cluster may have got a new message through an account move, but not from its first shard.
	moved := m.key.Kind == inFolder && a.owner.Shard == a.id && uint64(m.body) <= a.fork(a.id).Low
	// Messages of earlier runs claim their copies too, which would otherwise stand for identical ones.
	match := a.have.Claim(a.digests[m.body], m.folder)
	if done := a.journal.done[m.key]; done || moved || match != (inventory.Match{}) {
		if a.report.Present++; !done {
			a.journal.add(m.key)
		}
		return nil
	}
	if m.age == inDoubt { // the cluster may have purged it
		return a.setAside(ctx, a.uncertain, a.owner.ID, m.Prefix, m.body)
	}
	if err := a.open(ctx, m); err != nil {
		return err
	}
	n := m.NewMessage
	n.Done = func(s transfer.Stored) {
		if s.Err != nil {
			a.problem("%s, folder %q, message of %s: %v", a.owner.Address, m.folder, m.Date.UTC().Format(time.DateTime), s.Err)
			return
		}
		a.journal.add(m.key)
		a.report.Merged++
		if o := a.owner; o.Removed && !slices.ContainsFunc(a.report.Removed, func(r admin.RemovedOwner) bool { return r.ID == o.ID }) {
			a.report.Removed = append(a.report.Removed, admin.RemovedOwner{ID: o.ID, Address: o.Address})
		}
	}
	return a.read(ctx, m.body, func(r io.Reader) error { return a.appender.Add(ctx, n, r) })
}

// open sets a.appender for a message's folder. It creates the folder, unless the message is queued: a
// delivery to a missing folder goes to INBOX.
func (a *accountMerge) open(ctx context.Context, m *message) error {
	if a.appender != nil && a.folder == m.folder {
		return nil
	}
	if err := a.flush(ctx); err != nil {
		return err
	}
	mail, to := a.cluster.mail, a.owner.account()
	listing, err := mail.Folders(ctx, to)
	if err != nil {
		return err
	}
	exists := slices.ContainsFunc(listing.Folders, func(b storage.Mailbox) bool { return b.ID != 0 && b.Name == m.folder })
	isDefault := slices.ContainsFunc(storage.DefaultFolders(), func(f storage.DefaultFolder) bool { return f.Name == m.folder })
	create := storage.ImportMailbox{Account: to.ID, Name: m.folder, Time: time.Now()}
	if !exists && !isDefault && m.key.Kind == inQueue {
		create.Name, exists = storage.Inbox, true
	}
	cmds := []storage.Command{create}
	if !exists { // some clients show only subscribed folders
		if !slices.ContainsFunc(listing.Folders, func(b storage.Mailbox) bool { return b.Use == m.use }) {
			create.Use = m.use
		}
		cmds = []storage.Command{create, storage.Subscribe{Account: to.ID, Name: m.folder, On: true}}
	}
	results, err := mail.ApplyIdempotent(ctx, to.Shard, cmds...)
	if err != nil {
		return err
	}
	if err := results[0].Err; err != nil {
		return fmt.Errorf("create folder %q of %s: %w", create.Name, a.owner.Address, err)
	}
	a.folder, a.appender = m.folder, mail.NewAppender(to, results[0].Mailbox)
	return nil
}

func (a *accountMerge) flush(ctx context.Context) error {
	var err error
	if a.appender != nil {
		err = a.appender.Flush(ctx)
	}
	return cmp.Or(err, a.journal.sync())
}

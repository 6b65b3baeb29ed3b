package rejoin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A message is new mail for an account, from one of its folders or from a delivery queue. It is the Tag of
// a copier.Message.
type message struct {
	key  key
	age  age
	body covey.BodyID
}

// mergeFolders adds the new messages in an account's folders.
func (s *shardMerge) mergeFolders(ctx context.Context, id covey.AccountID) error {
	boxes, err := s.state.Mailboxes(id)
	if err != nil {
		return err
	}
	var source []copier.Folder
	for _, box := range boxes {
		list := copier.FromMailbox(s.old.Mail, transfer.Account{ID: id, Shard: s.id}, box, func(stored *storage.Message, m *copier.Message) (bool, error) {
			age, err := s.ageOf(id, stored.Body)
			m.Tag = message{key{inFolder, s.id, uint64(box.ID), uint64(stored.UID)}, age, stored.Body}
			return age != beforeFork, err
		})
		// Some clients show only subscribed folders.
		source = append(source, copier.Folder{Name: box.Name, Messages: list, Use: box.Use, Subscribed: true})
	}
	return s.mergeAccount(ctx, id, source)
}

// mergeQueue stores the new entries of the delivery queue in their recipients' folders. The cluster
// has the older entries in its own queue.
func (s *shardMerge) mergeQueue(ctx context.Context) error {
	byAccount := map[covey.AccountID][]copier.Folder{}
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
			prefix := delivery.QueuedPrefix(q, r)
			stored := []storage.Message{{Date: q.Time, Prefix: prefix, Body: q.Body, Size: int64(len(prefix)) + size}}
			tag := message{key{inQueue, s.id, q.Index, uint64(r.Account)}, age, q.Body}
			list := func(ctx context.Context, fn func(*copier.Message) error) error {
				return copier.FromList(ctx, s.old.Mail, s.id, stored, func(_ int, m *copier.Message) error {
					m.Tag = tag
					return fn(m)
				})
			}
			byAccount[r.Account] = append(byAccount[r.Account], copier.Folder{Name: r.Mailbox, Messages: list})
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(byAccount)) {
		if err := s.mergeAccount(ctx, id, byAccount[id]); err != nil {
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

// An accountMerge adds new messages to one account.
type accountMerge struct {
	*shardMerge
	owner   owner
	queued  map[int64]bool // arrival times of the messages, if they are from a queue
	pending int            // messages without an outcome
}

func eachMessage(ctx context.Context, source []copier.Folder, fn func(*copier.Message, message) error) error {
	for _, f := range source {
		if err := f.Messages(ctx, func(m *copier.Message) error { return fn(m, m.Tag.(message)) }); err != nil {
			return err
		}
	}
	return nil
}

func (s *shardMerge) mergeAccount(ctx context.Context, id covey.AccountID, source []copier.Folder) error {
	a := &accountMerge{shardMerge: s, queued: map[int64]bool{}}
	merged := 0
	err := eachMessage(ctx, source, func(m *copier.Message, old message) error {
		a.pending++
		if s.journal.done[old.key] {
			merged++
		}
		if old.key.Kind == inQueue {
			a.queued[m.Date.Unix()] = true
		}
		return nil
	})
	if err != nil || merged == a.pending {
		s.report.Present += merged
		return err
	}
	a.owner, err = s.ownerOf(ctx, id)
	switch {
	case err != nil:
		return err
	case a.owner.ID == 0:
		return s.reportUnowned(ctx, id, source)
	case s.isLost(a.owner.Shard, a.owner.Address):
		return nil
	}
	err = a.copy(ctx, source)
	if err != nil {
		err = fmt.Errorf("%s: %w", a.owner.Address, err)
	} else if a.pending != 0 {
		s.problem("%s: %d messages were not merged", a.owner.Address, a.pending)
	}
	return cmp.Or(err, s.journal.sync()) // also after an error, to record what has been stored
}

func (s *shardMerge) reportUnowned(ctx context.Context, id covey.AccountID, source []copier.Folder) error {
	u, err := s.withoutOwner(ctx, id)
	if u == nil {
		return err
	}
	return eachMessage(ctx, source, func(m *copier.Message, old message) error {
		if old.key.Kind == inQueue {
			return s.saveFile(ctx, u, m.Prefix, old.body)
		}
		u.Messages++
		return nil
	})
}

// copy stores each message unless the account has it, has deleted it, or is about to receive it.
func (a *accountMerge) copy(ctx context.Context, source []copier.Folder) error {
	mail := a.cluster.mail
	boxes, err := copier.Mailboxes(ctx, mail, a.owner.account())
	if err != nil {
		return err
	}
	for i, f := range source {
		if len(a.queued) > 0 {
			source[i].Name = deliveryFolder(boxes, f.Name)
		}
		source[i].Messages = func(ctx context.Context, fn func(*copier.Message) error) error {
			return f.Messages(ctx, func(m *copier.Message) error {
				m.Role = a.roleOf(m.Tag.(message))
				return fn(m)
			})
		}
	}
	// An older message that the old node had in a folder too is at most an identical twin.
	shared := covey.BodyID(a.fork(a.owner.Shard).Low)
	if a.hadNoCopy() {
		shared = 0
	}
	o := copier.Options{
		Compare: copier.BodyOnly, KeepDeletions: true, LocalSource: true,
		Candidate: func(m *storage.Message, _ *inventory.Copy) bool { return m.Body > shared || a.queued[m.Date.Unix()] },
		Report:    func(f *copier.Folder, m *copier.Message, o copier.Outcome) error { return a.record(ctx, f.Name, m, o) },
	}
	for _, q := range a.waiting[a.owner.ID] {
		d, err := mail.Digests(ctx, q.shard, []storage.Message{{Body: q.body}})
		if err != nil {
			return err
		}
		o.Expected = append(o.Expected, d...)
	}
	return copier.Copy(ctx, mail, source, a.owner.account(), o)
}

// deliveryFolder returns where a delivery to the named folder goes, which is INBOX if that is missing.
func deliveryFolder(boxes []storage.Mailbox, name string) string {
	exists := slices.ContainsFunc(boxes, func(b storage.Mailbox) bool { return b.Name == name })
	isDefault := slices.ContainsFunc(storage.DefaultFolders(), func(f storage.DefaultFolder) bool { return f.Name == name })
	if exists || isDefault {
		return name
	}
	return storage.Inbox
}

func (a *accountMerge) roleOf(m message) copier.Role {
	// The cluster may have got a new message through an account move, but not from its first shard.
	moved := m.key.Kind == inFolder && a.owner.Shard == a.id && uint64(m.body) <= a.fork(a.id).Low
	switch {
	case moved || a.journal.done[m.key]:
		return copier.Settled
	case m.age == inDoubt: // the cluster may have purged it
		return copier.Compared
	}
	return copier.Selected
}

func (a *accountMerge) record(ctx context.Context, folder string, m *copier.Message, o copier.Outcome) error {
	old := m.Tag.(message)
	a.pending--
	switch o.State {
	case copier.Missing:
		return a.setAside(ctx, a.uncertain, a.owner.ID, m.Prefix, old.body)
	case copier.Failed:
		a.problem("%s, folder %q, message of %s: %v", a.owner.Address, folder, m.Date.UTC().Format(time.DateTime), o.Err)
		return nil
	case copier.Present:
		a.report.Present++
	case copier.Stored:
		a.report.Merged++
		a.noteIfRemoved(a.owner)
	}
	if !a.journal.done[old.key] {
		a.journal.add(old.key)
	}
	return nil
}

// noteIfRemoved reports a removed account that has received something.
func (m *merge) noteIfRemoved(o owner) {
	removed := admin.RemovedOwner{ID: o.ID, Address: o.Address}
	if o.Removed && !slices.Contains(m.report.Removed, removed) {
		m.report.Removed = append(m.report.Removed, removed)
	}
}

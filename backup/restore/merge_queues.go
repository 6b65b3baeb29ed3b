package restore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/storage"
)

// An undelivered is a message that was waiting for the account's shard during the run.
type undelivered struct {
	backup.Message
	queue  covey.ShardID // in the backup
	id     covey.DeliveryID
	hash   [16]byte
	folder string
}

// mergeQueues restores the account's queued mail, if the whole account is selected.
func (m *merge) mergeQueues(ctx context.Context) error {
	list, damage := m.findUndelivered(ctx)
	if damage != nil && !isDamage(damage) {
		return damage
	}
	if m.report.Undelivered = len(list); m.filter != (Filter{}) {
		return nil
	}
	err := m.mergeUndelivered(ctx, list)
	if err == nil && m.SameOwner {
		err = m.mergeOutbound(ctx)
	}
	if err = cmp.Or(err, damage); isDamage(err) {
		m.report.QueueError, err = err.Error(), nil
	}
	return err
}

// findUndelivered lists the account's messages in the backup's delivery queues. It continues past
// damage, and then returns the first such error.
func (m *merge) findUndelivered(ctx context.Context) (list []undelivered, damage error) {
	for id := covey.ShardID(1); int(id) <= m.src.Shards(); id++ {
		err := m.src.Queue(ctx, id, func(q *storage.Queued, body backup.Body) error {
			for _, r := range q.Rest {
				if r.Account == m.account {
					msg := backup.Message{Date: q.Time, Prefix: delivery.QueuedPrefix(q, r), Body: body}
					list = append(list, undelivered{msg, id, q.ID, q.Hash, r.Mailbox})
				}
			}
			return nil
		})
		if err != nil && !isDamage(err) {
			return nil, err
		}
		damage = cmp.Or(damage, err)
	}
	return list, damage
}

// mergeUndelivered stores the messages that the cluster has neither delivered nor still queued. They
// go straight to their folders: delivering them again would repeat their forwards and replies.
func (m *merge) mergeUndelivered(ctx context.Context, list []undelivered) error {
	// The queues are read before the folders, so that a delivery in between is seen in one of them.
	list, err := m.dropStillQueued(ctx, list)
	if err != nil || len(list) == 0 {
		return err
	}
	boxes, err := m.mailboxes(ctx)
	if err != nil {
		return err
	}
	arrivals := map[int64]bool{}
	byFolder := map[string][]undelivered{}
	for _, u := range list {
		if !slices.ContainsFunc(boxes, func(box storage.Mailbox) bool { return box.Name == u.folder }) {
			u.folder = storage.Inbox
		}
		arrivals[u.Date.Unix()] = true
		byFolder[u.folder] = append(byFolder[u.folder], u)
	}
	var source []copier.Folder
	validity := newValidities(make([]backup.Folder, 1), time.Now())[0] // only INBOX can be missing
	for name, list := range byFolder {
		messages := func(ctx context.Context, fn func(*copier.Message) error) (err error) {
			for i := 0; i < len(list) && err == nil; i++ {
				err = fn(m.message(ctx, &list[i].Message, uint64(i)))
			}
			return err
		}
		source = append(source, copier.Folder{Name: name, Messages: messages, UIDValidity: validity})
	}
	sameArrival := func(msg *storage.Message, _ *inventory.Copy) bool { return arrivals[msg.Date.Unix()] }
	return m.copy(ctx, source, copier.Options{Compare: copier.BodyOnly, Candidate: sameArrival})
}

// dropStillQueued removes the messages that the cluster has yet to deliver to the account. A queue that
// is unavailable may never return, so its messages stay in the list.
func (m *merge) dropStillQueued(ctx context.Context, list []undelivered) ([]undelivered, error) {
	if !m.SameOwner || m.To.ID == 0 {
		return list, nil
	}
	var shards []covey.ShardID
	for _, u := range list {
		shards = append(shards, u.queue)
	}
	for _, shard := range slices.Compact(shards) {
		err := m.Mail.Queue(ctx, shard, func(q *storage.Queued) error {
			// Restoring a shard gives its queued messages new IDs.
			i := slices.IndexFunc(list, func(u undelivered) bool {
				return u.id == q.ID || u.hash == q.Hash && u.Date.Equal(q.Time) && q.Hash != [16]byte{}
			})
			if i >= 0 && slices.ContainsFunc(q.Rest, func(r storage.Rest) bool { return r.Account == m.To.ID }) {
				list = slices.Delete(list, i, i+1)
			}
			return nil
		})
		if err != nil && (ctx.Err() != nil || !isMissingShard(err)) {
			return nil, err
		}
	}
	return list, nil
}

// isMissingShard reports whether an error may mean that a shard of the backup is lost, or does not
// exist in this cluster.
func isMissingShard(err error) bool {
	return errors.Is(err, covey.Unavailable) || errors.Is(err, covey.NotFound) || errors.Is(err, covey.Invalid)
}

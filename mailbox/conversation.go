package mailbox

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// Members returns the newest messages of a conversation, at most limit, from all of the account's
// mailboxes. They are in arrival order and include their flags. Like Messages, it reads only the
// local replica.
func (v *View) Members(id uint64, limit int) ([]storage.Member, error) {
	r, err := v.a.s.cfg.Shards.Local(v.key.shard)
	if err != nil {
		return nil, err
	}
	return r.Members(v.a.id, id, limit)
}

// Summaries calls fn with the summary of each given message, in any mailbox of the account, ordered
// by mailbox and UID. Messages that no longer exist are skipped.
func (v *View) Summaries(ctx context.Context, at []storage.Located, fn func(storage.Located, *storage.Message) error) error {
	r, err := v.a.s.cfg.Shards.Local(v.key.shard)
	if err != nil {
		return err
	}
	at = slices.SortedFunc(slices.Values(at), func(a, b storage.Located) int {
		return cmp.Or(cmp.Compare(a.Mailbox, b.Mailbox), cmp.Compare(a.UID, b.UID))
	})
	for len(at) > 0 {
		q := storage.Query{Mailbox: at[0].Mailbox, Summary: true}
		for len(at) > 0 && at[0].Mailbox == q.Mailbox {
			q.UIDs = append(q.UIDs, storage.UIDRange{First: at[0].UID, Last: at[0].UID})
			at = at[1:]
		}
		q.UIDs = uidset.Normalize(q.UIDs)
		err := r.Messages(ctx, q, func(m *storage.Message) error { return fn(storage.Located{Mailbox: q.Mailbox, UID: m.UID}, m) })
		if err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
	}
	return nil
}

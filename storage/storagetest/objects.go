package storagetest

import (
	"slices"

	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// allMailboxes returns an account's collections and folders.
func allMailboxes(r storage.Reader, a covey.AccountID) ([]storage.Mailbox, error) {
	collections, err := storage.Collections(r, a)
	if err != nil {
		return nil, err
	}
	folders, err := r.Mailboxes(a)
	return append(collections, folders...), err
}

func (w *model) drawObjects(rt *rapid.T, a covey.AccountID) storage.Command {
	c := storage.WriteObjects{
		Account: a, Time: w.now, Heading: new(message.Heading).Encode(), Body: w.body(rt),
		Quota:  rapid.SampledFrom([]int64{0, 0, 60}).Draw(rt, "quota"),
		Retain: storage.Retention{Time: w.now, Limit: rapid.SampledFrom([]int64{0, 30}).Draw(rt, "limit")},
		Purge:  rapid.Uint64Range(0, 5).Draw(rt, "purge"),
	}
	for range rapid.IntRange(1, 2).Draw(rt, "edits") {
		c.Edits = append(c.Edits, w.drawEdit(rt, a))
	}
	return c
}

func (w *model) drawEdit(rt *rapid.T, a covey.AccountID) storage.CollectionEdit {
	e := storage.CollectionEdit{
		Name:   storage.CollectionMark + rapid.SampledFrom([]string{"a", "b", storage.OutboxName[1:]}).Draw(rt, "collection"),
		Retain: rapid.Bool().Draw(rt, "retain"),
		Add: &storage.NewObject{
			Prefix: []byte(storage.CollectionMark),
			Flags:  rapid.SampledFrom([]covey.SystemFlags{covey.Seen, covey.Deleted}).Draw(rt, "flags"),
		},
	}
	boxes, _ := storage.Collections(w.ref, a) // none if the account has moved
	i := slices.IndexFunc(boxes, func(mb storage.Mailbox) bool { return mb.Name == e.Name })
	if i < 0 || rapid.IntRange(0, 9).Draw(rt, "stale") == 9 {
		return e
	}
	e.UIDValidity, e.UIDNext = boxes[i].UIDValidity, boxes[i].UIDNext
	for _, m := range messages(w.t, w.ref, storage.Query{Mailbox: boxes[i].ID}) {
		if rapid.Bool().Draw(rt, "remove") {
			e.Remove = append(e.Remove, m.UID)
		}
		if rapid.Bool().Draw(rt, "share") {
			e.Add.SameAs = m.Body
		}
	}
	if rapid.IntRange(0, 5).Draw(rt, "drop") == 5 {
		e.Add = nil
	}
	return e
}

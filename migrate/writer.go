package migrate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A folderWriter stores messages in one mailbox and reports the outcome of each.
type folderWriter struct {
	p        *pass
	plan     *folderPlan
	index    *folderIndex
	keywords *keywordFilter
	out      *copier.Writer // nil until it is needed
}

// A storedBody is a body that this pass has stored, and that a later folder may share.
type storedBody struct {
	id     covey.BodyID
	digest inventory.Digest
}

// maxSharedBodies limits the memory for storedBody values. Further messages are stored per folder.
const maxSharedBodies = 400_000

func (p *pass) newWriter(plan *folderPlan, index *folderIndex) *folderWriter {
	note := func(format string, args ...any) { p.note("%s: "+format, append([]any{plan.name}, args...)...) }
	return &folderWriter{p: p, plan: plan, index: index, keywords: newKeywordFilter(plan.box.Keywords, note)}
}

// reject reports a message that was not stored. It returns err if that must stop the pass.
func (w *folderWriter) reject(ctx context.Context, where string, err error) error {
	switch {
	case stopsPass(ctx, err) || errors.Is(err, covey.DiskFull):
		return fmt.Errorf("%s: %w", where, err)
	case errors.Is(err, errEmpty):
		w.p.unread = true
		w.p.problem(w.plan.index, Skipped, where, err.Error())
	case errors.Is(err, fs.ErrNotExist):
		w.p.problem(w.plan.index, Skipped, where, "the message was removed from the source during the pass")
	default:
		w.p.unread = true
		w.p.problem(w.plan.index, Failed, where, err.Error())
	}
	return nil
}

// add queues a message. The caller sets UID, Flags and Origin of n. If the message is stored, add
// later calls stored.
func (w *folderWriter) add(ctx context.Context, c *content, n transfer.NewMessage, key uint64, stored func()) error {
	if w.p.DryRun {
		w.p.count(w.plan.index, Counts{Imported: 1, Bytes: max(c.size, c.m.Size)})
		return nil
	}
	if w.out == nil {
		w.out = copier.NewWriter(w.p.to.Client, w.p.to.Account, w.plan.box)
	}
	var sum inventory.Digest
	var err error
	if w.p.ShareBodies {
		if sum, err = c.sum(); err == nil && w.p.bodies[key].digest == sum {
			n.SameAs = w.p.bodies[key].id
		}
	}
	if err == nil && n.SameAs == 0 {
		err = c.rewind()
	}
	if err != nil {
		return w.reject(ctx, c.m.Where, err)
	}
	where := c.m.Where
	var size int64 // known once the message has been read
	n.Date = w.date(c)
	n.UIDL = w.uidl(c.m)
	err = w.out.Add(ctx, n, c.reader(), func(s transfer.Stored) error {
		if s.Err != nil {
			return w.reject(ctx, where, s.Err)
		}
		w.p.count(w.plan.index, Counts{Imported: 1, Bytes: size})
		stored()
		if w.p.ShareBodies && len(w.p.bodies) < maxSharedBodies {
			w.p.bodies[key] = storedBody{s.Body, sum}
		}
		return nil
	})
	size = c.size
	return err
}

// flush waits until every queued message has been stored or reported.
func (w *folderWriter) flush(ctx context.Context) error {
	if w.out == nil {
		return nil
	}
	return w.out.Flush(ctx)
}

// uidl returns the UIDL to store, or "" for Covey's own. POP3 serves only INBOX.
func (w *folderWriter) uidl(m *transfer.Message) string {
	if w.plan.name != storage.Inbox || m.UIDL == "" {
		return ""
	}
	if !storage.ValidUIDL(m.UIDL) {
		w.p.note("INBOX: some UIDLs are not valid in POP3 and were replaced; POP3 clients will download those messages again")
		return ""
	}
	if w.index.hasOther(hash("UIDL", m.UIDL)) {
		w.p.note("INBOX: some UIDLs belong to other messages here and were replaced; POP3 clients will download those messages again")
		return ""
	}
	return m.UIDL
}

package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A removal lists the messages of one folder that the source no longer has.
type removal struct {
	plan *folderPlan
	gone []entry

	absent int // len(gone), plus the messages that are kept because the user has changed them
	size   int // the messages that earlier passes have imported
}

func (r removal) isMassDeletion() bool { return r.plan.st.isMassDeletion(r.absent, r.size) }

// isChanged reports whether the user may have changed a message since it was imported. Reading a
// message does not count.
func (p *pass) isChanged(e *entry, x *folderIndex, previous *ledger) bool {
	if !p.live {
		return false
	}
	base, known := previous.find(e.id)
	have := x.flagsOf(e)
	have.System = have.System&^covey.Seen | base.System&covey.Seen
	return !known || !have.Equal(base)
}

// unclaimed returns the messages that the source no longer has and the user has not changed.
func (p *pass) unclaimed(plan *folderPlan, x *folderIndex, previous *ledger) removal {
	r := removal{plan: plan, size: len(x.own)}
	for i := range x.own {
		switch e := &x.own[i]; {
		case e.flags&claimed != 0:
		case p.isChanged(e, x, previous):
			r.absent++
			p.note("%s: some messages that the source no longer has were kept, because the user has changed them", plan.name)
		default:
			r.gone, r.absent = append(r.gone, *e), r.absent+1
		}
	}
	return r
}

// removeGone deletes the messages and folders that the source no longer has. It runs after all
// folders have been read, because a message that seems deleted may have been moved.
func (p *pass) removeGone(ctx context.Context, removals []removal, folders []transfer.Folder) error {
	if p.report.FailedFolders > 0 {
		for _, r := range removals {
			p.skipRemoval(r, failedFolder)
		}
		return nil
	}
	for _, r := range removals {
		if _, err := p.remove(ctx, r); err != nil {
			return err
		}
	}
	listed := map[string]bool{} // false if only as a parent or a subscription
	for _, f := range folders {
		listed[f.Name] = !f.NoSelect && !f.Missing
	}
	// Children go before their parents.
	for _, source := range slices.Backward(slices.Sorted(maps.Keys(p.state.folders))) {
		if !listed[source] && (p.Folder == nil || p.Folder(source)) {
			_, mentioned := listed[source]
			if err := p.removeFolder(ctx, source, mentioned); err != nil {
				return err
			}
		}
	}
	return nil
}

// skipRemoval reports messages that are kept although the source no longer lists them.
func (p *pass) skipRemoval(r removal, why objection) {
	if size := r.plan.st.sizeAtSkip; why == massDeletion && size != 0 && size < r.size {
		why = objection(fmt.Sprintf(earlierMassDeletion, size))
	}
	if len(r.gone) > 0 {
		p.count(r.plan.index, Counts{NotDeleted: len(r.gone)})
		p.note("%s: did not delete %d of %d messages that the source no longer lists: %s", r.plan.name, len(r.gone), r.size, why)
	}
}

// remove deletes the messages of a removal, as far as that is safe, and returns their number.
func (p *pass) remove(ctx context.Context, r removal) (int, error) {
	r.gone = slices.DeleteFunc(r.gone, func(e entry) bool {
		if p.skippedKeys[e.key] {
			p.note("%s: some messages that were moved in the source were kept, because they could not be read in their new place", r.plan.name)
		}
		return p.skippedKeys[e.key]
	})
	var moved []entry
	why, err := p.object(ctx, r)
	if why != "" && err == nil {
		if moved, err = p.takeMoved(ctx, &r); err == nil {
			why, err = p.object(ctx, r)
		}
	}
	if err != nil {
		return 0, err
	}
	st, mass := r.plan.st, r.isMassDeletion()
	if why != "" && mass {
		st.sizeAtSkip = cmp.Or(st.sizeAtSkip, r.size)
	} else {
		st.sizeAtSkip = 0
	}
	if why != "" {
		if p.skipRemoval(r, why); p.DryRun && p.report.Imported > 0 {
			p.note("a dry run does not recognize moved messages; the real pass deletes their old copies")
		}
		r.gone = nil
	}
	if p.unread && len(r.gone) > 0 {
		p.note("part of the source could not be read, and may hold a moved or corrupted copy of a message that was deleted")
	}
	if err := p.deleteEntries(ctx, r.plan, r.gone, p.live || p.unread || mass); err != nil {
		return 0, err
	}
	return len(r.gone) + len(moved), p.deleteMoved(ctx, r.plan, moved)
}

// deleteMoved deletes the old copies of moved messages. They are retained only if that displaces
// nothing, since the account still has the mail.
func (p *pass) deleteMoved(ctx context.Context, plan *folderPlan, moved []entry) error {
	if !p.live || len(moved) == 0 {
		return p.deleteEntries(ctx, plan, moved, false)
	}
	why, err := p.checkRecoverable(ctx, plan.box.ID, moved)
	if err != nil {
		return err
	}
	return p.deleteEntries(ctx, plan, moved, why == "")
}

// deleteEntries deletes messages from a mailbox and its ledger. If keep is set, they are retained.
func (p *pass) deleteEntries(ctx context.Context, plan *folderPlan, list []entry, keep bool) error {
	if len(list) == 0 {
		return nil
	}
	if err := p.expunge(ctx, plan.box.ID, rangesOf(uidsOf(list)), keep); err != nil {
		return err
	}
	p.count(plan.index, Counts{Deleted: len(list)})
	ids := make([]uint64, len(list))
	for i, e := range list {
		ids[i] = e.id
	}
	l, err := decodeLedger(plan.st.ledger)
	if err == nil {
		plan.st.ledger = l.without(ids).encode()
	}
	return err
}

// uidsPerExpunge limits the work of one command, which delays the shard's other accounts.
const uidsPerExpunge = 5000

// retention returns how to keep what the pass deletes. Until the account has been in use, it is only
// a copy of the source, so most callers keep nothing.
func (p *pass) retention(ctx context.Context, keep bool) (storage.Retention, error) {
	if !keep || p.Retention == nil {
		return storage.Retention{}, nil
	}
	return p.Retention(ctx)
}

func (p *pass) expunge(ctx context.Context, box covey.MailboxID, ranges []storage.UIDRange, keep bool) error {
	for len(ranges) > 0 && !p.DryRun {
		var batch []storage.UIDRange
		for left := covey.UID(pagesize.Of(uidsPerExpunge)); left > 0 && len(ranges) > 0; {
			r := ranges[0]
			if r.Last-r.First >= left {
				r.Last, ranges[0].First = r.First+left-1, r.First+left
			} else {
				ranges = ranges[1:]
			}
			batch, left = append(batch, r), left-(r.Last-r.First+1)
		}
		retain, err := p.retention(ctx, keep)
		if err != nil {
			return err
		}
		// Undelete must also restore a message to this folder if another folder has a copy.
		retain.Copies = !retain.Time.IsZero()
		if _, err := p.to.apply(ctx, storage.Expunge{Account: p.to.Account.ID, Mailbox: box, UIDs: batch, Retain: retain}); err != nil {
			return err
		}
		p.report.Retained = p.report.Retained || !retain.Time.IsZero()
	}
	return nil
}

// removeFolder deletes the messages that came from a folder that the source no longer has. It also
// deletes the folder, if the import created it and nothing else is left in it. If the source still
// lists the name, as a parent or a subscription, the subscription is left alone.
func (p *pass) removeFolder(ctx context.Context, source string, stillListed bool) error {
	st := p.state.folders[source]
	plan := &folderPlan{name: st.name, box: p.findBox(st), st: st, earlier: st.ledger}
	left := int(plan.box.Messages)
	if plan.box.ID != 0 && (st.mailbox != 0 || plan.box.Messages > 0) {
		x, err := loadIndex(ctx, p.to, plan.box, p.owner(source))
		if err != nil {
			return err
		}
		previous, err := decodeLedger(st.ledger)
		if err != nil {
			return err
		}
		plan.index = p.addFolder(source, plan.box.Name)
		n, err := p.remove(ctx, p.unclaimed(plan, x, previous))
		if left -= n; err != nil || n < len(x.own) {
			return err
		}
	}
	if p.live && st.mailbox != 0 && plan.box.ID == 0 {
		return nil // the user has deleted it, which must be remembered in case the source lists it again
	}
	if delete(p.state.folders, source); stillListed && plan.box.ID == 0 {
		p.state.folders[source] = &folderState{name: st.name, created: st.created, subscribed: st.subscribed}
		return nil
	}
	inUse := isDefaultFolder(st.name)
	for _, other := range p.state.folders {
		inUse = inUse || other.name == st.name
	}
	if left > 0 || inUse || !st.created || plan.box.ID != 0 && plan.box.Name != st.name {
		return nil
	}
	if plan.box.ID != 0 && st.mailbox != 0 {
		retain, err := p.retention(ctx, p.live) // so that its messages return to it
		if err != nil {
			return err
		}
		if p.live && retain.Time.IsZero() {
			p.note("%s: the source no longer has the folder, but it was kept, because the account has been in use and undelete is off", st.name)
			p.state.folders[source] = st
			return nil
		}
		p.note("%s: the folder was deleted, because the source no longer has it", st.name)
		if !p.DryRun {
			if _, err := p.to.apply(ctx, storage.DeleteMailbox{Account: p.to.Account.ID, Name: st.name, Retain: retain}); err != nil && !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Denied) {
				return err
			}
		}
	}
	if stillListed || !st.subscribed {
		return nil
	}
	return p.subscribe(ctx, st.name, false)
}

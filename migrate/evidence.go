package migrate

import (
	"cmp"
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// An objection is the reason why messages that the source no longer lists are kept. It is empty if
// they may be deleted.
type objection string

const (
	massDeletion objection = "that is more than half of the folder, so the source may be incomplete; if they were deleted on purpose, import again with --allow-mass-delete"
	noUndelete   objection = "the account has been in use and undelete is off; to delete them, run `covey cluster set --keep-deleted 7d` and import again"
	overRetained objection = "undelete keeps at most the size of the account's quota, and could not bring them all back; to delete them, raise the quota and import again"
	mayBeUnread  objection = "they may have been moved or corrupted in the source, which could not be read completely; fix that, and import again"
	badListing   objection = "the folder's listing was incomplete or inconsistent"
	failedFolder objection = "a folder could not be read, and they may have been moved there"
	stillInUse   objection = "messages arrived in folders that had already been read, and these may have been moved there; import again"
	unmounted    objection = "the source folder is empty and has lost its UIDVALIDITY; check that it is mounted, or import again with --allow-mass-delete"
)

// earlierMassDeletion is the format that replaces massDeletion once the folder has grown.
const earlierMassDeletion = "that is more than half of the %d that the folder had when a pass first skipped a deletion; if they were deleted on purpose, import again with --allow-mass-delete"

// isMassDeletion reports whether more than half of a folder's imported messages are absent. Once a
// deletion has been skipped, the folder's size at that time counts. Otherwise the new messages of
// that pass would let the next one delete.
func (st *folderState) isMassDeletion(absent, size int) bool {
	return 2*absent > min(size, cmp.Or(st.sizeAtSkip, size))
}

// object returns the reason not to carry out a removal.
func (p *pass) object(ctx context.Context, r removal) (objection, error) {
	switch {
	case len(r.gone) == 0:
		return "", nil
	case r.isMassDeletion() && !p.AllowMassDelete:
		return massDeletion, nil
	case p.overtaken:
		return stillInUse, nil
	case !p.live && !p.unread:
		return "", nil
	}
	why, err := p.checkRecoverable(ctx, r.plan.box.ID, r.gone)
	if why != "" && !p.live {
		why = mayBeUnread
	}
	return why, err
}

// checkRecoverable objects unless undelete could bring back all the messages, without giving up
// anything that it keeps now.
func (p *pass) checkRecoverable(ctx context.Context, box covey.MailboxID, list []entry) (objection, error) {
	retain, err := p.retention(ctx, true)
	switch {
	case err != nil:
		return "", err
	case retain.Time.IsZero():
		return noUndelete, nil
	case retain.Limit == 0:
		return "", nil
	}
	total, err := p.to.Client.RetainedTotal(ctx, p.to.Account)
	if err != nil {
		return "", err
	}
	selected := selectEntries(list)
	err = p.to.Client.Messages(ctx, p.to.Account, box, 0, func(m *storage.Message) error {
		if selected(m) {
			total.Bytes += m.Size
		}
		return nil
	})
	if total.Bytes > retain.Limit {
		return overRetained, err
	}
	return "", err
}

// selectEntries returns a function that reports whether a message is in the list.
func selectEntries(list []entry) func(*storage.Message) bool {
	uids := uidsOf(list)
	slices.Sort(uids)
	return func(m *storage.Message) bool { return contains(uids, m.UID) }
}

func contains[T cmp.Ordered](sorted []T, v T) bool {
	_, ok := slices.BinarySearch(sorted, v)
	return ok
}

// takeMoved removes from r the messages that have arrived in another place, and returns them. An
// identical copy that is new in this pass proves a move, or a renamed or renumbered folder. A copy that
// an earlier pass has seen proves nothing, because many messages are in several folders.
func (p *pass) takeMoved(ctx context.Context, r *removal) ([]entry, error) {
	if err := p.loadArrivals(ctx); err != nil || len(p.arrivals) == 0 {
		return nil, err
	}
	earlier, err := decodeLedger(r.plan.earlier)
	if err != nil {
		return nil, err
	}
	// A message that no pass has recorded is among the arrivals, and must not match itself.
	recorded := slices.DeleteFunc(slices.Clone(r.gone), func(e entry) bool { return !earlier.has(e.id) })
	var uids []covey.UID // ascending
	err = p.eachDigest(ctx, r.plan.box.ID, selectEntries(recorded), func(uid covey.UID, d inventory.Digest) {
		if p.arrivals[d] > 0 {
			p.arrivals[d]--
			uids = append(uids, uid)
		}
	})
	moved := slices.DeleteFunc(recorded, func(e entry) bool { return !contains(uids, e.uid) })
	r.gone = slices.DeleteFunc(r.gone, func(e entry) bool { return contains(uids, e.uid) })
	r.absent -= len(moved)
	return moved, err
}

// loadArrivals counts the digests of the messages that were imported since the last pass that ran
// to its end, unless it has done so.
func (p *pass) loadArrivals(ctx context.Context) error {
	if p.arrivals != nil {
		return nil
	}
	p.arrivals = map[inventory.Digest]uint32{}
	for _, plan := range p.plans {
		if plan.box.ID == 0 || plan.box.NoSelect {
			continue
		}
		earlier, err := decodeLedger(plan.earlier)
		if err != nil {
			return err
		}
		owner := p.owner(plan.source.Name)
		isNew := func(m *storage.Message) bool {
			o, ok := parseOrigin(m.Origin)
			return ok && o.owner == owner && !earlier.has(o.id)
		}
		if err := p.eachDigest(ctx, plan.box.ID, isNew, func(_ covey.UID, d inventory.Digest) { p.arrivals[d]++ }); err != nil {
			return err
		}
	}
	return nil
}

// digestBatch is the number of messages that eachDigest reads at a time.
const digestBatch = 500

// eachDigest reads the selected messages of a mailbox in UID order. It leaves out corrupt ones.
func (p *pass) eachDigest(ctx context.Context, box covey.MailboxID, selected func(*storage.Message) bool, fn func(covey.UID, inventory.Digest)) error {
	var batch []storage.Message
	flush := func() error {
		digests, err := p.to.Client.Digests(ctx, p.to.Account.Shard, batch)
		for i, d := range digests {
			if d != 0 {
				fn(batch[i].UID, d)
			}
		}
		batch = batch[:0]
		return err
	}
	err := p.to.Client.Messages(ctx, p.to.Account, box, 0, func(m *storage.Message) error {
		if selected(m) {
			batch = append(batch, *m)
		}
		if len(batch) < pagesize.Of(digestBatch) {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

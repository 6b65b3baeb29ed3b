package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A folderImport is the part of a pass that imports one folder.
type folderImport struct {
	*pass
	*folderPlan

	ownerHash uint64
	have      *folderIndex
	previous  *ledger // empty unless the account has been open since the first pass
	current   ledger
	writer    *folderWriter
	changes   flagChanges

	prepared   bool      // the mailbox exists, and keepUIDs and next are set
	keepUIDs   bool      // the mailbox has the source's UIDVALIDITY
	foreign    bool      // the mailbox has a UIDVALIDITY that the source had, but no longer reports
	next       covey.UID // with keepUIDs: the mailbox's UIDNEXT after the queued messages
	retryClear bool      // clearIfRenumbered could not trust the source, and runs again in the next pass
	conflict   bool      // a UID names different messages in the source and in the mailbox
	incomplete bool      // an entry could not be identified or described, so nothing may be deleted
	reused     bool      // the source has given an imported message's key to another message
	redated    int       // messages that have a new date in the source, but the same content

	late map[uint64]lateMessage // the new messages whose UID is below next, by key

	removal removal // set if the folder was read completely
}

// A lateMessage is a new message that waits for addLate.
type lateMessage struct {
	uid      covey.UID
	replaces inventory.Deleted
}

func (f *folderImport) run(ctx context.Context) (err error) {
	if f.source.NoSelect || f.source.Missing {
		return f.syncSubscription(ctx)
	}
	if err := f.load(ctx); err != nil {
		return err
	}
	// A folder that the user has deleted comes back only if the source has new mail for it.
	if f.box.ID != 0 || !f.st.removed {
		if err := f.prepare(ctx); err != nil {
			return err
		}
	}
	err = f.scan(ctx, f.source, f.wanted, func(m *transfer.Message) error { return f.visit(ctx, m) })
	if err == nil && len(f.late) > 0 {
		err = f.addLate(ctx)
	}
	if failed := errors.Join(f.writer.flush(ctx), f.changes.flush(ctx, f.to, f.box.ID)); failed != nil {
		return failed
	}
	if err != nil {
		f.recordLedger()
		return err
	}
	return f.finish(ctx)
}

func (f *folderImport) load(ctx context.Context) (err error) {
	if f.merged { // an earlier folder of this pass may have changed the mailbox
		if err := f.listBoxes(ctx); err != nil {
			return err
		}
		f.box = f.findBox(f.st)
	}
	if f.previous = new(ledger); f.live {
		if f.previous, err = decodeLedger(f.st.ledger); err != nil {
			return err
		}
	}
	f.ownerHash = f.owner(f.source.Name)
	f.have, err = loadIndex(ctx, f.to, f.box, f.ownerHash)
	f.writer, f.late = f.newWriter(f.folderPlan, f.have), map[uint64]lateMessage{}
	return err
}

// modSeqMargin covers changes on the old server between listing a folder and reading it.
const modSeqMargin = 1 << 20

// prepare creates the mailbox, with the source's UIDVALIDITY if possible.
func (f *folderImport) prepare(ctx context.Context) error {
	var cmd storage.ImportMailbox
	if v := f.source.UIDValidity; v != 0 && !f.st.removed && !f.merged {
		cmd.UIDValidity = v
		if f.source.ModSeq >= f.box.HighestModSeq {
			cmd.ModSeq = min(f.source.ModSeq, storage.MaxImportModSeq-modSeqMargin) + modSeqMargin
		}
		if !f.st.complete || v != f.st.validity {
			// Files do not record the old server's MODSEQ. This value exceeds any counter, and
			// also the value from an earlier import into another Covey cluster.
			cmd.ModSeq = max(cmd.ModSeq, covey.ModSeq(time.Now().Unix())<<12)
		}
		var err error
		if cmd.Replace, err = f.clearIfRenumbered(ctx); err != nil {
			return err
		}
	}
	if err := f.createBox(ctx, f.folderPlan, cmd); err != nil {
		return err
	}
	f.prepared, f.next = true, f.box.UIDNext
	f.keepUIDs = f.source.UIDValidity != 0 && f.box.UIDValidity == f.source.UIDValidity && !f.merged
	f.foreign = !f.keepUIDs && f.adoptedValidity()
	f.report.Folders[f.index].KeptUIDs = f.keepUIDs
	f.st.name, f.st.mailbox, f.st.boxValidity = f.name, f.box.ID, f.box.UIDValidity
	if f.source.UIDValidity != 0 && !f.keepUIDs && (!f.st.complete || f.source.UIDValidity != f.st.validity) {
		reason := "the folder has been used before"
		if f.merged {
			reason = "several folders are merged into it"
		}
		f.note("%s: %s, so the messages get new UIDs and IMAP clients will download them again", f.name, reason)
	}
	return nil
}

// adoptedValidity reports whether the mailbox got its UIDVALIDITY from the source in an earlier pass.
func (f *folderImport) adoptedValidity() bool {
	v := f.box.UIDValidity
	// A pass that was interrupted has recorded the value only in its messages.
	return v != 0 && (v == f.st.validity || slices.ContainsFunc(f.have.own, func(e entry) bool { return e.id == uidID(v, e.uid) }))
}

// renewValidity gives the mailbox a UIDVALIDITY of its own.
func (f *folderImport) renewValidity(ctx context.Context) error {
	if f.keepUIDs, f.foreign = false, false; f.DryRun {
		return nil
	}
	if _, err := f.to.apply(ctx, storage.RenewValidity{Account: f.to.Account.ID, Mailbox: f.box.ID, Time: time.Now()}); err != nil {
		return err
	}
	err := f.createBox(ctx, f.folderPlan, storage.ImportMailbox{}) // reads the new value
	f.st.boxValidity = f.box.UIDValidity
	return err
}

// originOf returns the origin of a source message, without the owner.
func (f *folderImport) originOf(m *transfer.Message) origin {
	key := hash(m.Key)
	if m.FormerKey != "" {
		former := hash(m.FormerKey)
		if _, imported := f.previous.find(former); imported || f.have.find(former) != nil {
			key = former
		}
	}
	if m.UID == 0 || f.source.UIDValidity == 0 {
		return origin{key: key, id: key}
	}
	return origin{key: key, id: uidID(f.source.UIDValidity, m.UID)}
}

// importedBefore returns the ledger ID of a message that an earlier pass imported.
func (f *folderImport) importedBefore(o origin) (uint64, bool) {
	if _, ok := f.previous.find(o.id); ok {
		return o.id, true
	}
	_, ok := f.previous.find(o.key) // it had no UID at the time
	return o.key, ok
}

// wanted predicts whether visit will open the message.
func (f *folderImport) wanted(m *transfer.Message) bool {
	o := f.originOf(m)
	_, before := f.importedBefore(o)
	return !f.DryRun && f.have.find(o.key) == nil && (!before || f.RestoreDeleted) && (f.MaxSize == 0 || m.Size <= f.MaxSize)
}

// visit decides what happens to one entry of the source.
func (f *folderImport) visit(ctx context.Context, m *transfer.Message) error {
	o := f.originOf(m)
	f.seen = append(f.seen, hash(m.Key))
	f.incomplete = f.incomplete || m.Err != nil && m.UID != 0
	if e := f.have.find(o.key); e != nil {
		e.flags |= claimed
		return f.visitKnown(ctx, m, e)
	}
	if m.Skip != "" || m.Err != nil {
		return f.visitUnusable(ctx, m, o)
	}
	id, before := f.importedBefore(o)
	if before && !f.RestoreDeleted {
		f.current.add(id, covey.Flags{})
		return f.visitImported(ctx, m, o)
	}
	c, match, err := f.compare(ctx, m, f.name)
	defer c.close()
	switch {
	case errors.As(err, new(unreadable)):
		return f.writer.reject(ctx, m.Where, errors.Unwrap(err))
	case err != nil:
		return err
	case match.Present:
		f.note("some messages were already there from another source; this import does not change their flags or delete them")
		f.st.shared = true
		f.current.add(o.id, covey.Flags{})
		f.count(f.index, Counts{Present: 1})
		return nil
	}
	if !f.prepared {
		if err := f.prepare(ctx); err != nil {
			return err
		}
	}
	return f.addNew(ctx, newMessage{m, o, c, match.Deleted})
}

// visitImported reports a message that an earlier pass has handled, and that the mailbox has no
// imported copy of. It is never stored again.
func (f *folderImport) visitImported(ctx context.Context, m *transfer.Message, o origin) error {
	present := f.st.shared && (f.have.hasOther(o.key) || f.have.hasOther(o.id))
	if f.st.shared && !present {
		c, match, err := f.compare(ctx, m, f.name)
		if c.close(); err != nil && (stopsPass(ctx, err) || !errors.As(err, new(unreadable))) {
			return err
		}
		present = match.Present
	}
	if present {
		f.count(f.index, Counts{Present: 1})
	} else {
		f.problem(f.index, Skipped, m.Where, "the user has deleted or moved it since it was imported")
	}
	return nil
}

// visitUnusable reports an entry that cannot be imported and matches no message in the mailbox. It
// may be what is left of a message that was intact in an earlier pass.
func (f *folderImport) visitUnusable(ctx context.Context, m *transfer.Message, o origin) error {
	f.incomplete = f.incomplete || m.Key == ""
	if id, before := f.importedBefore(o); before { // the user has deleted it, and a repair must not undo that
		f.current.add(id, covey.Flags{})
	}
	if m.Skip == "" {
		return f.writer.reject(ctx, m.Where, m.Err)
	}
	f.skippedKeys[o.key] = true
	f.problem(f.index, Skipped, m.Where, m.Skip)
	return nil
}

// A newMessage is a message of the source that the account does not have.
type newMessage struct {
	*transfer.Message
	origin   origin
	content  *content          // nil unless it has been opened
	replaces inventory.Deleted // see transfer.NewMessage
}

// addNew stores a new message, or postpones it.
func (f *folderImport) addNew(ctx context.Context, m newMessage) error {
	// The old server may have given the mailbox's next UIDs to other messages.
	if f.foreign && f.More && f.source.UIDValidity == 0 {
		f.unread = true
		f.problem(f.index, Skipped, m.Where, "the source folder has lost its UIDs; a later pass will import it")
		return nil
	}
	if f.foreign {
		f.note("%s: the source no longer has the UIDs of the earlier passes, so the folder has a new UIDVALIDITY and IMAP clients will download it again", f.name)
		if err := f.renewValidity(ctx); err != nil {
			return err
		}
	}
	if !f.keepUIDs {
		return f.add(ctx, m, 0)
	}
	if m.UID >= f.next && m.UID <= storage.MaxUID {
		return f.add(ctx, m, m.UID)
	}
	f.conflict = f.conflict || f.have.hasUID(m.UID)
	// The message needs a new UID, which the old server could still give to another message.
	switch {
	case f.More && m.UID == 0:
		f.problem(f.index, Skipped, m.Where, "the old server has not given it a UID yet; a later pass will import it")
	case f.More:
		f.problem(f.index, Failed, m.Where, "later messages were imported first, so it needs a new UID; the final pass will import it")
	case m.UID == 0:
		return f.add(ctx, m, max(f.next, f.source.UIDNext))
	default:
		f.late[m.origin.key] = lateMessage{m.UID, m.replaces}
	}
	return nil
}

// addLate reads the folder again for the messages that need a new UID. They have to follow all
// messages that keep theirs.
func (f *folderImport) addLate(ctx context.Context) error {
	f.note("%s: some messages could not keep their UIDs, because the folder already had higher ones", f.name)
	isLate := func(m *transfer.Message) bool {
		_, ok := f.late[f.originOf(m).key]
		return ok
	}
	err := f.scan(ctx, f.source, isLate, func(m *transfer.Message) error {
		o := f.originOf(m)
		late, ok := f.late[o.key]
		if !ok {
			return nil
		}
		if delete(f.late, o.key); m.Err != nil || m.Skip != "" {
			return f.visitUnusable(ctx, m, o)
		}
		return f.add(ctx, newMessage{m, o, nil, late.replaces}, max(f.next, f.source.UIDNext))
	})
	if err != nil {
		return err
	}
	for _, late := range slices.SortedFunc(maps.Values(f.late), func(a, b lateMessage) int { return cmp.Compare(a.uid, b.uid) }) {
		f.incomplete, f.unread = true, true
		f.problem(f.index, Failed, fmt.Sprintf("UID %d", late.uid), "the source listed the message, but not when the folder was read again")
	}
	return nil
}

// add stores a message under the given UID, or under the next one if uid is 0.
func (f *folderImport) add(ctx context.Context, m newMessage, uid covey.UID) error {
	flags, c, o := f.writer.keywords.storable(m.Flags), m.content, m.origin
	if c == nil {
		open := f.open
		if f.DryRun {
			open = f.describe
		}
		var err error
		c, err = open(m.Message)
		defer c.close()
		if err != nil {
			return f.writer.reject(ctx, m.Where, err)
		}
	}
	f.next, o.owner = uid+1, f.ownerHash
	n := transfer.NewMessage{UID: uid, Flags: flags, Origin: o.String(), Replaces: m.replaces}
	return f.writer.add(ctx, c, n, o.key, func() { f.current.add(o.id, flags) })
}

// update applies the source's flag changes to a message that is already there.
func (f *folderImport) update(ctx context.Context, m *transfer.Message, e *entry) error {
	f.conflict = f.conflict || f.keepUIDs && m.UID != e.uid && f.have.hasUID(m.UID)
	have := f.have.flagsOf(e)
	base, known := f.previous.find(e.id)
	if m.Err != nil || m.Skip != "" { // its flags may be unreliable, but the copy here is good
		f.note("%s: some messages are no longer readable in the source; the copies from an earlier pass were kept", f.name)
		if !known {
			base = have
		}
		f.current.add(e.id, base)
		f.count(f.index, Counts{Present: 1})
		return nil
	}
	source := f.writer.keywords.storable(m.Flags)
	f.current.add(e.id, source)
	want := source
	if f.live && !have.Equal(base) {
		want = f.writer.keywords.storable(have.Without(base.Without(source)).With(source.Without(base)))
	}
	if want.Equal(have) {
		f.count(f.index, Counts{Present: 1})
		return nil
	}
	f.count(f.index, Counts{Present: 1, FlagsChanged: 1})
	if !f.DryRun && f.changes.add(e.uid, want) >= pagesize.Of(maxPendingFlags) {
		return f.changes.flush(ctx, f.to, f.box.ID)
	}
	return nil
}

// finish completes a folder that was read to the end.
func (f *folderImport) finish(ctx context.Context) error {
	f.incomplete = f.incomplete || f.doubted[f.source.Name]
	// A failed or hidden message keeps its chance of getting its UID in the next pass.
	if f.keepUIDs && f.source.UIDNext > f.next && (!f.More || f.report.Folders[f.index].Failed == 0 && !f.doubted[f.source.Name]) {
		if err := f.createBox(ctx, f.folderPlan, storage.ImportMailbox{UIDValidity: f.source.UIDValidity, UIDNext: f.source.UIDNext}); err != nil {
			return err
		}
	}
	if f.conflict {
		f.note("%s: both servers have given the same UID to different messages, so the folder has a new UIDVALIDITY and IMAP clients will download it again", f.name)
		if err := f.renewValidity(ctx); err != nil {
			return err
		}
	}
	f.report.Folders[f.index].KeptUIDs = f.keepUIDs
	if err := f.syncSubscription(ctx); err != nil {
		return err
	}
	r := f.unclaimed(f.folderPlan, f.have, f.previous)
	switch {
	// A folder that has lost both its mail and its UIDs is more likely unmounted than emptied.
	case f.report.Folders[f.index].Found == 0 && len(f.have.own) > 0 && f.st.validity != 0 && f.source.UIDValidity != f.st.validity && !f.AllowMassDelete:
		f.skipRemoval(r, unmounted)
		return nil
	case f.incomplete:
		f.skipRemoval(r, badListing)
	default:
		f.removal = r
	}
	if f.source.UIDValidity != 0 && !f.retryClear {
		f.st.validity = f.source.UIDValidity
	}
	f.st.complete = true
	f.recordLedger()
	return nil
}

// recordLedger replaces the folder's ledger. Messages that the source did not list stay in it until
// a pass deletes them. A skipped deletion is thus still possible later, and a message that the user has
// deleted does not return after a listing that left it out.
func (f *folderImport) recordLedger() {
	for i := range f.have.own {
		if e := &f.have.own[i]; e.flags&claimed == 0 && !f.live {
			f.current.add(e.id, f.have.flagsOf(e))
		}
	}
	f.current.addMissing(f.previous)
	f.st.ledger = f.current.encode()
}

// syncSubscription applies the source's subscription if it has changed since the previous pass.
func (f *folderImport) syncSubscription(ctx context.Context) error {
	on, first := f.source.Subscribed, !f.st.complete
	changed := on != f.st.subscribed
	if first {
		// An existing subscription stays. So does that of INBOX, which most sources do not list.
		changed = on && changed || !on && f.st.created && f.name != storage.Inbox && !f.boxes[f.name].Subscribed
	}
	f.st.subscribed = on
	if !changed || f.st.removed && !f.prepared {
		return nil
	}
	return f.subscribe(ctx, f.name, on)
}

// maxPendingFlags is the number of flag changes that are collected before they are sent.
const maxPendingFlags = 10000

// flagChanges groups messages by their new flags, so that one command serves many.
type flagChanges struct {
	flags flagTable
	uids  [][]covey.UID // indexed like flags.sets
	count int
}

// add records a change and returns the number of pending changes.
func (c *flagChanges) add(uid covey.UID, flags covey.Flags) int {
	i := c.flags.add(flags)
	if int(i) == len(c.uids) {
		c.uids = append(c.uids, nil)
	}
	c.uids[i] = append(c.uids[i], uid)
	c.count++
	return c.count
}

func (c *flagChanges) flush(ctx context.Context, to Destination, box covey.MailboxID) error {
	var cmds []storage.Command
	for i, uids := range c.uids {
		cmds = append(cmds, storage.StoreFlags{Account: to.Account.ID, Mailbox: box, UIDs: rangesOf(uids), Op: storage.SetFlags, Flags: c.flags.sets[i]})
	}
	if *c = (flagChanges{}); len(cmds) == 0 {
		return nil
	}
	results, err := to.Client.ApplyIdempotent(ctx, to.Account.Shard, cmds...)
	for _, r := range results {
		if err == nil {
			err = r.Err
		}
	}
	return err
}

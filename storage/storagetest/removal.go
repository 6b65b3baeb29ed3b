package storagetest

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func byOperator(id uint64) storage.Removal { return storage.Removal{ID: id, ByOperator: true} }

func (d *driver) remove(box covey.MailboxID, r storage.Removal) []storage.UIDRange {
	d.t.Helper()
	return d.must(storage.RemoveMessages{Account: 1, Mailbox: box, UIDs: all, Time: d.now, Removal: r}).UIDs
}

func removedOf(t testing.TB, state storage.State, a covey.AccountID) []storage.Retained {
	t.Helper()
	return retainedOf(t, state, storage.RetainedQuery{Account: a, Removed: true})
}

func (d *driver) wantRemoved(n int) []uint64 {
	d.t.Helper()
	list := removedOf(d.t, d.state, 1)
	d.equal("removed entries", len(list), n)
	return storage.RetainedIDs(list)
}

// undo returns the number of entries that were restored.
func (d *driver) undo(ids []uint64, r storage.Removal) (n int) {
	d.t.Helper()
	for _, p := range d.must(storage.UndoRemoval{Account: 1, IDs: ids, Time: d.now, Removal: r}).Placed {
		if p.Mailbox != 0 {
			n++
		}
	}
	return n
}

func testRemoval(t *testing.T, open Opener) {
	d := newDriver(t, open)
	first := d.add(storage.Inbox, "bad", 1, covey.NewFlags(covey.Seen|covey.Deleted, "todo"))
	inbox := first.Mailbox
	d.must(storage.Copy{Account: 1, Mailbox: inbox, UIDs: all, To: "Trash", Time: d.now})
	d.must(storage.Copy{Account: 1, Mailbox: inbox, UIDs: all, To: storage.Inbox, Time: d.now})
	drafts := d.add("Drafts", "v1", 7, covey.NewFlags(covey.Draft)).Mailbox
	d.add("Drafts", "v2", 7, covey.NewFlags(covey.Draft))
	before := d.messages(storage.Query{Mailbox: inbox})

	d.mustFail(storage.RemoveMessages{Account: 1, Mailbox: inbox, UIDs: all, Time: d.now}, covey.Invalid)
	d.mustFail(storage.RemoveMessages{Account: 2, Mailbox: inbox, UIDs: all, Time: d.now, Removal: byOperator(9)}, covey.NotFound)
	d.equal("removed UIDs", d.remove(inbox, byOperator(9)), runs(1, 2))
	d.equal("repeated removal", len(d.remove(inbox, byOperator(9))), 0)
	d.remove(drafts, byOperator(9))
	ids := d.wantRemoved(4)

	d.wantRetained(1)
	accounts, _ := d.state.RetainingAccounts(0, 10)
	d.equal("accounts with deleted mail", len(accounts), 0)
	own, _ := d.state.RetainedTotal(1)
	d.equal("total of the account", own, storage.RetainedTotal{})
	shard, _ := d.state.RetainedTotal(0)
	d.equal("total of the shard", shard, storage.RetainedTotal{Messages: 4, Bytes: 10})

	d.undelete(ids...)
	d.must(storage.Undelete{Account: 1, IDs: ids, Time: d.now, ToInbox: true})
	d.must(storage.HideRetained{Account: 1, IDs: ids})
	d.must(storage.UndoRemoval{Account: 2, IDs: ids, Time: d.now, Removal: byOperator(9)})
	d.equal("undone by a domain admin", d.undo(ids, storage.Removal{ID: 9}), 0)
	d.equal("undone under another ID", d.undo(ids, byOperator(8)), 0)
	d.wantRemoved(4)

	d.equal("undone", d.undo(ids, byOperator(9)), 4)
	d.equal("undone again", d.undo(ids, byOperator(9)), 0)
	d.equal("drafts", d.uids(drafts), []covey.UID{3, 4})
	for i, m := range d.messages(storage.Query{Mailbox: inbox, Identity: true}) {
		d.equal("flags", m.Flags, before[i].Flags)
		d.equal("date", m.Date, before[i].Date)
		d.equal("UIDL", m.UIDL, fmt.Sprintf("%d.%d", first.UIDValidity, i+1))
	}
	d.equal("identical copies", d.uids(inbox), []covey.UID{3, 4})
}

func testRemovalAndDeletedMail(t *testing.T, open Opener) {
	const limit = 7
	d := newDriver(t, open)
	d.expungeRetaining(d.add(storage.Inbox, "one", 0, covey.Flags{}), limit)
	d.remove(d.add(storage.Inbox, "far too large", 0, covey.Flags{}).Mailbox, storage.Removal{ID: 9})
	d.expungeRetaining(d.add(storage.Inbox, "two", 0, covey.Flags{}), limit)
	d.wantRetained(1, "INBOX: one", "INBOX: two")
	for _, text := range []string{"six", "ten"} {
		d.expungeRetaining(d.add(storage.Inbox, text, 0, covey.Flags{}), limit)
	}
	ids := d.wantRetained(1, "INBOX: six", "INBOX: ten")
	d.wantRemoved(1)

	before := dumpRetained(t, d.state).Entries
	d.now = d.now.Add(time.Hour)
	hide := storage.HideRetained{Account: 2, IDs: ids[:1], Removal: storage.Removal{ID: 9}}
	d.equal("hidden in another account", len(d.must(hide).Placed), 0)
	hide.Account = 1
	d.equal("hidden", len(d.must(hide).Placed), 1)
	d.equal("hidden again", len(d.must(hide).Placed), 0)
	d.undelete(ids[0])
	d.wantRetained(1, "INBOX: ten")
	d.equal("undone by an operator", d.undo(d.wantRemoved(2), byOperator(9)), 2)
	d.equal("deleted mail", dumpRetained(t, d.state).Entries, before)
	d.equal("messages", len(d.uids(d.mailbox(1, storage.Inbox).ID)), 1)

	d.mustFail(storage.HideRetained{Account: 1, IDs: make([]uint64, storage.MaxRetainedIDs+1)}, covey.Invalid)
	d.equal("purged", len(d.must(storage.HideRetained{Account: 1, IDs: ids}).Placed), 2)
	d.equal("bodies", len(dump(t, d.state).Bodies), 1)
}

func testRemovalAndFolders(t *testing.T, open Opener) {
	d := newDriver(t, open)
	for _, name := range []string{"Renamed", "Deleted", "Purged"} {
		d.create(1, name)
		d.remove(d.add(name, name, 0, covey.Flags{}).Mailbox, byOperator(9))
	}
	d.must(storage.RenameMailbox{Account: 1, From: "Renamed", To: "New", Time: d.now})
	d.must(storage.DeleteMailbox{Account: 1, Name: "Deleted", Retain: storage.Retention{Time: d.now}})
	d.must(storage.DeleteMailbox{Account: 1, Name: "Purged"})
	folder := d.wantRetained(1, "Deleted")
	d.equal("hidden folders", len(d.must(storage.HideRetained{Account: 1, IDs: folder, Removal: byOperator(9)}).Placed), 0)
	d.undelete(folder...)
	d.equal("messages in a recovered folder", d.mailbox(1, "Deleted").Messages, uint32(0))
	d.must(storage.DeleteMailbox{Account: 1, Name: "Deleted", Retain: storage.Retention{Time: d.now}})

	d.undo(d.wantRemoved(3), byOperator(9))
	for _, name := range []string{"New", "Deleted", storage.Inbox} {
		d.equal("messages in "+name, d.mailbox(1, name).Messages, uint32(1))
		d.remove(d.mailbox(1, name).ID, byOperator(10))
	}
	d.must(storage.Purge{IDs: d.wantRemoved(3)[:1]})
	d.wantRemoved(2)
	d.must(storage.DropAccount{Account: 1})
	d.equal("after dropping the account", dumpRetained(t, d.state), retainedDump{Totals: []storage.RetainedTotal{{}}})
}

// drawRemoval returns a random command that marks or unmarks entries. deleted are IDs of unmarked ones.
func (w *model) drawRemoval(rt *rapid.T, a covey.AccountID, box covey.MailboxID, deleted []uint64) storage.Command {
	r := storage.Removal{ID: rapid.SampledFrom([]uint64{1, 1, 2, 0}).Draw(rt, "removal"), ByOperator: rapid.Bool().Draw(rt, "operator")}
	switch rapid.IntRange(0, 2).Draw(rt, "step") {
	case 0:
		return storage.RemoveMessages{Account: a, Mailbox: box, UIDs: w.uids(rt), Time: w.now, Removal: r}
	case 1:
		return storage.HideRetained{Account: a, IDs: deleted, Removal: r}
	}
	return storage.UndoRemoval{Account: a, IDs: append(storage.RetainedIDs(removedOf(w.t, w.ref, a)), deleted...), Time: w.now, Removal: r}
}

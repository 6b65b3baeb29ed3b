package storagetest

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// A retainedDump holds everything that a RetainedReader returns.
type retainedDump struct {
	Entries, Newest, Oldest []storage.Retained
	Removed                 []storage.Retained
	Totals                  []storage.RetainedTotal
	Accounts                []covey.AccountID
}

func dumpRetained(t testing.TB, state storage.State) (d retainedDump) {
	t.Helper()
	var err error
	if d.Oldest, err = state.OldestRetained(1000); err != nil {
		t.Fatal(err)
	}
	if d.Accounts, err = state.RetainingAccounts(0, numAccounts); err != nil {
		t.Fatal(err)
	}
	for _, a := range append([]covey.AccountID{0}, d.Accounts...) {
		total, err := state.RetainedTotal(a)
		if err != nil {
			t.Fatal(err)
		}
		d.Totals = append(d.Totals, total)
		d.Entries = append(d.Entries, retainedOf(t, state, storage.RetainedQuery{Account: a, Kind: storage.RetainedAll})...)
		d.Newest = append(d.Newest, retainedOf(t, state, storage.RetainedQuery{Account: a, Newest: true})...)
	}
	for a := range covey.AccountID(numAccounts) {
		// An account that is being moved cannot be read. Oldest has its entries.
		page, _ := state.Retained(storage.RetainedQuery{Account: a + 1, Removed: true, Newest: true, Limit: 1000})
		d.Removed = append(d.Removed, page...)
	}
	return d
}

// retainedOf reads all entries that q selects, in small pages.
func retainedOf(t testing.TB, state storage.State, q storage.RetainedQuery) (list []storage.Retained) {
	t.Helper()
	for q.Limit = 3; ; q.After = list[len(list)-1].ID {
		page, err := state.Retained(q)
		if err != nil {
			t.Fatal(err)
		}
		if len(page) == 0 {
			return list
		}
		list = append(list, page...)
	}
}

// retained returns the IDs of an account's entries, and describes each as its folder and summary.
func (d *driver) retained(a covey.AccountID) (ids []uint64, texts []string) {
	d.t.Helper()
	for _, e := range retainedOf(d.t, d.state, storage.RetainedQuery{Account: a}) {
		text := e.Folder
		if !e.IsFolder() {
			summary, err := d.state.Summary(e.Message.Body)
			if err != nil {
				d.t.Fatal(err)
			}
			text += ": " + string(summary)
		}
		ids, texts = append(ids, e.ID), append(texts, text)
	}
	return ids, texts
}

func (d *driver) wantRetained(a covey.AccountID, want ...string) []uint64 {
	d.t.Helper()
	ids, texts := d.retained(a)
	d.equal(fmt.Sprintf("retained by account %d", a), texts, want)
	return ids
}

// add appends a message whose content and summary are the given text.
func (d *driver) add(mailbox, text string, id message.Key, f covey.Flags) storage.Placed {
	d.t.Helper()
	h := message.Heading{ID: id}
	return d.must(storage.Append{
		Account: 1, Mailbox: mailbox, Time: d.now, Date: noon.Add(-time.Hour), Flags: f, Heading: h.Encode(), Summary: []byte(text), Body: inline(text),
	}).Placed[0]
}

func (d *driver) expungeRetaining(p storage.Placed, limit int64) {
	d.t.Helper()
	d.must(storage.Expunge{Account: 1, Mailbox: p.Mailbox, UIDs: runs(p.UID, p.UID), Retain: storage.Retention{Time: d.now, Limit: limit}})
}

func (d *driver) undelete(ids ...uint64) []storage.Placed {
	d.t.Helper()
	return d.must(storage.Undelete{Account: 1, IDs: ids, Time: d.now}).Placed
}

func testRetention(t *testing.T, open Opener) {
	d := newDriver(t, open)
	d.create(1, "Work")
	first := d.add("Work", "first", 1, covey.NewFlags(covey.Seen|covey.Deleted, "todo"))
	want := d.messages(storage.Query{Mailbox: first.Mailbox, Summary: true})[0]
	d.expungeRetaining(first, 0)
	d.must(storage.RenameMailbox{Account: 1, From: "Work", To: "Job", Time: d.now})
	ids := d.wantRetained(1, "Job: first")
	account, _ := d.state.Account(1)
	d.equal("quota usage", account.Bytes, int64(0))

	d.equal("recovery by another account", d.must(storage.Undelete{Account: 2, IDs: ids, Time: d.now}).Placed, []storage.Placed{{}})
	d.mustFail(storage.Undelete{Account: 1, IDs: ids, Time: d.now, Quota: 4}, covey.OverQuota)
	d.equal("UID", d.undelete(ids...)[0].UID, covey.UID(2))
	d.equal("repeated recovery", d.undelete(ids...), []storage.Placed{{}})
	got := d.messages(storage.Query{Mailbox: first.Mailbox, Summary: true})
	want.UID, want.ModSeq, want.Conversation, want.Flags.System = 2, 4, 2, covey.Seen
	d.equal("recovered message", got, []storage.Message{want})

	// A move by copy and expunge retains nothing, and neither does a plain Expunge.
	moved := d.must(storage.Copy{Account: 1, Mailbox: first.Mailbox, UIDs: all, To: "Trash", Time: d.now}).Placed[0]
	d.expungeRetaining(storage.Placed{Mailbox: first.Mailbox, UID: 2}, 0)
	d.must(storage.Expunge{Account: 1, Mailbox: moved.Mailbox, UIDs: all})
	d.wantRetained(1)

	// Another account's copy of a delivery does not count.
	both := d.delivery(1, storage.Inbox, "both")
	both.Recipients = append(both.Recipients, storage.Recipient{Account: 2, Mailbox: storage.Inbox})
	d.expungeRetaining(d.must(both).Placed[0], 0)
	inbox := d.undelete(d.wantRetained(1, "INBOX: summary of both")...)[0]
	kept := d.messages(storage.Query{Mailbox: inbox.Mailbox, Identity: true})[0]
	d.equal("UID and UIDL", fmt.Sprint(kept.UID, " ", kept.UIDL), fmt.Sprintf("2 %d.1", inbox.UIDValidity))

	// One of two identical messages is recovered, unless it has been stored again in the meantime.
	twin := d.add("Job", "twin", 5, covey.Flags{})
	d.add("Job", "twin", 5, covey.Flags{})
	d.expungeRetaining(twin, 0)
	twin = d.undelete(d.wantRetained(1, "Job: twin")...)[0]
	d.equal("an identical message is skipped", twin.Repeat, false)
	d.expungeRetaining(twin, 0)
	d.add("Job", "twin", 5, covey.Flags{})
	d.equal("a message that was stored again is skipped", d.undelete(d.wantRetained(1, "Job: twin")...)[0].Repeat, true)

	// Only the last version of a draft is retained, and it is not recovered once it has been sent.
	draft := covey.NewFlags(covey.Draft)
	v1, v2 := d.add("Drafts", "v1", 7, draft), d.add("Drafts", "v2", 7, draft)
	d.expungeRetaining(v1, 0)
	d.expungeRetaining(v2, 0)
	ids = d.wantRetained(1, "Drafts: v2")
	d.add("Sent", "sent", 7, covey.Flags{})
	d.equal("a sent draft is skipped", d.undelete(ids...)[0].Repeat, true)
	d.equal("drafts", d.uids(v1.Mailbox), []covey.UID(nil))
	d.wantRetained(1)
}

func testRetainedTwins(t *testing.T, open Opener) {
	d := newDriver(t, open)
	skipped := func(retained ...string) (n int) {
		for _, p := range d.must(storage.Undelete{Account: 1, IDs: d.wantRetained(1, retained...), Time: d.now, KeepIdentical: true}).Placed {
			if p.Repeat {
				n++
			}
		}
		return n
	}
	d.expungeRetaining(d.add(storage.Inbox, "twin", 5, covey.Flags{}), 0)
	twin := d.add(storage.Inbox, "twin", 5, covey.Flags{})
	d.equal("skipped for a later twin", skipped("INBOX: twin"), 0)

	d.must(storage.Copy{Account: 1, Mailbox: twin.Mailbox, UIDs: runs(twin.UID, twin.UID), To: storage.Inbox, Time: d.now})
	d.must(storage.Expunge{Account: 1, Mailbox: twin.Mailbox, UIDs: all, Retain: storage.Retention{Time: d.now, Copies: true}})
	d.equal("skipped among copies of one body", skipped("INBOX: twin", "INBOX: twin", "INBOX: twin"), 0)

	// An earlier release has restored a delivered message.
	mail, heading := d.delivery(1, storage.Inbox, "mail"), message.Heading{ID: 6}
	mail.Recipients[0].Prefix, mail.Heading, mail.Time = []byte("Delivered-To: a\r\n"), heading.Encode(), d.now.Add(-time.Minute)
	d.expungeRetaining(d.must(mail).Placed[0], 0)
	mail.ID = d.id()
	d.must(mail)
	d.equal("skipped for a restored copy", skipped("INBOX: summary of mail"), 1)
}

func testRetainedFolders(t *testing.T, open Opener) {
	d := newDriver(t, open)
	d.must(storage.CreateMailbox{Account: 1, Name: "Old", Use: storage.Archive, Time: d.now})
	d.create(1, "Old/Empty")
	d.create(1, "Old/Full")
	a := d.add("Old/Full", "a", 1, covey.Flags{})
	d.add("Old/Full", "b", 2, covey.Flags{})
	d.must(storage.Copy{Account: 1, Mailbox: a.Mailbox, UIDs: runs(1, 1), To: storage.Inbox, Time: d.now})
	for _, name := range []string{"Old/Full", "Old/Empty", "Old", "Junk"} {
		d.must(storage.DeleteMailbox{Account: 1, Name: name, Retain: storage.Retention{Time: d.now}})
	}
	ids := d.wantRetained(1, "Old/Full: a", "Old/Full: b", "Old/Full", "Old/Empty", "Old", "Junk")
	d.mustFail(storage.Undelete{Account: 1, IDs: ids, Time: d.now, MaxMailboxes: 2}, covey.Limit)

	// The rest of a folder follows the part that was recovered first.
	d.undelete(ids[0])
	d.must(storage.RenameMailbox{Account: 1, From: "Old/Full", To: "New", Time: d.now})
	d.undelete(d.wantRetained(1, "New: b", "Old/Empty", "Old", "Junk")...)
	d.wantRetained(1)
	d.equal("messages", d.uids(d.mailbox(1, "New").ID), []covey.UID{1, 2})
	d.equal("special use", d.mailbox(1, "Old").Use, storage.Archive)
	d.equal("special use of a default folder", d.mailbox(1, "Junk").Use, storage.Junk)
	d.mailbox(1, "Old/Empty")

	// If a folder was deleted without retention, its messages return to INBOX.
	d.expungeRetaining(d.add("New", "c", 3, covey.Flags{}), 0)
	d.must(storage.DeleteMailbox{Account: 1, Name: "New"})
	d.wantRetained(1, "INBOX: c")
	d.must(storage.DropAccount{Account: 1})
	d.equal("after dropping the account", dumpRetained(t, d.state), retainedDump{Totals: []storage.RetainedTotal{{}}})
}

func testRetentionLimits(t *testing.T, open Opener) {
	d := newDriver(t, open)
	for _, text := range []string{"one", "two", "six", "far too large"} {
		d.expungeRetaining(d.add(storage.Inbox, text, 0, covey.Flags{}), 7)
	}
	ids := d.wantRetained(1, "INBOX: two", "INBOX: six")
	total, _ := d.state.RetainedTotal(0)
	d.equal("total", total, storage.RetainedTotal{Messages: 2, Bytes: 6})

	d.equal("entries recovered within the quota", len(d.must(storage.Undelete{Account: 1, IDs: ids, Time: d.now, Quota: 4}).Placed), 1)
	d.mustFail(storage.Purge{IDs: make([]uint64, storage.MaxRetainedIDs+1)}, covey.Invalid)
	d.must(storage.Purge{IDs: ids})
	d.equal("bodies", len(dump(t, d.state).Bodies), 1)

	d.expungeRetaining(d.add(storage.Inbox, "new", 0, covey.Flags{}), 0)
	if id := d.wantRetained(1, "INBOX: new")[0]; id <= ids[1] {
		t.Errorf("ID %d was assigned after %d", id, ids[1])
	}
}

// drawRetention returns a random command that adds, recovers or purges retained entries.
func (w *model) drawRetention(rt *rapid.T, a covey.AccountID) storage.Command {
	retain := storage.Retention{Time: w.now, Limit: rapid.SampledFrom([]int64{0, 0, 25}).Draw(rt, "limit")}
	var ids []uint64
	for _, e := range retainedOf(w.t, w.ref, storage.RetainedQuery{Account: a, Newest: rapid.Bool().Draw(rt, "newest")}) {
		ids = append(ids, e.ID)
	}
	ids = append(ids[:rapid.IntRange(0, len(ids)).Draw(rt, "entries")], rapid.Uint64Range(0, 9).Draw(rt, "id"))
	boxes, err := w.ref.Mailboxes(a)
	if err != nil || len(boxes) == 0 {
		return w.deliver(rt)
	}
	switch box := rapid.SampledFrom(boxes).Draw(rt, "mailbox"); rapid.IntRange(0, 8).Draw(rt, "retention") {
	case 0:
		return storage.Purge{IDs: ids}
	case 1:
		return storage.DeleteMailbox{Account: a, Name: box.Name, Retain: retain}
	case 2, 3:
		return storage.Expunge{Account: a, Mailbox: box.ID, UIDs: w.uids(rt), Retain: retain}
	case 4, 5, 6:
		return w.drawRemoval(rt, a, box.ID, ids)
	}
	return storage.Undelete{Account: a, IDs: ids, Time: w.now, Quota: rapid.SampledFrom([]int64{0, 0, 50}).Draw(rt, "quota")}
}

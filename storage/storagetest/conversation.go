package storagetest

import (
	"errors"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// readConversations reads each message's conversation and the bodies that still need a heading.
func (p *stateDump) readConversations(t testing.TB, state storage.State) {
	t.Helper()
	for _, v := range p.Views {
		for _, m := range v.Messages {
			list, err := state.Conversation(v.Mailbox.Account, m.Conversation)
			if err != nil {
				t.Fatalf("conversation %d: %v", m.Conversation, err)
			}
			p.Conversations[m.Conversation] = list
			latest, err := state.Members(v.Mailbox.Account, m.Conversation, 2)
			if want := list[max(0, len(list)-2):]; err != nil || !slices.EqualFunc(latest, want, func(m storage.Member, at storage.Located) bool { return m.Located == at }) {
				t.Fatalf("conversation %d ends with %v, want %v, error %v", m.Conversation, latest, want, err)
			}
		}
	}
	var err error
	if p.Undescribed, err = state.Undescribed(1000); err != nil {
		t.Fatalf("list undescribed bodies: %v", err)
	}
	if done, err := state.Described(); done != (len(p.Undescribed) == 0) || err != nil {
		t.Errorf("described is %v with %d bodies to describe, error %v", done, len(p.Undescribed), err)
	}
}

// heading returns an encoded heading with the given Message-ID and parent IDs.
func heading(id message.Key, parents ...message.Key) []byte {
	h := message.Heading{ID: id, Parents: parents}
	return h.Encode()
}

// conversations returns the conversation ID of each message in a mailbox.
func (d *driver) conversations(id covey.MailboxID) []uint64 {
	d.t.Helper()
	var list []uint64
	for _, m := range d.messages(storage.Query{Mailbox: id}) {
		list = append(list, m.Conversation)
	}
	return list
}

func testConversations(t *testing.T, open Opener) {
	d := newDriver(t, open)
	var inbox covey.MailboxID
	for _, c := range []struct {
		name    string
		heading []byte
		want    uint64
	}{
		{"new message", heading(10), 1},
		{"second new message", heading(20), 2},
		{"reply", heading(11, 10), 1},
		{"reply to an unknown message", heading(31, 29, 30), 3},
		{"its parent, arriving later", heading(30), 3},
		{"its grandparent, arriving later", heading(29), 3},
		{"reply to two conversations: the nearest parent wins", heading(40, 10, 20), 2},
		{"reply to that reply", heading(41, 40), 2},
		{"nearest parent unknown", heading(42, 11, 99), 1},
		{"duplicate Message-ID", heading(10), 1},
		{"no Message-ID", heading(0), 4},
		{"reply without a Message-ID", heading(0, 42), 1},
		{"reply to itself", heading(50, 50, 0, 50), 5},
		{"conversations are not merged", heading(99, 20, 50), 5},
		{"an ID keeps its original conversation", heading(51, 99), 1},
	} {
		m := d.delivery(1, "INBOX", c.name)
		m.Heading = c.heading
		inbox = d.must(m).Placed[0].Mailbox
		if list := d.conversations(inbox); list[len(list)-1] != c.want {
			t.Errorf("%s: conversation %d, want %d", c.name, list[len(list)-1], c.want)
		}
	}
	// A reply in another mailbox is copied and then moved.
	sent := d.must(storage.Append{Account: 1, Mailbox: "Sent", Time: d.now, Date: d.now, Heading: heading(60, 41), Body: inline("x")}).Mailbox.ID
	d.must(storage.Copy{Account: 1, Mailbox: sent, UIDs: all, To: "Archive", Time: d.now})
	trash := d.must(storage.Copy{Account: 1, Mailbox: sent, UIDs: all, To: "Trash", Time: d.now, Move: true}).Mailbox.ID
	d.equal("moved", d.conversations(trash), []uint64{2})
	archive := d.mailbox(1, "Archive").ID
	list, err := d.state.Conversation(1, 2)
	if err != nil {
		t.Fatal(err)
	}
	d.equal("messages of a conversation", list, []storage.Located{{Mailbox: inbox, UID: 2}, {Mailbox: inbox, UID: 7}, {Mailbox: inbox, UID: 8}, {Mailbox: archive, UID: 1}, {Mailbox: trash, UID: 1}})
	d.must(storage.StoreFlags{Account: 1, Mailbox: trash, UIDs: all, Op: storage.AddFlags, Flags: covey.Flags{System: covey.Seen}})
	latest, err := d.state.Members(1, 2, 3)
	d.equal("latest messages of a conversation", latest, []storage.Member{
		{Located: storage.Located{Mailbox: inbox, UID: 8}}, {Located: storage.Located{Mailbox: archive, UID: 1}},
		{Located: storage.Located{Mailbox: trash, UID: 1}, Flags: covey.Seen},
	})
	if none, err2 := d.state.Members(1, 2, 0); len(none) > 0 || err2 != nil || err != nil {
		t.Errorf("members with limit 0: %v, errors %v, %v", none, err, err2)
	}
	// Conversations are separate for each account.
	both := d.delivery(2, "INBOX", "to two")
	both.Heading = heading(70, 10)
	both.Recipients = append(both.Recipients, storage.Recipient{Account: 1, Mailbox: "INBOX"})
	r := d.must(both)
	d.equal("conversation in another account", d.conversations(r.Placed[0].Mailbox), []uint64{6})
	for _, c := range []struct {
		account covey.AccountID
		id      uint64
	}{{2, 2}, {1, 6}, {1, 0}, {1, 1 << 40}} {
		list, err := d.state.Conversation(c.account, c.id)
		latest, err2 := d.state.Members(c.account, c.id, 9)
		if len(list)+len(latest) > 0 || err2 != nil || err != nil {
			t.Errorf("conversation %d of account %d: %v and %v, error %v", c.id, c.account, list, latest, errors.Join(err, err2))
		}
	}
	bad := d.delivery(1, "INBOX", "x")
	bad.Heading = []byte{99}
	d.mustFail(bad, covey.Invalid)
	d.mustFail(storage.Append{Account: 1, Mailbox: "Sent", Heading: bad.Heading}, covey.Invalid)
}

// testConversationCleanup verifies that a conversation's message IDs stay in the index until its
// last message is deleted, and are removed then.
func testConversationCleanup(t *testing.T, open Opener) {
	d := newDriver(t, open)
	deliver := func(heading []byte) storage.Placed {
		t.Helper()
		c := d.delivery(1, "INBOX", "x")
		c.Heading = heading
		return d.must(c).Placed[0]
	}
	last := func(want uint64) {
		t.Helper()
		list := d.conversations(d.mailbox(1, "INBOX").ID)
		d.equal("conversation", list[len(list)-1], want)
	}
	parent, reply := deliver(heading(1)), deliver(heading(2, 1))
	d.must(storage.Expunge{Account: 1, Mailbox: parent.Mailbox, UIDs: runs(parent.UID, parent.UID)})
	deliver(heading(3, 1))
	last(1)
	d.create(1, "old")
	d.must(storage.Copy{Account: 1, Mailbox: parent.Mailbox, UIDs: runs(reply.UID, reply.UID), To: "old", Time: d.now, Move: true})
	d.must(storage.Expunge{Account: 1, Mailbox: parent.Mailbox, UIDs: all})
	deliver(heading(4, 3))
	last(1)
	d.must(storage.Expunge{Account: 1, Mailbox: parent.Mailbox, UIDs: all})
	d.must(storage.DeleteMailbox{Account: 1, Name: "old"})
	deliver(heading(5, 1, 2, 3, 4))
	last(2)
	d.must(storage.DropAccount{Account: 1})
	deliver(heading(5))
	last(3)
}

func testDescribe(t *testing.T, open Opener) {
	d := newDriver(t, open)
	inbox := d.deliver(1, "INBOX", 5) // bodies 1 to 5
	d.must(storage.Copy{Account: 1, Mailbox: inbox, UIDs: runs(2, 2), To: "Trash", Time: d.now})
	d.must(storage.Expunge{Account: 1, Mailbox: inbox, UIDs: runs(3, 3)})
	late := d.delivery(1, "INBOX", "x")
	late.Heading = heading(9, 4)
	d.must(late)
	undescribed := func(limit int, want ...covey.BodyID) {
		t.Helper()
		list, err := d.state.Undescribed(limit)
		if err != nil {
			t.Fatal(err)
		}
		d.equal("bodies to describe", list, want)
	}
	undescribed(2, 1, 2)
	before := d.mailbox(1, "INBOX").HighestModSeq
	d.must(storage.Describe{Upto: 2, Bodies: []storage.Described{{Body: 1, Heading: heading(1)}, {Body: 2, Heading: heading(0)}}})
	undescribed(9, 4, 5)
	trash := d.mailbox(1, "Trash").ID
	d.equal("conversations", [][]uint64{d.conversations(inbox), d.conversations(trash)}, [][]uint64{{2, 3, 0, 0, 1}, {3}})
	d.equal("headings", d.messages(storage.Query{Mailbox: trash, Heading: true})[0].Heading, heading(0))
	d.mustFail(storage.Describe{Upto: 9, Bodies: []storage.Described{{Body: 4, Heading: []byte{99}}}}, covey.Invalid)
	d.mustFail(storage.Describe{Upto: 9, Bodies: make([]storage.Described, storage.MaxDescribed+1)}, covey.Invalid)
	// Body 5 is skipped, body 3 was deleted, and body 1 already has a heading.
	d.must(storage.Describe{Upto: 5, Bodies: []storage.Described{{Body: 1, Heading: heading(7)}, {Body: 3, Heading: heading(3)}, {Body: 4, Heading: heading(4)}}})
	undescribed(9)
	d.equal("conversations", d.conversations(inbox), []uint64{2, 3, 1, 4, 1})
	d.equal("its heading", d.messages(storage.Query{Mailbox: inbox, Heading: true, UIDs: runs(1, 1)})[0].Heading, heading(1))
	d.equal("MODSEQ", d.mailbox(1, "INBOX").HighestModSeq, before)
	// One Describe may cover at most MaxDescribed bodies, including those that it skips.
	d.deliver(1, "INBOX", storage.MaxDescribed+1)
	d.mustFail(storage.Describe{Upto: 1 << 40}, covey.Invalid)
	list, err := d.state.Undescribed(storage.MaxDescribed)
	if err != nil || len(list) != storage.MaxDescribed {
		t.Fatalf("%d bodies to describe, error %v", len(list), err)
	}
	d.must(storage.Describe{Upto: list[len(list)-1]})
	undescribed(9, list[len(list)-1]+1)
}

func testSaveRecent(t *testing.T, open Opener) {
	d := newDriver(t, open)
	d.deliver(2, "INBOX", 2)
	if got := d.mailbox(2, "INBOX").Recent; got != 3 {
		t.Errorf("first recent UID is %d, want 3: earlier releases had no recent messages", got)
	}
	var id covey.MailboxID
	for range 5 {
		m := d.delivery(1, "INBOX", "new")
		m.Heading = heading(0)
		id = d.must(m).Placed[0].Mailbox
	}
	before := d.mailbox(1, "INBOX")
	save := func(recent, want covey.UID) {
		t.Helper()
		d.must(storage.SaveRecent{Boxes: []storage.RecentBox{
			{Account: 1, Mailbox: 99, Recent: 2}, {Account: 2, Mailbox: id, Recent: 6}, {Account: 1, Mailbox: id, Recent: recent},
		}})
		before.Recent = want
		d.equal("mailbox", d.mailbox(1, "INBOX"), before)
	}
	save(4, 4)
	save(3, 4)
	save(7, 4) // UID 6 has not been assigned yet
	save(6, 6)
	d.mustFail(storage.SaveRecent{Boxes: make([]storage.RecentBox, storage.MaxRecent+1)}, covey.Invalid)
}

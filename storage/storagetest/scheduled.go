package storagetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// draft stores a draft for account 1 and returns its location.
func (d *driver) draft(text string) *storage.Draft {
	d.t.Helper()
	p := d.must(storage.Append{
		Account: 1, Mailbox: "Drafts", Time: d.now, Date: d.now, Flags: covey.NewFlags(covey.Draft|covey.Seen, "$a"), Body: inline(text),
	}).Placed[0]
	return &storage.Draft{Mailbox: p.Mailbox, UID: p.UID, To: "Sent", Flags: covey.Flags{System: covey.Seen}}
}

// schedule returns a command that schedules a draft to be sent in one minute.
func (d *driver) schedule(from *storage.Draft, to ...string) storage.Deliver {
	c := d.outgoing("outbound copy", to...)
	c.Outgoing.Draft, c.Outgoing.NotBefore = from, d.now.Add(time.Minute)
	return c
}

// texts returns the flags and content of each message in a mailbox of account 1.
func (d *driver) texts(mailbox string) (list []string) {
	d.t.Helper()
	mb, err := d.state.Mailbox(1, mailbox)
	if err != nil {
		return nil
	}
	for _, m := range d.messages(storage.Query{Mailbox: mb.ID}) {
		list = append(list, fmt.Sprint(m.Flags, d.bytes(m.Body)))
	}
	return list
}

// scheduled returns the numbers of account 1's scheduled messages.
func (d *driver) scheduled() (list []uint64) {
	d.t.Helper()
	all, err := d.state.Letters(1, 0, 10)
	if err != nil {
		d.t.Fatal(err)
	}
	for _, l := range all {
		list = append(list, l.Number)
	}
	return list
}

func asDraft(text string) string {
	return fmt.Sprint(covey.NewFlags(covey.Draft|covey.Seen, "$a"), text)
}

func asSent(text string) string { return fmt.Sprint(covey.Flags{System: covey.Seen}, text) }

// testScheduled schedules a message, withdraws it, and sends it.
func testScheduled(t *testing.T, open Opener) {
	d := newDriver(t, open)
	from := d.draft("sender's copy")
	for _, tt := range []struct {
		modify func(*storage.Outgoing)
		kind   covey.Kind
	}{
		{func(o *storage.Outgoing) { o.Draft.UID++ }, covey.NotFound},
		{func(o *storage.Outgoing) { o.Draft.UID = 0 }, covey.NotFound},
		{func(o *storage.Outgoing) { o.Draft.Mailbox++ }, covey.NotFound},
		{func(o *storage.Outgoing) { o.Draft.To = "nowhere" }, covey.NotFound},
		{func(o *storage.Outgoing) { o.Draft.Flags.Keywords = []string{"("} }, covey.Invalid},
		{func(o *storage.Outgoing) { o.Account = 2 }, covey.NotFound},
		{func(o *storage.Outgoing) { o.Account = 0 }, covey.Invalid},
		{func(o *storage.Outgoing) { o.NotBefore = time.Time{} }, covey.Invalid},
	} {
		draft := *from
		bad := d.schedule(&draft, "a@example.org")
		tt.modify(bad.Outgoing)
		d.mustFail(bad, tt.kind)
	}
	c := d.schedule(from, "a@example.org", "b@here.example")
	number := d.must(c).Placed[0].Outgoing
	d.equal("sent", [][]string{d.texts("Drafts"), d.texts("Sent")}, [][]string{nil, {asSent("sender's copy")}})
	d.equal("scheduled messages", d.scheduled(), []uint64{number})
	d.equal("the same command", d.must(c).Placed, []storage.Placed{{Outgoing: number, Repeat: true}})
	d.mustFail(d.schedule(from, "a@example.org"), covey.NotFound)

	withdraw := storage.Withdraw{Message: number, Account: 1, Mailbox: "Drafts", Time: d.now, Flags: covey.NewFlags(covey.Draft|covey.Seen, "$a")}
	p := d.must(withdraw).Placed[0]
	d.equal("withdrawn", [][]string{d.texts("Drafts"), d.texts("Sent")}, [][]string{{asDraft("sender's copy")}, nil})
	d.equal("scheduled messages", d.scheduled(), []uint64(nil))
	d.mustFail(withdraw, covey.NotFound)

	// After the message is withdrawn, an identical one does not count as a resend.
	from.UID = p.UID
	c.ID, c.Outgoing.Draft = d.id(), from
	number = d.must(c).Placed[0].Outgoing
	d.now = d.now.Add(time.Minute)
	d.try(selection(number, 1))
	withdraw.Message = number
	d.mustFail(withdraw, covey.Denied)
	d.end(selection(number, 1), storage.Accepted)
	d.mustFail(withdraw, covey.Denied)
	d.equal("scheduled messages", d.scheduled(), []uint64{number})
	d.try(selection(number, 0))
	d.end(selection(number, 0), storage.Accepted)
	d.equal("gone", [][]string{d.texts("Drafts"), d.texts("Sent")}, [][]string{nil, {asSent("sender's copy")}})
	d.equal("scheduled messages", d.scheduled(), []uint64(nil))

	// If the sender's copy is gone, the outbound message is restored instead.
	number = d.must(d.schedule(d.draft("deleted"), "a@example.org")).Placed[0].Outgoing
	d.must(storage.Expunge{Account: 1, Mailbox: d.mailbox(1, "Sent").ID, UIDs: all})
	withdraw.Message = number
	d.must(withdraw)
	d.equal("without its copy", d.texts("Drafts"), []string{asDraft("outbound copy")})
	d.must(d.schedule(d.draft("account dropped"), "a@example.org"))
	d.must(storage.DropAccount{Account: 1})
	d.equal("after dropping the account", d.scheduled(), []uint64(nil))
}

// testRandomScheduled schedules, attempts and withdraws a message in random order, with repeated
// commands and skewed clocks. The sender's copy must always be in exactly one folder. Each
// recipient must get the message at most once, and never if it was withdrawn.
func testRandomScheduled(t *testing.T, open Opener) {
	rapid.Check(t, func(rt *rapid.T) {
		d := makeDriver(t, open)
		from := d.draft("message")
		var number uint64          // nonzero once scheduled, unless withdrawn
		got := make([]int, 2)      // copies received by each recipient
		trying := make([]int64, 2) // when the attempt in progress started, by node 1's clock, or 0
		twice := func(c storage.Command) *storage.Result {
			r := d.apply(c)
			if rapid.Bool().Draw(rt, "twice") {
				d.apply(c)
			}
			return r
		}
		rt.Repeat(map[string]func(*rapid.T){
			"": func(rt *rapid.T) {
				drafts, sent := len(d.texts("Drafts")), len(d.texts("Sent"))
				if drafts+sent != 1 || (drafts == 1) != (number == 0) {
					rt.Fatalf("%d drafts, %d in Sent; its number is %d", drafts, sent, number)
				}
				if slices.Max(got) > 1 || number == 0 && slices.Max(got) > 0 {
					rt.Fatalf("recipients have %v copies; its number is %d", got, number)
				}
			},
			"send": func(rt *rapid.T) {
				if number != 0 {
					rt.Skip("it was sent")
				}
				c := d.schedule(from, "a@example.org", "b@example.org")
				number = twice(c).Placed[0].Outgoing
			},
			"withdraw": func(*rapid.T) {
				r := twice(storage.Withdraw{Message: number, Account: 1, Mailbox: "Drafts", Time: d.now, Flags: covey.Flags{System: covey.Draft}})
				if r.Err == nil {
					from.UID, number = r.Placed[0].UID, 0
				}
			},
			"try": func(rt *rapid.T) {
				d.now = d.now.Add(time.Duration(rapid.IntRange(0, 50).Draw(rt, "seconds")) * time.Second)
				at := d.now.Add(time.Duration(rapid.IntRange(-1, 1).Draw(rt, "clock")) * time.Minute)
				r := twice(storage.Attempt{Node: 1, Time: at, Messages: []storage.Selection{selection(number, rapid.Uint32Range(0, 1).Draw(rt, "to"))}})
				for _, s := range r.Outgoing {
					trying[s.Recipients[0]] = at.Unix()
				}
			},
			"end": func(rt *rapid.T) {
				for to, begun := range trying {
					if begun == 0 {
						continue
					}
					end := rapid.SampledFrom([]storage.AttemptEnd{storage.NotBegun, storage.PutOff, storage.Accepted}).Draw(rt, "end")
					if end == storage.Accepted {
						got[to]++
					}
					twice(storage.Outcome{Node: 1, Time: time.Unix(begun, 0), Results: []storage.AttemptResult{{Selection: selection(number, uint32(to)), End: end}}})
				}
				clear(trying)
			},
		})
		d.finish()
	})
}

// testRecalled moves the sender's copy of a scheduled message around as a mail client would.
// Deleting the copy or moving it back to Drafts cancels the message.
func testRecalled(t *testing.T, open Opener) {
	d := newDriver(t, open)
	file := func(wait time.Duration, id message.Key) {
		t.Helper()
		p := d.must(storage.Append{Account: 1, Mailbox: "Drafts", Time: d.now, Date: d.now, Heading: heading(id), Body: inline("typed")}).Placed[0]
		c := d.schedule(&storage.Draft{Mailbox: p.Mailbox, UID: p.UID, To: "Sent"}, "a@example.org")
		c.Hash, c.Heading, c.Outgoing.NotBefore = [16]byte{}, heading(id), d.now.Add(wait)
		d.must(c)
	}
	var at storage.Located
	check := func(name, mailbox string, recalled bool) {
		t.Helper()
		list, err := d.state.Letters(1, 0, 10)
		if err != nil || len(list) != 1 {
			t.Fatalf("%s: %d scheduled messages, error %v", name, len(list), err)
		}
		want := storage.Located{}
		if mailbox != "" {
			want = at
			d.equal(name+": the mailbox", at.Mailbox, d.mailbox(1, mailbox).ID)
		}
		d.equal(name, list[0].Copy, want)
		d.equal(name+": recalled", list[0].Recalled(), recalled)
	}
	move := func(to string) {
		t.Helper()
		p := d.must(storage.Copy{Account: 1, Mailbox: at.Mailbox, UIDs: runs(at.UID, at.UID), To: to, Time: d.now, Move: true}).Placed[0]
		at = storage.Located{Mailbox: p.Mailbox, UID: p.UID}
	}
	flag := func(op storage.FlagOp) {
		d.must(storage.StoreFlags{Account: 1, Mailbox: at.Mailbox, UIDs: all, Op: op, Flags: covey.Flags{System: covey.Deleted}})
	}
	file(time.Hour, 7)
	at = storage.Located{Mailbox: d.mailbox(1, "Sent").ID, UID: 1}
	check("sent", "Sent", false)
	reply := d.delivery(1, "INBOX", "an answer to it")
	reply.Heading = heading(8, 7)
	d.must(reply)
	d.create(1, "Work")
	d.create(1, "Trash/Old")
	for _, to := range []string{"Work", "Trash", "Archive", "Trash/Old", "INBOX", "Drafts", "Sent"} {
		move(to)
		if strings.HasPrefix(to, "Trash") || to == "Drafts" {
			check("moved to "+to, "", true)
		} else {
			check("moved to "+to, to, false)
		}
	}
	flag(storage.AddFlags)
	check("marked as deleted", "", true)
	flag(storage.RemoveFlags)
	check("no longer marked as deleted", "Sent", false)
	d.must(storage.Expunge{Account: 1, Mailbox: at.Mailbox, UIDs: all})
	check("deleted", "", true)
	d.must(storage.Append{
		Account: 1, Mailbox: "Work", Time: d.now, Date: d.now, Flags: covey.Flags{System: covey.Draft}, Heading: heading(7), Body: inline("begun"),
	})
	check("deleted, with an earlier draft in another folder", "", true)
	d.must(storage.DropAccount{Account: 1})

	file(time.Minute, 9)
	d.must(storage.Expunge{Account: 1, Mailbox: d.mailbox(1, "Sent").ID, UIDs: all})
	check("held only for Undo", "", false)
}

package storagetest

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// testRandomOutgoing is like testRandom but concentrates on the outbound queue.
func testRandomOutgoing(t *testing.T, open Opener) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newModel(t, rt, open)
		rt.Repeat(map[string]func(*rapid.T){
			"commands": func(rt *rapid.T) {
				w.now = w.now.Add(time.Duration(rapid.SampledFrom([]int{0, 1, 60}).Draw(rt, "seconds")) * time.Second)
				for range 5 {
					w.apply(rt, w.drawOutgoing(rt))
				}
			},
		})
		w.finish()
	})
}

// drawOutgoing returns a random command for the outbound queue.
func (w *model) drawOutgoing(rt *rapid.T) storage.Command {
	msg := w.drawMessage(rt)
	switch rapid.IntRange(0, 9).Draw(rt, "outbound command") {
	default:
		c := w.deliver(rt)
		if c.Outgoing == nil {
			c.Outgoing = w.outgoing(rt)
		}
		return c
	case 1, 2, 3:
		return storage.Attempt{Node: w.node(rt), Time: w.now, Messages: []storage.Selection{w.drawSelection(rt), w.drawRecipients(rt, msg)}}
	case 4, 5, 6:
		c := storage.Outcome{Node: w.node(rt), Time: w.now, Results: []storage.AttemptResult{w.result(rt, w.drawRecipients(rt, msg)), w.result(rt, w.drawSelection(rt))}}
		for _, rcpt := range msg.Recipients {
			if rcpt.State == storage.Trying && rapid.IntRange(0, 3).Draw(rt, "other attempt") > 0 {
				c.Node, c.Time = rcpt.Node, rcpt.Begun
			}
		}
		return c
	case 7, 8:
		return storage.ChangeOutgoing{
			Selection: w.drawRecipients(rt, msg), Change: storage.OutgoingChange(rapid.IntRange(0, 5).Draw(rt, "change")), Time: w.now,
			Reason: rapid.SampledFrom([]string{"", "why"}).Draw(rt, "reason"),
		}
	case 9:
		return storage.Withdraw{Message: msg.Number, Account: msg.Account, Mailbox: w.name(rt), Time: w.now, Flags: w.flags(rt)}
	}
}

// drawMessage returns a random outbound message, or the zero value if the queue is empty.
func (w *model) drawMessage(rt *rapid.T) storage.OutgoingMessage {
	list, err := w.ref.OutgoingAfter(0, 1000)
	if err != nil {
		rt.Fatal(err)
	}
	if len(list) == 0 {
		return storage.OutgoingMessage{}
	}
	return rapid.SampledFrom(list).Draw(rt, "message")
}

// drawRecipients selects random recipients of a message, sometimes including nonexistent ones.
func (w *model) drawRecipients(rt *rapid.T, msg storage.OutgoingMessage) storage.Selection {
	last := uint32(max(len(msg.Recipients), 1) - 1)
	if rapid.IntRange(0, 9).Draw(rt, "missing") == 0 {
		last++
	}
	return storage.Selection{Message: msg.Number, Recipients: rapid.SliceOfN(rapid.Uint32Range(0, last), 0, 3).Draw(rt, "recipients")}
}

func (w *model) drawSelection(rt *rapid.T) storage.Selection {
	return w.drawRecipients(rt, w.drawMessage(rt))
}

func (w *model) node(rt *rapid.T) covey.NodeID {
	return covey.NodeID(rapid.IntRange(1, numNodes).Draw(rt, "node"))
}

func (w *model) result(rt *rapid.T, s storage.Selection) storage.AttemptResult {
	return storage.AttemptResult{
		Selection: s, End: storage.AttemptEnd(rapid.IntRange(0, 4).Draw(rt, "end")),
		Until: w.now.Add(time.Minute), Reply: rapid.SampledFrom([]string{"", "reply text"}).Draw(rt, "reply"),
	}
}

// addNonlocal randomly adds remote recipients, recipients in other shards, and reports to c.
func (w *model) addNonlocal(rt *rapid.T, c *storage.Deliver) {
	if rapid.Bool().Draw(rt, "outbound") {
		c.Outgoing = w.outgoing(rt)
	}
	if rapid.IntRange(0, 5).Draw(rt, "rest") == 0 {
		c.Rest = []storage.Rest{{Shard: 5, Account: w.account(rt), Mailbox: "INBOX", Address: "a@example.org"}}
	}
	c.Sender = rapid.SampledFrom([]string{"", "s@example.net", "s@example.net"}).Draw(rt, "sender")
	if rapid.IntRange(0, 2).Draw(rt, "reports") == 0 {
		c.Reports = w.reports(rt)
	}
}

// reports returns reports for some of the recipients that need one.
func (w *model) reports(rt *rapid.T) (list []storage.Report) {
	failed, err := w.ref.UnreportedOutgoing(0, 3)
	if err != nil {
		rt.Fatal(err)
	}
	for _, msg := range failed {
		list = append(list, storage.Report{Selection: storage.Selection{Message: msg.Number, Recipients: []uint32{msg.Recipients[0].Number}}})
	}
	if msg := w.drawMessage(rt); len(msg.Recipients) > 0 {
		list = append(list, storage.Report{Selection: w.drawRecipients(rt, msg), Delayed: w.now})
	}
	return list
}

func (w *model) outgoing(rt *rapid.T) *storage.Outgoing {
	o := &storage.Outgoing{
		Envelope: storage.Envelope{Account: w.account(rt), NotBefore: rapid.SampledFrom([]time.Time{{}, {}, w.now.Add(time.Minute)}).Draw(rt, "not before")},
		Held:     rapid.IntRange(0, 5).Draw(rt, "held") == 0,
		Recipients: rapid.SliceOfN(rapid.Custom(func(t *rapid.T) storage.Addressee {
			domain := rapid.SampledFrom([]string{"a.example", "b.example", "c.example"}).Draw(t, "domain")
			return storage.Addressee{Address: "x@" + domain, Domain: domain, Notify: storage.Notify(rapid.IntRange(0, 7).Draw(t, "notify"))}
		}), 0, 3).Draw(rt, "addressees"),
	}
	if rapid.IntRange(0, 2).Draw(rt, "was a draft") == 0 {
		o.NotBefore, o.Draft = w.now.Add(time.Minute), w.draft(rt, o.Account)
	}
	return o
}

// draft returns a Draft that refers to a random message of the account, or to a nonexistent one.
func (w *model) draft(rt *rapid.T, a covey.AccountID) *storage.Draft {
	d := &storage.Draft{Mailbox: w.mailboxID(rt), UID: 1, To: w.name(rt), Flags: w.flags(rt)}
	boxes, err := w.ref.Mailboxes(a)
	if err != nil {
		rt.Fatal(err)
	}
	for _, mb := range boxes {
		if mb.Messages > 0 && rapid.Bool().Draw(rt, "from here") {
			list := messages(w.t, w.ref, storage.Query{Mailbox: mb.ID})
			d.Mailbox, d.UID = mb.ID, rapid.SampledFrom(list).Draw(rt, "message").UID
		}
	}
	return d
}

package pop3d

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A growth says by how many octets messages grow on their way to the client, who
// gets CR LF at the end of every line and is told the size of that (RFC 1939 section
// 11). Only what came by IMAP may have other line ends, or none at its end.
type growth struct {
	looked covey.UID           // the last message that was looked at
	by     map[covey.UID]int64 // not changed once another session can see it
}

// A dropID is an INBOX for as long as its UIDs hold.
type dropID struct {
	account  covey.AccountID
	validity uint32
}

// maxGrowths is of how many maildrops the growth is remembered.
const maxGrowths = 1 << 16

// growths remembers what was found out, so that a log-in looks at new messages only.
type growths struct {
	mu sync.Mutex // guards of
	of *recent.Map[dropID, growth]
}

// measure finds the sizes of a maildrop's messages as they are sent.
func (g *growths) measure(ctx context.Context, account covey.AccountID, d *maildrop) error {
	id := dropID{account, d.box.UIDValidity}
	g.mu.Lock()
	known, _ := g.of.Load(id)
	g.mu.Unlock()
	d.growth = known
	if last := d.view.LastUID(); last > known.looked {
		if err := d.look(ctx, last); err != nil {
			return err
		}
		g.mu.Lock()
		g.of.Store(id, d.growth)
		g.mu.Unlock()
	}
	for uid, n := range d.growth.by {
		if d.view.Seq(uid) != 0 {
			d.box.Bytes += n
		}
	}
	return nil
}

// look takes in the messages that were not looked at, up to last.
func (d *maildrop) look(ctx context.Context, last covey.UID) error {
	fresh := d.view.Within([]storage.UIDRange{{First: d.growth.looked + 1, Last: last}})
	var own []storage.UIDRange
	err := d.view.Messages(ctx, storage.Query{UIDs: fresh}, func(m *storage.Message) error {
		if len(m.Prefix) == 0 { // not delivered by SMTP, which knows CR LF alone
			own = append(own, storage.UIDRange{First: m.UID, Last: m.UID})
		}
		return nil
	})
	if err != nil {
		return err
	}
	by := make(map[covey.UID]int64)
	for uid, n := range d.growth.by {
		if d.view.Seq(uid) != 0 {
			by[uid] = n
		}
	}
	if len(own) > 0 {
		if err := d.growthOf(ctx, own, by); err != nil {
			return err
		}
	}
	if len(by) == 0 {
		by = nil // most are: nothing to hold
	}
	d.growth = growth{looked: last, by: by}
	return nil
}

// growthOf enters the growth of messages. Their summaries tell, but for those that
// mix line ends: these are read.
func (d *maildrop) growthOf(ctx context.Context, uids []storage.UIDRange, by map[covey.UID]int64) error {
	var mixed []storage.Message
	err := d.view.Messages(ctx, storage.Query{UIDs: uids, Summary: true}, func(m *storage.Message) error {
		n, known, err := message.Growth(m.Summary)
		switch {
		case err != nil: // counts as it is stored
		case !known:
			m := *m
			m.Summary = nil
			mixed = append(mixed, m)
		case n > 0:
			by[m.UID] = n
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i := range mixed {
		c, err := d.view.Content(ctx, &mixed[i])
		if err == nil {
			by[mixed[i].UID], err = countGrowth(c)
		}
		if err != nil && ctx.Err() != nil {
			return err // a message that is damaged keeps nobody from the others
		}
	}
	return nil
}

// countGrowth reads a message for it.
func countGrowth(c *mailbox.Content) (int64, error) {
	r := bufio.NewReaderSize(io.NewSectionReader(c, 0, c.Size()), bufferSize)
	grown, before := int64(0), byte('\n')
	for {
		b, err := r.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return grown + toEnd(before), nil
		case err != nil:
			return 0, err
		case b == '\n' && before != '\r':
			grown++
		}
		before = b
	}
}

// toEnd returns how many octets a message lacks at its end, by its last octet.
func toEnd(last byte) int64 {
	switch last {
	case '\n':
		return 0
	case '\r':
		return 1
	}
	return 2
}

// size returns the octets of a message as it is sent, without the dots that are
// doubled.
func (d *maildrop) size(m *storage.Message) int64 { return m.Size + d.growth.by[m.UID] }

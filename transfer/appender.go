package transfer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// A NewMessage describes a message to add to a mailbox. The fields are those of storage.Import.
type NewMessage struct {
	UID    covey.UID // 0 for the next free UID
	Flags  covey.Flags
	Date   time.Time
	Prefix []byte
	UIDL   string
	Origin string
	SameAs covey.BodyID

	// Replaces is the deleted copy of this message that an inventory has found, if any. It is purged
	// once the message is stored, so that undelete does not bring the message back a second time.
	Replaces inventory.Deleted

	// Done, if not nil, receives the outcome. It is called during a later Add or Flush, on the
	// caller's goroutine and in the order of the Add calls. It must not use the Appender.
	Done func(Stored)
}

// Stored is the outcome of adding one message.
type Stored struct {
	UID  covey.UID
	Body covey.BodyID

	// Err is why the message was not stored: a *ReadError, covey.Conflict if its UID is below the
	// mailbox's UIDNEXT, or another rejection by the shard.
	Err error
}

// An Appender adds messages to one mailbox. It sends them in batches, one batch while the next is
// being filled. Each message is stored once, even if the leader changes or other mail arrives in
// the mailbox. An Appender is not safe for concurrent use.
//
// An error from Add or Flush is permanent. Messages whose Done has not been called may or may not
// have been stored.
type Appender struct {
	c       *Client
	account Account
	box     storage.Mailbox // as last seen; used only by the batch in flight

	batch   []*pending
	size    int // of batch, in bytes
	sent    []*pending
	sending chan error // receives the outcome of the batch in flight; nil if there is none
	err     error
}

// A pending is a message that has been added to an Appender.
type pending struct {
	NewMessage
	upload  Upload
	stored  Stored
	settled bool      // stored is final
	tried   covey.UID // the UID in the last command whose outcome is not known; otherwise 0

	// reused is the body of the replaced copy, if the message shares it. A new body would look to
	// storage.Undelete as if it replaced an identical deleted message as well.
	reused covey.BodyID
}

// NewAppender returns an Appender for a mailbox, as returned by storage.ImportMailbox or Folders.
func (c *Client) NewAppender(a Account, box storage.Mailbox) *Appender {
	return &Appender{c: c, account: a, box: box}
}

// Add reads a message from r and queues it. If m.SameAs is set, r is not used.
func (w *Appender) Add(ctx context.Context, m NewMessage, r io.Reader) error {
	if w.err != nil {
		return w.err
	}
	p := &pending{NewMessage: m}
	if m.SameAs == 0 {
		var err error
		if p.upload, err = w.c.Upload(ctx, w.account.Shard, r); errors.As(err, new(*ReadError)) && ctx.Err() == nil {
			p.settle(Stored{Err: err})
		} else if err != nil {
			w.await()
			w.err = err
			return err
		} else if m.Replaces.BodySize == p.upload.Body.Size {
			p.reused = m.Replaces.Body
		}
	}
	w.batch = append(w.batch, p)
	w.size += len(p.upload.Body.Inline) + len(p.upload.Summary) + len(p.Prefix)
	// Chunks expire, so a chunked message must not wait while more large messages are uploaded.
	if w.size >= pageBytes || len(w.batch) == pagesize.Of(pageCommands) || p.upload.Body.Chunks > 0 {
		w.send(ctx)
	}
	return w.err
}

// Flush returns once every message has been stored or rejected. The Appender can be used again
// afterwards.
func (w *Appender) Flush(ctx context.Context) error {
	w.send(ctx)
	w.await()
	return w.err
}

func (w *Appender) send(ctx context.Context) {
	if w.await(); w.err != nil || len(w.batch) == 0 {
		return
	}
	batch, done := w.batch, make(chan error, 1)
	w.sent, w.sending, w.batch, w.size = batch, done, nil, 0
	go func() { // await waits for it
		err := w.store(ctx, batch)
		done <- cmp.Or(err, w.purgeReplaced(ctx, batch))
	}()
}

// purgeReplaced purges the deleted copies of the stored messages. The Server has normally done so,
// unless it is too old or has lost the leadership.
func (w *Appender) purgeReplaced(ctx context.Context, batch []*pending) error {
	var ids []uint64
	for _, p := range batch {
		if p.settled && p.stored.Err == nil && p.Replaces.Entry != 0 {
			ids = append(ids, p.Replaces.Entry)
		}
	}
	for part := range slices.Chunk(ids, pagesize.Of(storage.MaxRetainedIDs)) {
		results, err := w.c.ApplyIdempotent(ctx, w.account.Shard, storage.Purge{IDs: part})
		if err != nil {
			return err
		}
		if results[0].Err != nil {
			return results[0].Err
		}
	}
	return nil
}

// await waits for the batch in flight, if any, and reports its outcomes.
func (w *Appender) await() {
	if w.sending == nil {
		return
	}
	w.err = <-w.sending
	for _, p := range w.sent {
		if p.settled && p.Done != nil {
			p.Done(p.stored)
		}
	}
	w.sent, w.sending = nil, nil
}

func (p *pending) settle(s Stored) { p.stored, p.settled, p.tried = s, true, 0 }

// maxStalledRounds limits how often in a row a batch is sent without any message being stored.
// This happens if the mailbox receives other mail at just the wrong moment.
const maxStalledRounds = 1000

// store sends a batch until all of its messages are settled.
func (w *Appender) store(ctx context.Context, batch []*pending) error {
	for left, stalled := len(batch)+1, 0; stalled < maxStalledRounds; {
		open, cmds := w.commands(batch)
		if len(open) == 0 {
			break
		}
		if stalled++; len(open) < left {
			left, stalled = len(open), 0
		}
		if err := w.round(ctx, open, cmds); err != nil {
			return err
		}
	}
	for _, p := range batch {
		if !p.settled {
			return covey.Errorf(covey.Unavailable, "folder %q is receiving other mail too quickly", w.box.Name)
		}
		if p.stored.Err != nil || p.reused != 0 {
			w.c.abort(ctx, w.account.Shard, p.upload.Body)
		}
	}
	return nil
}

// commands returns the unsettled messages and their commands. Each command expects the UIDNEXT that
// the previous one leaves, so they apply in order and at most once.
func (w *Appender) commands(batch []*pending) (open []*pending, cmds []storage.Command) {
	next, now := w.box.UIDNext, time.Now()
	for _, p := range batch {
		if p.settled {
			continue
		}
		if p.UID != 0 && p.UID < w.box.UIDNext {
			p.settle(Stored{Err: covey.Errorf(covey.Conflict, "UID %d is below UIDNEXT %d of folder %q", p.UID, w.box.UIDNext, w.box.Name)})
			continue
		}
		if p.UID != 0 && p.UID < next {
			break // out of order; the next round decides
		}
		p.tried = max(p.UID, next)
		cmd := storage.Import{
			Account: w.account.ID, Mailbox: w.box.ID, UIDValidity: w.box.UIDValidity, UIDNext: next, UID: p.tried,
			Time: now, Date: p.date(now), Flags: p.Flags, Prefix: p.Prefix, UIDL: p.UIDL, Origin: p.Origin, SameAs: p.sharedBody(),
		}
		if cmd.SameAs == 0 {
			cmd.Heading, cmd.Summary, cmd.Body = p.upload.Heading, p.upload.Summary, p.upload.Body
		}
		open, cmds = append(open, p), append(cmds, replacement{cmd, p.Replaces.Entry})
		next = p.tried + 1
	}
	return open, cmds
}

// sharedBody returns the existing body that the message is stored with, or 0.
func (p *pending) sharedBody() covey.BodyID { return cmp.Or(p.SameAs, p.reused) }

// date returns the message's internal date, which defaults to the time of the first attempt.
func (p *pending) date(now time.Time) time.Time {
	if p.Date.IsZero() {
		p.Date = now
	}
	return p.Date
}

// round sends the commands, settles the messages that it can, and updates w.box.
func (w *Appender) round(ctx context.Context, open []*pending, cmds []storage.Command) error {
	repeated := false
	results, err := w.c.applyAll(ctx, w.account.Shard, cmds, func(err error) bool {
		repeated = repeated || errors.Is(err, covey.Unknown)
		return transient(err)
	})
	if err != nil {
		return err
	}
	allStored := true
	for i, r := range results {
		if p := open[i]; r.Err == nil {
			w.box.UIDNext = p.tried + 1
			p.settle(Stored{UID: p.tried, Body: r.Body})
		} else {
			allStored = false
		}
	}
	if allStored {
		return nil
	}
	if repeated {
		if err := w.findStored(ctx, open); err != nil {
			return err
		}
	}
	box, _, err := w.c.UIDs(ctx, w.account, w.box.ID)
	if err != nil {
		return err
	}
	if box.UIDValidity != w.box.UIDValidity {
		return covey.Errorf(covey.Conflict, "the UIDVALIDITY of folder %q has changed", box.Name)
	}
	w.box = box
	for i, r := range results {
		switch p := open[i]; {
		case p.settled || errors.Is(r.Err, covey.Conflict):
		case p.reused != 0 && errors.Is(r.Err, covey.NotFound): // the deleted copy has just expired
			p.reused = 0
		default:
			p.settle(Stored{Err: r.Err})
		}
	}
	return nil
}

// findStored settles the messages that were stored by a request whose response was lost. Repeating
// their commands fails, just as if another message had taken the UID, so the mailbox has to tell.
func (w *Appender) findStored(ctx context.Context, open []*pending) error {
	byUID := make(map[covey.UID]*pending)
	var first, last covey.UID
	for _, p := range open {
		if !p.settled {
			if byUID[p.tried], last = p, p.tried; first == 0 {
				first = p.tried
			}
		}
	}
	err := w.c.messagePages(ctx, w.account, messagesRequest{Mailbox: w.box.ID, From: first}, eachItem(func(m *storage.Message) error {
		if m.UID > last {
			return errPageFull
		}
		if p := byUID[m.UID]; p != nil && p.matches(m) {
			p.settle(Stored{UID: m.UID, Body: m.Body})
		}
		return nil
	}))
	if errors.Is(err, errPageFull) {
		return nil
	}
	return err
}

func (p *pending) matches(m *storage.Message) bool {
	sameBody := m.Body == p.sharedBody() || p.sharedBody() == 0 && m.Size == int64(len(p.Prefix))+p.upload.Body.Size
	return sameBody && m.Origin == p.Origin && m.Date.Unix() == p.Date.Unix() && (p.UIDL == "" || m.UIDL == p.UIDL)
}

package delivery

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// An Envelope is a transaction without its data.
type Envelope struct {
	From       covey.Address // the zero Address for <>
	Recipients []Recipient   // at least one
	Header     []byte        // lines to put in front, each with CRLF: Received and the like

	// OneReply says that one reply is for all recipients, as in SMTP. If the shards of some
	// cannot take the message now, these recipients wait in the queue of a shard that did.
	// Without OneReply each recipient has its own outcome, as in LMTP.
	OneReply bool

	// NoMessageID says that the message has no Message-ID, or only the one in Header.
	NoMessageID bool

	// Submission is there for a message that a user sends.
	Submission *Submission

	// Admission is the memory for the message, if the caller obtained it before asking for the
	// data. Nil: Deliver waits for its own.
	Admission *mailbox.Admission

	// Connected reports whether the sender will not need to send the message again: it is
	// still connected and its host acknowledges what is written to it, or its host has
	// acknowledged the reply. It may be called by any goroutine, also after the end of the
	// connection. Nil: the sender is gone.
	Connected func() bool
}

// A Receipt is what became of a transaction.
type Receipt struct {
	ID       covey.DeliveryID
	Size     int64   // bytes of the message with e.Header
	Outcomes []error // one per recipient, in order; nil: durable
	Queued   int     // accounts that will get the message later; until then it is in the queue of another shard, durable too
	Resent   int     // shards that recognised a resend: they had the message already, at least for some recipients
	Waiting  int     // recipients for whom the message waits in the submitter's shard: on other servers, or here for its time
	Outgoing uint64  // number of the message in that shard, if it waits there; 0 also if another node leads the shard
	InQueue  []bool  // one per recipient: it is among Waiting, or an account that it leads to among Queued; nil: no recipient is

	// MessageID is that of the message, or of e.Header if it has none; "" if neither
	// has. It may be any text.
	MessageID string

	shards       []covey.ShardID
	hasMessageID bool // the message has a Message-ID
}

// Deliver reads a message from data to its end and puts it into the mailboxes of
// e.Recipients. An error is one of the data or of the message as a whole, and
// nothing was stored; else each recipient has an outcome.
func (s *Service) Deliver(ctx context.Context, e Envelope, data io.Reader) (Receipt, error) {
	if err := s.cfg.Room(); err != nil {
		return Receipt{}, err
	}
	p, err := s.makePlan(e)
	if err != nil {
		return Receipt{}, err
	}
	up := s.cfg.Mailboxes.NewUpload(p.shards(), e.Header)
	defer up.Close()
	up.Use(e.Admission)
	if err := up.ReadFrom(ctx, data); err != nil {
		return Receipt{}, err
	}
	sum := up.Summary()
	if sum.Received > MaxReceived {
		return Receipt{}, covey.Errorf(covey.Loop, "message passed %d hosts", sum.Received)
	}
	p.cutLoops(sum, e.Recipients)
	if p.waits() && len(p.looped) > 0 {
		return Receipt{}, covey.Errorf(covey.Loop, "message was delivered to a recipient here again and again")
	}
	if p.waits() {
		authors, _ := sum.From()
		p.signFor(authors, s.cfg.Outgoing.Key)
	}
	if p.elsewhere > 0 {
		if err := s.allowance.take(e.Submission.Account.ID, p.elsewhere, s.cfg.Now()); err != nil {
			return Receipt{}, err
		}
	}
	p.hasMessageID = !e.NoMessageID && sum.Header.MessageID != ""
	s.commit(ctx, e, p, up)
	rec := Receipt{ID: up.ID(), Size: sum.Size, Outcomes: p.outcomes(e.Recipients), MessageID: sum.Header.MessageID, hasMessageID: p.hasMessageID}
	if slices.ContainsFunc(rec.Outcomes, func(err error) bool { return err != nil && temporary(err) }) {
		s.open.expectRetry(rec.ID, toldToRetry, p.retriedShards(e, rec.Outcomes))
	}
	for _, d := range p.parts {
		if d.resend {
			rec.Resent++
		}
		switch {
		case d.queued:
			rec.Queued += len(d.rcpts)
		case d.committed():
			rec.shards = append(rec.shards, d.shard)
		}
	}
	if p.waits() && p.parts[0].err == nil {
		rec.Waiting, rec.Outgoing = len(p.parts[0].outgoing.Recipients), p.parts[0].number
	}
	if rec.Queued+rec.Waiting > 0 {
		rec.InQueue = p.inQueue(e.Recipients)
	}
	return rec, nil
}

// makePlan splits a transaction by shard. Most are for recipients here alone.
func (s *Service) makePlan(e Envelope) (*plan, error) {
	p := &plan{from: e.From.String()}
	if e.Submission != nil {
		p.whole = s.waitsWhole(e)
	}
	if p.whole && !s.Holds() || e.Submission != nil && e.Submission.Draft != nil && !s.Letters() {
		return nil, covey.Errorf(covey.Unavailable, "not all nodes understand mail that waits for its time")
	}
	if !p.whole {
		p.addAccounts(p.from, e.Recipients)
	}
	if s.cfg.Outgoing == nil {
		return p, nil
	}
	if err := p.addOutgoing(e, s.cfg.Outgoing, s.cfg.Now()); err != nil || !p.waits() {
		return p, err
	}
	return p, s.cfg.Mailboxes.Room(p.parts[0].shard) // which no recipient was asked for
}

// commit proposes each part to its shard, all at once.
func (s *Service) commit(ctx context.Context, e Envelope, p *plan, up *mailbox.Upload) {
	cmd := storage.Deliver{
		ID: up.ID(), Time: s.cfg.Now(), Hash: fingerprint(p.from, up.Sum()),
		Sender: p.from, Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body(),
	}
	if cmd.AskAboutResends = s.cfg.QueueSupported(); cmd.AskAboutResends {
		connected := e.Connected
		if connected == nil {
			connected = func() bool { return false }
		}
		s.open.add(&openDelivery{id: cmd.ID, hash: cmd.Hash, shards: p.shards(), named: p.hasMessageID, connected: connected})
	}
	for i := range p.parts {
		p.parts[i].err = up.Err(p.parts[i].shard)
	}
	switch {
	case p.waits():
		s.commitOutgoing(ctx, p, cmd)
	case len(p.parts) == 1: // most messages
		s.commitPart(ctx, &p.parts[0], cmd, p.hasMessageID)
	default:
		s.commitParts(ctx, p.parts, cmd, p.hasMessageID)
	}
	keepIfNeeded(up, p.parts)
	if e.OneReply && len(p.parts) > 1 && s.cfg.QueueSupported() {
		s.enqueue(ctx, p, storage.Enqueue{
			ID: cmd.ID, Time: cmd.Time, Hash: cmd.Hash, Sender: p.from, Rest: p.remaining(e.Recipients),
		})
	}
	// Not before: the queue needs the message in its shard, which drops it once it has left.
	if p.waits() && p.parts[0].err == nil {
		s.cfg.Outgoing.Ready(p.parts[0].shard)
	}
}

// keepIfNeeded keeps the chunks of an upload if a part has them, or may yet: its outcome
// is unknown.
func keepIfNeeded(up *mailbox.Upload, parts []part) {
	for _, part := range parts {
		if part.err == nil || covey.KindOf(part.err) == covey.Unknown {
			up.Keep()
		}
	}
}

// enqueue puts the recipients of parts that may succeed later into the queue of a shard
// that has committed the message. If no shard takes them, or the outcome is unknown, the
// parts keep their errors and the sender tries again.
func (s *Service) enqueue(ctx context.Context, p *plan, q storage.Enqueue) {
	if len(q.Rest) == 0 {
		return
	}
	for _, part := range p.parts {
		if !part.committed() {
			continue
		}
		_, err := s.cfg.Mailboxes.Insist(ctx, part.shard, q)
		if err == nil {
			p.markQueued()
			return
		}
		if errors.Is(err, covey.Unknown) {
			return
		}
	}
}

func (s *Service) commitParts(ctx context.Context, parts []part, cmd storage.Deliver, named bool) {
	var wg sync.WaitGroup
	for i := range parts {
		wg.Go(func() { s.commitPart(ctx, &parts[i], cmd, named) })
	}
	wg.Wait()
}

func (s *Service) commitPart(ctx context.Context, part *part, cmd storage.Deliver, named bool) {
	if part.empty() || part.err != nil {
		return
	}
	cmd.Recipients, cmd.Outgoing = part.rcpts, part.outgoing
	cmd.Confirmed = s.confirmations.take(part.shard)
	cmd.RememberConfirmed = len(cmd.Confirmed) > 0 && s.cfg.QueueSupported()
	part.resend, part.err = s.proposeDeliver(ctx, part.shard, cmd, named, func(cmd storage.Deliver) (*storage.Result, error) {
		res, err := s.cfg.Mailboxes.Insist(ctx, part.shard, cmd)
		if err == nil && cmd.Outgoing != nil && len(res.Placed) > 0 {
			part.number = res.Placed[len(res.Placed)-1].Outgoing
		}
		return res, err
	})
	if part.err != nil {
		s.confirmLater(part.shard, cmd.Confirmed...)
	} else {
		s.open.forget(part.shard, cmd.Confirmed)
	}
}

// fingerprint returns the hash that identifies a message and its resends. It is made of
// the reverse-path and the data as received. Shards compare the mailbox too.
func fingerprint(from string, data [sha256.Size]byte) (out [16]byte) {
	b := append(make([]byte, 0, 256), from...)
	b = append(append(b, 0), data[:]...)
	sum := sha256.Sum256(b)
	copy(out[:], sum[:])
	return out
}

package delivery

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// An Envelope describes a mail transaction, apart from the message data.
type Envelope struct {
	From       covey.Address // the zero Address for <>
	Recipients []Recipient   // at least one
	Header     []byte        // fields to prepend, such as Received, each ending in CRLF

	// OneReply is true if one reply covers all recipients, as in SMTP. Recipients whose shards are
	// temporarily unavailable are then queued in a shard that did store the message. Otherwise each
	// recipient has its own outcome, as in LMTP.
	OneReply bool

	// NoMessageID is true if the message has no Message-ID other than one added in Header.
	NoMessageID bool

	// Verdict, if set, is called once the message has been read, and returns the result of the spam
	// checks. If it fails, nothing is stored.
	Verdict func(context.Context) (*inbound.Verdict, error)

	// Parsed, if set, receives the message's Summary before Verdict is called.
	Parsed func(*message.Summary)

	// Submission is set if an authenticated user sent the message.
	Submission *Submission

	// Rules has checked the recipients, and is applied to the message. It is nil if there are no rules, or if
	// the message is exempt.
	Rules *RuleCheck

	// Admission is the memory reserved for the message, if the caller reserved it before asking for
	// the data. If it is nil, Deliver waits for a reservation itself.
	Admission *mailbox.Admission

	// Connected reports whether the sender can be expected to get the reply, and so will not
	// resend. That is the case if the connection is open and responsive, or if the sender's TCP
	// stack has acknowledged the reply. It may be called from any goroutine, even after the
	// connection has closed. A nil function is treated as false.
	Connected func() bool

	// LastSeen is a time before the message was received at which the sender was still connected, so
	// that any resend is later. If it is zero, a resend that overtakes this delivery is not detected.
	LastSeen time.Time
}

// A Receipt is the result of a transaction.
type Receipt struct {
	ID       covey.DeliveryID
	Size     int64   // message size in bytes, including Envelope.Header
	Outcomes []error // one per recipient, in order; nil means durably stored
	Queued   int     // accounts whose copy is durably queued in another shard
	Resent   int     // shards that recognized a resend for at least one recipient
	Waiting  int     // recipients placed in the outbound queue: external or scheduled
	Outgoing uint64  // the message's number in the outbound queue; 0 if not queued or if another node leads the shard
	InQueue  []bool  // for each recipient, whether its copy is queued; nil if no copy is

	// MessageID comes from the message or, failing that, Envelope.Header. It is untrusted and may
	// be empty.
	MessageID string

	// Subject is one line for the mail log. It is empty unless Config.TraceSubjects allows it.
	Subject string

	shards       []covey.ShardID
	hasMessageID bool
}

const maxLoggedSubject = 200 // bytes

// Deliver reads a message and stores it in the mailboxes of e.Recipients. An error applies to the
// whole message and means that nothing was stored. Otherwise the Receipt has an outcome for each
// recipient.
func (s *Service) Deliver(ctx context.Context, e Envelope, data io.Reader) (_ Receipt, err error) {
	if err := s.cfg.Room(); err != nil {
		return Receipt{}, err
	}
	p, err := s.makePlan(e)
	if err != nil {
		return Receipt{}, err
	}
	if err := s.checks.checkAnyShard(ctx, p); err != nil {
		return Receipt{}, err
	}
	ifSpam, shards := p.planSpam(e)
	up := s.cfg.Mailboxes.NewUpload(shards, e.Header)
	defer up.Close()
	header := e.Rules.captureHeader()
	if err := s.receive(ctx, e, up, header, data); err != nil {
		return Receipt{}, err
	}
	if e.Parsed != nil {
		e.Parsed(up.Summary())
	}
	if slices.ContainsFunc(e.Recipients, isCollapsed) {
		held := s.lists.deliveryMemory.OnDemand(int64(totalSize(e.Recipients)) * destinationBytes)
		defer held.Release()
		if p, ifSpam, err = s.lists.replan(ctx, &e, shards, held); err != nil {
			return Receipt{}, err
		}
	}
	if err := p.applyVerdict(ctx, e); err != nil {
		return Receipt{}, err
	}
	if err := s.cfg.Forward.markRelayed(ctx, &e, up.Summary()); err != nil {
		return Receipt{}, err
	}
	if e.Submission != nil && p.verdict == nil {
		p.fields = s.cfg.submittedFields(&e, p, up.Summary())
	}
	if e.Rules != nil {
		decision := s.clusterDecision(p.from, up.Summary(), inbound.ReadReport(p.fields))
		if err := e.Rules.apply(&e, p, ruleMessage(up.Summary(), header, decision)); err != nil {
			return Receipt{MessageID: up.Summary().Header.MessageID, Size: up.Summary().Size}, err // for the mail log
		}
	}
	p.addFields()
	if ifSpam != nil && s.clusterDecision(p.from, up.Summary(), inbound.ReadReport(p.fields)).Spam {
		for i := range e.Recipients {
			ifSpam.recipients[i].junk = e.Recipients[i].junk
		}
		e.Recipients, p.parts = ifSpam.recipients, ifSpam.parts
		p.junked = junkedAccounts(e.Recipients)
		p.addFields()
	}
	if err := s.checks.handleMigrating(p, &e); err != nil {
		return Receipt{}, err
	}
	summary := up.Summary()
	if summary.Received > MaxReceived {
		return Receipt{}, covey.Errorf(covey.Loop, "mail loop: message has %d Received fields", summary.Received)
	}
	if err := s.checkSender(ctx, e, p.verdict, summary); err != nil {
		return Receipt{}, err
	}
	planned := len(p.parts)
	p.addCalendars(s.cfg.Forward, e.Recipients, summary)
	queueCalendars(p.parts[planned:], e.Recipients, up.Body())
	settlePlan, err := s.plans.admit(&e, p)
	if err != nil {
		return Receipt{}, err
	}
	defer func() { settlePlan(err) }()
	if err := s.planForwards(p, e, up.ID(), summary); err != nil {
		return Receipt{}, err
	}
	p.removeLoopedAccounts(summary, e.Recipients)
	if p.hasOutgoing() && len(p.looped) > 0 {
		return Receipt{}, covey.Errorf(covey.Loop, "mail loop: message was repeatedly delivered to a local recipient")
	}
	if p.hasOutgoing() {
		p.chooseKey(e.Submission, summary, s.cfg.Outgoing.Key)
	}
	settle, err := s.admit(ctx, e, p, summary.Size)
	if err != nil {
		return Receipt{}, err
	}
	defer settle()
	p.origin = origin{hasMessageID: !e.NoMessageID && summary.Header.MessageID != "", lastSeen: e.LastSeen, connected: e.Connected}
	if e.Connected == nil {
		p.origin.connected = func() bool { return false }
	}
	defer s.reportSent(ctx, e, summary, up.Heading())()
	s.commit(ctx, e, p, up)
	s.backlog.add(p, e.Recipients, summary.Size)
	return s.finish(e, p, up), nil
}

// finish returns the receipt of a transaction after commit, and records whether a retry is expected.
func (s *Service) finish(e Envelope, p *plan, up *mailbox.Upload) Receipt {
	summary := up.Summary()
	rec := Receipt{ID: up.ID(), Size: summary.Size, Outcomes: p.outcomes(e.Recipients), MessageID: summary.Header.MessageID, hasMessageID: p.origin.hasMessageID}
	if s.cfg.TraceSubjects != nil && s.cfg.TraceSubjects() {
		rec.Subject = textclean.Line(summary.Header.SubjectText(), maxLoggedSubject)
	}
	if slices.ContainsFunc(rec.Outcomes, func(err error) bool { return err != nil && temporary(err) }) {
		s.open.expectRetry(rec.ID, replyDeferred, p.retriedShards(e, rec.Outcomes))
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
	if p.hasOutgoing() && p.parts[0].err == nil {
		rec.Waiting, rec.Outgoing = len(p.parts[0].outgoing.Recipients), p.parts[0].number
	}
	if rec.Queued+rec.Waiting > 0 || slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return p.waits(&r) }) {
		rec.InQueue = p.inQueue(e.Recipients)
	}
	return rec
}

// receive reads a message into up, and passes it through Config.VirusCheck. The check runs here, and
// not with the spam checks, because SMTP, LMTP, submission and webmail all come through Deliver.
func (s *Service) receive(ctx context.Context, e Envelope, up *mailbox.Upload, header *headerCapture, data io.Reader) error {
	if s.cfg.VirusCheck == nil && header == nil {
		up.Use(e.Admission)
		return up.ReadFrom(ctx, data)
	}
	if e.Admission == nil {
		admission, err := s.cfg.Mailboxes.Admit(ctx)
		if err != nil {
			return err
		}
		e.Admission = admission
	}
	up.Use(e.Admission)
	data = header.tee(&e, data)
	if s.cfg.VirusCheck == nil {
		return up.ReadFrom(ctx, data)
	}
	return s.readAndScan(ctx, e, up, data)
}

// makePlan splits a transaction by shard.
func (s *Service) makePlan(e Envelope) (*plan, error) {
	p := &plan{from: e.From.String(), listsAddresses: len(e.Recipients) > 1 && s.cfg.Forward.listsAddresses()}
	if e.Submission != nil {
		p.delegate = s.cfg.Forward.delegateOf(e.Submission)
		p.queueAll = s.queuesAll(e)
		p.resolve = p.queueAll && s.recordsOwners()
	}
	if p.queueAll && !s.Holds() || e.Submission != nil && e.Submission.Draft != nil && !s.Letters() {
		return nil, covey.Errorf(covey.Unavailable, "not all nodes support scheduled delivery")
	}
	p.addCollapsed(e)
	if !p.queueAll {
		p.addAccounts(p.from, e.Recipients)
	}
	if s.cfg.Outgoing == nil {
		return p, nil
	}
	if err := p.addOutgoing(e, s.cfg.Outgoing, s.cfg.Now()); err != nil || !p.hasOutgoing() {
		return p, err
	}
	return p, s.cfg.Mailboxes.Room(p.parts[0].shard) // RCPT has not checked the sender's shard
}

// commit concurrently proposes the message to each shard in the plan.
func (s *Service) commit(ctx context.Context, e Envelope, p *plan, up *mailbox.Upload) {
	cmd := storage.Deliver{
		ID: up.ID(), Time: s.cfg.Now(), Hash: fingerprint(p.from, up.Sum()),
		Sender: p.from, Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body(),
		Journal:      journalOf(&s.cfg, &e, p),
		LimitPerKind: p.resolve, // the shard's leader cannot add it to a command of version 13
	}
	if e.Submission != nil && e.Submission.Identity != "" {
		cmd.Hash = fingerprint(e.Submission.Identity, [sha256.Size]byte{})
	}
	if cmd.AskAboutResends = s.cfg.QueueSupported(); cmd.AskAboutResends {
		s.open.add(&openDelivery{id: cmd.ID, hash: cmd.Hash, shards: p.shards(), hasMessageID: p.origin.hasMessageID, connected: p.origin.connected})
	}
	for i := range p.parts {
		p.parts[i].err = cmp.Or(p.parts[i].down, up.Err(p.parts[i].shard))
	}
	switch {
	case p.hasOutgoing():
		s.commitOutgoing(ctx, p, cmd)
	case len(p.parts) == 1: // the common case
		s.commitPart(ctx, &p.parts[0], cmd, p.origin)
	default:
		s.commitParts(ctx, p.parts, cmd, p.origin)
	}
	keepIfNeeded(up, p.parts)
	// The members of a list share one reply even in LMTP.
	oneReply := e.OneReply || slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return r.shared })
	if oneReply && slices.ContainsFunc(p.parts, func(d part) bool { return d.retryable() }) && s.cfg.QueueSupported() {
		if q, ok := s.queueEntry(e, p, &cmd); ok && p.journalCoversQueue(cmd.Journal) {
			s.enqueue(ctx, p, e.Recipients, q)
		}
	}
	// Ready must be called after enqueue, which needs the message body. The shard drops the body
	// once the outbound mail has been sent.
	if p.hasOutgoing() && p.parts[0].err == nil {
		s.cfg.Outgoing.Ready(p.parts[0].shard)
	}
	s.kickForwards(p.parts)
	s.awaitRedirects(ctx, p.parts, cmd.ID)
}

// keepIfNeeded prevents the upload's chunks from being deleted if any shard may have committed.
func keepIfNeeded(up *mailbox.Upload, parts []part) {
	for _, part := range parts {
		if part.err == nil || part.err == errMoreBatches || covey.KindOf(part.err) == covey.Unknown {
			up.Keep()
		}
	}
}

// enqueue handles recipients whose shard failed temporarily, by queuing them in a shard that did
// commit the message. If that fails or has an unknown outcome, the recipients keep their errors and
// the sender retries.
func (s *Service) enqueue(ctx context.Context, p *plan, rcpts []Recipient, q storage.Enqueue) {
	if len(q.Rest) == 0 {
		return
	}
	for _, part := range p.parts {
		if !part.hasMessage() {
			continue
		}
		_, err := s.cfg.Mailboxes.Insist(ctx, part.shard, q)
		if err == nil {
			p.logQueuedMembers(rcpts)
			p.markQueued()
			return
		}
		if errors.Is(err, covey.Unknown) {
			return
		}
	}
}

func (s *Service) commitParts(ctx context.Context, parts []part, cmd storage.Deliver, from origin) {
	mail, calendars := cutCalendars(parts)
	rest := commitJournal(ctx, s, mail, &cmd, from)
	commitConcurrently(ctx, s, rest, cmd, from)
	deferCalendars(mail, calendars)
	rest = commitJournal(ctx, s, calendars, &cmd, from)
	commitConcurrently(ctx, s, rest, cmd, from)
}

func commitConcurrently(ctx context.Context, s *Service, parts []part, cmd storage.Deliver, from origin) {
	var wg sync.WaitGroup
	for i := range parts {
		wg.Go(func() { s.commitPart(ctx, &parts[i], cmd, from) })
	}
	wg.Wait()
}

func (s *Service) commitPart(ctx context.Context, part *part, cmd storage.Deliver, from origin) {
	if part.empty() || part.err != nil {
		return
	}
	cmd.Recipients, cmd.Outgoing = part.rcpts[:min(len(part.rcpts), maxBatch)], part.outgoing
	if f := part.forwarder; f != nil {
		aliases := f.byShard[part.shard]
		if part.laterBatch {
			aliases = nil
		}
		if part.err = f.complete(&cmd, aliases); part.err != nil {
			return
		}
		if part.fromQueue {
			part.members = cutMembers(cmd.Outgoing)
		}
	}
	cmd.Confirmed = s.confirmations.take(part.shard)
	cmd.RememberConfirmed = len(cmd.Confirmed) > 0 && s.cfg.QueueSupported()
	part.resend, part.err = s.proposeDeliver(ctx, part.shard, cmd, from.hasMessageID, func(cmd storage.Deliver) (*storage.Result, error) {
		res, err := s.insist(ctx, part.shard, cmd, from)
		part.redirected, part.overtaken = err == nil && res.Redirected, err == nil && res.Overtaken
		if err == nil && cmd.Outgoing != nil && len(res.Placed) > 0 {
			part.number = res.Placed[len(res.Placed)-1].Outgoing
		}
		return res, err
	})
	if part.err != nil {
		s.confirmLater(part.shard, cmd.Confirmed...)
	} else {
		s.open.forget(part.shard, cmd.Confirmed)
		part.forwarded = cmd.Outgoing != part.outgoing || len(cmd.Journal) > 0
		if len(part.rcpts) > maxBatch {
			part.err = errMoreBatches
		}
	}
}

// fingerprint returns the hash that identifies a message and its resends. It covers the envelope
// sender and the data as received, but not the recipient, which shards compare separately.
func fingerprint(from string, data [sha256.Size]byte) (out [16]byte) {
	b := append(make([]byte, 0, 256), from...)
	b = append(append(b, 0), data[:]...)
	sum := sha256.Sum256(b)
	copy(out[:], sum[:])
	return out
}

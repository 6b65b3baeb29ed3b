package delivery

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// An Answer is an automatic reply, such as a vacation reply, sent on behalf of a user.
type Answer struct {
	Account directory.Account // the user; outbound mail is queued in their shard
	To      covey.Address
	Text    []byte
	UTF8    bool // the header contains UTF-8 addresses

	// Received is when the message that is answered arrived. Unless it is zero, the reply does not go
	// to a later owner of To.
	Received time.Time

	// Hash lets the shards detect a duplicate of this reply. It must be unique to the reply.
	Hash [16]byte
}

// Answer sends an automatic reply with the null sender, so a later failure causes no bounce. It is
// idempotent: if the outcome is unknown or the calling node dies, it can be called again and the
// message is sent only once. Only temporary errors are worth retrying.
func (s *Service) Answer(ctx context.Context, a Answer) error {
	if err := s.cfg.Room(); err != nil {
		return err
	}
	if err := s.cfg.Forward.checkAutomatic(a.Account, a.To); err != nil {
		return err
	}
	held := s.lists.largestDelivery()
	defer held.Release()
	var to Recipient
	err := s.cfg.Forward.checkActivated(a.To)
	if err == nil {
		to, err = s.recipientAt(held.Attach(ctx), a.To, a.Received)
	}
	if errors.Is(err, covey.Denied) { // an external domain
		to, err = s.Outside(a.Account.ID, a.To, 0)
		to.Notify = NotifyNever
	}
	if err != nil {
		return err
	}
	return s.sendAnswer(ctx, a, to, func() error { return s.takeAutomatic(a.Account.ID) })
}

// takeAutomatic counts one automatic message to an external address. Such messages may use only half
// of the hourly limit. The rest is for the user's own mail.
func (s *Service) takeAutomatic(id covey.AccountID) error {
	if err := s.limiter.check(id, s.limiter.limit/2+1, s.cfg.Now()); err != nil {
		return err
	}
	return s.limiter.take(id, 1, s.cfg.Now())
}

// sendAnswer sends an automatic message. For an external recipient, it first calls admit.
func (s *Service) sendAnswer(ctx context.Context, a Answer, to Recipient, admit func() error) (err error) {
	e := Envelope{Recipients: []Recipient{to}, Submission: &Submission{Account: a.Account, UTF8: a.UTF8}}
	p, err := s.makePlan(e)
	if err != nil {
		return err
	}
	up := s.cfg.Mailboxes.NewUpload(p.shards(), nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, bytes.NewReader(a.Text)); err != nil {
		return err
	}
	if err := s.checkSender(ctx, e, nil, up.Summary()); err != nil {
		return err
	}
	settlePlan, err := s.plans.admit(&e, p)
	if err != nil {
		return err
	}
	defer func() { settlePlan(err) }()
	p.fields = s.cfg.automaticFields(up.Summary())
	p.addFields()
	if err := s.planForwards(p, e, up.ID(), up.Summary()); err != nil {
		return err
	}
	for i := range p.parts {
		p.parts[i].err = up.Err(p.parts[i].shard)
	}
	cmd := storage.Deliver{ID: up.ID(), Time: s.cfg.Now(), Hash: a.Hash, Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body()}
	cmd.Journal = journalOf(&s.cfg, &e, p)
	if !p.hasOutgoing() {
		s.commitParts(ctx, p.parts, cmd, origin{})
		keepIfNeeded(up, p.parts)
		return p.outcomes(e.Recipients)[0]
	}
	if err := admit(); err != nil {
		return err
	}
	authors, _ := up.Summary().From()
	p.signFor(authors, s.cfg.Outgoing.Key)
	s.commitOutgoing(ctx, p, cmd)
	keepIfNeeded(up, p.parts)
	if p.parts[0].err == nil {
		s.cfg.Outgoing.Ready(p.parts[0].shard)
	}
	return p.parts[0].err
}

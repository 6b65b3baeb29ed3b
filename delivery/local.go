package delivery

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// DeliverHere delivers a message from a shard's outbound queue to its recipients, which must all be
// local. It returns an outcome for each: nil if the message is durably stored, NotFound if there is
// no such user. It is idempotent, so it can be retried after a partial failure. The shard must have
// a replica on this node.
func (s *Service) DeliverHere(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) []error {
	rcpts, unresolved := make([]Recipient, len(m.Recipients)), make([]error, len(m.Recipients))
	for i, r := range m.Recipients {
		to, err := covey.ParseAddress(r.Address)
		if err == nil { // no quota check, because the message has already been accepted
			rcpts[i].Address = to
			rcpts[i].Targets, err = s.cfg.Directory.Resolve(ctx, to)
		}
		unresolved[i] = err
	}
	p := new(plan)
	p.addAccounts(m.Sender, rcpts)
	if err := s.forward(ctx, shard, m, p); err != nil {
		for i := range p.parts {
			p.parts[i].err = err
		}
	}
	outcomes := p.outcomes(rcpts)
	for i, err := range unresolved {
		switch {
		case err != nil:
			outcomes[i] = err
		case errors.Is(outcomes[i], covey.NotFound): // the message or a shard is missing, not the user
			outcomes[i] = covey.Errorf(covey.Unavailable, "%v", outcomes[i])
		}
	}
	return outcomes
}

// forward copies a queued message to the shards in p.
func (s *Service) forward(ctx context.Context, from covey.ShardID, m *storage.OutgoingMessage, p *plan) error {
	if len(p.parts) == 0 {
		return nil
	}
	content, summary, err := s.cfg.Mailboxes.Stored(ctx, from, covey.BodyID(m.Number))
	if err != nil {
		return err
	}
	up := s.cfg.Mailboxes.NewUpload(p.shards(), nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, io.NewSectionReader(content, 0, summary.Size)); err != nil {
		return err
	}
	for i := range p.parts {
		p.parts[i].err = up.Err(p.parts[i].shard)
	}
	// The unique hash lets the shards recognize a retry.
	s.commitParts(ctx, p.parts, storage.Deliver{
		ID: up.ID(), Time: s.cfg.Now(), Hash: queuedHash(m.ID), Sender: m.Sender, Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body(),
	}, false)
	keepIfNeeded(up, p.parts)
	done := releasedMessage{from: from, number: m.Number, id: up.ID()}
	for i := range p.parts {
		if p.parts[i].committed() {
			done.to = append(done.to, p.parts[i].shard)
		}
	}
	s.released.add(done)
	return nil
}

// queuedHash returns the hash that identifies a message released from the outbound queue. It is
// derived from the delivery ID, so a deliberate second message with the same bytes has a different
// hash.
func queuedHash(id covey.DeliveryID) (out [16]byte) {
	sum := sha256.Sum256([]byte("waited " + id.String()))
	copy(out[:], sum[:])
	return out
}

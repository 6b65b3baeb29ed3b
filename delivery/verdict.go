package delivery

import (
	"bytes"
	"context"

	"github.com/covey-mail/covey/delivery/internal/origto"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

// applyVerdict waits for the checks on a message that has been read, and sets p.fields. The leader
// of each shard takes the decision from a recipient's prefix; see addFields and package filter.
func (p *plan) applyVerdict(ctx context.Context, e Envelope) (err error) {
	if e.Verdict == nil {
		return nil
	}
	if p.verdict, err = e.Verdict(ctx); err != nil {
		return err
	}
	p.fields = p.verdict.Fields(p.maxFields(e.Recipients))
	return nil
}

// maxFields returns how many bytes of each recipient's prefix are left for a verdict.
func (p *plan) maxFields(rcpts []Recipient) int {
	longest := 0
	for _, r := range rcpts {
		for _, t := range r.Targets {
			longest = max(longest, len(t.Address.Local)+len(t.Address.Domain))
		}
	}
	// X-Original-To yields to the verdict if both do not fit, which takes very long addresses.
	const quoting, usualOriginalTo = 70, 100
	return maxPrefix - len(prefix(p.from, "")) - longest - quoting - usualOriginalTo
}

// addFields appends p.fields to each recipient's prefix.
func (p *plan) addFields() {
	for i := range p.parts {
		for j := range p.parts[i].rcpts {
			r := &p.parts[i].rcpts[j]
			r.Prefix = withFields(r.Prefix, p.fieldsFor(r.Account))
		}
	}
}

// withFields appends the fields of a verdict to a recipient's prefix. It leaves room for the
// shard's leader to rewrite the decision, if necessary by dropping the last addresses or lines.
func withFields(prefix, fields []byte) []byte {
	if len(fields) == 0 {
		return prefix
	}
	limit := maxPrefix - len(fields) - inbound.RewriteMargin
	if len(prefix) > limit {
		before, list, _ := origto.Cut(prefix)
		prefix = append(before, list.Field(limit-len(before))...)
	}
	for len(prefix) > 0 && len(prefix) > limit {
		prefix = prefix[:bytes.LastIndexByte(prefix[:len(prefix)-1], '\n')+1]
	}
	return append(prefix, fields...)
}

// queueEntry returns the command that queues a message for the shards that could not store it. It
// reports false if the message must not be queued.
func (s *Service) queueEntry(e Envelope, p *plan, cmd *storage.Deliver) (storage.Enqueue, bool) {
	originals := s.cfg.Forward != nil && feature.Sieve.On(s.cfg.Forward.Directory.Level())
	q := storage.Enqueue{ID: cmd.ID, Time: cmd.Time, Hash: cmd.Hash, Sender: p.from, Rest: p.remaining(e.Recipients, originals)}
	s.cfg.Forward.markUnforwarded(q.Rest, e.Recipients)
	if p.verdict == nil || s.cfg.QueueKeepsVerdict == nil || s.cfg.QueueKeepsVerdict() {
		var ok bool
		q.Fields, ok = p.queuedFields(q.Rest)
		return q, ok
	}
	// During an upgrade nothing is filed yet, so the fields can be spared, except for the warning
	// about a local sender, which earlier versions kept.
	return q, !p.verdict.LocalSender
}

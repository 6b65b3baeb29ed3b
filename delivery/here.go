package delivery

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/submitter"
	"github.com/covey-mail/covey/storage"
)

// DeliverHere delivers a message from a shard's outbound queue to mailboxes in this cluster. All
// recipients must be local. It returns an outcome for each: nil if the message is durably stored,
// NotFound if there is no such user. It is idempotent, so it can be retried after a partial
// failure. The shard that holds the queue must have a replica on this node.
func (s *Service) DeliverHere(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage) []error {
	outcomes := make([]error, len(m.Recipients))
	groups := make(map[string][]int) // each account that redirects adds its own Delivered-To field
	for i := range m.Recipients {
		if err := forwardLate(ctx, s, shard, m, i); err != errNoForwarding {
			outcomes[i] = err
			continue
		}
		via := redirectedBy(&m.Recipients[i].Addressee)
		groups[via] = append(groups[via], i)
	}
	for _, via := range slices.Sorted(maps.Keys(groups)) {
		group := *m
		group.Recipients = nil
		for _, i := range groups[via] {
			group.Recipients = append(group.Recipients, m.Recipients[i])
		}
		for k, err := range s.deliverGroup(ctx, shard, &group, s.queuedRecipient) {
			outcomes[groups[via][k]] = err
		}
	}
	return outcomes
}

// A queuedResolver returns the destinations of a local recipient in the outbound queue.
type queuedResolver func(ctx context.Context, a storage.Addressee, accepted time.Time) (Recipient, error)

// deliverGroup is like DeliverHere for recipients that have the same result from redirectedBy.
func (s *Service) deliverGroup(ctx context.Context, shard covey.ShardID, m *storage.OutgoingMessage, resolve queuedResolver) []error {
	held, reserveErr := s.lists.reserveQueued(ctx, m)
	if reserveErr != nil {
		return slices.Repeat([]error{reserveErr}, len(m.Recipients))
	}
	defer held.Release()
	rcpts, unresolved := make([]Recipient, len(m.Recipients)), make([]error, len(m.Recipients))
	p := &plan{from: m.Sender, listsAddresses: s.cfg.Forward.listsAddresses()}
	if !m.Recipients[0].Forwarded() { // a forward has its own fields
		bounces := false
		for _, r := range m.Recipients {
			bounces = bounces || wantsBounce(r.Notify)
		}
		p.fields = s.cfg.submitterFields(m.Sender, submitter.Field{
			Account: m.Account, Delegate: m.Recipients[0].Forward.Cause.Writer, NoBounces: !bounces, Domain: s.cfg.Forward.queuedSigningDomain(m),
		})
		if submitter.RelayDomain(m.Key) != "" {
			p.fields = relayedFields(p.fields)
		}
		if slices.ContainsFunc(m.Recipients, isMarkedJunk) {
			p.fields = queuedJunkFields(m, p.fields)
		}
	}
	for i, r := range m.Recipients {
		rcpts[i], unresolved[i] = resolve(held.Attach(ctx), r.Addressee, m.Time)
	}
	joinWaitingMembers(rcpts, unresolved)
	s.plans.admitQueued(m, rcpts, unresolved)
	for i, r := range m.Recipients {
		if unresolved[i] != nil {
			rcpts[i] = Recipient{}
		} else if r.Forward.Fields != "" {
			_, p.fields = cutMemberFields(r.Forward.Fields)
		}
	}
	p.fields = s.cfg.Forward.withoutNewerDomain(p.fields, m.Time)
	p.addAccounts(m.Sender, rcpts)
	err := p.listQueuedAddresses(held.Attach(ctx), s, shard, m, rcpts)
	if err == nil {
		p.addFields()
		err = s.copyToShards(ctx, shard, m, p, rcpts)
	}
	if err != nil {
		for i := range p.parts {
			p.parts[i].err = err
		}
	}
	outcomes := p.outcomes(rcpts)
	for i, err := range unresolved {
		switch {
		case err != nil:
			outcomes[i] = err
		case errors.Is(outcomes[i], covey.NotFound): // a missing message or shard must not cause an "unknown user" bounce
			outcomes[i] = covey.Errorf(covey.Unavailable, "%v", outcomes[i])
		}
	}
	return outcomes
}

// queuedRecipient resolves a local recipient in the outbound queue. It fails for a single account
// that is full or migrating, which therefore stays in that queue.
func (s *Service) queuedRecipient(ctx context.Context, a storage.Addressee, accepted time.Time) (Recipient, error) {
	if a.ForApplication() { // it waits until it expires, in case the route is added again
		return Recipient{}, errNoApplication
	}
	if a.Awaits() != 0 {
		return s.queuedPostmaster(ctx, a, accepted)
	}
	if f := a.Forward; f.Member != 0 {
		member, err := s.account(ctx, f.Member)
		if err == nil {
			err = member.CheckMigrating()
		}
		if err == nil {
			err = s.checks.checkQuota(member)
		}
		via, _ := covey.ParseSender(f.Via) // only for X-Original-To
		return Recipient{Address: via, Targets: []directory.Account{member}}, err
	}
	r, err := s.expandQueued(ctx, a, accepted)
	switch {
	case err != nil:
		return r, err
	case a.Forwarded() && len(r.restricted) > 0: // the target's domain has become local
		return r, covey.Errorf(covey.NotFound, "%v", ErrMembersOnly)
	}
	if r.Notify = a.Notify; a.Forwarded() && !r.shared {
		return r, s.checks.checkTargets(ctx, &r)
	}
	if s.forwards() { // otherwise the quota was checked when the message was accepted
		s.checks.findFullAccounts(&r)
	}
	err = s.checks.checkStillOpen(&r)
	if err == nil && !r.shared && len(r.full) > 0 {
		err = r.full[r.Targets[0].ID]
	}
	return r, err
}

// expandQueued is like expand, but for the destinations that the address had when it was accepted.
func (s *Service) expandQueued(ctx context.Context, a storage.Addressee, accepted time.Time) (Recipient, error) {
	to, err := covey.ParseSender(a.Address)
	if err != nil {
		return Recipient{}, err
	}
	if a.Forward.Resolution == nil {
		if err := s.cfg.Forward.checkActivated(to); err != nil { // the retry goes to its MX
			return Recipient{}, err
		}
		if s.recordsOwners() && !s.hostedSince(to.Domain, accepted) { // it was outbound mail, so no former account was meant
			return s.expand(ctx, to)
		}
		return s.expandAt(ctx, to, accepted)
	}
	members, err := s.resolved(ctx, a.Forward.Resolution)
	if err != nil {
		return Recipient{}, err
	}
	return s.expandMembers(ctx, to, members)
}

// copyToShards copies a queued message to the shards in p, in as many batches as they need.
func (s *Service) copyToShards(ctx context.Context, from covey.ShardID, m *storage.OutgoingMessage, p *plan, rcpts []Recipient) error {
	if len(p.parts) == 0 {
		return nil
	}
	content, summary, err := s.cfg.Mailboxes.Stored(ctx, from, covey.BodyID(m.Number))
	if err != nil {
		return err
	}
	e := Envelope{Recipients: rcpts}
	if m.Account != 0 {
		e.Submission = &Submission{Account: directory.Account{ID: m.Account}}
	}
	if rcpts[0].late {
		p.lateCopy = m
	}
	p.addCalendars(s.cfg.Forward, rcpts, summary)
	if err := s.planForwards(p, e, m.ID, summary); err != nil {
		return err
	}
	if p.forwarder != nil {
		p.forwarder.redirect = m.Recipients[0].Forward.Cause
	}
	journal, err := journalOfQueued(&s.cfg, from, m, rcpts)
	if err != nil {
		return err
	}
	for parts := p.parts; ; journal = ifForwarded(journal) {
		parts[0].journal = journal
		if err := s.copyBatch(ctx, from, m, parts, io.NewSectionReader(content, 0, summary.Size)); err != nil {
			return err
		}
		var next []part
		for _, d := range parts {
			if d.members != nil && d.hasMessage() {
				waiting := []part{{shard: d.shard, outgoing: d.members}}
				err := s.copyBatch(ctx, from, m, waiting, io.NewSectionReader(content, 0, summary.Size))
				d.err = cmp.Or(err, waiting[0].err, d.err)
				s.cfg.Outgoing.Ready(d.shard)
			}
			p.parts[p.index(d.shard)].err = d.err
			if d.err == errMoreBatches {
				next = append(next, part{shard: d.shard, rcpts: d.rcpts[maxBatch:], forwarder: d.forwarder, laterBatch: true})
			}
		}
		if parts = next; len(parts) == 0 {
			return nil
		}
	}
}

// copyBatch copies a queued message to the first batch of each part.
func (s *Service) copyBatch(ctx context.Context, from covey.ShardID, m *storage.OutgoingMessage, parts []part, data io.Reader) error {
	var header []byte
	if via := redirectedBy(&m.Recipients[0].Addressee); via != "" { // as for a remote server, so that a loop is recognized
		header = []byte("Delivered-To: " + via + "\r\n")
	}
	up := s.cfg.Mailboxes.NewUpload((&plan{parts: parts}).shards(), header)
	defer up.Close()
	if err := up.ReadFrom(ctx, data); err != nil {
		return err
	}
	for i := range parts {
		parts[i].err = up.Err(parts[i].shard)
		parts[i].fromQueue = true
	}
	// The unique hash lets the shards recognize a retry.
	s.commitParts(ctx, parts, storage.Deliver{
		ID: up.ID(), Time: s.cfg.Now(), Hash: queuedHash(m.ID), Sender: m.Sender, Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body(),
		Journal: parts[0].journal,
	}, origin{})
	keepIfNeeded(up, parts)
	s.kickForwards(parts)
	done := localDelivery{from: from, number: m.Number, id: up.ID()}
	for _, d := range parts {
		if d.hasMessage() {
			done.to = append(done.to, d.shard)
		}
	}
	s.localDeliveries.add(done)
	return nil
}

// kickForwards starts the sending of the forwards that the parts have queued.
func (s *Service) kickForwards(parts []part) {
	for _, d := range parts {
		if d.forwarded {
			s.cfg.Outgoing.Ready(d.shard)
		}
	}
}

// queuedHash returns the hash of a message that is delivered locally from the outbound queue. It is
// derived from the delivery ID, so a deliberate second message with the same bytes has a different
// hash.
func queuedHash(id covey.DeliveryID) (out [16]byte) {
	sum := sha256.Sum256([]byte("waited " + id.String()))
	copy(out[:], sum[:])
	return out
}

package queues

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/storage"
)

// Limits of one request for a page of the outbound queue.
const (
	defaultOutgoing   = 200 // messages
	maxOutgoing       = 1000
	maxOutgoingReads  = 75  // per page
	outgoingBatch     = 200 // recipients per read; a read blocks the shard
	changeConcurrency = 100 // messages changed concurrently
	outgoingTimeout   = 30 * time.Second
)

// OutgoingPage returns one page of a shard's outbound queue, after applying r.Change to it. The
// request is forwarded to the shard's leader. Most callers want WholeQueue, which covers all
// shards.
func (s *Service) OutgoingPage(ctx context.Context, r admin.OutgoingRequest) (page admin.OutgoingPage, err error) {
	if r.Shard < 1 || r.Shard > s.cfg.Directory.Shards() {
		return page, covey.Errorf(covey.Invalid, "shard %d is out of range: expected 1 to %d", r.Shard, s.cfg.Directory.Shards())
	}
	if !feature.OutboundMail.On(s.cfg.Directory.Level()) { // some nodes cannot send mail yet, so the queue is empty
		return admin.OutgoingPage{Messages: []admin.Outgoing{}}, checkOutgoing(&r)
	}
	if r.Account != "" {
		if err := s.selectAccount(ctx, &r); err != nil {
			return page, err
		}
	}
	if r.Author != 0 && !feature.QueueByAuthor.On(s.cfg.Directory.Level()) { // an older leader would ignore the filter
		return page, feature.QueueByAuthor.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, outgoingTimeout)
	defer cancel()
	leader, err := s.cfg.Table.Leader(ctx, r.Shard)
	if err != nil {
		return page, err
	}
	if leader == s.cfg.Self {
		return s.localOutgoingPage(ctx, r)
	}
	return outgoingMethod.Call(ctx, s.cfg.Peers, leader, r)
}

func (s *Service) localOutgoingPage(ctx context.Context, r admin.OutgoingRequest) (page admin.OutgoingPage, err error) {
	if err := checkOutgoing(&r); err != nil {
		return page, err
	}
	from, err := s.cfg.Shards.Read(ctx, r.Shard)
	if err != nil {
		return page, err
	}
	if r.Author != 0 && r.Change != "" { // the hold may have just ended on another node
		if err := s.cfg.Directory.CatchUp(ctx); err != nil {
			return page, err
		}
	}
	found, next, err := findOutgoing(ctx, from, &r)
	if err != nil {
		return page, err
	}
	if len(r.Domains) > 0 {
		found = s.dropPreviousOwners(found)
	}
	found, skipped := s.dropOperatorHolds(ctx, &r, found)
	found = s.dropByAuthor(&r, found)
	if r.Change != "" {
		found, err = s.changeOutgoing(ctx, &r, found)
		if err != nil {
			return page, err
		}
	}
	if r.Change == admin.RetryOutgoing {
		found = s.dropHeld(ctx, found)
	}
	former := s.cfg.Directory.FormerHolds()
	page = admin.OutgoingPage{Messages: make([]admin.Outgoing, len(found)), Next: next, Skipped: skipped}
	for i := range found {
		page.Messages[i] = describeOutgoing(&r, &found[i])
		s.explainRemoved(&page.Messages[i], &found[i])
		s.explainDelays(&page.Messages[i], isRecalled(from, &found[i]))
		s.explainSuspended(&page.Messages[i], &found[i])
		s.explainHold(&page.Messages[i], &found[i])
		s.explainAuthorHold(&page.Messages[i], &found[i])
		s.explainDomainState(&page.Messages[i], &found[i])
		s.nameHolders(ctx, &r, &page.Messages[i], &found[i], former)
	}
	return page, nil
}

// dropPreviousOwners removes the mail that was queued before its domain was removed and added again.
func (s *Service) dropPreviousOwners(list []storage.OutgoingMessage) []storage.OutgoingMessage {
	for i := range list {
		m := &list[i]
		m.Recipients = slices.DeleteFunc(m.Recipients, func(rcpt storage.OutgoingRecipient) bool {
			return !s.hostedAt(cmp.Or(rcpt.Forward.Via, m.Sender), m.Time)
		})
	}
	return slices.DeleteFunc(list, func(m storage.OutgoingMessage) bool { return len(m.Recipients) == 0 })
}

// checkOutgoing validates a request and sets the default limit.
func checkOutgoing(r *admin.OutgoingRequest) error {
	_, known := changes[r.Change]
	known = known || r.Change == admin.WithdrawOutgoing
	switch {
	case r.Limit < 0 || r.Limit > maxOutgoing:
		return covey.Errorf(covey.Invalid, "limit %d is out of range: the maximum is %d", r.Limit, maxOutgoing)
	case len(r.Deliveries) > maxOutgoing:
		return covey.Errorf(covey.Invalid, "too many delivery IDs (%d): the maximum is %d", len(r.Deliveries), maxOutgoing)
	case r.Change != "" && (!known || r.All):
		return covey.Errorf(covey.Invalid, "invalid outbound queue change %q", r.Change)
	}
	r.Limit = cmp.Or(r.Limit, defaultOutgoing)
	return nil
}

// hostedAt reports whether the local domain of an address or domain name had been added by the given time.
func (s *Service) hostedAt(name string, t time.Time) bool {
	return !t.Before(s.cfg.Directory.DomainCreated(naming.DomainOf(name)))
}

// WholeQueue returns the outbound queue of all shards and domains.
func (s *Service) WholeQueue() OutboundQueue {
	return OutboundQueue{Shards: int(s.cfg.Directory.Shards()), Page: s.OutgoingPage}
}

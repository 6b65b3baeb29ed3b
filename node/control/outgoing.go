package control

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/maillog"
	"github.com/covey-mail/covey/storage"
)

// Limits of one request for a page of the outbound queue.
const (
	defaultOutgoing   = 200 // messages
	maxOutgoing       = 1000
	maxOutgoingScan   = 5000 // messages examined per page
	outgoingBatch     = 200  // recipients per read; a read blocks the shard
	changeConcurrency = 100  // messages changed concurrently
	outgoingTimeout   = 30 * time.Second
)

// OutgoingPage returns one page of a shard's outbound queue, after applying r.Change to it. The
// request is forwarded to the shard's leader. Most callers want OutboundQueue, which covers all
// shards.
func (s *Server) OutgoingPage(ctx context.Context, r admin.OutgoingRequest) (page admin.OutgoingPage, err error) {
	if r.Shard < 1 || r.Shard > covey.ShardID(s.cfg.Folder.Self.Shards) {
		return page, covey.Errorf(covey.Invalid, "shard %d is out of range: expected 1 to %d", r.Shard, s.cfg.Folder.Self.Shards)
	}
	if s.cfg.Directory.Level() < directory.LevelOutgoing { // some nodes cannot send mail yet, so the queue is empty
		return admin.OutgoingPage{Messages: []admin.Outgoing{}}, checkOutgoing(&r)
	}
	ctx, cancel := context.WithTimeout(ctx, outgoingTimeout)
	defer cancel()
	leader, err := s.cfg.Table.Leader(ctx, r.Shard)
	if err != nil {
		return page, err
	}
	if leader == s.cfg.Folder.ID {
		return s.localOutgoingPage(ctx, r)
	}
	err = s.callJSON(ctx, leader, cluster.MethodLeaving, r, &page)
	return page, err
}

// serveOutgoing handles the request that OutgoingPage forwards.
func (s *Server) serveOutgoing(ctx context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	var r admin.OutgoingRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, covey.Errorf(covey.Invalid, "decode outbound queue request: %w", err)
	}
	page, err := s.localOutgoingPage(ctx, r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(page)
}

func (s *Server) localOutgoingPage(ctx context.Context, r admin.OutgoingRequest) (page admin.OutgoingPage, err error) {
	if err := checkOutgoing(&r); err != nil {
		return page, err
	}
	from, err := s.cfg.Shards.Read(ctx, r.Shard)
	if err != nil {
		return page, err
	}
	found, next, err := findOutgoing(ctx, from, &r)
	if err != nil {
		return page, err
	}
	if r.Change != "" {
		if found, err = s.changeOutgoing(ctx, &r, found); err != nil {
			return page, err
		}
	}
	page = admin.OutgoingPage{Messages: make([]admin.Outgoing, len(found)), Next: next}
	for i := range found {
		page.Messages[i] = describeOutgoing(&r, &found[i])
		s.explainDelays(&page.Messages[i], isRecalled(from, &found[i]))
	}
	return page, nil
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

// findOutgoing returns the matching messages, each with only its matching recipients, and the
// cursor for the next page, or 0 at the end.
func findOutgoing(ctx context.Context, from storage.OutgoingReader, r *admin.OutgoingRequest) (found []storage.OutgoingMessage, next uint64, err error) {
	next = r.After
	for scanned, size := 0, 0; scanned < maxOutgoingScan; {
		if err := ctx.Err(); err != nil {
			return nil, 0, covey.Errorf(covey.Unavailable, "search the outbound queue: %w", err)
		}
		list, err := from.OutgoingAfter(next, outgoingBatch)
		if err != nil || len(list) == 0 {
			return found, 0, err
		}
		for i := range list {
			next = list[i].Number
			scanned++
			if list[i].Recipients = matchingRecipients(r, &list[i]); len(list[i].Recipients) == 0 {
				continue
			}
			found = append(found, list[i])
			size += outgoingSize(&list[i])
			if len(found) >= r.Limit || size > maxQueueBytes {
				return found, next, nil
			}
		}
	}
	return found, next, nil
}

// outgoingSize estimates the size of a message in a response, in bytes.
func outgoingSize(m *storage.OutgoingMessage) int {
	n := 400 + len(m.Sender)
	for i := range m.Recipients {
		n += 200 + len(m.Recipients[i].Address) + len(m.Recipients[i].Reply)
	}
	return n
}

// matchingRecipients returns the recipients of m that r selects, or nil if r does not select m.
func matchingRecipients(r *admin.OutgoingRequest, m *storage.OutgoingMessage) (list []storage.OutgoingRecipient) {
	if m.Time.Before(r.Since) || !r.Until.IsZero() && !m.Time.Before(r.Until) ||
		len(r.Deliveries) > 0 && !slices.Contains(r.Deliveries, m.ID.String()) ||
		r.From != "" && !matchesAddress(r.From, m.Sender, "") {
		return nil
	}
	for _, rcpt := range m.Recipients {
		finished := rcpt.State == storage.Delivered || rcpt.State == storage.Done
		if (r.All || !finished) && (r.To == "" || matchesAddress(r.To, rcpt.Address, rcpt.Domain)) {
			list = append(list, rcpt)
		}
	}
	return list
}

// matchesAddress reports whether pattern, an address or a domain, matches address. ascii is the
// ASCII form of the address's domain, if known.
func matchesAddress(pattern, address, ascii string) bool {
	if bare, ok := strings.CutPrefix(pattern, "<"); ok {
		pattern = strings.TrimSuffix(bare, ">")
		if pattern == "" {
			return address == ""
		}
	}
	if strings.LastIndexByte(pattern, '@') > 0 {
		return maillog.Fold(pattern) == maillog.Fold(address)
	}
	pattern = strings.TrimPrefix(pattern, "@") // accept the catch-all syntax, @domain
	return address != "" && strings.HasSuffix(maillog.Fold(address), maillog.Fold("@"+pattern)) || ascii != "" && strings.EqualFold(pattern, ascii)
}

// describeOutgoing converts a queued message to an admin.Outgoing.
func describeOutgoing(r *admin.OutgoingRequest, m *storage.OutgoingMessage) admin.Outgoing {
	out := admin.Outgoing{
		Shard: r.Shard, Delivery: m.ID.String(), Sender: m.Sender, Since: m.Time, Expires: m.Expires, Left: len(m.Recipients),
	}
	shown := m.Recipients
	if !r.All {
		shown = shown[:min(len(shown), maxRecipientsShown)]
	}
	out.Recipients = make([]admin.OutgoingRecipient, len(shown))
	for i, rcpt := range shown {
		to := admin.OutgoingRecipient{Address: rcpt.Address, Domain: rcpt.Domain, State: stateOf(&rcpt), Tries: int(rcpt.Tries), Node: nodeName(rcpt.Node), Reply: rcpt.Reply}
		if rcpt.State == storage.Waiting && !rcpt.Held {
			to.Next = &rcpt.Due
		}
		out.Recipients[i] = to
	}
	return out
}

// stateOf returns the name of a recipient's delivery state.
func stateOf(rcpt *storage.OutgoingRecipient) string {
	switch rcpt.State {
	case storage.Trying:
		return "sending"
	case storage.Delivered, storage.Relayed:
		return "sent"
	case storage.Failed, storage.Done:
		return "failed"
	}
	if rcpt.Held {
		return "held"
	}
	return "waiting"
}

// isRecalled reports whether the sender has deleted a scheduled message. It stays queued until its
// send time, because the sender may still restore it from the Trash.
func isRecalled(from storage.OutgoingReader, m *storage.OutgoingMessage) bool {
	if m.NotBefore.IsZero() {
		return false
	}
	list, err := from.Letters(m.Account, m.Number-1, 1)
	return err == nil && len(list) == 1 && list[0].Number == m.Number && list[0].Recalled()
}

// explainDelays replaces the last reply of each recipient that is stuck for a local reason: the sender
// recalled the message, or the sending node is down.
func (s *Server) explainDelays(m *admin.Outgoing, recalled bool) {
	for i := range m.Recipients {
		to := &m.Recipients[i]
		if recalled {
			to.Reply = "deleted by the sender: it will not be sent"
		} else if node, err := covey.ParseNodeID(to.Node); err == nil && to.State == "sending" && s.cfg.Links.KnownDead(node) {
			to.Reply = "node " + to.Node + " is down: restart it, run `covey queue retry`, or wait up to 20 minutes for another node to take over"
		}
	}
}

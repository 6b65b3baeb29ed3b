package control

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/maillog"
	"github.com/covey-mail/covey/storage"
)

// Bounds on what one request finds out about mail to other servers, and changes.
const (
	outgoingLimit = 200 // messages, unless a limit is given
	outgoingMost  = 1000
	outgoingLook  = 5000 // messages that are looked at: the rest is for the next page
	outgoingStep  = 200  // recipients that are read together: the shard does nothing else meanwhile
	outgoingAtA   = 100  // messages that are changed at a time
	outgoingTime  = 30 * time.Second
)

// removedText is what senders are told of mail that an operator gave up.
const removedText = "the administrator of this server removed the message before it could be delivered"

// outgoing has the leader of a shard look for mail to other servers, and change it.
func (s *Server) outgoing(ctx context.Context, r admin.OutgoingRequest) (page admin.OutgoingPage, err error) {
	if r.Shard < 1 || r.Shard > covey.ShardID(s.cfg.Folder.Self.Shards) {
		return page, covey.Errorf(covey.Invalid, "shard %d: want 1 to %d", r.Shard, s.cfg.Folder.Self.Shards)
	}
	if s.cfg.Directory.Level() < directory.LevelOutgoing { // some nodes would not understand it, and no mail leaves yet
		return admin.OutgoingPage{Messages: []admin.Outgoing{}}, checkOutgoing(&r)
	}
	ctx, cancel := context.WithTimeout(ctx, outgoingTime)
	defer cancel()
	leader, err := s.cfg.Table.Leader(ctx, r.Shard)
	if err != nil {
		return page, err
	}
	if leader == s.cfg.Folder.ID {
		return s.outgoingHere(ctx, r)
	}
	err = s.ask(ctx, leader, cluster.MethodLeaving, r, &page)
	return page, err
}

// serveOutgoing answers another node's outgoing.
func (s *Server) serveOutgoing(ctx context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	var r admin.OutgoingRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, covey.Errorf(covey.Invalid, "question about mail to other servers: %w", err)
	}
	page, err := s.outgoingHere(ctx, r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(page)
}

func (s *Server) outgoingHere(ctx context.Context, r admin.OutgoingRequest) (page admin.OutgoingPage, err error) {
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
		page.Messages[i] = outgoingFor(&r, &found[i])
		for k := range page.Messages[i].Recipients {
			to := &page.Messages[i].Recipients[k]
			if node, err := covey.ParseNodeID(to.Node); err == nil && to.State == "sending" && s.cfg.Links.KnownDead(node) {
				to.Reply = "node " + to.Node + " is gone: start it, or another one continues within 20 minutes, or after `covey queue retry`"
			}
		}
		if isRecalled(from, &found[i]) {
			for k := range page.Messages[i].Recipients {
				page.Messages[i].Recipients[k].Reply = recalledText
			}
		}
	}
	return page, nil
}

// recalledText stands where other messages have the reply of another server.
const recalledText = "deleted by its writer: it will not be sent"

// isRecalled reports whether a message is a letter whose writer has taken it back. It stays until its time comes, as its copy may
// come back out of the Trash.
func isRecalled(from storage.OutgoingReader, m *storage.OutgoingMessage) bool {
	if m.NotBefore.IsZero() {
		return false
	}
	list, err := from.Letters(m.Account, m.Number-1, 1)
	return err == nil && len(list) == 1 && list[0].Number == m.Number && list[0].Recalled()
}

// checkOutgoing refuses what makes no sense, and fills in the limit.
func checkOutgoing(r *admin.OutgoingRequest) error {
	_, known := changes[r.Change]
	known = known || r.Change == admin.WithdrawOutgoing
	switch {
	case r.Limit < 0 || r.Limit > outgoingMost:
		return covey.Errorf(covey.Invalid, "limit %d: want at most %d", r.Limit, outgoingMost)
	case len(r.Deliveries) > outgoingMost:
		return covey.Errorf(covey.Invalid, "%d deliveries: want at most %d", len(r.Deliveries), outgoingMost)
	case r.Change != "" && (!known || r.All):
		return covey.Errorf(covey.Invalid, "change %q of mail to other servers", r.Change)
	}
	if r.Limit == 0 {
		r.Limit = outgoingLimit
	}
	return nil
}

// findOutgoing returns the messages that are meant, each with the recipients that are, and
// where to look for more; 0: there are none.
func findOutgoing(ctx context.Context, from storage.OutgoingReader, r *admin.OutgoingRequest) (found []storage.OutgoingMessage, next uint64, err error) {
	next = r.After
	for looked, octets := 0, 0; looked < outgoingLook; {
		if err := ctx.Err(); err != nil {
			return nil, 0, covey.Errorf(covey.Unavailable, "look for mail to other servers: %w", err)
		}
		list, err := from.OutgoingAfter(next, outgoingStep)
		if err != nil || len(list) == 0 {
			return found, 0, err
		}
		for i := range list {
			next = list[i].Number
			looked++
			if list[i].Recipients = meant(r, &list[i]); len(list[i].Recipients) == 0 {
				continue
			}
			found = append(found, list[i])
			octets += outgoingSize(&list[i])
			if len(found) >= r.Limit || octets > queueOctets {
				return found, next, nil
			}
		}
	}
	return found, next, nil
}

// waitsSince returns since when the first of the messages waits that may leave by now; nil if
// users want all of the first ones to leave later.
func waitsSince(from storage.OutgoingReader, now time.Time) *time.Time {
	list, _ := from.OutgoingAfter(0, outgoingStep) // an error has been told by other questions
	for i := range list {
		since := list[i].Time
		if list[i].NotBefore.After(since) {
			since = list[i].NotBefore
		}
		if !since.After(now) {
			return &since
		}
	}
	return nil
}

// outgoingSize is about how many octets a message takes in an answer.
func outgoingSize(m *storage.OutgoingMessage) int {
	n := 400 + len(m.Sender)
	for i := range m.Recipients {
		n += 200 + len(m.Recipients[i].Address) + len(m.Recipients[i].Reply)
	}
	return n
}

// meant returns the recipients of a message that a request means, none if it does not mean
// the message.
func meant(r *admin.OutgoingRequest, m *storage.OutgoingMessage) (list []storage.OutgoingRecipient) {
	if m.Time.Before(r.Since) || !r.Until.IsZero() && !m.Time.Before(r.Until) ||
		len(r.Deliveries) > 0 && !slices.Contains(r.Deliveries, m.ID.String()) ||
		r.From != "" && !isNamed(r.From, m.Sender, "") {
		return nil
	}
	for _, one := range m.Recipients {
		finished := one.State == storage.Delivered || one.State == storage.Done
		if (r.All || !finished) && (r.To == "" || isNamed(r.To, one.Address, one.Domain)) {
			list = append(list, one)
		}
	}
	return list
}

// isNamed reports whether a name, an address or a domain, is that of an address, whose
// domain may have an ASCII form too.
func isNamed(name, address, ascii string) bool {
	if bare, ok := strings.CutPrefix(name, "<"); ok {
		name = strings.TrimSuffix(bare, ">")
		if name == "" {
			return address == ""
		}
	}
	if strings.LastIndexByte(name, '@') > 0 {
		return maillog.Fold(name) == maillog.Fold(address)
	}
	name = strings.TrimPrefix(name, "@") // as aliases for a domain are written
	return address != "" && strings.HasSuffix(maillog.Fold(address), maillog.Fold("@"+name)) || ascii != "" && strings.EqualFold(name, ascii)
}

// changes are the changes by their names.
var changes = map[admin.OutgoingChange]storage.OutgoingChange{
	admin.RetryOutgoing: storage.Retry, admin.HoldOutgoing: storage.Hold, admin.ReleaseOutgoing: storage.Release,
	admin.BounceOutgoing: storage.GiveUp, admin.DropOutgoing: storage.Remove,
}

// changeOutgoing does with messages what a request wants, and returns those that it
// changed, with the recipients for which it did.
func (s *Server) changeOutgoing(ctx context.Context, r *admin.OutgoingRequest, list []storage.OutgoingMessage) ([]storage.OutgoingMessage, error) {
	var released []storage.Selection
	if r.Change == admin.RetryOutgoing {
		for i := range list { // what is held is not sent, and is not to be reported as if it were
			list[i].Recipients = slices.DeleteFunc(list[i].Recipients, func(one storage.OutgoingRecipient) bool { return one.Held })
		}
		s.cfg.Reopen(ctx, domainsOf(list))
		var err error
		if released, err = s.cfg.ReleaseStalled(ctx, r.Shard, list); err != nil {
			return nil, err
		}
	}
	errs := make([]error, len(list))
	for first := 0; first < len(list); first += outgoingAtA {
		var asked sync.WaitGroup
		for i := first; i < min(first+outgoingAtA, len(list)); i++ {
			asked.Go(func() {
				stalled := takeSelected(&list[i], released)
				errs[i] = s.changeOne(ctx, r, &list[i])
				list[i].Recipients = append(list[i].Recipients, stalled...)
				if len(stalled) > 0 {
					s.logChange(r, &list[i], len(stalled))
				}
			})
		}
		asked.Wait()
	}
	list = slices.DeleteFunc(list, func(m storage.OutgoingMessage) bool { return len(m.Recipients) == 0 })
	return list, errors.Join(errs...)
}

// takeSelected removes the selected recipients from a message and returns them.
func takeSelected(m *storage.OutgoingMessage, list []storage.Selection) (taken []storage.OutgoingRecipient) {
	for _, s := range list {
		if s.Message != m.Number {
			continue
		}
		m.Recipients = slices.DeleteFunc(m.Recipients, func(one storage.OutgoingRecipient) bool {
			selected := slices.Contains(s.Recipients, one.Number)
			if selected {
				taken = append(taken, one)
			}
			return selected
		})
	}
	return taken
}

// logChange logs an operator's change to some recipients of a message, for `covey trace`.
func (s *Server) logChange(r *admin.OutgoingRequest, m *storage.OutgoingMessage, recipients int) {
	s.log.Info("operator", "delivery", m.ID.String(), "from", m.Sender, "rcpts", recipients, "outcome", string(r.Change))
}

// changeOne changes a message, and leaves it with the recipients for which it did.
func (s *Server) changeOne(ctx context.Context, r *admin.OutgoingRequest, m *storage.OutgoingMessage) error {
	if len(m.Recipients) == 0 {
		return nil
	}
	if r.Change == admin.WithdrawOutgoing {
		return s.withdraw(ctx, r.Shard, m)
	}
	cmd := storage.ChangeOutgoing{Selection: storage.Selection{Message: m.Number}, Change: changes[r.Change], Time: time.Now()}
	if r.Change == admin.BounceOutgoing {
		cmd.Reason = removedText
	}
	for i := range m.Recipients {
		cmd.Recipients = append(cmd.Recipients, m.Recipients[i].Number)
	}
	// Another node may lead by now, and Propose would not say what was changed then.
	res, err := s.cfg.Shards.ProposeOnce(ctx, r.Shard, cmd)
	if err != nil {
		m.Recipients = nil
		if errors.Is(err, covey.NotFound) {
			return nil // it has left, or was given up
		}
		return err
	}
	m.Recipients = slices.DeleteFunc(m.Recipients, func(one storage.OutgoingRecipient) bool {
		return !slices.ContainsFunc(res.Outgoing, func(c storage.Selection) bool { return slices.Contains(c.Recipients, one.Number) })
	})
	if n := len(m.Recipients); n > 0 {
		s.logChange(r, m, n)
	}
	return nil
}

// withdraw takes a message back into the Drafts of the user who sent it. Of one that stays
// no recipient is left.
func (s *Server) withdraw(ctx context.Context, id covey.ShardID, m *storage.OutgoingMessage) error {
	_, err := s.cfg.Mailboxes.Account(m.Account, id, 0).TakeBack(ctx, m.Number, "Drafts", covey.Flags{System: covey.Draft | covey.Seen})
	if err != nil {
		m.Recipients = nil
		if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) {
			return nil // it has left, or may have
		}
		return err
	}
	s.log.Info("operator", "delivery", m.ID.String(), "from", m.Sender, "rcpts", len(m.Recipients), "outcome", string(admin.WithdrawOutgoing))
	return nil
}

// domainsOf returns the domains of all recipients, each once.
func domainsOf(list []storage.OutgoingMessage) (domains []string) {
	for i := range list {
		for k := range list[i].Recipients {
			domains = append(domains, list[i].Recipients[k].Domain)
		}
	}
	slices.Sort(domains)
	return slices.Compact(domains)
}

// outgoingFor is a message for people.
func outgoingFor(r *admin.OutgoingRequest, m *storage.OutgoingMessage) admin.Outgoing {
	out := admin.Outgoing{
		Shard: r.Shard, Delivery: m.ID.String(), Sender: m.Sender, Since: m.Time, Expires: m.Expires, Left: len(m.Recipients),
	}
	told := m.Recipients
	if !r.All {
		told = told[:min(len(told), queueRecipients)]
	}
	out.Recipients = make([]admin.OutgoingRecipient, len(told))
	for i, one := range told {
		to := admin.OutgoingRecipient{Address: one.Address, Domain: one.Domain, State: stateOf(&one), Tries: int(one.Tries), Node: nodeName(one.Node), Reply: one.Reply}
		if one.State == storage.Waiting && !one.Held {
			to.Next = &one.Due
		}
		out.Recipients[i] = to
	}
	return out
}

// stateOf is the word for how far a recipient is.
func stateOf(one *storage.OutgoingRecipient) string {
	switch one.State {
	case storage.Trying:
		return "sending"
	case storage.Delivered, storage.Relayed:
		return "sent"
	case storage.Failed, storage.Done:
		return "failed"
	}
	if one.Held {
		return "held"
	}
	return "waiting"
}

package delivery

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

const (
	// maxForwardHops is the number of Received fields above which a message is not forwarded. It is
	// below MaxReceived, so that a loop ends in a mailbox and not in a rejection.
	maxForwardHops = 50

	// maxBatch is the number of accounts in one command. The cross-shard queue delivers to the rest of
	// a shard's accounts.
	maxBatch = 2000

	// batchShift is the position of the batch number in the Seq field of a delivery ID.
	batchShift = 56
)

// batchID returns the delivery ID for the accounts in a batch. The first batch has the ID itself.
func batchID(id covey.DeliveryID, batch int) covey.DeliveryID {
	id.Seq = id.Seq&(1<<batchShift-1) | uint64(batch)<<batchShift
	return id
}

// A forwarder adds the forwards of one message to its commands, so that each is queued by the command
// that delivers to the account which decides about it.
type forwarder struct {
	s       *Service
	id      covey.DeliveryID
	from    string
	summary *message.Summary
	fields  []byte // as in plan
	signing string // see signingFields
	checked bool   // fields has a verdict
	late    bool   // for a lateForward
	spam    bool   // by the cluster-wide rules, which alone decide for an alias
	verdict string // describes that decision
	trust   storage.SenderTrust
	sender  covey.AccountID // see storage.Forward.SenderAccount

	claimed  []string      // see claimedDomains
	redirect storage.Cause // of the redirect that brought the message to a local address, if any

	byAccount map[covey.AccountID][]directory.Forward
	byShard   map[covey.ShardID][]storage.Addressee // the forwards of aliases
	wanted    map[covey.AccountID]bool              // accounts that get a copy whatever their forwards say
	junked    map[covey.AccountID][]byte            // as in plan
	waiting   map[covey.AccountID]waitingMember
	quiet     map[covey.Address]bool // forwarding addresses that were reached only with NOTIFY=NEVER

	requested  map[covey.AccountID]Notify // see noteRequest
	envelopeID string                     // the user's ENVID, for reports about waiting copies
}

// A waitingMember is an account that cannot accept the message yet. Its copy waits in the outbound
// queue, where it delays nobody else.
type waitingMember struct {
	address covey.Address
	via     covey.Address
	cause   error

	unforwarded bool // its forwarding was left to the old server
}

func (s *Service) newForwarder(id covey.DeliveryID, from string, summary *message.Summary, fields []byte) *forwarder {
	f := &forwarder{
		s: s, id: id, from: from, summary: summary, fields: fields,
		byAccount: make(map[covey.AccountID][]directory.Forward), byShard: make(map[covey.ShardID][]storage.Addressee),
		wanted: make(map[covey.AccountID]bool), waiting: make(map[covey.AccountID]waitingMember), quiet: make(map[covey.Address]bool),
	}
	r := inbound.ReadReport(fields)
	d := s.clusterDecision(from, summary, r)
	if f.spam, f.verdict = d.Spam, d.String(); r.Decision.SenderVerified {
		f.trust = storage.SenderVerified
	}
	f.checked, f.claimed = r.Checked, claimedDomains(summary, fields)
	f.signing = signingFields(fields)
	return f
}

// planForwards prepares the forwards and waiting members of a message that has been read.
func (s *Service) planForwards(p *plan, e Envelope, id covey.DeliveryID, summary *message.Summary) error {
	if p.queueAll || !slices.ContainsFunc(e.Recipients, func(r Recipient) bool { return r.shared || r.fallback || len(r.forwards) > 0 }) {
		return nil
	}
	f := s.newForwarder(id, p.from, summary, p.fields)
	f.junked = p.junked
	if p.forwarder = f; e.Submission != nil {
		f.trust = storage.SenderLoggedIn
		f.envelopeID = e.Submission.EnvelopeID
	}
	f.sender = s.senderAccount(e, f.trust)
	if m := p.lateCopy; m != nil {
		f.late = true
		f.trust = m.Recipients[0].Forward.Sender
		f.sender = m.Recipients[0].Forward.SenderAccount
		f.envelopeID = m.EnvelopeID
	}
	for i := range e.Recipients {
		if err := f.addRecipient(&e.Recipients[i]); err != nil {
			return err
		}
	}
	for i := range p.parts {
		p.parts[i].forwarder = f
	}
	return nil
}

func (f *forwarder) addRecipient(r *Recipient) error {
	if r.awaits != 0 {
		return f.keepForPostmaster(r, r.awaits)
	}
	noCopy := make(map[covey.AccountID]bool)
	shard, judge := r.forwardShard()
	for _, to := range r.forwards {
		f.noteNotify(to.Via, r)
		var problem error
		if r.junk != nil {
			problem = covey.Errorf(covey.Denied, "filed in Junk by rule %s", r.junk.rule)
		} else {
			problem = f.problem(to)
		}
		if r.fallback && judge == 0 && (problem != nil || f.spam) {
			if err := f.keepForPostmaster(r, storage.AwaitsMailbox); err != nil {
				return err
			}
		}
		switch {
		case problem != nil:
			f.log(fixedtext.NotForwarded, to.To.String(), to.Via.String(), problem)
			f.wanted[cmp.Or(to.Account, judge)] = true
		case to.Account != 0:
			if noCopy[to.Account] = to.NoCopy; !slices.Contains(f.byAccount[to.Account], to) {
				f.byAccount[to.Account] = append(f.byAccount[to.Account], to)
			}
		default:
			to.NoCopy = r.fallback && judge != 0
			f.addAliasForward(shard, f.addressee(to, judge))
		}
	}
	for _, t := range r.Targets {
		f.wanted[t.ID] = f.wanted[t.ID] || !r.fallback && !noCopy[t.ID]
		if !r.shared {
			continue
		}
		cause := cmp.Or(f.s.cfg.CheckMigrating(t.ID), r.full[t.ID])
		if t.OnOldServer { // even if it has moved since RCPT, because r lacks its forwards
			cause = t.CheckMigrating()
		}
		if cause != nil {
			via := r.Address
			via.Domain = cmp.Or(via.Domain, t.Address.Domain) // <postmaster> has no domain
			f.waiting[t.ID] = waitingMember{t.Address, via, cause, t.OnOldServer}
			f.noteNotify(via, r)
			f.noteRequest(t.ID, r)
		}
	}
	return nil
}

// noteNotify records whether a recipient wants failures of a forwarding address to be reported
// (RFC 3461 section 5.2.7). A bounce never does.
func (f *forwarder) noteNotify(via covey.Address, r *Recipient) {
	quiet, seen := f.quiet[via]
	f.quiet[via] = (quiet || !seen) && (r.bounceOnly || r.Notify == NotifyNever)
}

func (f *forwarder) notify(via covey.Address) Notify {
	if f.quiet[via] {
		return NotifyNever
	}
	return NotifyFailure
}

func (f *forwarder) addAliasForward(shard covey.ShardID, a storage.Addressee) {
	list := f.byShard[shard]
	i := slices.IndexFunc(list, func(b storage.Addressee) bool { return b.Address == a.Address })
	switch {
	case i < 0:
		f.byShard[shard] = append(list, a)
	case list[i].Forward.Cause != a.Forward.Cause: // it does not depend on one user's forwarding
		list[i].Forward.Cause.Forwarder = 0
	}
}

// forwardShard returns the shard that queues the forwards of r's aliases, and the account in that
// shard that keeps the mail if they fail. A resend must choose the same shard to be recognized.
func (r *Recipient) forwardShard() (covey.ShardID, covey.AccountID) {
	for _, t := range r.Targets {
		if r.down[t.Shard] == nil {
			return t.Shard, t.ID
		}
	}
	return 1, 0
}

var errOutboundDisabled = covey.Errorf(covey.Unavailable, "outbound mail is disabled on this node")

// problem returns the reason why the message cannot be forwarded to an address, or nil.
func (f *forwarder) problem(to directory.Forward) error {
	if to.Application {
		return f.applicationProblem(to)
	}
	if !f.s.cfg.Outgoing.Supported() {
		return errOutboundDisabled
	}
	if err := f.s.cfg.Forward.checkActivated(to.Via); err != nil { // otherwise signing up would give anyone a relay
		return err
	}
	claimed := f.claimed
	if f.trust == storage.SenderLoggedIn { // the forward keeps its envelope sender; see ForwardSender
		claimed = nil
	}
	err := forwardProblem(f.summary, claimed, to)
	if err == nil && f.from == "" {
		err = nullSenderProblem(f.claimed, f.s.cfg.Forward.Hostnames)
	}
	if err != nil {
		return err
	}
	return forwardCheck{f.s.cfg.Forward.Directory, f.s.cfg.Forward.Logger, f.id}.check(to)
}

// forwardProblem is the part of problem that depends on the message.
func forwardProblem(summary *message.Summary, claimed []string, to directory.Forward) error {
	via := to.Via.String()
	switch {
	case slices.ContainsFunc(summary.DeliveredTo, func(s string) bool { return strings.EqualFold(s, via) }):
		return covey.Errorf(covey.Loop, "mail loop: the message has already been delivered to %s", via)
	case summary.Received > maxForwardHops:
		return covey.Errorf(covey.Loop, "mail loop: message has %d Received fields", summary.Received)
	case vouchesForAuthor(claimed, to.Via.Domain):
		return covey.Errorf(covey.Denied, "the From address is in %s but is not authenticated", to.Via.Domain)
	}
	_, err := queueDomain(to.To.Domain)
	return err
}

// addressee converts a forward for which problem returned nil.
func (f *forwarder) addressee(to directory.Forward, judge covey.AccountID) storage.Addressee {
	domain, _ := queueDomain(to.To.Domain)
	a := storage.Addressee{Address: to.To.String(), Domain: domain, Notify: f.notify(to.Via), Forward: storage.Forward{
		Via: to.Via.String(), Account: to.Account, Sender: f.trust, SenderAccount: f.sender, Judge: judge, NoCopy: to.NoCopy, Skip: f.spam,
		Cause: f.cause(to), Fields: f.signing,
	}}
	if to.Application {
		markForApplication(&a)
	}
	if to.Application && f.from == "" { // the postmaster gets it if it fails
		a.Notify = NotifyFailure
	}
	return a
}

// complete adds to a command the given forwards of aliases, the forwards of its recipients, and the
// members that have to wait. It does not modify the slices in the command.
func (f *forwarder) complete(cmd *storage.Deliver, aliases []storage.Addressee) error {
	out := storage.Outgoing{Envelope: storage.Envelope{Expires: f.s.cfg.Outgoing.expiry(f.s.cfg.Now())}}
	if cmd.Outgoing != nil {
		out = *cmd.Outgoing
	}
	own := len(out.Recipients)
	out.Recipients = slices.Concat(out.Recipients, aliases)
	var direct []storage.Recipient
	judged := make(map[covey.AccountID]bool) // the shard's leader decides about their forwards, and logs that
	for _, r := range cmd.Recipients {
		wanted := f.addAccountForwards(&out, r.Account)
		w, waits := f.waiting[r.Account]
		switch room := len(out.Recipients) < storage.MaxAddressees; {
		case waits && !wanted && !f.spam:
		case waits && room:
			out.Recipients = append(out.Recipients, f.member(r, w))
		case waits && w.cause == errForwardPending:
			f.log(fixedtext.NotForwarded, w.address.String(), w.via.String(), errTooManyForwards)
			direct = append(direct, r)
		case waits && covey.KindOf(w.cause) != covey.OverQuota:
			return w.cause
		default: // exceeding a quota is better than losing the message
			direct = append(direct, r)
			if len(f.byAccount[r.Account]) > 0 {
				judged[r.Account] = inbound.HasDecision(r.Prefix)
			}
		}
	}
	if cmd.Recipients = direct; len(out.Recipients) == 0 {
		return nil
	}
	for i := range out.Recipients[own:] {
		a := &out.Recipients[own+i]
		a.Forward.NoCopy = a.Forward.NoCopy && !f.wanted[a.Forward.Judge]
		f.completeCause(&a.Forward)
		switch {
		case a.Forward.Member != 0:
			a.Notify = cmp.Or(f.requested[a.Forward.Member], a.Notify)
			f.prepareForOldServer(a)
			out.EnvelopeID = f.envelopeID
			f.log("member deferred", a.Address, a.Forward.Via, f.waiting[a.Forward.Member].cause)
		case a.Awaits() != 0:
			f.log("member deferred", a.Address, a.Forward.Via, errNoPostmaster)
		case judged[a.Forward.Account]:
		case a.Forward.Skip:
			f.log(fixedtext.NotForwarded, a.Address, a.Forward.Via, covey.Errorf(covey.Denied, "%s", f.verdict))
		default:
			f.log("forwarded", a.Address, a.Forward.Via, nil)
		}
	}
	cmd.Outgoing = &out
	cmd.Sender = f.from
	if !f.checked && !f.updatesCalendars(cmd) {
		cmd.DropCopies() // otherwise the shard's leader does this, after its decision
	}
	return nil
}

var errTooManyForwards = covey.Errorf(covey.Limit, "the message has too many forwards; it stays in the mailbox")

// addAccountForwards adds an account's forwards to out, and reports whether the account needs a copy.
func (f *forwarder) addAccountForwards(out *storage.Outgoing, id covey.AccountID) (wanted bool) {
	list := f.byAccount[id]
	if len(out.Recipients)+len(list) > storage.MaxAddressees {
		for _, to := range list {
			f.log(fixedtext.NotForwarded, to.To.String(), to.Via.String(), errTooManyForwards)
		}
		return true
	}
	for _, to := range list {
		out.Recipients = append(out.Recipients, f.addressee(to, id))
	}
	return len(list) == 0 || f.wanted[id]
}

func (f *forwarder) member(r storage.Recipient, w waitingMember) storage.Addressee {
	domain, _ := queueDomain(w.address.Domain) // a local domain is valid
	return storage.Addressee{Address: w.address.String(), Domain: domain, Notify: f.notify(w.via), Forward: storage.Forward{
		Via: w.via.String(), Sender: f.trust, SenderAccount: f.sender, Member: r.Account, Fields: f.memberFields(r, w.via),
	}}
}

// log records what happens to one destination, for covey trace.
func (f *forwarder) log(event, to, via string, cause error) {
	args := []any{"delivery", f.id.String(), "from", f.from, "to", to, "via", via}
	if cause != nil {
		args = append(args, "err", cause.Error())
	}
	f.s.cfg.Forward.Logger.Info(event, args...)
}

// logQueuedMembers names the members of shared recipients whose shard could not store the message.
func (p *plan) logQueuedMembers(rcpts []Recipient) {
	const perLine = 100
	for _, d := range p.parts {
		if !d.retryable() || d.err == errMoreBatches {
			continue
		}
		for _, r := range rcpts {
			var names []string
			for _, t := range r.Targets {
				if r.shared && t.Shard == d.shard {
					names = append(names, "<"+t.Address.String()+">=queued")
				}
			}
			for line := range slices.Chunk(names, perLine) {
				p.forwarder.log("member deferred", strings.Join(line, " "), r.Address.String(), d.err)
			}
		}
	}
}

// updatesCalendars reports whether a local user's message may concern the recipients' meetings.
func (f *forwarder) updatesCalendars(cmd *storage.Deliver) bool {
	submitted := slices.ContainsFunc(cmd.Recipients, func(r storage.Recipient) bool {
		_, submitter := CutSubmitter(r.Prefix)
		return submitter != 0
	})
	return submitted && f.summary != nil && imip.Find(f.summary.Root) != nil
}

// errMoreBatches is the outcome of a part whose first batch has been stored.
var errMoreBatches = covey.Errorf(covey.Unavailable, "the message has been stored for only some members of a list")

// forwardQueued adds the forwards of the accounts in a cross-shard queue entry to their command.
// Accounts that are being migrated become waiting members.
func (s *Service) forwardQueued(ctx context.Context, cmd *storage.Deliver, entry *storage.Queued, summary *message.Summary) error {
	if !s.forwards() || entry.Redirected {
		return nil
	}
	f := s.newForwarder(batchID(entry.ID, 0), entry.Sender, summary, entry.Fields)
	for _, r := range entry.Rest {
		if cause := s.cfg.Forward.checkUnforwarded(ctx, r); cause != nil {
			addr, err := covey.ParseAddress(r.Address)
			if err != nil {
				return err
			}
			f.waiting[r.Account] = waitingMember{addr, addr, cause, true}
			continue
		}
		list, err := s.cfg.Forward.Directory.ExternalForwards(r.Account)
		if err != nil {
			return err
		}
		for _, to := range list {
			problem := f.problem(to)
			if f.wanted[r.Account] = f.wanted[r.Account] || problem != nil || !to.NoCopy; problem != nil {
				f.log(fixedtext.NotForwarded, to.To.String(), to.Via.String(), problem)
			} else {
				f.byAccount[r.Account] = append(f.byAccount[r.Account], to)
			}
		}
		if cause := s.cfg.CheckMigrating(r.Account); cause != nil {
			addr, err := covey.ParseAddress(r.Address)
			if err != nil {
				return cause
			}
			f.waiting[r.Account] = waitingMember{addr, addr, cause, false}
		}
	}
	return f.complete(cmd, nil)
}

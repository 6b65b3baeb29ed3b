package delivery

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// A plan is a transaction split by shard.
type plan struct {
	from      string // the envelope sender
	parts     []part
	queueAll  bool            // local recipients also go through the outbound queue
	resolve   bool            // and that queue records their accounts
	external  int             // number of external recipients
	sender    covey.AccountID // whose hourly limit they count toward
	delegate  covey.AccountID // who wrote the message in a shared mailbox, or 0
	looped    map[covey.AccountID]bool
	origin    origin
	verdict   *inbound.Verdict // nil if the message was not checked
	fields    []byte           // the verdict as header fields, or the submitter field
	forwarder *forwarder       // nil if nothing is forwarded and no recipient is shared

	junked map[covey.AccountID][]byte // unless nil, replaces fields for an account; see ruleJunk

	lateCopy *storage.OutgoingMessage // set for a lateForward

	listsAddresses bool // see ForwardConfig.listsAddresses
	repeated       bool // several recipients lead to one account
}

// A part is the share of a transaction that goes to one shard. Each account appears once, even if
// several recipients resolve to it.
type part struct {
	shard    covey.ShardID
	rcpts    []storage.Recipient
	err      error
	queued   bool              // the shard failed temporarily, and the recipients are queued in another shard
	resend   bool              // the shard already had the message from an earlier attempt
	outgoing *storage.Outgoing // recipients for the outbound queue; first part only
	number   uint64            // the message's number in that queue

	positions     map[covey.AccountID]int // index into rcpts; allocated for long lists
	down          error                   // RCPT found the shard unavailable, so it is not tried
	forwarder     *forwarder
	aliasForwards bool // the shard queues the forwards of an alias, which no other shard can do for it
	calendarsOnly bool // the shard stores no copy; see addCalendars
	redirected    bool // the shard has queued the message for an account that is moving
	overtaken     bool // the shard skipped recipients who got the message from a resend
	laterBatch    bool // an earlier command has delivered to the shard's other accounts
	forwarded     bool // the shard has queued forwards, waiting members or journal entries

	fromQueue bool                // the message comes from an outbound queue
	members   *storage.Outgoing   // waiting members that still need a command; see cutMembers
	journal   []storage.Addressee // with fromQueue: the entries of the whole batch; first part only
}

// hasOutgoing reports whether any recipient goes through the outbound queue.
func (p *plan) hasOutgoing() bool { return len(p.parts) > 0 && p.parts[0].outgoing != nil }

// isOutgoing reports whether r goes through the outbound queue.
func (p *plan) isOutgoing(r *Recipient) bool { return p.queueAll || r.externalDomain != "" }

func (d *part) empty() bool { return len(d.rcpts) == 0 && d.outgoing == nil && !d.aliasForwards }

// committed reports whether the shard has the message.
func (d *part) committed() bool { return d.err == nil && !d.empty() && !d.queued }

// hasMessage is like committed, but is also true if only the first batch of accounts has the message.
func (d *part) hasMessage() bool { return d.committed() || d.err == errMoreBatches }

// retryable reports whether the shard may accept the message later.
func (d *part) retryable() bool {
	return d.err == errMoreBatches || d.err != nil && len(d.rcpts) > 0 && temporary(d.err) && !d.aliasForwards
}

// remaining returns the accounts in retryable parts. It sets Rest.Original only if originals is true.
func (p *plan) remaining(rcpts []Recipient, originals bool) (list []storage.Rest) {
	to := make(map[covey.AccountID]covey.Address)
	for _, r := range rcpts {
		for _, t := range slices.Concat(r.Targets, r.addressed()) {
			to[t.ID] = t.Address
		}
	}
	for _, d := range p.parts {
		if !d.retryable() {
			continue
		}
		for _, r := range d.rcpts {
			rest := storage.Rest{Shard: d.shard, Account: r.Account, Mailbox: r.Mailbox, Address: to[r.Account].String()}
			if _, after, ok := bytes.Cut(r.Prefix, []byte("\r\n"+originalToField)); ok && originals {
				rest.Original, _, _ = strings.Cut(string(after), "\r\n")
			}
			list = append(list, rest)
		}
	}
	return list
}

// retriedShards returns a predicate for the shards that will see the message again after a
// temporary failure. With one reply, the sender retries all recipients; otherwise only those that
// failed temporarily. If no shard can have stored the message, the predicate is always false,
// because a retry cannot create a duplicate.
func (p *plan) retriedShards(e Envelope, outcomes []error) func(covey.ShardID) bool {
	mayBeStored := slices.ContainsFunc(p.parts, func(d part) bool { return d.hasMessage() || errors.Is(d.err, covey.Unknown) })
	return func(id covey.ShardID) bool {
		for i, r := range e.Recipients {
			deferred := e.OneReply || outcomes[i] != nil && temporary(outcomes[i])
			inShard := slices.ContainsFunc(r.Targets, func(t directory.Account) bool { return t.Shard == id }) || r.fallback && len(r.Targets) == 0
			if mayBeStored && deferred && (inShard || p.isOutgoing(&r) && id == p.parts[0].shard) {
				return true
			}
		}
		return false
	}
}

// inQueue reports for each recipient whether its copy is in the outbound or cross-shard queue.
func (p *plan) inQueue(rcpts []Recipient) []bool {
	list := make([]bool, len(rcpts))
	for i, r := range rcpts {
		list[i] = p.isOutgoing(&r) || r.fallback || p.waits(&r) || slices.ContainsFunc(r.Targets, func(t directory.Account) bool {
			return slices.ContainsFunc(p.parts, func(d part) bool { return d.queued && d.shard == t.Shard })
		})
	}
	return list
}

// markQueued records that all retryable parts have been queued.
func (p *plan) markQueued() {
	for i := range p.parts {
		if d := &p.parts[i]; d.retryable() {
			d.err, d.queued = nil, true
		}
	}
}

// addAccounts adds the recipients' accounts to the parts for their shards.
func (p *plan) addAccounts(from string, rcpts []Recipient) {
	for _, r := range rcpts {
		for _, t := range r.Targets {
			p.add(t, from, r.Address)
		}
		if r.aliasForwards() || r.awaits != 0 {
			shard, _ := r.forwardShard()
			i := p.index(shard)
			p.parts[i].aliasForwards = true
		}
	}
	if p.repeated && p.listsAddresses {
		p.listAddresses(from, rcpts)
	}
	for _, r := range rcpts {
		for shard, err := range r.down {
			p.parts[p.index(shard)].down = err
		}
	}
}

// index returns the position of a shard's part, which it creates if necessary.
func (p *plan) index(shard covey.ShardID) int {
	for i := range p.parts {
		if p.parts[i].shard == shard {
			return i
		}
	}
	p.parts = append(p.parts, part{shard: shard})
	return len(p.parts) - 1
}

// position returns the index of an account in d.rcpts, or -1.
func (d *part) position(id covey.AccountID) int {
	const short = 32
	if len(d.rcpts) < short {
		return slices.IndexFunc(d.rcpts, func(r storage.Recipient) bool { return r.Account == id })
	}
	if d.positions == nil {
		d.positions = make(map[covey.AccountID]int)
	}
	for i := len(d.positions); i < len(d.rcpts); i++ {
		d.positions[d.rcpts[i].Account] = i
	}
	if i, ok := d.positions[id]; ok {
		return i
	}
	return -1
}

// liveShards returns the shards that the message is sent to. A shard that was down at RCPT is left
// to the cross-shard queue, unless the message cannot be accepted without it.
func (p *plan) liveShards() (ids []covey.ShardID) {
	allDown := !slices.ContainsFunc(p.parts, func(d part) bool { return d.down == nil })
	for i := range p.parts {
		d := &p.parts[i]
		if allDown || d.outgoing != nil || d.aliasForwards {
			d.down = nil
		}
		if d.down == nil {
			ids = append(ids, d.shard)
		}
	}
	return ids
}

// add adds one of rcpt's accounts to the part for its shard.
func (p *plan) add(t directory.Account, from string, rcpt covey.Address) {
	i := p.index(t.Shard)
	d := &p.parts[i]
	lines := prefix(from, t.Address.String())
	direct := rcpt.Key() == t.Address.Key()
	if i := d.position(t.ID); i >= 0 {
		p.repeated = true
		if direct { // the account's own address takes precedence over aliases
			d.rcpts[i].Prefix = lines
		}
		return
	}
	if !direct {
		lines = append(lines, originalTo(rcpt, maxPrefix-len(lines))...)
	}
	d.rcpts = append(d.rcpts, storage.Recipient{Account: t.ID, Mailbox: storage.Inbox, Prefix: lines})
}

// maxPrefix limits the header fields prepended to a recipient's copy, in bytes.
const maxPrefix = storage.MaxPrefix

const originalToField = "X-Original-To: "

// originalTo returns the X-Original-To field, which records the alias or plus address that a
// message was sent to, so that the user can reply from that address. It returns "" if the field is
// longer than the limit.
func originalTo(rcpt covey.Address, limit int) string {
	line := originalToField + rcpt.String() + "\r\n"
	if rcpt.Domain == "" || len(line) > limit || strings.ContainsFunc(rcpt.Local, unicode.IsControl) {
		return ""
	}
	return line
}

// prefix returns the header fields prepended to one recipient's copy. Each copy has its own, so
// recipients are not disclosed to each other. Return-Path comes first (RFC 5321 section 4.4).
func prefix(from, to string) []byte {
	const path, delivered = "Return-Path: <", "Delivered-To: "
	b := make([]byte, 0, len(path)+len(from)+len(delivered)+len(to)+len(">\r\n\r\n"))
	b = append(append(append(b, path...), from...), ">\r\n"...)
	return append(append(append(b, delivered...), to...), "\r\n"...)
}

func (p *plan) shards() []covey.ShardID {
	ids := make([]covey.ShardID, len(p.parts))
	for i, d := range p.parts {
		ids[i] = d.shard
	}
	return ids
}

// maxRedeliveries is how many times a message may come back to the same account. Mail that is re-fetched
// or forwarded by an external filter comes back once or twice, whereas a loop adds a Delivered-To
// on every round.
const maxRedeliveries = 5

// removeLoopedAccounts removes each account that appears in more than maxRedeliveries Delivered-To fields.
func (p *plan) removeLoopedAccounts(summary *message.Summary, rcpts []Recipient) {
	if len(summary.DeliveredTo) == 0 {
		return
	}
	p.looped = make(map[covey.AccountID]bool)
	for _, r := range rcpts {
		for _, t := range r.Targets {
			to := t.Address.String()
			times := 0
			for _, s := range summary.DeliveredTo {
				if strings.EqualFold(s, to) {
					times++
				}
			}
			if times > maxRedeliveries {
				p.looped[t.ID] = true
			}
		}
	}
	for i := range p.parts {
		d := &p.parts[i]
		d.rcpts = slices.DeleteFunc(d.rcpts, func(r storage.Recipient) bool { return p.looped[r.Account] })
	}
}

// outcomes converts the per-shard results to per-recipient results. A recipient succeeds only if
// all its accounts do. A temporary error takes precedence over a permanent one, so that the sender
// retries.
func (p *plan) outcomes(rcpts []Recipient) []error {
	out := make([]error, len(rcpts))
	for i, r := range rcpts {
		if p.isOutgoing(&r) {
			out[i] = p.parts[0].err
			continue
		}
		out[i] = r.deferred
		if r.fallback && len(r.Targets) == 0 {
			shard, _ := r.forwardShard()
			out[i] = p.parts[p.index(shard)].err
		}
		for _, t := range r.Targets {
			if r.shared && p.looped[t.ID] && len(p.looped) < len(r.Targets) {
				continue // one member's loop must not fail the others
			}
			err := p.outcome(t)
			if err != nil && (out[i] == nil || temporary(err)) {
				out[i] = err
			}
		}
	}
	return out
}

func (p *plan) outcome(t directory.Account) error {
	if p.looped[t.ID] {
		return covey.Errorf(covey.Loop, "mail loop: message was repeatedly delivered to %s", t.Address)
	}
	for _, d := range p.parts {
		switch {
		case d.shard != t.Shard:
		case d.overtaken:
			return ErrOvertaken
		default:
			return d.err
		}
	}
	return nil
}

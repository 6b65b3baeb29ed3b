// Package filter files spam, and applies users' Sieve scripts, filters and vacation replies to
// incoming mail.
//
// All of these run on the node that leads the recipient's shard. A Sorter rewrites the delivery command
// just before it enters the shard's log, and a Replier sends the vacation replies and
// notices that those commands record as pending. Packages rules and sieve define what filters and
// scripts do, and who gets a reply; see rules/DESIGN.md.
//
// A filter never makes a delivery fail. If the message or the filters cannot be read, the message goes
// to the Inbox. A message that a script rejects is either kept or replaced by a notice to its sender.
package filter

import (
	"cmp"
	"context"
	"crypto/sha256"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/delivery/internal/origto"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/flight"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// SorterConfig holds the dependencies of a Sorter. Local is required.
type SorterConfig struct {
	// Local returns this node's replica of a shard.
	Local func(covey.ShardID) (storage.Reader, error)

	// Supported reports whether all nodes support filtered deliveries. If nil, they are assumed to.
	Supported func() bool

	// LimitPerKind reports whether all nodes support storage.WithLimitPerKind. If nil, it is not
	// used.
	LimitPerKind func() bool

	// Verdicts reports whether all nodes support storage.Deliver.AnyMailbox. Until they do, spam
	// keeps the header that the receiving node gave it and is not filed. If nil, they are assumed to.
	Verdicts func() bool

	// Filing reports whether the cluster files spam in Junk. If nil, it does not.
	Filing func() bool

	// Personal returns what an account's lists, history and settings say about a checked message.
	// It is optional.
	Personal func(r storage.Reader, account covey.AccountID, m *Incoming) inbound.Personal

	// OtherCustomer reports whether a recipient's block lists apply to a logged-in sender. It is optional.
	OtherCustomer func(sender, recipient covey.AccountID) bool

	// Actions reports whether all nodes support storage.Actions. If it is nil or false, scripts do not
	// run, and filters only choose a folder and flags.
	Actions func() bool

	// Meetings reports whether invitations are applied to calendars, and all nodes support
	// storage.Filed.Meeting. If it is nil, they are not.
	Meetings func() bool

	// MeetingUpdates reports whether all nodes can apply meeting mail that the recipient does not keep, or
	// whose method is only in the calendar. If it is nil, they cannot.
	MeetingUpdates func() bool

	// Uploaded opens a large message; see mailbox.Service.Uploaded. Scripts need it.
	Uploaded func(context.Context, covey.ShardID, storage.Body) (io.ReaderAt, error)

	// Redirect is delivery.Redirector.Addressee. If it is nil, nothing is redirected.
	Redirect         func(context.Context, delivery.Redirect) (storage.Addressee, error)
	RedirectLifetime time.Duration // how long the delivery of a redirected message is retried
	// CurrentRedirectLifetime, if not nil, is called for each message and replaces RedirectLifetime.
	CurrentRedirectLifetime func() time.Duration

	// AdmitRejection is delivery.Service.AdmitRejection. If it is nil, every rejected message is kept.
	AdmitRejection func(context.Context, *delivery.Rejection) error

	// Left reports whether an administrator's reply for an account is in effect. If it is nil, none is.
	Left func(covey.AccountID) bool

	// TimeZone returns the zone of dates without :zone. It must be the same on all nodes. Default UTC.
	TimeZone func() *time.Location

	Memory     *memory.Budget // for the messages that scripts read; nil means no limit
	CacheBytes int64          // for decoded filters and compiled scripts; default 16 MiB

	Logger *slog.Logger // optional
}

// A Sorter applies users' filters to their incoming messages. It is safe for concurrent use.
type Sorter struct {
	cfg     SorterConfig
	junked  *prometheus.CounterVec
	metrics scriptMetrics

	settings  *cache[covey.AccountID, *settings]
	scripts   *cache[[sha256.Size]byte, compiled] // by the hash of the source
	compiling flight.Group[[sha256.Size]byte, compiled]

	compileMemory *memory.Budget
}

// NewSorter returns a Sorter. It does no I/O.
func NewSorter(cfg SorterConfig) *Sorter {
	if cfg.Supported == nil {
		cfg.Supported = func() bool { return true }
	}
	if cfg.Verdicts == nil {
		cfg.Verdicts = func() bool { return true }
	}
	if cfg.TimeZone == nil {
		cfg.TimeZone = func() *time.Location { return time.UTC }
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Logger = cfg.Logger.With("component", "filter")
	size := cmp.Or(cfg.CacheBytes, defaultCacheBytes)
	return &Sorter{
		cfg: cfg, junked: newJunkedCounter(), metrics: newScriptMetrics(),
		settings: newCache[covey.AccountID, *settings](size / 4), scripts: newCache[[sha256.Size]byte, compiled](size / 4 * 3),
		compileMemory: memory.New(compileBytes, commandTimeout),
	}
}

// Sort applies the recipients' filters to an encoded command for a shard that this node leads. It
// returns quickly if the command is not a delivery or if it is from a trusted network and no
// recipient has filters.
//
// Every command passes through Sort on its way to the log, so Sort also applies
// storage.WithLimitPerKind to commands that create records.
func (s *Sorter) Sort(id covey.ShardID, command []byte) []byte {
	command = s.filter(id, command)
	if storage.CreatesRecords(command) && s.cfg.LimitPerKind != nil && s.cfg.LimitPerKind() {
		return storage.WithLimitPerKind(command)
	}
	return command
}

func (s *Sorter) filter(id covey.ShardID, command []byte) []byte {
	r, err := s.cfg.Local(id)
	needsSorting := func(account covey.AccountID, prefix []byte) bool {
		rest, _ := delivery.CutSubmitter(prefix)
		return len(rest) < len(prefix) || r.Filtered(account) || inbound.HasDecision(prefix) || origto.HasSeveral(prefix)
	}
	if err != nil || !storage.HasRecipient(command, needsSorting) || !s.cfg.Supported() {
		return command
	}
	c, err := storage.Decode(command)
	d, ok := c.(storage.Deliver)
	if err != nil || !ok {
		return command // the shard will report the error
	}
	m, err := s.newMail(id, &d)
	if err != nil {
		s.cfg.Logger.Warn("cannot read message; filters skipped", "delivery", d.ID.String(), "err", err)
		return command
	}
	defer m.content.release()
	meeting := s.findMeeting(m)
	calendarOnly := cutCalendarOnly(r, &d)
	runs, changed := s.decideAll(r, m)
	s.logDecisions(d.ID, m)
	addressed := d.Recipients
	s.judgeForwards(&d)
	// judgeForwards has removed the accounts that keep no copy, and filters apply only to that copy.
	for i := range d.Recipients {
		rcpt := &d.Recipients[i]
		var filed storage.Filed
		if calendarOnly[rcpt.Account] {
			filed.Actions = new(storage.Actions)
		} else if x := runs[rcpt.Account]; x != nil && (rcpt.Mailbox == storage.Inbox || x.decision.Junk) {
			x.rcpt, x.filed, x.events = rcpt, storage.Filed{}, nil
			x.apply()
			filed = x.filed
			changed = changed || rcpt.Mailbox != storage.Inbox
		}
		if meeting != nil {
			filed.Meeting = meeting.record(r, rcpt, filed.Actions)
		}
		if calendarOnly[rcpt.Account] && len(filed.Actions.Copies) > 0 {
			// The calendar needs a stored copy, which makes a retry a duplicate. If the forward fails and the
			// account stops forwarding, there will be no other copy, so it must not go to Trash.
			filed.Actions = nil
		}
		if filed != (storage.Filed{}) {
			filed.Recipient = uint32(i)
			d.Filed = append(d.Filed, filed)
			changed = true
		}
	}
	if meeting != nil {
		meeting.recordForwarded(r, addressed)
	}
	if !changed && d.Outgoing == nil {
		return command
	}
	d.LimitPerKind = s.cfg.LimitPerKind != nil && s.cfg.LimitPerKind()
	return storage.Encode(d)
}

// A mail is a message being filtered.
type mail struct {
	rules.Message
	cmd        *storage.Deliver
	content    content
	hasActions bool          // all nodes support storage.Actions
	spent      time.Duration // compiling and running scripts, and checking their redirects
	added      int           // bytes that scripts have added to the command
	redirects  int           // recipients that they have added to the outbound queue
	decisions  []decided     // those worth logging
}

func (s *Sorter) newMail(id covey.ShardID, d *storage.Deliver) (*mail, error) {
	summary, err := message.Decode(d.Summary)
	if err != nil {
		return nil, err
	}
	var heading message.Heading
	if len(d.Heading) == 0 {
		heading = message.HeadingOf(summary)
	} else if heading, err = message.DecodeHeading(d.Heading); err != nil {
		return nil, err
	}
	m := &mail{cmd: d, hasActions: s.cfg.Actions != nil && s.cfg.Actions()}
	m.content = content{cfg: &s.cfg, shard: id, body: d.Body, headerSize: summary.HeaderSize()}
	m.Message = rules.Message{Summary: summary, Heading: &heading, Open: m.content.open}
	return m, nil
}

// decideAll makes the spam decision for each recipient, and reports whether that changed the command.
// It returns a run for each account that has filters to apply.
func (s *Sorter) decideAll(r storage.Reader, m *mail) (runs map[covey.AccountID]*run, changed bool) {
	d, runs := m.cmd, make(map[covey.AccountID]*run)
	unneeded := standIns(d)
	for i := range d.Recipients {
		rcpt := &d.Recipients[i]
		if !sortsFor(r, rcpt.Account) {
			continue // the shard that stores the message decides, and would take a folder for the sender's choice
		}
		received := rcpt.Prefix
		var submitter covey.AccountID
		rcpt.Prefix, submitter = delivery.CutSubmitter(received)
		if len(rcpt.Prefix) < len(received) {
			changed = true
		}
		if origto.HasSeveral(received) {
			rcpt.Prefix = origto.First(rcpt.Prefix)
			changed = true
		}
		if rcpt.Mailbox != storage.Inbox {
			continue // the sender chose the folder
		}
		_, decision, checked := inbound.CutDecision(received)
		checked = checked || s.markBlocked(r, m, rcpt, submitter)
		if checked && s.cfg.Verdicts() {
			if !unneeded[rcpt.Account] {
				decision = s.decide(r, m, rcpt)
			}
			d.AnyMailbox, changed = true, true // a resend may get a different verdict
		}
		if !unneeded[rcpt.Account] && r.Filtered(rcpt.Account) {
			runs[rcpt.Account] = &run{Sorter: s, m: m, r: r, decision: decision, received: received, submitter: submitter}
		}
	}
	return runs, changed
}

// sortsFor reports whether the shard stores an account's new mail, instead of passing it on after a move.
func sortsFor(r storage.Reader, account covey.AccountID) bool {
	move, _ := r.MoveState(account)
	return move.Phase == storage.Settled || move.Phase == storage.Leaving
}

// returnPath extracts the envelope sender from the fields that package delivery prepends to a
// recipient's copy. It returns zero for <> or an invalid address.
func returnPath(prefix []byte) covey.Address {
	path := prefixField(prefix, "Return-Path: <")
	sender, err := covey.ParseSender(strings.TrimSuffix(path, ">"))
	if err != nil {
		return covey.Address{}
	}
	return sender
}

func (c *SorterConfig) redirectLifetime() time.Duration {
	if c.CurrentRedirectLifetime != nil {
		return c.CurrentRedirectLifetime()
	}
	return c.RedirectLifetime
}

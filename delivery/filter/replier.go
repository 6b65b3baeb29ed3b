package filter

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	netmail "net/mail"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

const (
	maxHeader      = 64 << 10         // bytes of a header that are examined
	retryDelay     = 30 * time.Second // wait after a reply could not be sent
	sendTimeout    = 5 * time.Second  // per reply, because the account's others wait behind it
	accountTimeout = time.Minute
)

// Directory looks up users for a Replier. It is implemented by *directory.Service.
type Directory interface {
	ByID(context.Context, covey.AccountID) (directory.Account, error)
	Resolve(context.Context, covey.Address) ([]directory.Account, error)
	Local(domain string) bool // reports whether the domain is hosted here
	Info(covey.AccountID) ([]directory.Field, error)
}

// ReplierConfig holds the dependencies of a Replier. The first five fields are required.
type ReplierConfig struct {
	Local     func(covey.ShardID) (storage.Reader, error) // returns this node's replica of a shard
	Mailboxes *mailbox.Service
	Directory Directory
	Send      func(context.Context, delivery.Answer) error // sends an automatic reply; see delivery.Service.Answer
	Hostname  string                                       // for Message-IDs
	Now       func() time.Time                             // default time.Now
	Logger    *slog.Logger                                 // optional

	// Sender is directory.Service.ActiveSender. If it is nil, every account that exists may send.
	Sender func(context.Context, covey.AccountID) (directory.Credentials, error)

	// NotifyRejection is delivery.Service.NotifyRejection. If it is nil, such notices stay pending.
	NotifyRejection func(ctx context.Context, r delivery.Rejection, text []byte, hash [16]byte) error

	Left func(covey.AccountID) bool // as in SorterConfig

	// Language returns the language of notices to an account. If it is nil, they are in English.
	Language func(context.Context, directory.Account) *i18n.Language

	// Concurrent serves several accounts at the same time, so that a slow one holds up no other. The
	// dependencies must then be safe for concurrent use.
	Concurrent bool
}

// A Replier sends the pending vacation replies and notices of the shards that this node leads.
// They are stored in the shard, so a new leader continues the work. If two leaders send the same reply,
// the receiving shard detects the duplicate. A Replier is safe for concurrent use.
type Replier struct {
	cfg  ReplierConfig
	sent prometheus.Counter

	led  walk.Led
	owed walk.Owed

	mu          sync.Mutex                  // guards the fields below
	unreachable map[covey.ShardID]time.Time // when to retry shards that did not accept a reply
	postponed   map[recordID]time.Time      // when to retry rejection notices
}

type recordID struct {
	account covey.AccountID
	key     string
}

// errUnreachable means that the recipient's shard is not accepting replies. Other replies proceed.
var errUnreachable = covey.Errorf(covey.Unavailable, "the recipient's shard is unreachable")

// NewReplier returns a Replier that leads no shards yet. It does no I/O.
func NewReplier(cfg ReplierConfig) *Replier {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Sender == nil {
		cfg.Sender = func(ctx context.Context, id covey.AccountID) (directory.Credentials, error) {
			a, err := cfg.Directory.ByID(ctx, id)
			return directory.Credentials{Account: a}, err
		}
	}
	cfg.Logger = cfg.Logger.With("component", "vacation")
	return &Replier{
		cfg: cfg, owed: walk.Owed{Local: cfg.Local, Match: isReply},
		unreachable: make(map[covey.ShardID]time.Time), postponed: make(map[recordID]time.Time),
		sent: prometheus.NewCounter(prometheus.CounterOpts{Name: "covey_vacation_replies_total", Help: "Vacation replies sent by this node."}),
	}
}

// Collectors returns the metrics.
func (p *Replier) Collectors() []prometheus.Collector { return []prometheus.Collector{p.sent} }

// Lead records whether this node leads a shard. A term of 0 means that it does not. Lead never
// blocks.
func (p *Replier) Lead(id covey.ShardID, term uint64) { p.led.Set(id, term) }

// Run sends pending replies on each tick until ctx is done. A shard without pending replies costs
// one lookup in an empty index.
func (p *Replier) Run(ctx context.Context, tick <-chan time.Time) {
	walk.New(p.walkConfig()).Run(ctx, tick)
}

func (p *Replier) walkConfig() walk.Config {
	return walk.Config{
		Led: p.startPass, Find: p.owed.Find, Work: p.work, Timeout: accountTimeout, Now: p.cfg.Now, Serial: !p.cfg.Concurrent,
		Backoff: func(k walk.Key, err error, _ int) time.Duration {
			p.cfg.Logger.Warn("vacation replies delayed", "shard", uint32(k.Shard), "account", uint64(k.Account), "err", err)
			return retryDelay
		},
	}
}

// isReply leaves out the records of meetings, which have their own workers.
func isReply(key string) bool {
	return key != storage.OutboxMarker && !strings.HasPrefix(key, imip.KeyPrefix)
}

// startPass releases the rejection notices that are due, and returns the led shards.
func (p *Replier) startPass() []covey.ShardID {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.postponed, func(_ recordID, until time.Time) bool { return !p.cfg.Now().Before(until) })
	return p.led.List()
}

// work sends an account's pending replies, skipping those to unreachable shards.
func (p *Replier) work(k walk.Key) walk.Attempt {
	return func(ctx context.Context) (last error) {
		err := p.owed.Each(ctx, k, func(r storage.Reader, pending storage.Owed) error {
			if err := p.process(ctx, k.Shard, r, pending); err != nil && !errors.Is(err, errUnreachable) {
				last = err
			}
			return nil // replies do not depend on each other
		})
		return cmp.Or(err, last)
	}
}

// process sends a pending reply if the message qualifies for one, and marks it as done.
func (p *Replier) process(ctx context.Context, id covey.ShardID, r storage.Reader, pending storage.Owed) error {
	if pending.Value[0] == pendingRejection {
		return p.processRejection(ctx, id, pending)
	}
	log := p.cfg.Logger.With("shard", uint32(id), "account", uint64(pending.Account))
	done := storage.RecordChange{Kind: storage.ReplyRecord, Key: pending.Key, Expires: pending.Expires, Conditional: true, Version: pending.Version}
	to, _, _ := strings.Cut(pending.Key, " ") // a script's handle follows
	isNotice := pending.Value[0] == pendingNotice
	var sent bool
	var err error
	if isNotice {
		err = p.notify(ctx, id, pending)
	} else {
		sent, err = p.reply(ctx, id, r, pending)
	}
	switch {
	case err != nil && retryable(err):
		return err
	case isNotice && err != nil:
		log.Warn("cannot notify the owner of a Sieve script that failed", "err", err)
	case isNotice:
	case err != nil:
		log.Info("no vacation reply", "to", to, "err", err)
	case sent:
		log.Info("vacation reply", "to", to)
		p.sent.Inc()
	default: // this message did not qualify; drop the record so that the sender's next one can get a reply
		done = storage.RecordChange{Op: storage.DropRecord, Kind: storage.ReplyRecord, Key: pending.Key, Conditional: true, Version: pending.Version}
	}
	err = p.cfg.Mailboxes.Account(pending.Account, id, 0).ChangeRecords(ctx, done)
	if errors.Is(err, covey.Conflict) { // another leader got there first
		return nil
	}
	return err
}

// A draft is a vacation reply to a message that qualifies for one.
type draft struct {
	msg     *rules.Letter
	from    covey.Address
	name    string // replaces the user's display name unless it is empty
	compose func(*rules.Letter, rules.Reply) []byte
}

// reply sends the vacation reply for one message. It returns false if the message does not qualify.
func (p *Replier) reply(ctx context.Context, id covey.ShardID, r storage.Reader, pending storage.Owed) (sent bool, err error) {
	var scripted scriptedReply
	var sender covey.Address
	if pending.Value[0] == pendingScripted {
		scripted, err = decodeScriptedReply(pending.Value)
		sender = scripted.sender
	} else {
		sender, err = decodePending(pending.Value)
	}
	if err != nil {
		return false, err
	}
	list, err := p.accounts(ctx, sender)
	if err != nil || len(list) > 1 { // the sender is an alias for several accounts, all of which would get the reply
		return false, err
	}
	dest := id // where the reply is stored; external replies are queued in this shard
	if len(list) == 1 {
		dest = list[0].Shard
	}
	p.mu.Lock()
	retryAt := p.unreachable[dest]
	p.mu.Unlock()
	if p.cfg.Now().Before(retryAt) {
		return false, errUnreachable
	}
	account, key, err := p.replyOwner(ctx, r, pending)
	if errors.Is(err, covey.Denied) {
		p.cfg.Logger.Info("no vacation reply", "shard", uint32(id), "account", uint64(pending.Account), "to", sender.String(), "err", err)
		return false, nil
	} else if err != nil {
		return false, err
	}
	var d *draft
	if pending.Value[0] == pendingScripted {
		d, err = p.draftScripted(ctx, account, &scripted)
	} else if record, readErr := r.Record(pending.Account, storage.FilterRecord, key); readErr == nil {
		d, err = p.draftVacation(ctx, id, record.Value, pending, sender)
	} else if !errors.Is(readErr, covey.NotFound) { // otherwise the reply has been turned off
		err = readErr
	}
	if d == nil || err != nil {
		return false, err
	}
	if len(list) == 0 { // few remote servers accept non-ASCII domains
		d.from, d.msg.Sender = asciiDomain(d.from), asciiDomain(sender)
	}
	hash := pendingHash("vacation reply", id, pending)
	autoReply := delivery.Answer{Account: account, To: d.msg.Sender, Received: pending.Time, Hash: [16]byte(hash[:16])}
	autoReply.Text = d.compose(d.msg, rules.Reply{
		From: d.from, Name: cmp.Or(d.name, p.name(pending.Account)), ID: hex.EncodeToString(hash[16:]) + "@" + p.cfg.Hostname, Date: p.cfg.Now(),
	})
	autoReply.UTF8 = !charset.IsASCII(d.from.String() + d.msg.Sender.String())
	return true, p.send(ctx, autoReply, id, dest)
}

// pendingHash returns a hash that is unique to a pending message and the same on every node.
func pendingHash(kind string, id covey.ShardID, pending storage.Owed) [sha256.Size]byte {
	return sha256.Sum256(fmt.Appendf(nil, "%s %d %d %d", kind, id, pending.Account, pending.Version))
}

// draftVacation returns the reply from an encoded rules.Vacation, or nil.
func (p *Replier) draftVacation(ctx context.Context, id covey.ShardID, setting []byte, pending storage.Owed, sender covey.Address) (*draft, error) {
	vacation, err := rules.DecodeVacation(setting)
	if err != nil || !vacation.On {
		return nil, err
	}
	msg, err := p.readMessage(ctx, id, covey.BodyID(pending.Version), sender)
	if errors.Is(err, covey.NotFound) { // the user has deleted the message
		return nil, nil
	} else if err != nil || msg.Automatic() {
		return nil, err
	}
	to, err := msg.Addressed(func(a covey.Address) (bool, error) { return p.owns(ctx, pending.Account, a) })
	if err != nil || to.IsZero() {
		return nil, err
	}
	return &draft{msg: msg, from: to, compose: vacation.Compose}, nil
}

// draftScripted returns a script's reply, or nil. The reply is from the first of these addresses that
// belongs to the user: the script's :from, the one that the message was addressed to, the account's.
func (p *Replier) draftScripted(ctx context.Context, account directory.Account, s *scriptedReply) (*draft, error) {
	owns := func(a covey.Address) (bool, error) { return p.owns(ctx, account.ID, a) }
	if own, err := owns(s.sender); own || err != nil {
		return nil, err
	}
	d := &draft{msg: s.letter(), from: account.Address, compose: s.reply.Compose}
	to := s.addressed
	if to.IsZero() {
		var err error
		if to, err = d.msg.Addressed(owns); err != nil || to.IsZero() {
			return nil, err
		}
	}
	name, requested := parseFrom(s.reply.From)
	for _, a := range []covey.Address{requested, to} {
		own, err := owns(a)
		if err != nil {
			return nil, err
		}
		if own {
			d.from = a
			break
		}
	}
	if d.from == requested {
		d.name = name
	}
	return d, nil
}

// parseFrom parses the :from argument of a vacation action. The address is zero if it is invalid.
func parseFrom(from string) (name string, a covey.Address) {
	list := message.FieldAddresses(from)
	if len(list) != 1 {
		return "", a
	}
	a, _ = covey.ParseAddress(covey.Address{Local: list[0].Mailbox, Domain: list[0].Host}.String())
	if parsed, err := netmail.ParseAddress(from); err == nil {
		name = parsed.Name
	}
	return name, a
}

// send sends a reply to shard dest. If that shard is unreachable and is not the user's own, all
// replies to it are postponed for retryDelay.
func (p *Replier) send(ctx context.Context, autoReply delivery.Answer, id, dest covey.ShardID) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	err := p.cfg.Send(ctx, autoReply)
	if errors.Is(err, directory.ErrMigrating) { // only this reply has to wait
		return errUnreachable
	}
	if err == nil || !retryable(err) || dest == id {
		return err
	}
	p.mu.Lock()
	p.unreachable[dest] = p.cfg.Now().Add(retryDelay)
	p.mu.Unlock()
	p.cfg.Logger.Warn("vacation replies delayed: shard is unreachable", "shard", uint32(dest), "err", err)
	return errUnreachable
}

// readMessage loads the summary and header of the message to be replied to.
func (p *Replier) readMessage(ctx context.Context, id covey.ShardID, body covey.BodyID, sender covey.Address) (*rules.Letter, error) {
	content, summary, err := p.cfg.Mailboxes.Stored(ctx, id, body)
	if err != nil {
		return nil, err
	}
	raw := make([]byte, min(summary.HeaderSize(), maxHeader))
	if _, err := content.ReadAt(raw, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return &rules.Letter{Sender: sender, Summary: summary, Heading: new(message.Heading), Raw: raw}, nil // Heading can be empty: its values are also in Raw
}

// retryable reports whether a failed reply should be retried. Replies that hit a quota or rate
// limit are dropped.
func retryable(err error) bool {
	switch covey.KindOf(err) {
	case covey.Unavailable, covey.Unknown, covey.InUse, covey.DiskFull:
		return true
	}
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// owns reports whether an address delivers to the account and to no other. Mail to an alias for
// several accounts gets no vacation reply.
func (p *Replier) owns(ctx context.Context, id covey.AccountID, a covey.Address) (bool, error) {
	list, err := p.accounts(ctx, a)
	return err == nil && len(list) == 1 && list[0].ID == id, err
}

// accounts returns the accounts that an address delivers to, or nil for an external or unknown
// address.
func (p *Replier) accounts(ctx context.Context, a covey.Address) ([]directory.Account, error) {
	if !p.cfg.Directory.Local(a.Domain) {
		return nil, nil
	}
	list, err := p.cfg.Directory.Resolve(ctx, a)
	if errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied) {
		return nil, nil
	}
	return list, err
}

// name returns a user's display name, or "".
func (p *Replier) name(id covey.AccountID) string {
	list, err := p.cfg.Directory.Info(id)
	if err != nil {
		return "" // the address alone is enough
	}
	for _, f := range list {
		if f.Key == directory.InfoName {
			return f.Value
		}
	}
	return ""
}

// asciiDomain returns an address with its domain converted to ASCII.
func asciiDomain(a covey.Address) covey.Address {
	if name, err := mx.ASCII(a.Domain); err == nil && a.Domain != "" {
		a.Domain = name
	}
	return a
}

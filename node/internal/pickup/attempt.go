package pickup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/crlf"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/service/unattended"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/outbound/report"
	"github.com/covey-mail/covey/submission"
)

const (
	attemptTimeout = 5 * time.Minute
	maxLoggedID    = 320 // bytes
)

// An attempt sends one file. What it passes to delivery must not depend on the time of the attempt, or
// the shards would not recognize the next one as a resend.
type attempt struct {
	cfg      *Config
	file     *file
	rules    unattended.Rules
	failed   []error // for each of the file's recipients, why it bounces
	deferred error   // why a recipient has to wait
	limited  error   // if set, a sending limit makes all external recipients wait
	receipts []delivery.Receipt
}

func newAttempt(cfg *Config, f *file, account directory.Account) *attempt {
	system, _ := os.Hostname() // programs qualify addresses with it
	delivers := directory.Hosting{Directory: cfg.Directory}.Delivers
	rules := unattended.Rules{Account: account, MaySendAs: cfg.Directory.MaySendAs, Local: delivers, Hostnames: []string{cfg.Hostname, system}}
	return &attempt{cfg: cfg, file: f, rules: rules, failed: make([]error, len(f.Recipients))}
}

// run returns nil if every recipient has the message or has bounced.
func (a *attempt) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var from covey.Address
	var err error
	a.rules.AnySender, err = directory.Options{Directory: a.cfg.Directory}.AnySender(ctx, a.rules.Account)
	if err != nil {
		return err
	}
	if a.file.Sender != drop.NullSender {
		if from, err = a.rules.Sender(ctx, a.file.Sender); err != nil {
			return err
		}
	}
	err = a.sendPending(ctx, from)
	if errors.Is(err, covey.Limit) { // local recipients need not wait for it
		a.limited = err
		err = a.sendPending(ctx, from)
	}
	if err != nil {
		return err
	}
	if err := a.bounce(ctx, from); err != nil {
		return fmt.Errorf("send a bounce to %s: %w", a.rules.Postmaster(), err)
	}
	a.finishFailed(from)
	return a.deferred
}

// sendPending sends the message in one transaction to the recipients that can get it now. An error
// means that the whole transaction must be repeated.
func (a *attempt) sendPending(ctx context.Context, from covey.Address) error {
	clear(a.failed)
	a.deferred = nil
	list := &submission.Recipients{Resolver: a.cfg.Delivery, User: &a.rules.Account, From: from, Max: drop.MaxRecipients, AnySender: a.rules.AnySender}
	list.Rules = delivery.BeginRules(a.cfg.Directory, delivery.RuleOrigin{Account: list.User, Sender: from})
	positions, err := a.resolve(ctx, list)
	if err != nil || len(list.List) == 0 {
		return err
	}
	outcomes, err := a.send(ctx, list)
	if err != nil {
		outcomes = slices.Repeat([]error{err}, len(list.List))
	}
	if i := slices.IndexFunc(outcomes, a.retries); i >= 0 {
		return outcomes[i]
	}
	for i, position := range positions {
		a.failed[i] = outcomes[position]
		if a.failed[i] == nil {
			a.file.markDone(i)
		}
	}
	return nil
}

// retries reports whether the file stays after an error. A limit may last forever, so it
// expires. An outage does not, because a node that was down for a week must still send its backlog.
func (a *attempt) retries(err error) bool {
	if errors.Is(err, covey.Limit) {
		return time.Since(a.file.written) < directory.MailSettings{Directory: a.cfg.Directory}.QueueLifetime()
	}
	return err != nil && covey.KindOf(err).Temporary()
}

// cutsBatchShort reports whether err ends a list before it has a full hour's external recipients. Such
// a list must wait: its length depends on other mail, and a resend needs the same external recipients.
func (a *attempt) cutsBatchShort(err error, list []delivery.Recipient) bool {
	var hourly *delivery.AllowanceError
	if !errors.As(err, &hourly) {
		return false
	}
	external := 0
	for i := range list {
		if !a.rules.Local(list[i].Address.Domain) {
			external++
		}
	}
	return external < hourly.Most
}

func (a *attempt) add(ctx context.Context, list *submission.Recipients, address string) (int, error) {
	to, _, err := a.rules.Address(address)
	if err == nil && a.limited != nil && !a.rules.Local(to.Domain) {
		return 0, a.limited
	}
	return a.rules.AddRecipient(ctx, list, address)
}

// resolve adds the recipients that can get the message now to list, and returns their positions.
func (a *attempt) resolve(ctx context.Context, list *submission.Recipients) (map[int]int, error) {
	positions := make(map[int]int)
	for i, to := range a.file.Recipients {
		if a.file.isDone(i) {
			continue
		}
		count := len(list.List)
		position, err := a.add(ctx, list, to.Address)
		if a.retries(err) {
			if a.limited == nil && a.cutsBatchShort(err, list.List) {
				return nil, err
			}
			a.deferred = cmp.Or(a.deferred, err)
			continue
		}
		if err != nil {
			a.failed[i] = err
			continue
		}
		positions[i] = position
		r := &list.List[position]
		if position == count {
			r.Notify = delivery.Notify(to.Notify)
		}
		r.Again(delivery.Notify(to.Notify), to.Original)
	}
	return positions, nil
}

func (a *attempt) send(ctx context.Context, list *submission.Recipients) ([]error, error) {
	f := a.file
	if f.size > a.cfg.MaxBytes {
		return nil, covey.Errorf(covey.TooBig, "the message exceeds the size limit of %d bytes", a.cfg.MaxBytes)
	}
	text, err := a.rules.Rewrite(ctx, crlf.NewReader(f.message()),
		"From: "+a.rules.Account.Address.String(), "Date: "+f.written.Format(time.RFC1123Z), "Message-ID: <"+f.id+"@"+a.cfg.Hostname+">")
	if err != nil {
		return nil, err
	}
	sub := &delivery.Submission{Account: a.rules.Account, EnvelopeID: f.EnvelopeID, AnySender: a.rules.AnySender}
	switch f.Return {
	case "FULL":
		sub.Return = delivery.ReturnFull
	case "HDRS":
		sub.Return = delivery.ReturnHeader
	}
	sub.UTF8 = needsUTF8(list.From) || slices.ContainsFunc(list.List, func(r delivery.Recipient) bool { return needsUTF8(r.Address) })
	e := delivery.Envelope{From: list.From, Recipients: list.List, Submission: sub, Rules: list.Rules}
	return a.deliver(ctx, e, io.MultiReader(a.received(), text))
}

func needsUTF8(a covey.Address) bool {
	return strings.ContainsFunc(a.Local, func(r rune) bool { return r > '~' })
}

// received returns the Received field. It is part of the data, so that the message's hash covers the ID.
func (a *attempt) received() io.Reader {
	f := a.file
	return strings.NewReader(fmt.Sprintf("Received: by %s (Covey, from userid %d)\r\n\tid %s;\r\n\t%s\r\n",
		a.cfg.Hostname, f.uid, f.id, f.written.Format(time.RFC1123Z)))
}

// deliver stores a message, and logs it for covey trace.
func (a *attempt) deliver(ctx context.Context, e delivery.Envelope, text io.Reader) ([]error, error) {
	e.OneReply = true
	r, err := a.cfg.Delivery.Deliver(ctx, e, text)
	if err != nil || slices.ContainsFunc(r.Outcomes, a.retries) {
		return r.Outcomes, err
	}
	a.receipts = append(a.receipts, r)
	var to []string
	for i, rcpt := range e.Recipients {
		outcome := "250"
		if r.Outcomes[i] != nil {
			outcome = "550"
		} else if r.InQueue != nil && r.InQueue[i] {
			outcome = "queued"
		}
		to = append(to, "<"+rcpt.Address.String()+">="+outcome)
	}
	attrs := []any{
		"txn", a.file.id, "listener", "sendmail", "uid", a.file.uid, "user", a.rules.Account.Address.String(),
		"from", e.From.String(), "to", strings.Join(to, " "), "rcpts", len(to),
		"message_id", textclean.Line(r.MessageID, maxLoggedID), "size", r.Size, "delivery", r.ID.String(), "code", 250, e.Rules.LogAttr(),
	}
	if r.Subject != "" {
		attrs = append(attrs, "subject", r.Subject)
	}
	a.cfg.Logger.Info("transaction", attrs...)
	return r.Outcomes, nil
}

// finishFailed logs the recipients that have bounced, and marks them as done.
func (a *attempt) finishFailed(from covey.Address) {
	f := a.file
	for i, cause := range a.failed {
		if cause != nil {
			a.cfg.Logger.Info("recipient refused", "txn", f.id, "listener", "sendmail", "from", from.String(), "to", f.Recipients[i].Address, "code", 550, "reason", cause.Error())
			f.markDone(i)
		}
	}
}

// bounce reports the recipients that have failed to the postmaster. The mail rules do not apply to it.
func (a *attempt) bounce(ctx context.Context, from covey.Address) error {
	f := a.file
	m := report.Message{
		Host: a.cfg.Hostname, Domain: a.rules.Account.Address.Domain, Date: f.written,
		Sender: from, Arrived: f.written, EnvelopeID: f.EnvelopeID, Full: f.Return != "HDRS", UTF8: needsUTF8(from),
	}
	for i, to := range f.Recipients {
		cause := a.failed[i]
		if cause == nil {
			continue
		}
		if to.Notify == 0 || to.Notify&drop.NotifyFailure != 0 {
			m.Recipients = append(m.Recipients, a.failure(to, cause))
		}
	}
	if from.IsZero() || len(m.Recipients) == 0 {
		return nil
	}
	err := a.report(ctx, m)
	if err != nil && !a.retries(err) && m.Full { // the body may have a virus
		m.Full = false
		err = a.report(ctx, m)
	}
	return err
}

func (a *attempt) failure(to drop.Recipient, cause error) report.Recipient {
	addr, _, err := a.rules.Address(to.Address)
	r := report.Recipient{Address: addr, Original: to.Original, Action: report.Failed, Reply: cause.Error()}
	switch {
	case err != nil:
		r.Address = covey.Address{Local: to.Address, Domain: "invalid"}
		r.Status = "5.1.3"
	case errors.Is(cause, covey.NotFound):
		r.Status = "5.1.1"
	case errors.Is(cause, covey.TooBig):
		r.Status = "5.3.4"
	}
	return r
}

func (a *attempt) report(ctx context.Context, m report.Message) error {
	m.Original = io.MultiReader(a.received(), crlf.NewReader(a.file.message()))
	text, err := report.Compose(m)
	if err != nil {
		return err
	}
	list := submission.Recipients{Resolver: a.cfg.Delivery, User: &a.rules.Account, Max: 1}
	if _, err := list.Add(ctx, a.rules.Postmaster()); err != nil {
		return err
	}
	e := delivery.Envelope{Recipients: list.List, Submission: &delivery.Submission{Account: a.rules.Account}}
	outcomes, err := a.deliver(ctx, e, bytes.NewReader(text))
	if err != nil {
		return err
	}
	return outcomes[0]
}

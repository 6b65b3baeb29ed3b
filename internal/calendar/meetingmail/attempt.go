package meetingmail

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/calendar/eventedit"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/submission"
)

// BatchSize is the most recipients of one mail. It is no setting, because all nodes must form the same batches.
const BatchSize = 100

// maxWait is how long a change is retried. Shards recognize a repeated message for five days.
const maxWait = 3 * 24 * time.Hour

// A recipient is an address of one of a change's messages.
type recipient struct {
	to    covey.Address
	index int // among the recipients of all messages
}

// A failure is a recipient who will not get a change.
type failure struct {
	recipient
	err error
}

// retryable leaves out limits, most of which do not pass by themselves; see atLimit.
func retryable(err error) bool {
	kind := covey.KindOf(err)
	return err != nil && kind.Temporary() && kind != covey.Limit && kind != covey.OverQuota
}

// An attempt tries to send all messages of one change.
type attempt struct {
	*Sender
	*progress
	change  *meeting.Announcement
	user    directory.Account       // authorize adds the actor as its Delegate
	waiting map[covey.Address]error // the recipients who lack this or an earlier change, and why
	last    bool                    // every failure is final
	paced   bool                    // mail waits at a sending limit; an older leader would ignore the saved progress

	denied    error // why nothing may be sent
	postponed []covey.Address
}

func (a *attempt) run(ctx context.Context) error {
	switch err := a.authorize(ctx); {
	case errors.Is(err, directory.ErrSuspended):
		return errSuspended
	case retryable(err):
		return err
	case errors.Is(err, directory.ErrNotActivated):
		a.denied = err
	case err != nil:
		a.denied = fmt.Errorf("%w: %v", &submission.SenderError{Disabled: true}, err)
	}
	first := 0
	for i, m := range a.change.Messages {
		if err := a.sendMessage(ctx, i, a.batches(m.To, first)); err != nil {
			return err
		}
		first += len(m.To)
	}
	return nil
}

// sendMessage leaves out those with a final outcome, because a retry for one recipient can go on for days.
func (a *attempt) sendMessage(ctx context.Context, i int, batches [][]recipient) error {
	mail, err := a.compose(ctx, a.change.Messages[i], a.change.Revisions[i])
	if err != nil {
		return err
	}
	for n, batch := range batches {
		if mail.ByAdministrator {
			a.applyOrdered(ctx, a.change.Messages[i], a.unfinished(batch))
		}
		mail.ID = fmt.Sprintf("%s.%d.%d", a.change.ID, i, n)
		switch rest := a.unfinished(batch); {
		case len(rest) == 0:
		case a.denied != nil:
			a.settle(mail, rest, a.deliverDirectly(ctx, a.change.Messages[i], rest))
		case !a.paced:
			a.settle(mail, rest, a.outcomes(ctx, mail, rest))
		case meeting.IsLocal(a.cfg.Directory, a.user, batch[0].to):
			a.sendLocal(ctx, mail, rest)
		default:
			a.sendExternal(ctx, mail, batch)
		}
	}
	return nil
}

// deliverDirectly returns the outcomes for a user who may not send mail, which must not leave a room's calendar
// and the organizer's different.
func (a *attempt) deliverDirectly(ctx context.Context, m itip.Message, batch []recipient) []error {
	outcomes := make([]error, len(batch))
	for i, r := range batch {
		outcomes[i] = a.cfg.Meetings.DeliverDirectly(ctx, a.cfg.Open, a.change, m, r.to)
		if errors.Is(outcomes[i], meeting.ErrNeedsMail) {
			outcomes[i] = a.denied
		}
	}
	return outcomes
}

// applyOrdered updates the calendars of local recipients ahead of the mail, whose sender cannot be verified once
// the account is disabled or removed. A recipient whose calendar is unavailable waits.
func (a *attempt) applyOrdered(ctx context.Context, m itip.Message, batch []recipient) {
	for i, err := range a.deliverDirectly(ctx, m, batch) {
		if to := batch[i].to; retryable(err) {
			a.waiting[to] = cmp.Or(a.waiting[to], err)
		}
	}
}

// authorize checks that both the owner and the actor may still send.
func (a *attempt) authorize(ctx context.Context) error {
	dir := a.cfg.Directory
	// Removing the accounts of a customer who has left must not cancel the meetings that they took along.
	if (directory.Hosting{Directory: dir}).Pending(a.user.Address.Domain) {
		return covey.Errorf(covey.Denied, "domain %s is pending", a.user.Address.Domain)
	}
	if a.change.Actor == meeting.Administrator {
		return directory.Hosting{Directory: dir}.CheckSending(a.user.Address.Domain)
	}
	if a.change.Actor != a.user.ID {
		actor, err := dir.ActiveSender(ctx, a.change.Actor)
		if err != nil {
			return err
		}
		a.user.Delegate = &directory.Delegate{Account: actor.Account}
		// Securing an account empties only its own outbox, but also puts it on hold.
		if hold := dir.SendHold(actor.ID); hold.Active() && !hold.Since.Before(a.change.Time) {
			return covey.Errorf(covey.Denied, "%s was put on hold after the change", actor.Address)
		}
	}
	_, err := dir.ActiveSender(ctx, a.user.ID)
	return err
}

// compose returns the mail for a message, without its ID and recipients.
func (a *attempt) compose(ctx context.Context, m itip.Message, r itip.Revision) (submission.CalendarMessage, error) {
	cal := eventedit.WithZones(m.Calendar, a.change.Time)
	mail := submission.CalendarMessage{From: m.From, Date: a.change.Time, Method: string(m.Method), Calendar: cal.Encode()}
	owns, err := a.cfg.Directory.Owns(ctx, a.user.ID, m.From)
	if !owns { // since a rename
		mail.From = a.user.Address
	}
	mail.ByAdministrator = a.change.Actor == meeting.Administrator
	owner := a.user
	owner.Delegate = nil
	settings := account.New(account.Config{Directory: a.cfg.Directory, Logger: a.cfg.Logger}, owner, a.cfg.Mailboxes.Account(owner.ID, owner.Shard, 0))
	if identity, _ := addrlist.Parse(settings.Identity(mail.From)); len(identity) == 1 {
		mail.FromName = identity[0].Name
	}
	lang := account.MeetingLanguage(ctx, a.cfg.Directory, a.cfg.Mailboxes, owner)
	mail.Subject, mail.Text = describe(lang, m)
	mail.Text = introduce(lang, m, r) + mail.Text
	mail.References = imip.Thread(mainEvent(m.Calendar).Line("UID").Text())
	return mail, err
}

// batches keeps external recipients apart, because the queue recognizes a repeated message only if they are
// all the same. Those who need SMTPUTF8 must not impose it on the others.
func (a *attempt) batches(to []covey.Address, first int) (batches [][]recipient) {
	var local, external, international []recipient
	for i, address := range to {
		r := recipient{address, first + i}
		switch {
		case meeting.IsLocal(a.cfg.Directory, a.user, address):
			local = append(local, r)
		case charset.IsASCII(address.Local):
			external = append(external, r)
		default:
			international = append(international, r)
		}
	}
	for _, group := range [][]recipient{local, external, international} {
		batches = slices.AppendSeq(batches, slices.Chunk(group, BatchSize))
	}
	return batches
}

// sendLocal retries the recipients one by one at a limit, which applies only to those whose mail is forwarded.
func (a *attempt) sendLocal(ctx context.Context, mail submission.CalendarMessage, batch []recipient) {
	outcomes := a.outcomes(ctx, mail, batch)
	for i, err := range outcomes {
		if atLimit(err) && len(batch) > 1 {
			outcomes[i] = a.outcomes(ctx, mail, batch[i:i+1])[0]
			a.unsaved = a.unsaved || outcomes[i] == nil
		}
	}
	a.settle(mail, batch, outcomes)
}

// settle records the outcomes of a mail, and returns the number of recipients who got it.
func (a *attempt) settle(mail submission.CalendarMessage, batch []recipient, outcomes []error) (sent int) {
	for i, err := range outcomes {
		mayWait := retryable(err) || a.paced && atLimit(err) || errors.Is(err, directory.ErrSuspended)
		switch {
		case err == nil:
			a.sent.Inc()
			sent++
		case mayWait && !a.last:
			a.waiting[batch[i].to] = cmp.Or(a.waiting[batch[i].to], err)
			a.postponed = append(a.postponed, batch[i].to)
			continue
		case errors.Is(err, meeting.ErrGone) && mail.Method == string(itip.Cancel): // nobody needs to know
		default:
			a.failures = append(a.failures, failure{batch[i], err})
		}
		a.finished.SetBit(&a.finished, batch[i].index, 1)
	}
	return sent
}

// outcomes sends a mail to those of a batch who can get it now.
func (a *attempt) outcomes(ctx context.Context, mail submission.CalendarMessage, batch []recipient) []error {
	outcomes := make([]error, len(batch))
	var positions []int
	for i, r := range batch {
		address := r.to
		err := a.waiting[address]
		if err != nil && !meeting.IsLocal(a.cfg.Directory, a.user, address) { // see batches
			return slices.Repeat([]error{err}, len(batch))
		}
		if err == nil {
			address, err = a.cfg.Meetings.Destination(ctx, a.change, address)
		}
		outcomes[i] = err
		if err == nil {
			mail.To = append(mail.To, address)
			positions = append(positions, i)
		}
		if err == nil && !a.change.Members[r.to].IsZero() {
			mail.Hidden = append(mail.Hidden, address)
		}
	}
	for i, err := range a.cfg.Send(ctx, a.user, mail) {
		outcomes[positions[i]] = err
	}
	return outcomes
}

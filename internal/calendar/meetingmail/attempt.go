package meetingmail

import (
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
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/submission"
)

// BatchSize is the most recipients of one mail. It is no setting, because all nodes must form the same batches.
const BatchSize = 100

// maxWait is how long a change is retried. Shards recognize a repeated message for five days.
const maxWait = 3 * 24 * time.Hour

// A failure is a recipient who will not get a change.
type failure struct {
	to  covey.Address
	err error
}

// retryable leaves out limits, of which the user had better hear at once.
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

	denied    error // why nothing may be sent
	postponed bool
}

func (a *attempt) run(ctx context.Context) error {
	if err := a.authorize(ctx); retryable(err) {
		return err
	} else if err != nil {
		a.denied = fmt.Errorf("%w: %v", &submission.SenderError{Disabled: true}, err)
	}
	for i, m := range a.change.Messages {
		mail, err := a.compose(ctx, m)
		if err != nil {
			return err
		}
		for n, batch := range a.batches(m.To) {
			mail.ID = fmt.Sprintf("%s.%d.%d", a.change.ID, i, n)
			a.sendBatch(ctx, mail, batch)
		}
	}
	return nil
}

// authorize checks that both the owner and the actor may still send.
func (a *attempt) authorize(ctx context.Context) error {
	dir := a.cfg.Directory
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
func (a *attempt) compose(ctx context.Context, m itip.Message) (submission.CalendarMessage, error) {
	cal := eventedit.WithZones(m.Calendar, a.change.Time)
	mail := submission.CalendarMessage{From: m.From, Date: a.change.Time, Method: string(m.Method), Calendar: cal.Encode()}
	owns, err := a.cfg.Directory.Owns(ctx, a.user.ID, m.From)
	if !owns { // since a rename
		mail.From = a.user.Address
	}
	owner := a.user
	owner.Delegate = nil
	settings := account.New(account.Config{Directory: a.cfg.Directory, Logger: a.cfg.Logger}, owner, a.cfg.Mailboxes.Account(owner.ID, owner.Shard, 0))
	if identity, _ := addrlist.Parse(settings.Identity(mail.From)); len(identity) == 1 {
		mail.FromName = identity[0].Name
	}
	lang := account.NoticeLanguage(ctx, a.cfg.Directory, a.cfg.Mailboxes, owner)
	mail.Subject, mail.Text = describe(lang, m)
	return mail, err
}

// batches keeps external recipients apart, because the queue recognizes a repeated message only if they are
// all the same. Those who need SMTPUTF8 must not impose it on the others.
func (a *attempt) batches(to []covey.Address) (batches [][]covey.Address) {
	var local, external, international []covey.Address
	for _, address := range to {
		switch {
		case a.cfg.Directory.Local(address.Domain):
			local = append(local, address)
		case charset.IsASCII(address.Local):
			external = append(external, address)
		default:
			international = append(international, address)
		}
	}
	for _, group := range [][]covey.Address{local, external, international} {
		batches = slices.AppendSeq(batches, slices.Chunk(group, BatchSize))
	}
	return batches
}

// sendBatch leaves out those with a final outcome, because a retry for one recipient can go on for days.
func (a *attempt) sendBatch(ctx context.Context, mail submission.CalendarMessage, batch []covey.Address) {
	batch = slices.DeleteFunc(batch, func(to covey.Address) bool { return a.finished[mailCopy{mail.ID, to}] })
	if len(batch) == 0 {
		return
	}
	for i, err := range a.outcomes(ctx, mail, batch) {
		switch {
		case err == nil:
			a.sent.Inc()
		case retryable(err) && !a.last:
			a.waiting[batch[i]] = err
			a.postponed = true
			continue
		case errors.Is(err, meeting.ErrGone) && mail.Method == string(itip.Cancel): // nobody needs to know
		default:
			a.failures = append(a.failures, failure{batch[i], err})
		}
		a.finished[mailCopy{mail.ID, batch[i]}] = true
	}
}

// outcomes sends a mail to those of a batch who can get it now.
func (a *attempt) outcomes(ctx context.Context, mail submission.CalendarMessage, batch []covey.Address) []error {
	if a.denied != nil {
		return slices.Repeat([]error{a.denied}, len(batch))
	}
	outcomes := make([]error, len(batch))
	var positions []int
	for i, address := range batch {
		err := a.waiting[address]
		if err != nil && !a.cfg.Directory.Local(address.Domain) { // see batches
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
	}
	for i, err := range a.cfg.Send(ctx, a.user, mail) {
		outcomes[positions[i]] = err
	}
	return outcomes
}

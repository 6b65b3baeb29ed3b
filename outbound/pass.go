package outbound

import (
	"errors"
	"time"

	"github.com/covey-mail/covey/storage"
)

// recheckDelay has a domain with due mail checked again at about the next poll.
const recheckDelay = busyPause * 3 / 4

// timetableLifetime limits the wait at a bottleneck that no longer applies, as when another node now
// sends the domain's mail.
const timetableLifetime = time.Hour

// The bottlenecks other than relays.
const (
	awaitsRelease     = "hold"
	awaitsArchive     = "archive at " // followed by its domain
	awaitsSender      = "sender"
	awaitsWorker      = "worker"
	awaitsRetryWorker = "worker for retries"
)

// A queueTracker reports what has changed in a shard's queue. The shards of package storage implement
// it. With any other storage.Reader, all domains are listed at every poll.
type queueTracker interface {
	// OutgoingChanges returns the recipients that have started to wait since the previous call. New
	// mail is returned once, when it is due. For the rest, domains has the earliest due times. Changes
	// are missing unless complete is true, which requires that the same reader made the previous call.
	OutgoingChanges(reader any, at time.Time) (arrived []storage.OutgoingMessage, domains map[string]time.Time, complete bool, err error)

	// NextOutgoingDue returns a domain's earliest due time, if it has mail that waits for an attempt.
	NextOutgoingDue(domain string) (due time.Time, found bool, err error)
}

// A listing is the progress of reading all of a queue's domains into the timetable.
type listing struct {
	needed bool   // another listing must follow
	after  string // the last domain read; empty between listings
}

// pass dispatches new mail and one batch of other due mail. If more is due, another pass follows.
func (d *dispatcher) pass(t *leaderTerm) error {
	shard, err := d.open(t)
	if err != nil {
		return err
	}
	now := d.cfg.Now()
	clockWentBack := now.Before(t.lastPass)
	if t.emptied.Swap(false) || clockWentBack || now.Sub(t.lastReset) > timetableLifetime {
		t.resetTimetable(now)
	}
	t.lastPass = now.Round(0)
	if t.reopen.Swap(false) {
		t.timetable.unpause(now)
		clear(t.offered)
	}
	if err := d.correctSkew(t, shard); err != nil {
		return err
	}
	rerouting, err := d.reroute(t, shard)
	if err != nil {
		return err
	}
	if err := d.settle(t, shard); err != nil {
		return err
	}
	if err := d.releaseResumed(t); err != nil {
		return err
	}
	arrived, err := t.updateTimetable(shard, d.cfg.Now())
	if err != nil {
		return err
	}
	if err := errors.Join(d.dispatchArrivals(t, shard, arrived), d.dispatchDue(t, shard), d.dispatchOverdue(t, shard)); err != nil {
		return err
	}
	wait := t.timetable.wait(d.cfg.Now(), busyPause)
	if rerouting || t.listing.after != "" {
		wait = 0
	}
	d.schedulePass(t, wait)
	return nil
}

// schedulePass starts another pass after a wait. Waiting for the next poll would limit a site to one
// queue of maxBacklog per poll.
func (d *dispatcher) schedulePass(t *leaderTerm, wait time.Duration) {
	switch {
	case wait <= 0:
		d.kick(t.shard)
	case wait > busyPause/2: // the next poll is soon enough
	case t.refill == nil:
		t.refill = time.AfterFunc(wait, func() { d.kick(t.shard) })
	default:
		t.refill.Reset(wait)
	}
}

// resetTimetable forgets all pauses and has the domains listed again.
func (t *leaderTerm) resetTimetable(now time.Time) {
	t.timetable = newTimetable()
	t.listing = listing{needed: true}
	t.lastReset = now
}

// updateTimetable enters the queue's changes and the next batch of a listing, and returns the new mail.
func (t *leaderTerm) updateTimetable(shard storage.Reader, now time.Time) (arrived []storage.OutgoingMessage, err error) {
	var changed map[string]time.Time
	var complete bool
	if tracker, ok := shard.(queueTracker); ok {
		arrived, changed, complete, err = tracker.OutgoingChanges(t.readerID, now)
	}
	t.listing.needed = t.listing.needed || !complete || err != nil
	for domain, due := range changed {
		t.timetable.wake(domain, due)
		t.activations.note(domain)
	}
	for i := range arrived {
		for _, to := range arrived[i].Recipients {
			t.timetable.wake(to.Domain, now.Add(recheckDelay)) // in case it is never claimed
			t.activations.note(to.Domain)
		}
	}
	if err != nil || t.listing == (listing{}) {
		return arrived, err
	}
	list, err := shard.Destinations(t.listing.after, domainBatch)
	if err != nil {
		return nil, err
	}
	if t.listing.after == "" {
		t.listing.needed = false
	}
	for _, dest := range list {
		t.timetable.wake(dest.Domain, dest.Due)
		t.activations.note(dest.Domain)
		t.listing.after = dest.Domain
	}
	if len(list) < domainBatch {
		t.listing.after = ""
	}
	return arrived, nil
}

// dispatchArrivals offers new mail ahead of any backlog. Mail that is not accepted joins the backlog.
func (d *dispatcher) dispatchArrivals(t *leaderTerm, shard storage.Reader, arrived []storage.OutgoingMessage) error {
	return d.dispatchListed(t, shard, arrived, dueMail{arrival: true})
}

// dispatchListed offers the given messages, except recipients that have been offered recently. Each
// domain's mail has the flags of kind.
func (d *dispatcher) dispatchListed(t *leaderTerm, shard storage.Reader, list []storage.OutgoingMessage, kind dueMail) error {
	var due []dueMail
	positions := make(map[string]int)
	for _, m := range list {
		for _, to := range m.Recipients {
			_, offered := t.offered[to.Domain][offerKey{recipientID{m.Number, to.Number}, to.Tries}]
			if offered || d.cfg.holds(to.Domain) {
				continue
			}
			if _, seen := positions[to.Domain]; !seen {
				positions[to.Domain] = len(due)
				kind.domain = to.Domain
				due = append(due, kind)
			}
			due[positions[to.Domain]].add(m, to)
		}
	}
	var sendable []dueMail
	for _, mail := range due {
		rest, err := d.screen(t, shard, mail)
		if err != nil {
			return err
		}
		sendable = append(sendable, rest...)
	}
	return d.dispatch(t, sendable)
}

// dispatchDue dispatches the mail of a batch of domains whose checks are due.
func (d *dispatcher) dispatchDue(t *leaderTerm, shard storage.Reader) error {
	now := d.cfg.Now()
	var due []dueMail
	checked := make(map[string]bool)
	for recipients := 0; len(checked) < domainBatch && recipients < dueBatch; {
		domain, ok := t.timetable.take(now)
		if !ok {
			break
		}
		if checked[domain] { // its mail must be offered before more is read
			t.timetable.wake(domain, now)
			break
		}
		checked[domain] = true
		list, err := d.checkDomain(t, shard, domain, now)
		if err != nil {
			return errors.Join(err, d.dispatch(t, due))
		}
		for _, mail := range list {
			recipients += mail.recipients
			if mail.recipients >= dueBatch { // it may have more
				t.timetable.wake(domain, now)
			}
		}
		due = append(due, list...)
	}
	return d.dispatch(t, due)
}

// checkDomain returns a domain's due mail. It plans the next check, even after an error.
func (d *dispatcher) checkDomain(t *leaderTerm, shard storage.Reader, domain string, now time.Time) ([]dueMail, error) {
	if tracker, ok := shard.(queueTracker); ok {
		next, found, err := tracker.NextOutgoingDue(domain)
		switch {
		case err != nil:
			t.timetable.wake(domain, now.Add(recheckDelay))
			return nil, err
		case !found:
			return nil, nil
		case next.After(now):
			t.timetable.wake(domain, next)
			return nil, nil
		}
		t.timetable.wake(domain, now.Add(recheckDelay))
	}
	if d.cfg.holds(domain) {
		t.timetable.block(domain, awaitsRelease, now, recheckDelay)
		return nil, nil
	}
	if isJournalQueue(domain) {
		return d.dueJournal(t, shard, domain, now)
	}
	messages, err := t.due(shard, domain, now)
	if err != nil {
		return nil, err
	}
	return d.screen(t, shard, dueMail{domain: domain, messages: messages})
}

// screen holds or removes the messages that must not be sent, and returns the rest, if there are any.
func (d *dispatcher) screen(t *leaderTerm, shard storage.Reader, mail dueMail) ([]dueMail, error) {
	messages, held, err := d.holdAccounts(t, mail.messages)
	if err != nil {
		return nil, err
	}
	if held { // other mail may have been behind them
		t.timetable.wake(mail.domain, d.cfg.Now())
	}
	mail.messages, err = d.dropRecalled(t, shard, messages)
	mail.recipients = countRecipients(mail.messages)
	if err != nil || mail.recipients == 0 {
		return nil, err
	}
	return []dueMail{mail}, nil
}

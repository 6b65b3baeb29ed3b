package outbound

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

// The mail of a suspended domain is held when it becomes due, with a mark that tells it from other holds.
// queueScan finds the marks that no longer apply, so a release needs no request and survives a change of leader.

// A SuspensionLookup is directory.Hosting.Suspension.
type SuspensionLookup func(domain string, accounts ...covey.AccountID) directory.Suspension

// Of returns the suspension that applies to a recipient of a message: that of the sender, or for a forward, that of
// the forwarder, whose only copy it can be. Local mail is still delivered, unless it has a send time. lookup may be nil.
func (lookup SuspensionLookup) Of(m *storage.OutgoingMessage, r *storage.OutgoingRecipient, isLocal func(domain string) bool) directory.Suspension {
	if lookup == nil || r.IsJournal() {
		return directory.Suspension{}
	}
	external := !staysLocal(*r) && !isLocal(r.Domain)
	switch {
	case r.Forwarded() && external:
		return lookup(domainPart(r.Forward.Via), r.Forward.Account, r.Forward.Cause.Forwarder)
	case !r.Forwarded() && m.Account != 0 && (external || !m.NotBefore.IsZero()):
		return lookup(domainPart(m.Sender), m.Account, r.Forward.Cause.Writer)
	}
	return directory.Suspension{}
}

func domainPart(address string) string { return address[strings.LastIndexByte(address, '@')+1:] }

func (c *Config) suspension(m *storage.OutgoingMessage, r *storage.OutgoingRecipient) directory.Suspension {
	return c.Suspension.Of(m, r, c.Local)
}

// holdSuspended holds the recipients of m that only a suspension stops, and removes them from m.
func (d *dispatcher) holdSuspended(t *leaderTerm, m *storage.OutgoingMessage) error {
	which := storage.Selection{Message: m.Number}
	m.Recipients = slices.DeleteFunc(m.Recipients, func(r storage.OutgoingRecipient) bool {
		suspended := d.cfg.suspension(m, &r).Active && !d.cfg.accountHold(m, &r).Active()
		if suspended {
			which.Recipients = append(which.Recipients, r.Number)
		}
		return suspended
	})
	if len(which.Recipients) == 0 {
		return nil
	}
	d.cfg.Logger.Info("held", "delivery", m.ID.String(), "from", m.Sender, "rcpts", len(which.Recipients), "reason", fixedtext.DomainSuspended)
	return d.changeSuspended(t, which, storage.Hold, fixedtext.DomainSuspended)
}

// resumedMail returns the recipients that are held for a suspension that has been lifted.
func (c *Config) resumedMail(list []storage.OutgoingMessage) []storage.Selection {
	var resumed []storage.Selection
	for i := range list {
		m := &list[i]
		which := storage.Selection{Message: m.Number}
		for _, r := range m.Recipients {
			if r.State == storage.Waiting && r.Suspended() && !c.suspension(m, &r).Active {
				which.Recipients = append(which.Recipients, r.Number)
			}
		}
		if len(which.Recipients) > 0 {
			resumed = append(resumed, which)
		}
	}
	return resumed
}

// releaseResumed releases what the last poll has found.
func (d *dispatcher) releaseResumed(t *leaderTerm) error {
	d.mu.Lock()
	resumed := t.resumed
	t.resumed = nil
	d.mu.Unlock()
	var wg sync.WaitGroup
	errs := make([]error, len(resumed))
	for i, which := range resumed {
		wg.Go(func() { errs[i] = d.changeSuspended(t, which, storage.Release, fixedtext.DomainResumed) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (d *dispatcher) changeSuspended(t *leaderTerm, which storage.Selection, change storage.OutgoingChange, reason string) error {
	_, err := d.propose(t, storage.ChangeOutgoing{Selection: which, Change: change, Time: d.cfg.Now(), Reason: reason})
	if errors.Is(err, covey.NotFound) || errors.Is(err, storage.ErrMoved) { // it has left this queue, or is about to
		return nil
	}
	return err
}

package outbound

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

// Author returns the account that sent a message to a recipient, if its hold applies, and otherwise 0. That
// is so for external addresses, directly or through a list, and for scheduled mail, but not for local mail
// that waits only so that it can be undone. Holders adds delegates and forwards.
func Author(m *storage.OutgoingMessage, r *storage.OutgoingRecipient, isLocal func(domain string) bool) covey.AccountID {
	local := staysLocal(*r) || isLocal(r.Domain)
	switch f := &r.Forward; {
	case r.IsJournal():
	case !r.Forwarded() && (!local || m.NotBefore.Sub(m.Time) >= minWithdrawDelay):
		return m.Account
	case r.Forwarded() && !local && f.Account == 0 && f.Sender == storage.SenderLoggedIn:
		return f.SenderAccount
	}
	return 0
}

// Holders returns the accounts whose holds apply to a recipient of a message: its Author, the person who
// wrote it, and the user who set up the forward or redirect. An account may appear more than once.
func Holders(m *storage.OutgoingMessage, r *storage.OutgoingRecipient, isLocal func(domain string) bool) []covey.AccountID {
	author := Author(m, r, isLocal)
	cause := r.Forward.Cause
	ids := []covey.AccountID{author, cause.Forwarder}
	external := !staysLocal(*r) && !isLocal(r.Domain)
	if external || author != 0 {
		ids = append(ids, cause.Writer)
	}
	return slices.DeleteFunc(ids, func(id covey.AccountID) bool { return id == 0 })
}

// accountHold returns an active hold that applies to a recipient, or else the one that ended last.
func (c *Config) accountHold(m *storage.OutgoingMessage, r *storage.OutgoingRecipient) (last directory.SendHold) {
	if c.SendHold == nil {
		return last
	}
	for _, id := range Holders(m, r, c.Local) {
		h := c.SendHold(id)
		if h.Active() {
			return h
		}
		if h.Released.After(last.Released) {
			last = h
		}
	}
	return last
}

// splitHeld separates the recipients whose author is on hold or suspended from the others.
func (c *Config) splitHeld(m *storage.OutgoingMessage) (held, rest []storage.OutgoingRecipient) {
	for i := range m.Recipients {
		if r := &m.Recipients[i]; c.accountHold(m, r).Active() || c.suspension(m, r).Active {
			held = append(held, *r)
		} else {
			rest = append(rest, *r)
		}
	}
	return held, rest
}

// holdAccounts holds the due recipients whose author is on hold, so that they no longer stand before
// other mail. It returns the other messages, and whether it held any.
func (d *dispatcher) holdAccounts(t *leaderTerm, due []storage.OutgoingMessage) (rest []storage.OutgoingMessage, found bool, err error) {
	var wg sync.WaitGroup
	errs := make([]error, len(due))
	for i := range due {
		held := due[i]
		if held.Recipients, due[i].Recipients = d.cfg.splitHeld(&due[i]); len(held.Recipients) > 0 {
			found = true
			wg.Go(func() { errs[i] = d.holdMessage(t, &held) })
		}
	}
	wg.Wait()
	return slices.DeleteFunc(due, func(m storage.OutgoingMessage) bool { return len(m.Recipients) == 0 }), found, errors.Join(errs...)
}

func (d *dispatcher) holdMessage(t *leaderTerm, m *storage.OutgoingMessage) error {
	if err := d.holdSuspended(t, m); err != nil || len(m.Recipients) == 0 {
		return err
	}
	cmd := storage.ChangeOutgoing{Selection: selection(m), Change: storage.Hold, Time: d.cfg.Now(), Reason: fixedtext.AccountHeld}
	_, err := d.propose(t, cmd)
	released := *m
	released.Recipients = slices.DeleteFunc(slices.Clone(m.Recipients), func(r storage.OutgoingRecipient) bool {
		return d.cfg.accountHold(m, &r).Active()
	})
	switch {
	case err != nil:
	case len(released.Recipients) == 0:
		d.cfg.Logger.Info("held", "delivery", m.ID.String(), "from", m.Sender, "rcpts", len(m.Recipients), "reason", fixedtext.AccountHeld)
	default: // a release that has begun meanwhile may already have passed this message
		cmd.Selection = selection(&released)
		cmd.Change, cmd.Reason = storage.Release, fixedtext.AccountReleased
		_, err = d.propose(t, cmd)
	}
	if errors.Is(err, covey.NotFound) { // it has left the queue
		return nil
	}
	return err
}

// countResult reports the final result for an external recipient. Mail with the null sender includes
// automatic replies, and mail from before a release has already been reviewed, so neither counts.
func (c *Config) countResult(m *storage.OutgoingMessage, r *storage.OutgoingRecipient, end storage.AttemptEnd) {
	cause := r.Forward.Cause
	id := cmp.Or(cause.Writer, Author(m, r, c.Local))
	if cause.Forwarder != 0 && cause.Forwarder != id { // a colleague's broken forward says nothing about the writer
		return
	}
	if c.Results == nil || id == 0 || m.Sender == "" || staysLocal(*r) || c.Local(r.Domain) || m.Time.Before(c.accountHold(m, r).Released) {
		return
	}
	switch end {
	case storage.Accepted, storage.AcceptedNoDSN:
		c.Results(id, 1, 0)
	case storage.Refused:
		c.Results(id, 0, 1)
	}
}

// holdOf combines the cluster-wide hold with that of a recipient's author and with a suspension. If none is
// active, released is when the last one ended.
func (c *Config) holdOf(m *storage.OutgoingMessage, r *storage.OutgoingRecipient) (held bool, released time.Time) {
	held, released = c.Hold()
	h := c.accountHold(m, r)
	if h.Released.After(released) {
		released = h.Released
	}
	s := c.suspension(m, r)
	if s.Lifted.After(released) {
		released = s.Lifted
	}
	return held || h.Active() || s.Active, released
}

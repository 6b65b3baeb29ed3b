package filter

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// An administrator can answer the mail of someone who has left. That reply (rules.LeavingKey) is in effect
// while the account is disabled. It is sent like a vacation reply, and replaces the user's own reply, filters
// and script, which could discard or reject the mail.

// applyLeaving reports whether the administrator's reply is in effect, and if so applies it.
func (x *run) applyLeaving() bool {
	if !x.set.leaving.On || x.cfg.Left == nil || !x.cfg.Left(x.rcpt.Account) {
		return false
	}
	x.set = &settings{vacation: x.set.leaving}
	if !x.decision.Junk {
		x.filed.Note = x.vacationReply()
	}
	return true
}

// replyOwner returns the account in whose name a pending reply is sent, and the key of the record that has
// the text. The error is Denied if the account may not send and the reply is not the administrator's.
func (p *Replier) replyOwner(ctx context.Context, r storage.Reader, pending storage.Owed) (directory.Account, string, error) {
	owner, denied := p.cfg.Sender(ctx, pending.Account)
	if !errors.Is(denied, covey.Denied) || pending.Value[0] != pendingVacation || p.cfg.Left == nil || !p.cfg.Left(pending.Account) {
		return owner.Account, rules.VacationKey, denied
	}
	a, err := p.cfg.Directory.ByID(ctx, pending.Account)
	if err == nil {
		_, err = r.Record(a.ID, storage.FilterRecord, rules.LeavingKey)
	}
	if errors.Is(err, covey.NotFound) {
		err = denied
	}
	return a, rules.LeavingKey, err
}

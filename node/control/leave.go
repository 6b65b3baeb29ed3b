package control

// This file makes the arrangements for someone who leaves. leaving.go shows them.

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/mailcopy"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

func (s *Server) addLeavingOperations() {
	add(s, ops.UserLeaving, readsCluster, byName(s.leaving), showOwnLeaver) // quotes filters and signatures
	add(s, ops.UserLeave, changesOther, withIssuer(s, s.leave), leaveInScope)
	add(s, ops.UserCopy, reads, byName(s.mailCopy), ownMailCopy)
}

func newMailCopies(s *Server) *mailcopy.Service {
	return mailcopy.New(mailcopy.Config{
		Directory: s.cfg.Directory, Mail: transfer.NewClient(s.Transfer), Retain: s.retainLeaver, Explain: Message, Logger: s.log,
		Authorize: s.authorizeCopy, ReviewScheduled: s.requestReview,
		Leads: func() bool {
			leader, _ := s.cfg.Table.Known(covey.DirectoryShard)
			return leader == s.cfg.Folder.ID
		},
	})
}

// RunMailCopies copies the mail of those who leave, until ctx ends.
func (s *Server) RunMailCopies(ctx context.Context) { s.mailCopies.Run(ctx) }

// leave applies a request step by step, so after an error some steps may have taken effect.
func (s *Server) leave(ctx context.Context, by directory.Issuer, r admin.LeaveRequest) (admin.MailCopy, error) {
	if err := s.catchUp(ctx); err != nil { // an address may just have changed hands on another node
		return admin.MailCopy{}, err
	}
	a, err := s.shareAccount(ctx, r.Address)
	if err != nil {
		return admin.MailCopy{}, err
	}
	r.Disable = (r.Disable || r.Remove) && !a.Disabled
	colleague, err := s.checkLeave(ctx, a, r)
	if err == nil && r.Forward != nil { // first, because the addresses may be rejected
		err = s.setForwarding(ctx, a.Address, &admin.Forwarding{To: r.Forward, KeepCopy: new(true)})
	}
	if err == nil && r.Disable {
		err = s.setAccount(ctx, a.Address, nil, new(true))
	}
	if err == nil && r.RemoveTokens {
		for _, t := range s.secure.CreatedTokens(ctx, a) {
			err = cmp.Or(err, s.RevokeToken(ctx, t.Name))
		}
	}
	if err == nil && r.Reply != nil {
		err = s.setLeavingReply(ctx, a, *r.Reply)
	}
	if err == nil && r.Cancel {
		err = s.cancelMailCopy(ctx, a.ID)
	}
	if err != nil || r.CopyTo == "" {
		return admin.MailCopy{}, err
	}
	err = s.cfg.Directory.StartMailCopy(ctx, directory.MailCopy{
		From: a.ID, To: colleague.ID, Folder: copyFolder(a.Address), Remove: r.Remove, By: by, Role: string(CallerOf(ctx).Role),
	})
	if err != nil {
		return admin.MailCopy{}, err
	}
	s.mailCopies.Wake()
	return s.mailCopy(ctx, idName(a.ID))
}

// copyFolder returns the name of the colleague's folder, which must be a single level.
func copyFolder(a covey.Address) string {
	return textclean.Truncate(strings.ReplaceAll(a.String(), "/", "_"), storage.MaxLevelLength)
}

// checkLeave finds what is wrong with a request before anything is changed, and returns the colleague.
func (s *Server) checkLeave(ctx context.Context, a directory.Account, r admin.LeaveRequest) (colleague directory.Account, err error) {
	replies := r.Reply != nil && strings.TrimSpace(*r.Reply) != ""
	switch {
	case (replies || r.CopyTo != "") && s.cfg.Directory.Level() < directory.LevelPeople:
		return colleague, covey.Errorf(covey.Unavailable, "%w", covey.Bound("some nodes run an older version of Covey; upgrade them before you copy mail or set a reply"))
	case r.Remove && r.CopyTo == "":
		return colleague, covey.Errorf(covey.Invalid, "the account is removed only once its mail is copied, so name a colleague; to remove it without a copy, run `covey user remove`")
	case r.Disable && a.Origin != directory.FromCovey:
		return colleague, covey.Errorf(covey.Invalid, "account %s comes from SQL or LDAP: disable it there first", a.Address)
	case replies && !r.Disable && !a.Disabled:
		return colleague, covey.Errorf(covey.Invalid, "the reply is sent only while the account is disabled, so disable it too")
	case replies:
		err = (&rules.Vacation{On: true, Text: *r.Reply}).Check()
	}
	if err != nil || r.CopyTo == "" {
		return colleague, err
	}
	switch colleague, err = s.shareAccount(ctx, r.CopyTo); {
	case err != nil:
	case colleague.ID == a.ID:
		err = covey.Errorf(covey.Invalid, "cannot copy the mail of %s to the same account", a.Address)
	case colleague.Origin == directory.Withdrawn:
		err = covey.Errorf(covey.Invalid, "account %s has been deleted from SQL or LDAP", colleague.Address)
	case a.Migrating || colleague.Migrating:
		err = covey.Errorf(covey.Conflict, "one of the accounts is being migrated; finish the import first")
	case s.cfg.Directory.CheckNotCopying(colleague.ID) != nil: // it is probably about to be removed
		err = covey.Errorf(covey.Conflict, "the mail of %s is itself being copied; choose another colleague", colleague.Address)
	}
	return colleague, err
}

// setLeavingReply stores the reply, or turns it off if the text is empty.
func (s *Server) setLeavingReply(ctx context.Context, a directory.Account, text string) error {
	if strings.TrimSpace(text) == "" {
		return s.dropFilterRecord(ctx, a, rules.LeavingKey)
	}
	if old, err := s.leavingReply(ctx, a); err == nil && old == text {
		return nil
	}
	value, err := (&rules.Vacation{On: true, Text: text}).Encode()
	if err != nil {
		return err
	}
	err = s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).PutRecords(ctx,
		storage.RecordChange{Kind: storage.FilterRecord, Key: rules.LeavingKey, Value: value},
		storage.RecordChange{Op: storage.DropRecords, Kind: storage.ReplyRecord}) // those who got the vacation reply get this one too
	if err != nil {
		return err
	}
	return s.cfg.Directory.StampLeavingReply(ctx, a.ID)
}

// endLeaving turns off the reply of a disabled account that is about to be enabled. It would otherwise
// return if the account were disabled for another reason.
func (s *Server) endLeaving(ctx context.Context, a directory.Account) error {
	if s.cfg.Directory.Level() < directory.LevelPeople {
		return nil
	}
	return s.dropFilterRecord(ctx, a, rules.LeavingKey)
}

func (s *Server) cancelMailCopy(ctx context.Context, id covey.AccountID) error {
	c, err := s.cfg.Directory.MailCopyOf(id)
	if errors.Is(err, covey.NotFound) {
		return nil
	} else if err != nil {
		return err
	}
	return s.cfg.Directory.DeleteMailCopy(ctx, c)
}

// authorizeCopy returns Denied unless the administrator who requested a copy could request it now.
func (s *Server) authorizeCopy(ctx context.Context, job directory.MailCopy, from, to directory.Account) error {
	c, err := s.issuerCaller(ctx, job.By, admin.UserLeave)
	if err == nil && c.Role == admin.DomainAdmin {
		err = (&scope{s, c.Domains}).leave(WithCaller(ctx, c), admin.LeaveRequest{Address: from.Address.String(), CopyTo: to.Address.String()})
	}
	if errors.Is(err, covey.Denied) {
		return covey.Errorf(covey.Denied, "the administrator who requested the copy is no longer allowed to")
	}
	return err
}

// retainLeaver removes an account in the name of the administrator who requested the copy.
func (s *Server) retainLeaver(ctx context.Context, a directory.Account, c directory.MailCopy) error {
	if err := s.cfg.Directory.CheckNotReceiving(a.ID); err != nil {
		return err
	}
	retain := func(ctx context.Context, _ string) (admin.Removed, error) {
		r, err := s.cfg.Directory.RetainAccount(ctx, a.Address)
		if err == nil && r.ID != a.ID { // the command names an address, which has just changed hands
			_, err = s.cfg.Directory.ReviveAccount(ctx, r.ID, covey.Address{})
			return admin.Removed{}, cmp.Or(err, covey.Errorf(covey.Unavailable, "%s has a new owner", a.Address))
		}
		if err == nil {
			s.reviewScheduled(ctx, r.Shard) // before removeWith counts the held messages
		}
		return admin.Removed{}, err
	}
	call := s.newAuditCall(Caller{Name: c.By.Name, Role: admin.Role(c.Role), Via: Via(c.By.Via)}, admin.UserRemove, auditFields(s, admin.Name{Name: a.Address.String()}))
	return s.audited(ctx, changesDirectory, call, func(ctx context.Context) error {
		_, err := s.removeWith(ctx, idName(a.ID), retain)
		return err
	})
}

func leaveInScope(ctx context.Context, d *scope, r admin.LeaveRequest, op Operation[admin.LeaveRequest, admin.MailCopy]) (admin.MailCopy, error) {
	if err := d.leave(ctx, r); err != nil {
		return admin.MailCopy{}, err
	}
	return op(ctx, r)
}

// leave lets a domain admin copy mail only between mailboxes that they could open anyway.
func (d *scope) leave(ctx context.Context, r admin.LeaveRequest) error {
	err := d.changeLogin(ctx, r.Address)
	if r.RemoveTokens {
		err = errNotAllowed
	}
	if err == nil && r.Forward != nil {
		err = d.targets(*r.Forward)
	}
	if err == nil && r.CopyTo != "" {
		if err = d.changeAddress(ctx, r.CopyTo); errors.Is(err, errHasRole) {
			if own, _ := d.s.shareAccount(ctx, r.CopyTo); own.ID != 0 && own.ID == CallerOf(ctx).Account {
				err = nil
			}
		}
	}
	return err
}

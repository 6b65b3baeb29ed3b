package submission

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/automail"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A scheduler is the delegate who scheduled a message, either in a shared mailbox or with the address
// of one. It is stored as JSON in an account record, because the right to send must be checked again
// when the message is due.
type scheduler struct {
	ID      covey.AccountID
	Address string
	From    string `json:",omitempty"` // the sender, if it is not an address of the mailbox that holds the message
}

// schedulerTTL is how long the record outlasts the send time, in case outbound mail is held.
const schedulerTTL = 30 * 24 * time.Hour

func schedulerKey(id string) string { return id + ".by" }

// recordScheduler records who is about to schedule d. An owner who uses their own address leaves no
// record.
func (s *Session) recordScheduler(ctx context.Context, d *Draft, from covey.Address) error {
	by, err := s.newScheduler(ctx, d, from)
	if err != nil {
		return err
	}
	change := storage.RecordChange{Op: storage.DropRecord, Kind: storage.LetterRecord, Key: schedulerKey(d.ID)}
	if by != nil {
		change.Op, change.Expires = storage.PutRecord, d.SendAt.Add(schedulerTTL)
		change.Value, _ = json.Marshal(by) // cannot fail
	} else if earlier, err := s.schedulerOf(ctx, d.ID); earlier == nil {
		return err
	}
	return s.mail.ChangeRecords(ctx, change)
}

// newScheduler returns the record for d, or nil unless d is scheduled and depends on a share.
func (s *Session) newScheduler(ctx context.Context, d *Draft, from covey.Address) (*scheduler, error) {
	if d.SendAt.IsZero() {
		return nil, nil
	}
	account := s.user.Account
	own, err := s.cfg.Directory.Owns(ctx, account.ID, from)
	if err != nil || own && account.Delegate == nil {
		return nil, err
	}
	by := &scheduler{ID: account.Actor().ID, Address: account.Actor().Address.String()}
	if !own {
		by.From = from.String()
	}
	return by, nil
}

// schedulerOf returns the delegate who scheduled a draft, or nil.
func (s *Session) schedulerOf(ctx context.Context, id string) (*scheduler, error) {
	r, err := s.mail.Record(ctx, storage.LetterRecord, schedulerKey(id))
	if errors.Is(err, covey.NotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	by := new(scheduler)
	if err := json.Unmarshal(r.Value, by); err != nil {
		return nil, covey.Errorf(covey.Corrupt, "decode the scheduler of draft %s: %w", id, err)
	}
	return by, nil
}

// ScheduledBy returns the address of the delegate who scheduled a pending message, and whether that
// person may still send it. The address is empty if the message does not depend on a share.
func (s *Session) ScheduledBy(ctx context.Context, id string) (address string, maySend bool, err error) {
	by, err := s.schedulerOf(ctx, id)
	if by == nil {
		return "", true, err
	}
	switch _, err := s.cfg.Directory.ActiveSender(ctx, by.ID); {
	case errors.Is(err, directory.ErrSuspended): // the queue holds the message
	case errors.Is(err, covey.Denied), errors.Is(err, covey.NotFound):
		return by.Address, false, nil
	case err != nil:
		return by.Address, false, err
	}
	if s.cfg.Directory.SendHold(by.ID).Active() { // the queue cannot hold a message from before feature.WiderHolds
		return by.Address, false, nil
	}
	maySend, err = s.cfg.Directory.MaySendAs(ctx, by.ID, s.user.Account.Address)
	if maySend && by.From != "" {
		var from covey.Address
		if from, err = covey.ParseAddress(by.From); err != nil {
			return by.Address, false, err
		}
		maySend, err = s.cfg.Directory.MaySendAs(ctx, by.ID, from)
	}
	return by.Address, maySend, err
}

// WithdrawUnauthorized is called on the shard's leader for a scheduled message that is due. If a
// delegate scheduled it and may no longer send, it moves the message back to Drafts, puts a notice
// in the Inbox and returns true.
func (s *Service) WithdrawUnauthorized(ctx context.Context, m *storage.Letter) (bool, error) {
	owner, err := s.cfg.Directory.ByID(ctx, m.Account)
	if errors.Is(err, covey.NotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	owner.Quota = 0 // the notice must be stored even in a full mailbox
	session := s.Session(Client{Account: owner, Reserve: func(context.Context, *message.Summary, int) error { return nil }})
	p := session.describe(ctx, m)
	by, maySend, err := session.ScheduledBy(ctx, p.ID)
	if maySend || err != nil {
		return false, err
	}
	if _, err := session.Cancel(ctx, m.Number, p.ID); err != nil {
		return false, err
	}
	lang := account.NoticeLanguage(ctx, s.cfg.Directory, s.cfg.Mailboxes, owner)
	notice := automail.Message{
		Language: lang,
		FromName: automail.System,
		From:     "postmaster@" + owner.Address.Domain,
		To:       owner.Address,
		Date:     s.cfg.Now(),
		ID:       session.messageID(NewID()),
		Subject:  lang.T("A scheduled message was not sent"),
		Body:     lang.T(withdrawnNotice, by, fmt.Sprintf("%.200s", p.To), fmt.Sprintf("%.200s", p.Subject)),
	}
	if _, err := session.mail.Append(ctx, storage.Inbox, mailbox.AppendMessage{}, bytes.NewReader(notice.Bytes())); err != nil {
		s.cfg.Logger.Warn("cannot report that a scheduled message was returned to Drafts", "account", owner.Address.String(), "err", err)
	}
	return true, nil
}

const withdrawnNotice = i18n.Text(`{delegate} scheduled this message, but may no longer send from its address:

To: {recipients}
Subject: {subject}

The message is in Drafts, where you can send or discard it.`)

// EditedElsewhere reports whether another tab has stored a version of d that d's tab has not seen.
func (s *Session) EditedElsewhere(ctx context.Context, d *Draft) bool {
	latest, _, err := s.latestVersion(ctx, d.ID)
	return err == nil && latest != nil && latest.Version > d.BaseVersion && latest.Tab != d.Tab
}

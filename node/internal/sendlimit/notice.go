package sendlimit

import (
	"bytes"
	"context"
	"fmt"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/automail"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const noticeText = i18n.Text(`Your scheduled mail and your mail to external addresses are being held until
your administrator has reviewed them.

Reason: {reason}

You do not need to send these messages again. You still receive mail, and can
write to other users of this server.

Please contact your administrator. If you did not send this mail, someone else
may be using your account.`)

func composeNotice(lang *i18n.Language, a directory.Account, h directory.SendHold) []byte {
	return automail.Message{
		Language: lang,
		FromName: automail.System,
		From:     "postmaster@" + a.Address.Domain,
		To:       a.Address,
		Date:     h.Since,
		ID:       fmt.Sprintf("<hold.%d.%d@%s>", a.ID, h.Since.UnixNano(), a.Address.Domain),
		Subject:  lang.T("Your outbound mail is on hold"),
		Body:     lang.T(noticeText, lang.Reason(h.Reason)),
	}.Bytes()
}

// notifyUsers puts a notice in the Inbox of each held account in the shards that this node leads. The
// notice bypasses filters and forwarding, which an intruder may have set up. A crash between its two
// steps causes a second notice.
func (s *Service) notifyUsers(ctx context.Context) {
	for _, a := range s.cfg.Directory.HeldAccounts() {
		if h := s.cfg.Directory.SendHold(a.ID); h.Active() && !h.Notified && !a.Migrating && s.cfg.Leads(a.Shard) {
			if err := s.notify(ctx, a, h); err != nil {
				job.Fail(ctx, err)
				s.cfg.Logger.Debug("cannot notify a user of a hold; will retry", "account", a.Address.String(), "err", err)
			}
		}
	}
}

func (s *Service) notify(ctx context.Context, a directory.Account, h directory.SendHold) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if !s.notified[a.ID].Equal(h.Since) { // the directory may be unable to record it for a long time
		lang := account.NoticeLanguage(ctx, s.cfg.Directory, s.cfg.Mailboxes, a)
		text := composeNotice(lang, a, h)
		mail := s.cfg.Mailboxes.Account(a.ID, a.Shard, 0) // no quota
		if _, err := mail.Append(ctx, storage.Inbox, mailbox.AppendMessage{}, bytes.NewReader(text)); err != nil {
			return err
		}
		s.notified[a.ID] = h.Since
	}
	err := s.cfg.Directory.UpdateSendHold(ctx, a.ID, func(now *directory.SendHold) { now.Notified = now.Notified || now.Since.Equal(h.Since) })
	if err == nil {
		delete(s.notified, a.ID)
		s.cfg.Logger.Info("user notified of a hold", "account", a.Address.String())
	}
	return err
}

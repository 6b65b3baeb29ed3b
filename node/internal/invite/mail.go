package invite

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/automail"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/mx"
)

// recipient parses the address to which an account's link is to be mailed, which may be empty. The
// account has only an address if it has yet to be created.
func (s *Service) recipient(a directory.Account, text string, at site) (covey.Address, error) {
	if text == "" {
		return covey.Address{}, nil
	}
	to, err := covey.ParseAddress(text)
	hosting := directory.Hosting{Directory: s.dir}
	switch {
	case err != nil:
		return to, covey.Errorf(covey.Invalid, "cannot mail the link to %.100q: expected one email address", text)
	case hosting.Delivers(to.Domain): // it could be a list, a shared mailbox, or the account itself
		return to, covey.Errorf(covey.Invalid, "the link can be mailed only to an outside address, and %s is on this server", to)
	case hosting.Pending(a.Address.Domain):
		return to, covey.Errorf(covey.Conflict, "domain %s is pending and cannot send mail yet; copy the link instead", a.Address.Domain)
	case hosting.Suspension(a.Address.Domain).Active:
		return to, covey.Errorf(covey.Conflict, "domain %s is suspended and cannot send mail; copy the link instead", a.Address.Domain)
	case at.localOnly:
		return to, covey.Errorf(covey.Conflict, "the invitation was not sent: %s", localOnlyText)
	case s.dir.SendHold(a.ID).Active():
		return to, covey.Errorf(covey.Conflict, "the outbound mail of %s is on hold, so the link would not be sent; copy it instead", a.Address)
	}
	_, err = s.cfg.Delivery.Outside(a.ID, to, 0)
	return to, err
}

// mailText has nothing that the administrator wrote, so that invitations are of no use for spam.
const mailText = i18n.Text(`Your administrator has invited you to choose the password of
the email account {address}.

Open this link to choose it:

{link}

The link works once, and expires on {date}.
Do not share it, because anyone who has it can set the password.

If you did not expect this message, you can ignore it.`)

// mail queues the link as an automatic message of the account. Its envelope sender is null, because a
// bounce would put the link in a mailbox.
func (s *Service) mail(ctx context.Context, a directory.Account, to covey.Address, i admin.Invitation) error {
	domain, err := mx.ASCII(a.Address.Domain)
	if err != nil {
		return err
	}
	if ascii, err := mx.ASCII(to.Domain); err == nil {
		to.Domain = ascii
	}
	lang := account.NoticeLanguage(ctx, s.dir, s.cfg.Mailboxes, a)
	expires := lang.Date(i.Expires, "date::{day} {month} {year} at {time}") + i.Expires.Format(" MST")
	notice := automail.Message{
		Language: lang,
		FromName: automail.Administrator,
		From:     "postmaster@" + domain,
		To:       to,
		Date:     time.Now(),
		ID:       "<" + rand.Text() + "@" + domain + ">",
		Subject:  lang.T("Choose your password for {address}", i.Address),
		Body:     lang.T(mailText, i.Address, i.URL, expires),
	}
	message := delivery.Answer{Account: a, To: to, Text: notice.Bytes(), UTF8: !charset.IsASCII(to.String())}
	rand.Read(message.Hash[:])
	return s.cfg.Delivery.Answer(ctx, message)
}

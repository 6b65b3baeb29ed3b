package quotawarn

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/automail"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/storage"
)

const warningText = i18n.Text(`Your mailbox uses {used} of its quota of {quota}.

A full mailbox cannot receive mail or save drafts.

To free up space, delete messages that you no longer need, and then empty
Trash and Junk. You can also ask your administrator for a larger quota.`)

// A warning is a message to a user.
type warning struct {
	to    directory.Account
	used  int64
	state state // once it has been stored
}

func (w warning) compose(lang *i18n.Language, date time.Time) []byte {
	to := w.to.Address
	if domain, err := mx.ASCII(to.Domain); err == nil {
		to.Domain = domain
	}
	return automail.Message{
		Language: lang,
		FromName: automail.System,
		From:     "MAILER-DAEMON@" + to.Domain,
		To:       to,
		Date:     date,
		ID:       "<" + rand.Text() + "@" + to.Domain + ">",
		Subject:  lang.T("Quota warning: your mailbox is at least {percent}% full", strconv.Itoa(w.state.Threshold)),
		Body:     lang.T(warningText, formatSize(lang, w.used), formatSize(lang, w.to.Quota)),
	}.Bytes()
}

// formatSize uses binary units, as quotas do, with the decimal separator of the language.
func formatSize(lang *i18n.Language, n int64) string {
	number, unit, _ := strings.Cut(bytesize.Format(n), " ")
	if whole, tenths, ok := strings.Cut(number, "."); ok {
		number = lang.T("decimal number::{whole}.{tenths}", whole, tenths)
	}
	return number + " " + unit
}

// hash is the same in every attempt. If a leader fails between storing a warning and recording the new
// state, the shard therefore treats the next leader's warning as a resend.
func (w warning) hash() [16]byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "quota warning %d %d %d", w.to.ID, w.state.Warnings, w.state.Threshold))
	return [16]byte(sum[:16])
}

// store puts a warning in the Inbox, regardless of the quota, filters, forwarding and vacation replies.
func (s *Service) store(ctx context.Context, w warning) error {
	now := s.cfg.Now()
	lang := account.NoticeLanguage(ctx, s.cfg.Directory, s.cfg.Mailboxes, w.to)
	up := s.cfg.Mailboxes.NewUpload([]covey.ShardID{w.to.Shard}, nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, bytes.NewReader(w.compose(lang, now))); err != nil {
		return err
	}
	res, err := s.cfg.Mailboxes.Insist(ctx, w.to.Shard, storage.Deliver{
		ID: up.ID(), Time: now, Hash: w.hash(), Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body(),
		Recipients: []storage.Recipient{{Account: w.to.ID, Mailbox: storage.Inbox, Prefix: []byte("Return-Path: <>\r\n")}},
		Filed:      []storage.Filed{{}}, // a command with filter results is not filtered again
	})
	if err != nil {
		return err
	}
	if len(res.Placed) > 0 && !res.Placed[0].Repeat {
		s.stored.Inc()
		s.cfg.Logger.Info("quota warning stored", "account", w.to.Address.String(), "used", w.used, "quota", w.to.Quota)
	}
	return nil
}

package quotawarn

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/storage"
)

const warningText = `Your mailbox uses %s of its quota of %s.

A full mailbox cannot receive mail or save drafts.

To free up space, delete messages that you no longer need, and then empty
Trash and Junk. You can also ask your administrator for a larger quota.
`

// A warning is a message to a user.
type warning struct {
	to    directory.Account
	used  int64
	state state // once it has been stored
}

func (w warning) compose(date time.Time) []byte {
	to := w.to.Address
	if domain, err := mx.ASCII(to.Domain); err == nil {
		to.Domain = domain
	}
	var b bytes.Buffer
	out := compose.NewWriter(&b)
	out.Field("From", "Mail Delivery System <MAILER-DAEMON@"+to.Domain+">")
	out.Field("To", "<"+to.String()+">")
	out.Field("Date", date.Format(time.RFC1123Z))
	out.Field("Subject", fmt.Sprintf("Quota warning: your mailbox is at least %d%% full", w.state.Threshold))
	out.Field("Message-ID", "<"+rand.Text()+"@"+to.Domain+">")
	out.Field("Auto-Submitted", "auto-generated")
	out.Field("MIME-Version", "1.0")
	text := fmt.Sprintf(warningText, bytesize.Format(w.used), bytesize.Format(w.to.Quota))
	out.QuotedPrintable("text/plain; charset=utf-8", strings.ReplaceAll(text, "\n", "\r\n"))
	_ = out.Flush() // writing to memory cannot fail
	return b.Bytes()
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
	up := s.cfg.Mailboxes.NewUpload([]covey.ShardID{w.to.Shard}, nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, bytes.NewReader(w.compose(now))); err != nil {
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

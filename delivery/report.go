package delivery

import (
	"bytes"
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// Report delivers a delivery status notification to the sender of a message in a shard's outbound
// queue. The same command marks the recipients as reported. It returns covey.NotFound or
// covey.Denied if the sender no longer exists, and covey.Conflict if the report has already been
// made.
func (s *Service) Report(ctx context.Context, shard covey.ShardID, to covey.Address, text []byte, about storage.Report) error {
	r, err := s.Recipient(ctx, to)
	if covey.KindOf(err) == covey.OverQuota { // the user must learn of a failure even if the mailbox is full
		r.Targets, err = s.cfg.Directory.Resolve(ctx, to)
	}
	if err != nil {
		return err
	}
	up := s.cfg.Mailboxes.NewUpload([]covey.ShardID{shard}, nil)
	defer up.Close()
	if err := up.ReadFrom(ctx, bytes.NewReader(text)); err != nil {
		return err
	}
	if err := up.Err(shard); err != nil {
		return err
	}
	cmd := storage.Deliver{
		ID: up.ID(), Time: s.cfg.Now(), Summary: up.Summary().Encode(), Heading: up.Heading(), Body: up.Body(), Reports: []storage.Report{about},
	}
	for _, t := range r.Targets {
		if t.Shard == shard {
			cmd.Recipients = append(cmd.Recipients, storage.Recipient{Account: t.ID, Mailbox: storage.Inbox, Prefix: prefix("", t.Address.String())})
		} else {
			cmd.Rest = append(cmd.Rest, storage.Rest{Shard: t.Shard, Account: t.ID, Mailbox: storage.Inbox, Address: t.Address.String()})
		}
	}
	_, err = s.cfg.Mailboxes.Insist(ctx, shard, cmd)
	if err == nil || covey.KindOf(err) == covey.Unknown {
		up.Keep()
	}
	if err == nil {
		s.confirmLater(shard, cmd.ID) // there will be no resend
	}
	return err
}

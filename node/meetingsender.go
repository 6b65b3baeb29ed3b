package node

import (
	"context"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/internal/meetingmail"
	"github.com/covey-mail/covey/submission"
)

// newMeetingSender creates the service that sends invitations, and returns the function that runs it.
func newMeetingSender(n *Node) (run func(context.Context)) {
	n.meetingSender = meetingmail.NewSender(meetingSenderConfig(n))
	n.metrics.MustRegister(n.meetingSender.Collectors()...)
	return func(ctx context.Context) { n.meetingSender.Run(ctx, ctxtime.Tick(ctx, repliesInterval)) }
}

func meetingSenderConfig(n *Node) meetingmail.Config {
	e := &n.engine
	mail := submission.New(n.work, submission.Config{
		Directory: e.directory, Mailboxes: e.mailboxes, Delivery: n.delivery, Hostname: n.cfg.Node.Hostname, Listener: "calendar",
		MaxMessageBytes: n.cfg.Limits.MessageSize, MaxRecipients: meetingmail.BatchSize, Zone: time.Local, Now: time.Now, Logger: n.cfg.Logger,
	})
	return meetingmail.Config{
		Local: e.shards.Local, Directory: e.directory, Mailboxes: e.mailboxes, Collections: e.collections, Meetings: e.meetings,
		Send: mail.SendCalendar, Now: time.Now, Logger: n.cfg.Logger,
	}
}

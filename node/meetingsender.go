package node

import (
	"time"

	"github.com/covey-mail/covey/internal/calendar/meetingmail"
	"github.com/covey-mail/covey/submission"
)

// newMeetingSender creates the services that send and receive invitations.
func newMeetingSender(n *Node) {
	n.meetingSender = meetingmail.NewSender(meetingSenderConfig(n))
	n.metrics.MustRegister(n.meetingSender.Collectors()...)
	n.meetingReceiver = meetingmail.NewReceiver(n.meetingSender, n.memory.requests)
	n.metrics.MustRegister(n.meetingReceiver.Collectors()...)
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

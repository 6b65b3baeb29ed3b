package filter

import (
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// meetingLifetime is how long the update of a calendar is retried.
const meetingLifetime = 7 * 24 * time.Hour

// A meetingMail is a message with an invitation, a cancellation or an answer.
type meetingMail struct {
	*mail
	from       covey.Address
	calendar   []byte                              // nil if it is too large for a record
	submitters map[covey.AccountID]covey.AccountID // by recipient
}

// findMeeting returns nil for other mail. It must be called before decideAll removes the submitter from
// the recipients' prefixes.
func (s *Sorter) findMeeting(m *mail) *meetingMail {
	part := imip.Find(m.Summary.Root)
	if part == nil || s.cfg.Meetings == nil || !s.cfg.Meetings() {
		return nil
	}
	authors, unambiguous := m.Summary.From()
	if !unambiguous || len(authors) != 1 {
		return nil
	}
	found := &meetingMail{mail: m, from: authors[0], submitters: make(map[covey.AccountID]covey.AccountID)}
	found.calendar, _ = imip.Read(&m.content, part, imip.MaxInline) // after an error, the stored message is read
	// A user who forwards a mail with its attachments must not lend their login to a forged change.
	if !imip.IsBody(m.Summary.Root, part) && !strings.EqualFold(part.Param("method"), "REPLY") {
		return found
	}
	for _, rcpt := range m.cmd.Recipients {
		_, found.submitters[rcpt.Account] = delivery.CutSubmitter(rcpt.Prefix)
	}
	return found
}

// record returns the value for storage.Filed.Meeting, given the results of a recipient's filters. It
// judges the sender by the prefix, which only this cluster writes, and not by the message's header.
func (m *meetingMail) record(r storage.Reader, rcpt *storage.Recipient, actions *storage.Actions) *storage.RecordChange {
	marker := imip.Marker{From: m.from, Submitter: m.submitters[rcpt.Account]}
	_, decision, _ := inbound.CutDecision(rcpt.Prefix)
	verified := marker.Submitter != 0 || decision.Authenticated
	if !verified || decision.Spam || !sortsFor(r, rcpt.Account) || !keeps(r, rcpt, actions) {
		return nil
	}
	if m.added < maxAddedBytes/2 { // the rest is for the scripts of a list's other members
		marker.Calendar = m.calendar
		m.added += len(m.calendar)
	}
	return &storage.RecordChange{
		Kind:    storage.ReplyRecord,
		Key:     imip.Key(time.Now(), m.cmd.ID), // the command's time has only seconds
		Value:   marker.Encode(),
		Expires: m.cmd.Time.Add(meetingLifetime),
	}
}

// keeps reports whether a recipient gets a copy outside Junk and Trash. A rejected message has none.
func keeps(r storage.Reader, rcpt *storage.Recipient, a *storage.Actions) bool {
	if a == nil {
		return rcpt.Mailbox == storage.Inbox
	}
	junk := specialFolder(r, rcpt.Account, storage.DefaultFolder{Name: "Junk", Use: storage.Junk})
	trash := specialFolder(r, rcpt.Account, storage.DefaultFolder{Name: rules.Trash, Use: storage.Trash})
	return slices.ContainsFunc(a.Copies, func(c storage.FiledCopy) bool { return c.Mailbox != junk && c.Mailbox != trash })
}

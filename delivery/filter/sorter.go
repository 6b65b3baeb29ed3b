// Package filter applies users' mail filters and vacation replies to incoming mail.
//
// Both run on the node that leads the recipient's shard. A Sorter rewrites the delivery command
// just before it enters the shard's log, and a Replier sends the vacation replies that those
// commands record as pending. Package rules defines what filters do and who gets a reply; see
// rules/DESIGN.md.
//
// A filter never causes a message to be lost or rejected. If the message or the filters cannot be
// read, the message goes to the Inbox.
package filter

import (
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// SorterConfig holds the dependencies of a Sorter. Local is required.
type SorterConfig struct {
	// Local returns this node's replica of a shard.
	Local func(covey.ShardID) (storage.Reader, error)

	// Supported reports whether all nodes support filtered deliveries. If nil, they are assumed to.
	Supported func() bool

	// LimitPerKind reports whether all nodes support storage.WithLimitPerKind. If nil, it is not
	// used.
	LimitPerKind func() bool

	Logger *slog.Logger // optional
}

// A Sorter applies users' filters to their incoming messages. It is safe for concurrent use.
type Sorter struct{ cfg SorterConfig }

// NewSorter returns a Sorter. It does no I/O.
func NewSorter(cfg SorterConfig) *Sorter {
	if cfg.Supported == nil {
		cfg.Supported = func() bool { return true }
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Logger = cfg.Logger.With("component", "filter")
	return &Sorter{cfg: cfg}
}

// Sort applies the recipients' filters to an encoded command for a shard that this node leads. It
// returns quickly if the command is not a delivery or if no recipient has filters.
//
// Every command passes through Sort on its way to the log, so Sort also applies
// storage.WithLimitPerKind to commands that create records.
func (s *Sorter) Sort(id covey.ShardID, command []byte) []byte {
	command = s.filter(id, command)
	if storage.CreatesRecords(command) && s.cfg.LimitPerKind != nil && s.cfg.LimitPerKind() {
		return storage.WithLimitPerKind(command)
	}
	return command
}

func (s *Sorter) filter(id covey.ShardID, command []byte) []byte {
	r, err := s.cfg.Local(id)
	if err != nil || !storage.DeliversTo(command, r.Filtered) || !s.cfg.Supported() {
		return command
	}
	c, err := storage.Decode(command)
	d, ok := c.(storage.Deliver)
	if err != nil || !ok {
		return command // the shard will report the error
	}
	m := &mail{at: d.Time}
	if m.summary, err = message.Decode(d.Summary); err == nil {
		m.heading = message.HeadingOf(m.summary)
		if len(d.Heading) > 0 {
			m.heading, err = message.DecodeHeading(d.Heading)
		}
	}
	if err != nil {
		s.cfg.Logger.Warn("cannot read message; filters skipped", "delivery", d.ID.String(), "err", err)
		return command
	}
	for i := range d.Recipients {
		rcpt := &d.Recipients[i]
		if rcpt.Mailbox != storage.Inbox || !r.Filtered(rcpt.Account) {
			continue // the sender chose the folder, or there are no filters
		}
		filed, err := m.sort(r, rcpt)
		if err != nil {
			s.cfg.Logger.Warn("cannot read some filters; they were skipped", "shard", uint32(id), "account", uint64(rcpt.Account), "delivery", d.ID.String(), "err", err)
		}
		if filed.Recipient = uint32(i); filed.Flags != 0 || filed.Note != nil {
			d.Filed = append(d.Filed, filed)
		}
	}
	return storage.Encode(d)
}

// A mail is a message being filtered.
type mail struct {
	at      time.Time
	summary *message.Summary
	heading message.Heading
}

// sort applies a recipient's filters and vacation settings, skipping any that cannot be read. It
// updates the recipient's Mailbox and returns the other effects.
func (m *mail) sort(r storage.Reader, rcpt *storage.Recipient) (filed storage.Filed, err error) {
	list, err := r.Records(rcpt.Account, storage.FilterRecord, "", 2)
	if err != nil {
		return filed, err
	}
	var set rules.Set
	var vacation rules.Vacation
	for _, record := range list {
		var decodeErr error
		switch record.Key {
		case rules.FiltersKey:
			set, decodeErr = rules.Decode(record.Value)
		case rules.VacationKey:
			vacation, decodeErr = rules.DecodeVacation(record.Value)
		}
		err = errors.Join(err, decodeErr)
	}
	out := set.Apply(rules.Mail{Header: &m.summary.Header, Heading: &m.heading})
	if filed.Flags = out.Flags; out.Folder != "" {
		rcpt.Mailbox = out.Folder
	}
	if vacation.Away(m.at) && !isJunkOrTrash(rcpt.Mailbox) {
		filed.Note = m.pendingReply(rcpt)
	}
	return filed, err
}

// isJunkOrTrash reports whether mail filed in a folder should get no vacation reply.
func isJunkOrTrash(folder string) bool {
	for _, f := range storage.DefaultFolders() {
		if f.Name == folder {
			return f.Use == storage.Junk || f.Use == storage.Trash
		}
	}
	return false
}

// pendingReply returns the record of a pending vacation reply, or nil if the message does not
// qualify. The shard ignores the record if the sender was sent a vacation reply recently.
func (m *mail) pendingReply(rcpt *storage.Recipient) *storage.RecordChange {
	sender := returnPath(rcpt.Prefix)
	l := rules.Letter{Sender: sender, Summary: m.summary, Heading: &m.heading}
	if l.Automatic() {
		return nil
	}
	return &storage.RecordChange{
		Kind: storage.ReplyRecord, Key: sender.Key().String(), Value: encodePending(sender), Expires: m.at.Add(rules.Silence),
	}
}

// returnPath extracts the envelope sender from the fields that package delivery prepends to a
// recipient's copy. It returns zero for <> or an invalid address.
func returnPath(prefix []byte) covey.Address {
	line, _, _ := strings.Cut(string(prefix), "\r\n")
	path, ok := strings.CutPrefix(line, "Return-Path: <")
	if !ok {
		return covey.Address{}
	}
	sender, err := covey.ParseSender(strings.TrimSuffix(path, ">"))
	if err != nil {
		return covey.Address{}
	}
	return sender
}

const pendingVersion = 1

// encodePending returns the record value for a pending reply: a version byte and the sender as a
// string. The value is emptied once the reply has been sent.
func encodePending(sender covey.Address) []byte {
	return wire.AppendBytes([]byte{pendingVersion}, sender.String())
}

func decodePending(b []byte) (covey.Address, error) {
	r := wire.NewReader(b)
	if r.Byte() != pendingVersion {
		r.Fail("unknown pending reply version")
	}
	text := r.String()
	if err := r.End(); err != nil {
		return covey.Address{}, err
	}
	return covey.ParseSender(text)
}

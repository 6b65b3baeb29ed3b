// Package filter does with new mail what its recipients have asked for: their filters put it
// into folders and mark it, and their vacation replies answer it.
//
// Both are the work of the node that leads a recipient's shard. A Sorter changes the command
// that brings a message, just before it goes into the shard's log; a Replier sends the replies
// that those commands say are owed. What filters mean, and who gets a reply, package rules
// knows; rules/DESIGN.md has the reasons.
//
// No message is lost or refused for a filter: what cannot be read or understood goes to the
// Inbox.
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

// A SorterConfig is what a Sorter needs. Local is required.
type SorterConfig struct {
	// Local returns the state of a shard on this node.
	Local func(covey.ShardID) (storage.Reader, error)

	// Supported reports whether every node of the cluster understands what filters make of a
	// command. Nil: every node does.
	Supported func() bool

	// LimitPerKind reports whether every node understands storage.WithLimitPerKind. Nil: not
	// every node does.
	LimitPerKind func() bool

	Logger *slog.Logger // nil: silent
}

// A Sorter applies the filters of users to the messages that come for them. It is safe for
// concurrent use.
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

// Sort returns an encoded command for a shard that this node leads as the filters of its
// recipients have it: command itself, mostly. Of commands that are no Deliver, and of messages
// for accounts without filters, it reads next to nothing.
//
// Every command passes here on its way to the log, so this is also where those that create
// records get their limit per kind.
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
		return command // the shard says what is wrong with it
	}
	m := &mail{at: d.Time}
	if m.sum, err = message.Decode(d.Summary); err == nil {
		m.heading = message.HeadingOf(m.sum)
		if len(d.Heading) > 0 {
			m.heading, err = message.DecodeHeading(d.Heading)
		}
	}
	if err != nil {
		s.cfg.Logger.Warn("a message is not filtered: it cannot be read", "delivery", d.ID.String(), "err", err)
		return command
	}
	for i := range d.Recipients {
		one := &d.Recipients[i]
		if one.Mailbox != storage.Inbox || !r.Filtered(one.Account) {
			continue // who sent it there knows why
		}
		filed, err := m.sort(r, one)
		if err != nil {
			s.cfg.Logger.Warn("some filters were left out", "shard", uint32(id), "account", uint64(one.Account), "delivery", d.ID.String(), "err", err)
		}
		if filed.Recipient = uint32(i); filed.Flags != 0 || filed.Note != nil {
			d.Filed = append(d.Filed, filed)
		}
	}
	return storage.Encode(d)
}

// A mail is a message that is sorted.
type mail struct {
	at      time.Time
	sum     *message.Summary
	heading message.Heading
}

// sort applies what a recipient has asked for, as far as it can be read: it changes one.Mailbox,
// and returns the rest.
func (m *mail) sort(r storage.Reader, one *storage.Recipient) (filed storage.Filed, err error) {
	list, err := r.Records(one.Account, storage.FilterRecord, "", 2)
	if err != nil {
		return filed, err
	}
	var set rules.Set
	var away rules.Vacation
	for _, record := range list {
		var bad error
		switch record.Key {
		case rules.FiltersKey:
			set, bad = rules.Decode(record.Value)
		case rules.VacationKey:
			away, bad = rules.DecodeVacation(record.Value)
		}
		err = errors.Join(err, bad)
	}
	out := set.Apply(rules.Mail{Header: &m.sum.Header, Heading: &m.heading})
	if filed.Flags = out.Flags; out.Folder != "" {
		one.Mailbox = out.Folder
	}
	if away.Away(m.at) && !unwanted(one.Mailbox) {
		filed.Note = m.owed(one)
	}
	return filed, err
}

// unwanted reports whether a folder is for mail that gets no reply.
func unwanted(folder string) bool {
	for _, f := range storage.DefaultFolders() {
		if f.Name == folder {
			return f.Use == storage.Junk || f.Use == storage.Trash
		}
	}
	return false
}

// owed returns the record of a reply that the message may deserve, nil if it does not. The shard
// leaves it out if its sender had one within the last days.
func (m *mail) owed(one *storage.Recipient) *storage.RecordChange {
	sender := returnPath(one.Prefix)
	l := rules.Letter{Sender: sender, Summary: m.sum, Heading: &m.heading}
	if l.Automatic() {
		return nil
	}
	return &storage.RecordChange{
		Kind: storage.ReplyRecord, Key: sender.Key().String(), Value: encodeOwed(sender), Expires: m.at.Add(rules.Silence),
	}
}

// returnPath returns the sender in the envelope, from what package delivery puts in front of a
// recipient's copy; zero if it is <> or cannot be told.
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

const owedVersion = 1

// encodeOwed returns the value of the record of a reply that is owed: an octet version, and the
// string sender. Once it was sent the value is empty.
func encodeOwed(sender covey.Address) []byte {
	return wire.AppendBytes([]byte{owedVersion}, sender.String())
}

func decodeOwed(b []byte) (covey.Address, error) {
	r := wire.NewReader(b)
	if r.Byte() != owedVersion {
		r.Fail("unknown version of a reply")
	}
	text := r.String()
	if err := r.End(); err != nil {
		return covey.Address{}, err
	}
	return covey.ParseSender(text)
}

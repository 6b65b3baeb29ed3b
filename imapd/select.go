package imapd

import (
	"errors"
	"slices"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A selection is the mailbox that a session has selected.
type selection struct {
	open     bool          // there is one
	view     *mailbox.View // nil: there is none, or this session has deleted it
	readOnly bool
	keywords []string           // of the mailbox, as told
	pending  []mailbox.Update   // taken from view, not yet told
	expunged bool               // the client was told so of messages since the last answer
	untold   covey.ModSeq       // of the first change of flags that NOTIFY has left out; 0: there was none
	latest   covey.ModSeq       // the highest of messages that the client was told; 0: it knows since how far it is up to date
	saved    []storage.UIDRange // what $ stands for; may hold UIDs that are gone
	recent   []storage.UIDRange // messages with \Recent; may hold UIDs that are gone
	looked   covey.UID          // up to where recent was looked for

	recentTold int64 // how many were recent when the client was told; -1: it was not

	live []*liveSearch // searches with UPDATE
}

func (s *selection) unselect() {
	if s.view != nil {
		s.view.Close()
	}
	*s = selection{}
}

// selected returns why a command on the selected mailbox cannot be done.
func (s *selection) selected() error {
	switch {
	case !s.open:
		return &imap.Error{Type: imap.StatusResponseTypeBad, Code: imap.ResponseCodeClientBug, Text: "No mailbox is selected"}
	case s.view == nil:
		return no(imap.ResponseCodeNonExistent, "The selected mailbox was deleted")
	}
	return nil
}

// writable is selected for commands that change the mailbox.
func (s *selection) writable() error {
	if err := s.selected(); err != nil {
		return err
	}
	if s.readOnly {
		return no("READ-ONLY", "The mailbox was selected read-only")
	}
	return nil
}

// targets returns the UIDs of the view that a command names, by number or UID.
func (s *selection) targets(ns numSet, uid bool) ([]storage.UIDRange, error) {
	if !uid && ns.highest() > s.view.Len() {
		return nil, bad("No message with that number")
	}
	return s.resolve(ns, uid), nil
}

// resolve returns the UIDs of the view that are in a set.
func (s *selection) resolve(ns numSet, uid bool) []storage.UIDRange {
	switch {
	case ns.saved:
		return s.view.Within(s.saved)
	case uid:
		return s.view.Within(ns.resolve(uint32(s.view.LastUID())))
	}
	var out []storage.UIDRange
	for _, r := range ns.resolve(s.view.Len()) {
		out = append(out, s.view.Span(uint32(r.First), uint32(r.Last))...)
	}
	return uidset.Normalize(out)
}

// selectMailbox is SELECT and EXAMINE (RFC 3501 sections 6.3.1 and 6.3.2).
func (s *session) selectMailbox(c *command) error {
	name := c.spMailbox()
	var condstore bool
	var known *resync
	if c.more() {
		if condstore, known = c.selectParams(); known != nil && !s.qresync {
			c.fail(bad("QRESYNC is not enabled"))
		}
	}
	err := c.end()
	if s.open && (err == nil || c.err.Type == imap.StatusResponseTypeNo) { // even if no mailbox can have that name
		s.unselect()
		s.line("* OK [CLOSED] Previous mailbox is now closed")
	}
	if err != nil {
		return err
	}
	if condstore {
		s.aware()
	}
	ctx, cancel := s.op()
	defer cancel()
	v, err := s.account.Open(ctx, name)
	if err != nil {
		return err
	}
	box := v.Mailbox()
	s.selection = selection{open: true, view: v, readOnly: c.name == "EXAMINE", keywords: slices.Clone(box.Keywords), recentTold: -1}
	s.tellSize(v.Len())
	if first := v.FirstUnseen(); first != 0 && !s.rev2 && !s.uidOnly {
		s.line("* OK [UNSEEN %d] First unseen message", first)
	}
	s.line("* OK [UIDVALIDITY %d] UIDs valid", box.UIDValidity)
	s.line("* OK [UIDNEXT %d] Predicted next UID", box.UIDNext)
	s.line("* OK [%s] Highest", highestModSeq(box.HighestModSeq))
	s.line("* OK [MAILBOXID %s] Its id", s.appendObject(nil, mailboxObject, uint64(box.ID)))
	if s.rev2 {
		if err := s.tellSelected(box.Name, c.given); err != nil {
			s.unselect()
			return err
		}
	}
	s.tellFlags()
	e := okay(c.name + " completed")
	e.Code = "READ-WRITE"
	if s.readOnly {
		e.Code = "READ-ONLY"
		s.line("* OK [PERMANENTFLAGS ()] No flag can be changed")
	}
	if known != nil {
		if err := s.resync(known); err != nil {
			s.unselect()
			return err
		}
	}
	return e
}

// closeMailbox is CLOSE and UNSELECT (RFC 3501 section 6.4.2, RFC 3691).
func (s *session) closeMailbox(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	if !s.open {
		return s.selected()
	}
	if c.name == "CLOSE" && !s.readOnly && s.view != nil {
		if err := s.expungeDeleted(s.view.Span(1, s.view.Len())); err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
	}
	s.unselect()
	return nil
}

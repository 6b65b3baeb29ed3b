package imapd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// news tells the client before the answer to a command what has changed. No sequence
// number moves in commands that use them (RFC 3501 section 7.4.1).
func (s *session) news(c *command) error {
	o := mailbox.PollOptions{Expunge: !c.numbers, Sync: c.name == "NOOP" || c.name == "CHECK"}
	switch c.name {
	case "SELECT", "EXAMINE", "LOGOUT": // there are none, or nobody wants them
		return nil
	case "FETCH", "STORE", "SEARCH", "SORT", "THREAD":
		o = mailbox.PollOptions{}
	case "EXPUNGE", "UID EXPUNGE", "MOVE", "UID MOVE", "REPLACE", "UID REPLACE":
		return s.announceAlso(newOrExpunged, o)
	}
	return s.announce(o)
}

// announceAlso is announce for a command of which events in the selected mailbox are the
// result, whether the client wants to hear of such things or not.
func (s *session) announceAlso(result events, o mailbox.PollOptions) error {
	if n := s.notice; n != nil {
		defer func(selected events) { n.selected = selected }(n.selected)
		n.selected |= result
	}
	return s.announce(o)
}

// announce tells the client what has changed, as far as it wants to hear of it.
func (s *session) announce(o mailbox.PollOptions) error {
	n := s.notice
	if n == nil {
		return s.poll(o)
	}
	s.tellOthers() // first: what comes later to the selected mailbox is in its view
	defer func() { n.own = ownChanges{} }()
	if s.notice.selected != 0 {
		return s.poll(o)
	}
	for _, u := range s.pending {
		s.leaveOut(u.Message)
	}
	s.pending = nil // nothing is polled, so that numbers stay as they are
	return nil
}

// leaveOut notes a change of flags that the client does not want to hear of. m may be nil.
func (s *session) leaveOut(m *storage.Message) {
	if m != nil && (s.untold == 0 || m.ModSeq < s.untold) {
		s.untold = m.ModSeq
	}
}

// poll tells the client what has changed. An error ends the session: it cannot
// be told what it should know.
func (s *session) poll(o mailbox.PollOptions) error {
	if s.view == nil {
		return nil
	}
	if err := s.refresh(o); errors.Is(err, covey.NotFound) {
		return bye("", "The selected mailbox was deleted")
	} else if err != nil {
		e := s.explain("poll", err)
		return bye(e.Code, e.Text)
	}
	s.tellKeywords(s.view.Mailbox().Keywords)
	var vanished []storage.UIDRange
	var fresh covey.UID
	for i, u := range s.pending {
		s.tellLost(i)
		switch {
		case u.Expunge != 0 && (s.qresync || s.uidOnly):
			vanished = append(vanished, storage.UIDRange{First: u.UID, Last: u.UID})
			if i+1 == len(s.pending) || s.pending[i+1].Expunge == 0 {
				s.line("* VANISHED %s", appendRanges(nil, uidset.Union(vanished)))
				s.expunged, vanished = true, nil
			}
		case u.Expunge != 0:
			s.expunged = true
			s.line("* %d EXPUNGE", u.Expunge)
		case u.Exists != 0:
			s.tellSize(u.Exists)
			fresh = cmp.Or(fresh, u.UID)
		case s.notice != nil && s.notice.selected&flagChange == 0:
			s.leaveOut(u.Message)
		default:
			s.tellMessage(u.Seq, u.Message)
		}
	}
	s.pending = nil
	if fresh != 0 {
		s.showNew(fresh)
	}
	s.updateLive() // last (RFC 5465 section 7)
	return nil
}

// showNew shows what NOTIFY has asked for of messages from a UID on, but for those that the
// client has put there itself (RFC 5465 section 5.2).
func (s *session) showNew(first covey.UID) {
	if s.notice == nil || s.notice.items == nil {
		return
	}
	uids := s.view.Within([]storage.UIDRange{{First: first, Last: s.view.LastUID()}})
	own := uidset.Intersect(uids, s.notice.own.placed[s.view.Mailbox().ID].uids)
	if err := s.show(storage.Subtract(uids, own), s.notice.items); err != nil {
		s.explain("notify", err) // the client knows that they are there
	}
}

// tellMessage tells of the flags of a message that others have changed.
func (s *session) tellMessage(seq uint32, m *storage.Message) {
	s.tellKeywords(m.Flags.Keywords)
	modseq := ""
	if s.condstore {
		modseq = fmt.Sprintf(" MODSEQ (%d)", m.ModSeq)
		s.latest = max(s.latest, m.ModSeq)
	}
	uid := fmt.Sprintf("UID %d ", m.UID)
	if s.uidOnly {
		uid = ""
	}
	s.line("%s%sFLAGS %s%s)", s.appendFetch(nil, seq, m.UID), uid, s.appendMessageFlags(nil, m), modseq)
}

// tellKeywords tells the client of keywords that it does not know yet. It comes before a
// FETCH response that has them: a message that is read may be newer than the view.
func (s *session) tellKeywords(used []string) {
	known := len(s.keywords)
	for _, k := range used {
		if !slices.Contains(s.keywords, k) {
			s.keywords = append(s.keywords, k)
		}
	}
	if len(s.keywords) > known {
		s.tellFlags()
	}
}

// tellFlags tells the client which flags there are in the mailbox.
func (s *session) tellFlags() {
	s.line("* FLAGS %s", appendFlags(nil, mailboxFlags(s.keywords)))
	if !s.readOnly {
		s.line("* OK [PERMANENTFLAGS %s] Permanent flags", appendFlags(nil, permanentFlags(s.keywords)))
	}
}

// refresh brings the view up to date and keeps what is to be told. Without
// o.Expunge no sequence number moves.
func (s *session) refresh(o mailbox.PollOptions) error {
	ctx := s.ctx
	if o.Sync {
		var cancel func()
		ctx, cancel = s.op()
		defer cancel()
	}
	ups, err := s.view.Poll(ctx, o)
	s.pending = append(s.pending, ups...)
	return err
}

// idle is RFC 2177.
func (s *session) idle(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	s.line("+ idling")
	if err := s.listen(mailbox.PollOptions{Expunge: true, Sync: true}); err != nil {
		return err
	} else if s.lost != nil || s.broken {
		return nil // nothing is left to answer
	}
	return s.done()
}

// listen tells the client what changes until it sends something, or is lost. An error ends
// the session.
func (s *session) listen(o mailbox.PollOptions) error {
	heard := make(chan error, 1)
	stop := s.watch(func(err error) { heard <- err })
	defer stop()
	var changed <-chan struct{}
	switch {
	case s.notice != nil && s.notice.watch != nil:
		changed = s.notice.watch.Changed()
	case s.notice == nil && s.view != nil:
		changed = s.view.Changed()
	}
	for ; ; o.Sync = false {
		if err := s.announce(o); err != nil {
			return err
		}
		s.behind()
		if s.flush(); s.broken {
			return nil // nobody is there
		}
		select {
		case <-changed:
		case s.lost = <-heard:
			return nil
		}
	}
}

// attend waits for the next command. A client that has asked for it with NOTIFY is told
// meanwhile what changes (RFC 5465 section 3.1).
func (s *session) attend() error {
	if n := s.notice; n != nil && n.watch != nil && s.in.br.Buffered() == 0 {
		if err := s.listen(mailbox.PollOptions{Expunge: !n.delayed}); err != nil {
			return err
		} else if s.broken {
			return io.ErrClosedPipe
		}
		return s.lost
	}
	s.await(s.server.cfg.IdleTime)
	_, err := s.in.br.Peek(1)
	return err
}

// done reads the line that ends IDLE.
func (s *session) done() error {
	f, err := s.next()
	if err != nil {
		s.lost = err
		return nil
	}
	if f.fatal || f.message != nil && f.message.nonSync {
		s.last = bye("", "Literal refused")
	}
	if f.err != nil || f.message != nil || !strings.EqualFold(string(f.text), "DONE") {
		return bad("Syntax error: expected DONE")
	}
	return nil
}

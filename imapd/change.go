package imapd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A storeQuery is what STORE asks for.
type storeQuery struct {
	set    numSet
	op     storage.FlagOp
	silent bool
	flags  []imap.Flag

	conditional    bool // UNCHANGEDSINCE (RFC 7162 section 3.1.3)
	unchangedSince covey.ModSeq
}

// parseStore is RFC 3501 section 6.4.6.
func parseStore(c *command) (*storeQuery, error) {
	q := new(storeQuery)
	q.set = c.spSet()
	c.sp()
	if c.peek() == '(' {
		c.list(1, func() {
			c.keyword("UNCHANGEDSINCE")
			c.sp()
			q.conditional, q.unchangedSince = true, c.modSeq()
		})
		c.sp()
	}
	item := strings.ToUpper(c.atom())
	item, q.silent = strings.CutSuffix(item, ".SILENT")
	switch item {
	case "FLAGS":
		q.op = storage.SetFlags
	case "+FLAGS":
		q.op = storage.AddFlags
	case "-FLAGS":
		q.op = storage.RemoveFlags
	default:
		c.fail(bad("Unknown item"))
	}
	c.sp()
	if c.peek() == '(' {
		q.flags = c.flags()
	} else {
		q.flags = append(q.flags, c.flag(0))
		for c.more() {
			q.flags = append(q.flags, c.flag(len(q.flags)))
		}
	}
	return q, c.end()
}

// store changes flags.
func (s *session) store(c *command) error {
	q, err := parseStore(c)
	if err != nil {
		return err
	}
	if err := s.writable(); err != nil {
		return err
	}
	if q.conditional {
		s.aware()
	}
	uids, err := s.targets(q.set, c.uid)
	if err != nil {
		return err
	}
	flags, err := storedFlags(q.flags)
	if err != nil || len(uids) == 0 {
		return err
	}
	// The view does not report the messages that this changes, so what others did
	// to them before is taken out of it first. After a refusal the news tell it.
	if err := s.refresh(mailbox.PollOptions{Later: true}); err != nil {
		return err
	}
	change := mailbox.Flags{UIDs: uids, Op: q.op, Flags: flags, Conditional: q.conditional, UnchangedSince: q.unchangedSince, Shown: !q.silent}
	res := new(storage.Result)
	if done, err := s.view.Holds(s.ctx, change); err != nil {
		return err
	} else if !done {
		if res, err = s.view.Store(s.ctx, change); err != nil {
			return err
		}
	}
	return s.stored(c, q, uids, s.takeFlagUpdates(uids), res)
}

// stored answers a STORE of uids, to some of which others had done something before.
func (s *session) stored(c *command, q *storeQuery, uids, others []storage.UIDRange, res *storage.Result) error {
	left, tell := uidset.Intersect(uids, res.Conflicts), uids
	if q.silent {
		tell = uidset.Union(others, left)
		if s.condstore && (q.conditional || res.ModSeq != 0) { // not silent of that
			if err := s.show(storage.Subtract(uids, uidset.Intersect(uids, tell)), &fetchQuery{uids: !s.uidOnly, modseq: true}); err != nil {
				return err
			}
		}
	}
	if err := s.show(tell, &fetchQuery{flags: true, uids: (c.uid || s.condstore || s.rev2) && !s.uidOnly, modseq: s.condstore}); err != nil || len(left) == 0 {
		return err
	}
	if !c.uid {
		left = s.numbers(left)
	}
	done := okay("Some have changed since")
	done.Code = imap.ResponseCode(appendRanges([]byte("MODIFIED "), left))
	return done
}

// takeFlagUpdates takes the changes of flags of messages in uids from what is to
// be told, and returns which messages those are.
func (s *session) takeFlagUpdates(uids []storage.UIDRange) []storage.UIDRange {
	var taken []storage.UIDRange
	s.pending = slices.DeleteFunc(s.pending, func(u mailbox.Update) bool {
		if u.Message == nil || !uidset.Contains(uids, u.Message.UID) {
			return false
		}
		taken = append(taken, storage.UIDRange{First: u.Message.UID, Last: u.Message.UID})
		return true
	})
	return uidset.Union(taken)
}

// expunge removes messages with \Deleted: those named, or all that the client knows of.
// The news before its answer tell which they were.
func (s *session) expunge(c *command) error {
	var set numSet
	if c.uid {
		set = c.spSet()
	}
	if err := c.end(); err != nil {
		return err
	}
	if err := s.writable(); err != nil {
		return err
	}
	if c.uid {
		return s.expungeDeleted(s.resolve(set, true))
	}
	return s.expungeDeleted(s.view.Span(1, s.view.Len()))
}

func (s *session) expungeDeleted(uids []storage.UIDRange) error {
	if err := s.refresh(mailbox.PollOptions{Sync: true, Later: true}); err != nil {
		return err
	}
	if s.view.Mailbox().Deleted == 0 || len(uids) == 0 {
		return nil
	}
	_, err := s.view.ExpungeDeleted(s.ctx, uids)
	return err
}

// copy is RFC 3501 section 6.4.7.
func (s *session) copy(c *command) error {
	set, to := c.spSet(), c.spMailbox()
	if err := c.end(); err != nil {
		return err
	}
	if err := s.selected(); err != nil {
		return err
	}
	uids, err := s.leaving(set, c.uid, to)
	if err != nil || len(uids) == 0 {
		return err
	}
	res, err := s.view.Copy(s.ctx, uids, to)
	if err != nil {
		return s.unplaced(err, to)
	} else if len(res.Placed) == 0 {
		return allExpunged()
	}
	s.didPlace(res.Placed, 1)
	done := okay(c.name + " completed")
	done.Code = copyUID(res)
	return done
}

// move is RFC 6851. The news before its answer tell that the messages are gone.
func (s *session) move(c *command) error {
	set, to := c.spSet(), c.spMailbox()
	if err := c.end(); err != nil {
		return err
	}
	if err := s.writable(); err != nil {
		return err
	}
	uids, err := s.leaving(set, c.uid, to)
	if err != nil || len(uids) == 0 {
		return err
	}
	res, err := s.view.Move(s.ctx, uids, to)
	if err != nil {
		return s.unplaced(err, to)
	}
	if len(res.Placed) == 0 {
		return allExpunged()
	}
	s.didPlace(res.Placed, 1)
	s.line("* OK [%s] Moved", copyUID(res))
	return nil
}

// allExpunged is the answer where others have expunged each message that the client has
// named, and that it still knows (RFC 2180 section 4.4).
func allExpunged() error {
	return no("EXPUNGEISSUED", "Messages were expunged")
}

// leaving returns the messages to be put into another mailbox, which must be there: that
// it can be created is said of no other (RFC 3501 section 6.4.7).
func (s *session) leaving(set numSet, uid bool, to string) ([]storage.UIDRange, error) {
	uids, err := s.targets(set, uid)
	if err != nil || len(uids) == 0 {
		return nil, err
	}
	return uids, s.target(to)
}

// target returns why no message can be put into a mailbox.
func (s *session) target(name string) error {
	ctx, cancel := s.op()
	defer cancel()
	_, err := s.account.Status(ctx, name)
	return tryCreate(err)
}

// unplaced returns what to answer if a COPY or a MOVE has failed. Either of the mailboxes may
// have been deleted since leaving has looked.
func (s *session) unplaced(err error, to string) error {
	if errors.Is(err, covey.NotFound) {
		return cmp.Or(s.target(to), err)
	}
	return err
}

// copyUID returns the response code for copied messages. Both sets are in the order of the
// source (RFC 4315 section 3).
func copyUID(res *storage.Result) imap.ResponseCode {
	var from, to imap.UIDSet
	for _, p := range res.Placed {
		from.AddNum(imap.UID(p.Source))
		to.AddNum(imap.UID(p.UID))
	}
	return imap.ResponseCode(fmt.Sprintf("COPYUID %d %s %s", res.Placed[0].UIDValidity, from, to))
}

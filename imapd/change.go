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

// A storeQuery holds the arguments of STORE.
type storeQuery struct {
	set            numSet
	op             storage.FlagOp
	silent         bool
	flags          []imap.Flag
	conditional    bool // UNCHANGEDSINCE (RFC 7162 section 3.1.3)
	unchangedSince covey.ModSeq
}

// parseStore parses the arguments of STORE (RFC 3501 section 6.4.6).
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

func (s *session) store(c *command) error {
	q, err := parseStore(c)
	if err != nil {
		return err
	}
	if err := s.writable(); err != nil {
		return err
	}
	if q.conditional {
		s.enableCondstore()
	}
	uids, err := s.targets(q.set, c.uid)
	if err != nil {
		return err
	}
	flags, err := storedFlags(q.flags)
	if err != nil || len(uids) == 0 {
		return err
	}
	// The view will not report the messages that this command changes, so collect other sessions'
	// earlier changes first. If the command fails, they are sent as ordinary updates.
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
	return s.writeStoreResult(c, q, uids, s.takeFlagUpdates(uids), res)
}

// writeStoreResult sends the responses to a STORE. The "others" argument is the subset of uids that
// another session has also changed.
func (s *session) writeStoreResult(c *command, q *storeQuery, uids, others []storage.UIDRange, res *storage.Result) error {
	conflicts, report := uidset.Intersect(uids, res.Conflicts), uids
	if q.silent {
		report = uidset.Union(others, conflicts)
		if s.condstore && (q.conditional || res.ModSeq != 0) { // MODSEQ is reported even with .SILENT
			if err := s.writeFetch(storage.Subtract(uids, uidset.Intersect(uids, report)), &fetchQuery{uids: !s.uidOnly, modseq: true}); err != nil {
				return err
			}
		}
	}
	if err := s.writeFetch(report, &fetchQuery{flags: true, uids: (c.uid || s.condstore || s.rev2) && !s.uidOnly, modseq: s.condstore}); err != nil || len(conflicts) == 0 {
		return err
	}
	if !c.uid {
		conflicts = s.sequenceNumbers(conflicts)
	}
	done := okay("Conditional STORE failed for some messages")
	done.Code = imap.ResponseCode(appendRanges([]byte("MODIFIED "), conflicts))
	return done
}

// takeFlagUpdates removes the pending flag updates for uids and returns the affected UIDs.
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

// expunge handles EXPUNGE and UID EXPUNGE. It removes only messages that the client knows about.
// The expunges are reported with the updates that precede the tagged response.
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

// copy handles COPY (RFC 3501 section 6.4.7).
func (s *session) copy(c *command) error {
	set, to := c.spSet(), c.spMailbox()
	if err := c.end(); err != nil {
		return err
	}
	if err := s.selected(); err != nil {
		return err
	}
	uids, err := s.copySource(set, c.uid, to)
	if err != nil || len(uids) == 0 {
		return err
	}
	res, err := s.view.Copy(s.ctx, uids, to)
	if err != nil {
		return s.copyError(err, to)
	} else if len(res.Placed) == 0 {
		return allExpunged()
	}
	s.recordOwnMessages(res.Placed, 1)
	done := okay(c.name + " completed")
	done.Code = copyUID(res)
	return done
}

// move handles MOVE (RFC 6851). The expunges are reported in the updates before the tagged
// response.
func (s *session) move(c *command) error {
	set, to := c.spSet(), c.spMailbox()
	if err := c.end(); err != nil {
		return err
	}
	if err := s.writable(); err != nil {
		return err
	}
	uids, err := s.copySource(set, c.uid, to)
	if err != nil || len(uids) == 0 {
		return err
	}
	res, err := s.view.Move(s.ctx, uids, to)
	if err != nil {
		return s.copyError(err, to)
	}
	if len(res.Placed) == 0 {
		return allExpunged()
	}
	s.recordOwnMessages(res.Placed, 1)
	s.line("* OK [%s] Moved", copyUID(res))
	return nil
}

// allExpunged returns the response for a command whose messages were all expunged by other sessions
// (RFC 2180 section 4.4).
func allExpunged() error {
	return no("EXPUNGEISSUED", "Messages were expunged")
}

// copySource resolves the messages to copy or move, and checks that the destination exists.
// TRYCREATE must refer only to the destination (RFC 3501 section 6.4.7).
func (s *session) copySource(set numSet, uid bool, to string) ([]storage.UIDRange, error) {
	uids, err := s.targets(set, uid)
	if err != nil || len(uids) == 0 {
		return nil, err
	}
	return uids, s.checkDestination(to)
}

// checkDestination returns an error if messages cannot be stored in the named mailbox.
func (s *session) checkDestination(name string) error {
	ctx, cancel := s.opContext()
	defer cancel()
	_, err := s.account.Status(ctx, name)
	return tryCreate(err)
}

// copyError returns the error to report for a failed COPY or MOVE. Either mailbox may have been
// deleted since copySource checked.
func (s *session) copyError(err error, to string) error {
	if errors.Is(err, covey.NotFound) {
		return cmp.Or(s.checkDestination(to), err)
	}
	return err
}

// copyUID returns the COPYUID response code. Both sets are in source order (RFC 4315 section 3).
func copyUID(res *storage.Result) imap.ResponseCode {
	var from, to imap.UIDSet
	for _, p := range res.Placed {
		from.AddNum(imap.UID(p.Source))
		to.AddNum(imap.UID(p.UID))
	}
	return imap.ResponseCode(fmt.Sprintf("COPYUID %d %s %s", res.Placed[0].UIDValidity, from, to))
}

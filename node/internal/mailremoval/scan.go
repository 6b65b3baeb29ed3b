package mailremoval

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

const (
	retainedBatch = 256
	readMemory    = 4 << 20 // bytes for the buffers of a search in one message
)

var errPageFull = errors.New("the page is full")

// A scan visits the matches in one account, in the order of their positions.
type scan struct {
	*worker
	account covey.AccountID
	match   *search.Query
	only    []ref    // if not nil, folders are read only at these positions
	after   position // of the last copy that was examined
	paged   bool     // end with errPageFull at the limits of a page

	unreadable error // of the first copy that could not be examined
}

// A found is a copy that matches.
type found struct {
	ref     ref
	folder  string
	message *storage.Message
	summary *message.Summary

	deleted time.Time // zero unless it is a retained copy
}

func (s *scan) run(ctx context.Context, fn func(*found)) error {
	if err := s.slot.Acquire(); err != nil {
		return err
	}
	defer s.slot.Release()
	boxes, err := s.reader.Mailboxes(s.account)
	if err != nil {
		return err
	}
	s.query.Excluded.SetFolders(boxes)
	slices.SortFunc(boxes, func(a, b storage.Mailbox) int { return cmp.Compare(a.ID, b.ID) })
	for i := range boxes {
		err := s.folder(ctx, &boxes[i], fn)
		if err != nil && !errors.Is(err, covey.NotFound) { // NotFound: it has just been deleted
			return err
		}
	}
	return s.deleted(ctx, fn)
}

func (s *scan) folder(ctx context.Context, box *storage.Mailbox, fn func(*found)) error {
	if box.Messages == 0 || box.ID < s.after.Folder || !s.match.MayMatchIn(box) {
		return nil
	}
	if err := s.slot.Yield(); err != nil {
		return err
	}
	uids, err := s.uidsToRead(box)
	if err != nil || len(uids) == 0 {
		return err
	}
	matcher := search.NewUnindexedMatcher(s.match, box)
	return s.reader.Messages(ctx, storage.Query{Mailbox: box.ID, UIDs: uids}, func(m *storage.Message) error {
		c := found{ref: ref{position: position{box.ID, uint64(m.UID)}}, folder: box.Name, message: m}
		return s.visit(ctx, matcher, c, fn)
	})
}

func (s *scan) uidsToRead(box *storage.Mailbox) ([]storage.UIDRange, error) {
	if s.only != nil {
		return uidsIn(s.only, box.ID), nil
	}
	first := covey.UID(1)
	if box.ID == s.after.Folder {
		first = covey.UID(min(s.after.Number, math.MaxUint32-1) + 1)
	}
	if since := s.match.Earliest(); !since.IsZero() {
		recent, err := storage.SkipOlder(s.reader, box, first, since)
		if err != nil || recent == 0 {
			return nil, err
		}
		first = recent
	}
	return uidset.From(first), nil
}

// deleted visits the messages that the user could recover.
func (s *scan) deleted(ctx context.Context, fn func(*found)) error {
	if s.only != nil && !slices.ContainsFunc(s.only, func(r ref) bool { return r.Folder == deletedMail }) {
		return nil
	}
	q := storage.RetainedQuery{Account: s.account, Limit: pagesize.Of(retainedBatch)}
	if s.after.Folder == deletedMail {
		q.After = s.after.Number
	}
	for {
		list, err := s.reader.Retained(q)
		if err != nil || len(list) == 0 {
			return err
		}
		for _, e := range list {
			q.After = e.ID
			at := position{deletedMail, e.ID}
			isOther := s.only != nil && !slices.ContainsFunc(s.only, func(r ref) bool { return r.position == at })
			if e.IsFolder() || isOther {
				continue
			}
			matcher := search.NewUnindexedMatcher(s.match, &storage.Mailbox{Name: e.Folder, Use: e.Use})
			c := found{ref: ref{position: at}, folder: e.Folder, message: &e.Message, deleted: e.Deleted}
			if err := s.visit(ctx, matcher, c, fn); err != nil {
				return err
			}
		}
	}
}

// visit calls fn if a copy matches. It checks the limits only afterward, so that every page makes progress.
func (s *scan) visit(ctx context.Context, matcher *search.Matcher, c found, fn func(*found)) error {
	if err := s.slot.Yield(); err != nil {
		return err
	}
	if matcher.Check(c.message) != search.No {
		matches, err := s.examine(ctx, matcher, &c)
		switch {
		case matches:
			c.ref.Account = s.account
			fn(&c)
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, memory.ErrExhausted):
			return err
		case !errors.Is(err, covey.NotFound): // NotFound: it has just been deleted permanently
			s.unreadable = cmp.Or(s.unreadable, err)
		}
	}
	s.after = c.ref.position
	if s.paged && s.isPageFull() {
		return errPageFull
	}
	return nil
}

// examine sets c.summary and the stamp, and reports whether the copy matches.
func (s *scan) examine(ctx context.Context, matcher *search.Matcher, c *found) (matches bool, err error) {
	m := c.message
	if m.Summary, err = s.reader.Summary(m.Body); err != nil {
		return false, err
	}
	// The memory is held for only one message, because all shards of a node work concurrently.
	defer s.memory.ShrinkTo(0)
	need := readMemory + message.DecodeMemory(m.Summary)
	if err := s.reserve(ctx, need); err != nil {
		return false, err
	}
	stored, err := message.Decode(m.Summary)
	if err != nil {
		return false, err
	}
	c.ref.stamp = stamp{m.Date.Unix(), sumOf(stored)}
	if err := s.reserve(ctx, need+stored.RereadMemory()); err != nil {
		return false, err
	}
	// A sender can push an address or a file name beyond the limits of the stored summary.
	src := s.cfg.Mailboxes.Source(ctx, s.Shard, m)
	if c.summary, err = stored.Complete(src); err != nil {
		return false, err
	}
	return matcher.MatchSource(s.slot, m, c.summary, src)
}

// reserve waits for memory without the slot, because a search that holds the memory may be waiting for that.
func (s *scan) reserve(ctx context.Context, bytes int64) error {
	if s.memory.TryGrowTo(bytes) {
		return nil
	}
	return s.slot.Pause(func() error { return s.memory.GrowTo(ctx, bytes) })
}

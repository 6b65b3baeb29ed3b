package transfer

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// A Salvaged is a message of a mailbox in a damaged database, or a range of UIDs that cannot be read.
// All of its values have passed the database's usual checks.
type Salvaged struct {
	Message storage.Message // PrefixSize is set if the Prefix is missing

	// Gap is not zero if any messages with these UIDs are unreadable. Message is then zero.
	Gap storage.UIDRange

	Lacks string // the part of Message that is missing, in words for a report; empty if it is complete
	Cause string // the error behind Gap or Lacks
}

func (s *Salvaged) lastUID() covey.UID { return max(s.Message.UID, s.Gap.Last) }

// Salvage is like Messages for a range of UIDs, but continues past damage. It is slower, so it is
// meant for a mailbox for which Messages has returned covey.Corrupt.
func (c *Client) Salvage(ctx context.Context, a Account, id covey.MailboxID, uids storage.UIDRange, fn func(*Salvaged) error) error {
	for uids.First <= uids.Last {
		req := messagesRequest{Account: a.ID, Mailbox: id, From: uids.First, Last: uids.Last}
		got, _, err := query[page[Salvaged]](ctx, c, a.Shard, opSalvage, req)
		if errors.Is(err, covey.Corrupt) || errors.Is(err, covey.Invalid) { // an older node does not know the request
			return fn(&Salvaged{Gap: uids, Cause: err.Error()})
		}
		if err != nil || len(got.Items) == 0 {
			return err
		}
		uids.First = got.Items[len(got.Items)-1].lastUID() + 1
		if err := eachItem(fn)(got.Items); err != nil || !got.More {
			return err
		}
	}
	return nil
}

func (h handler) salvage(ctx context.Context, req messagesRequest) (page[Salvaged], error) {
	if err := h.checkOwner(req.Account, req.Mailbox); err != nil {
		return page[Salvaged]{}, err
	}
	s := salvager{r: h.r, mailbox: req.Mailbox, next: max(req.From, 1), last: min(req.Last, storage.MaxUID)}
	err := s.run(ctx)
	if errors.Is(err, errPageFull) {
		return page[Salvaged]{Items: s.items, More: true}, nil
	}
	return page[Salvaged]{Items: s.items}, err
}

// checkOwner returns covey.NotFound unless the account has the mailbox. Unlike View, it reads no messages.
func (h handler) checkOwner(account covey.AccountID, id covey.MailboxID) error {
	matches := func(box storage.Mailbox) bool { return box.ID == id }
	folders, err := h.r.Mailboxes(account)
	if err != nil || slices.ContainsFunc(folders, matches) {
		return err
	}
	collections, err := storage.Collections(h.r, account)
	if err != nil || slices.ContainsFunc(collections, matches) {
		return err
	}
	return covey.Errorf(covey.NotFound, "mailbox %d", id)
}

// A salvager fills one page of the response to opSalvage.
type salvager struct {
	r          storage.Reader
	mailbox    covey.MailboxID
	next, last covey.UID // the UIDs that remain
	items      []Salvaged
	size       int // of the items' variable parts, in bytes
}

// run reads ranges of UIDs. One damaged row fails a whole query, so the range is halved after each
// failure, and doubled after each success.
func (s *salvager) run(ctx context.Context) error {
	for width := uint64(pageMessages); s.next <= s.last; {
		end := covey.UID(min(uint64(s.next)+width-1, uint64(s.last)))
		q := storage.Query{Mailbox: s.mailbox, UIDs: []storage.UIDRange{{First: s.next, Last: end}}, Identity: true}
		err := s.r.Messages(ctx, q, func(m *storage.Message) error { return s.add(Salvaged{Message: *m}) })
		switch {
		case err == nil:
			s.next = end + 1
			width *= 2
		case !errors.Is(err, covey.Corrupt):
			return err
		case width > 1:
			width /= 2
		case s.next == end:
			if err := s.addDamaged(ctx, err); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *salvager) add(item Salvaged) error {
	if len(s.items) == pagesize.Of(pageMessages) || s.size >= pagesize.Bytes(pageBytes) {
		return errPageFull
	}
	s.items = append(s.items, item)
	s.size += variableSize(&item.Message) + len(item.Cause)
	s.next = item.lastUID() + 1
	return nil
}

// addDamaged adds what is left of the next message, or else the gap that begins with it.
func (s *salvager) addDamaged(ctx context.Context, cause error) error {
	uid := s.next
	for _, attempt := range []struct {
		query storage.Query
		lacks string
	}{
		{storage.Query{Identity: true, OmitPrefix: true}, "the header fields added at delivery"},
		{storage.Query{}, "the POP3 ID"},
		{storage.Query{OmitPrefix: true}, "the POP3 ID and the header fields added at delivery"},
	} {
		err := s.readOne(ctx, attempt.query, uid, func(m *storage.Message) error {
			return s.add(Salvaged{Message: *m, Lacks: attempt.lacks, Cause: cause.Error()})
		})
		if !errors.Is(err, covey.Corrupt) {
			s.next = uid + 1
			return err
		}
	}
	end, err := s.findGapEnd(ctx)
	if err != nil {
		return err
	}
	return s.add(Salvaged{Gap: storage.UIDRange{First: uid, Last: end}, Cause: cause.Error()})
}

// findGapEnd returns the last of the unreadable UIDs that begin at s.next. A damaged page can cover
// billions of unused UIDs, so the steps grow with the gap, and start over after overshooting it.
func (s *salvager) findGapEnd(ctx context.Context) (covey.UID, error) {
	const singleSteps = 256
	start, end := s.next, s.next
	for end < s.last {
		step := min(1+(end-start)/singleSteps, s.last-end)
		err := s.readOne(ctx, storage.Query{OmitPrefix: true}, end+step, func(*storage.Message) error { return nil })
		switch {
		case errors.Is(err, covey.Corrupt):
			end += step
		case err != nil || step == 1:
			return end, err
		default:
			start = end
		}
	}
	return end, nil
}

func (s *salvager) readOne(ctx context.Context, q storage.Query, uid covey.UID, fn func(*storage.Message) error) error {
	q.Mailbox = s.mailbox
	q.UIDs = []storage.UIDRange{{First: uid, Last: uid}}
	return s.r.Messages(ctx, q, fn)
}

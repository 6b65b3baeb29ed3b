package imapsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// pageSize is the number of messages per FETCH. It keeps a command within the 8,000 bytes that
// servers accept (RFC 7162 section 4).
const pageSize = 700

// Messages lists a folder in UID order. Each Open costs a round trip; see PrefetchMessages.
func (s *Source) Messages(ctx context.Context, f transfer.Folder, fn func(*transfer.Message) error) error {
	return s.PrefetchMessages(ctx, f, func(*transfer.Message) bool { return false }, fn)
}

// PrefetchMessages is like Messages, but requests several wanted messages in one command. If the
// server counts more messages than it lists, it returns an error after those that are listed.
func (s *Source) PrefetchMessages(ctx context.Context, f transfer.Folder, wanted func(*transfer.Message) bool, fn func(*transfer.Message) error) error {
	if f.NoSelect || f.Missing {
		return nil
	}
	r := s.newReader(s.findFolder(f))
	// The folder may be readable by now, but the caller would store its messages without their UIDs.
	if err := r.folder.err; err != nil {
		return fmt.Errorf("open the folder: %w", err)
	}
	list, err := s.listUIDs(ctx, r.folder)
	if err != nil {
		return err
	}
	r.uids = list.uids
	uids := list.uids
	if r.folder.gmailArchive {
		if uids, err = r.onlyInAllMail(ctx); err != nil {
			return err
		}
	}
	for page := range slices.Chunk(uids, r.pageSize) {
		messages, err := r.describe(ctx, page)
		if err != nil {
			return err
		}
		r.page = messages
		r.wanted = slices.DeleteFunc(slices.Clone(messages), func(m *transfer.Message) bool { return m.Err != nil || !wanted(m) })
		if err := r.setUIDLs(ctx, messages); err != nil {
			return err
		}
		for _, m := range messages {
			if err := fn(m); err != nil {
				return err
			}
		}
	}
	return cmp.Or(list.problem, s.viewLimit(len(list.uids)))
}

func (s *Source) findFolder(f transfer.Folder) *folder {
	if i := slices.IndexFunc(s.folders, func(known *folder) bool { return known.ref == f.Ref }); i >= 0 {
		return s.folders[i]
	}
	return &folder{ref: f.Ref, folderCounter: folderCounter{messages: -1, validity: fmt.Sprint(f.UIDValidity)}}
}

// A folderReader reads one folder.
type folderReader struct {
	*Source
	folder   *folder
	pageSize int
	uids     []covey.UID          // as first listed, ascending
	latest   *uidList             // a later, complete listing; nil until a message seems to be gone
	uidls    map[covey.UID]string // from the POP3 server; nil until needed

	page      []*transfer.Message  // the messages being read, ascending
	wanted    []*transfer.Message  // of the current page, ascending
	held      map[covey.UID]string // messages that have arrived before they were opened
	batchSize int                  // the most messages to request together
}

func (s *Source) newReader(f *folder) *folderReader {
	size := pagesize.Of(pageSize)
	if s.session != nil {
		size = min(size, cmp.Or(s.session.messageLimit(), size))
	}
	return &folderReader{Source: s, folder: f, pageSize: size, batchSize: size, held: map[covey.UID]string{}}
}

// A request is a FETCH of the same items for many messages.
type request struct {
	items string
	take  func(fetchData)      // receives every response, including those about other messages
	done  func(covey.UID) bool // reports whether take has received enough
}

// gather runs a request until it is done for each message, and returns the errors of those for which
// that is impossible. One message can make the server abandon a command, so whenever there is no
// progress, the first message that is left is requested alone.
func (r *folderReader) gather(ctx context.Context, page []covey.UID, q request) (map[covey.UID]error, error) {
	failed, left := map[covey.UID]error{}, slices.Clone(page)
	for len(left) > 0 {
		before := len(left)
		err := r.do(ctx, r.folder, func(c *session) error {
			requested := len(left)
			err := c.fetch(formatSet(left), q.items, q.take)
			if left = slices.DeleteFunc(left, q.done); len(left) < requested {
				r.waits = 0
			}
			if len(left) == 0 {
				return nil // connect replaces the session if it is broken
			}
			return err
		})
		if isFatal(ctx, err) {
			return nil, err
		}
		if len(left) < before {
			continue
		}
		uid := left[0]
		if err := r.gatherAlone(ctx, uid, q); isFatal(ctx, err) {
			return nil, err
		} else if err != nil {
			failed[uid] = err
		}
		left = slices.DeleteFunc(left[1:], q.done)
	}
	return failed, nil
}

func (r *folderReader) gatherAlone(ctx context.Context, uid covey.UID, q request) error {
	return r.fetchAlone(ctx, uid, func(m location) error {
		return r.do(ctx, m.folder, func(c *session) error {
			if m != (location{r.folder, uid}) { // only a test of the server
				return c.fetch(fmt.Sprint(m.uid), q.items, func(fetchData) {})
			}
			err := c.fetch(fmt.Sprint(uid), q.items, q.take)
			if err == nil && !q.done(uid) {
				return c.omitted()
			}
			return err
		})
	})
}

// A description collects the responses about one message.
type description struct {
	fetchData
	flagLists, dates int // how often the server has sent each
}

func (d *description) add(more fetchData) {
	if more.hasFlags {
		d.flags, d.hasFlags, d.flagLists = more.flags, true, d.flagLists+1
	}
	if more.hasDate {
		d.date, d.hasDate, d.dates = more.date, true, d.dates+1
	}
	d.size = max(d.size, more.size)
}

// isComplete reports whether asking again is pointless. Some servers never send one of the items.
func (d *description) isComplete() bool {
	return d.hasFlags && d.hasDate && d.size >= 0 || max(d.flagLists, d.dates) > maxAttempts
}

// describe fetches the flags, dates and sizes of a page. It leaves out expunged messages.
func (r *folderReader) describe(ctx context.Context, page []covey.UID) ([]*transfer.Message, error) {
	found := make(map[covey.UID]*description, len(page))
	for _, uid := range page {
		found[uid] = &description{fetchData: fetchData{uid: uid, size: -1}}
	}
	q := request{
		items: "UID FLAGS INTERNALDATE RFC822.SIZE",
		take: func(data fetchData) {
			if d := found[data.uid]; d != nil {
				d.add(data)
			}
		},
		done: func(uid covey.UID) bool { return found[uid].isComplete() || r.knownGone(uid) },
	}
	failed, err := r.gather(ctx, page, q)
	if err != nil {
		return nil, err
	}
	var messages []*transfer.Message
	for _, uid := range page {
		d, cause := found[uid], failed[uid]
		if cause != nil && !d.hasFlags { // the server may have trouble only with the date or the size
			if err := r.do(ctx, r.folder, func(c *session) error { return c.fetch(fmt.Sprint(uid), "UID FLAGS", q.take) }); isFatal(ctx, err) {
				return nil, err
			}
		}
		gone := r.knownGone(uid)
		if d.hasFlags {
			cause = nil
		} else if cause != nil {
			if gone, err = r.isGone(ctx, uid); err != nil {
				return nil, err
			}
		}
		if !gone {
			messages = append(messages, r.message(ctx, d.fetchData, cause))
		}
	}
	return messages, nil
}

func (r *folderReader) message(ctx context.Context, d fetchData, err error) *transfer.Message {
	if errors.Is(err, errOmitted) {
		err = errors.New("the server lists the message but does not send its flags and date")
	}
	return &transfer.Message{
		UID: d.uid, Key: fmt.Sprintf("%s.%d", r.folder.validity, d.uid), Where: fmt.Sprintf("UID %d", d.uid),
		Flags: d.flags, Date: d.date, Size: max(0, d.size), Err: err,
		Open: func() (io.ReadCloser, error) { return &bodyReader{ctx: ctx, r: r, uid: d.uid, listedSize: d.size}, nil },
	}
}

// identify calls fn with a number that identifies each message: the value that key derives from the
// given items. It skips the messages for which the server sends nothing that gives a key other than 0.
func (r *folderReader) identify(ctx context.Context, items string, key func(fetchData) uint64, fn func(covey.UID, uint64)) error {
	for page := range slices.Chunk(r.uids, r.pageSize) {
		keys := make(map[covey.UID]uint64, len(page))
		_, err := r.gather(ctx, page, request{
			items: items,
			take: func(d fetchData) {
				if _, ok := slices.BinarySearch(page, d.uid); ok && keys[d.uid] == 0 {
					keys[d.uid] = key(d)
				}
			},
			done: func(uid covey.UID) bool { return keys[uid] != 0 },
		})
		if err != nil {
			return err
		}
		for _, uid := range page {
			if keys[uid] != 0 {
				fn(uid, keys[uid])
			}
		}
	}
	return nil
}

// setUIDLs fills in the POP3 UIDLs of a page of INBOX.
func (r *folderReader) setUIDLs(ctx context.Context, page []*transfer.Message) (err error) {
	if r.folder.ref != storage.Inbox {
		return nil
	}
	if r.cfg.POP3.Addr != "" && r.uidls == nil && len(r.wanted) > 0 {
		if r.uidls, err = r.matchUIDLs(ctx); err != nil {
			return covey.Errorf(covey.Unavailable, "read the POP3 UIDLs: %w", err)
		}
	}
	for _, m := range page {
		if m.UIDL = r.uidls[m.UID]; r.cfg.POP3.Addr == "" && r.dovecot {
			m.UIDL = fmt.Sprintf("%08x%08x", uint32(m.UID), r.folder.uidValidity())
		}
	}
	return nil
}

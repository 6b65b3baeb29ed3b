package mailremoval

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/service/mailquery"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/timezone"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/autosave"
	"github.com/covey-mail/covey/storage"
)

const (
	maxText   = 300  // bytes of a match's sender or subject
	maxQueued = 2000 // entries of each queue that a removal examines
)

// A worker runs one task on a shard's leader.
type worker struct {
	task
	cfg      *Config
	reader   storage.Reader
	query    mailquery.Query
	slot     *search.Slot // held during a scan
	memory   *memory.Reservation
	deadline time.Time // of a page
	matches  int
}

func (s *Service) serve(ctx context.Context, t task) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	w := &worker{task: t, cfg: &s.cfg, slot: s.cfg.Searches.Slot(ctx, t.Shard), memory: s.cfg.Memory.Empty()}
	defer w.memory.Release()
	var err error
	if w.reader, err = s.cfg.Shards.Read(ctx, t.Shard); err != nil {
		return reply{}, err
	}
	if t.Step != undoStep {
		zone, err := timezone.Load(s.cfg.Directory.TimeZone())
		if err != nil {
			return reply{}, err
		}
		if w.query, err = mailquery.ParseStrict(t.Query, time.Now().In(zone)); err != nil {
			return reply{}, err
		}
	}
	w.deadline = time.Now().Add(pageTime)
	return w.run(ctx)
}

func (w *worker) run(ctx context.Context) (reply, error) {
	out := reply{Results: make(map[covey.AccountID]result), MatchesWords: true}
	for _, a := range w.Accounts {
		r, err := w.serveAccount(ctx, a)
		switch {
		case errors.Is(err, storage.ErrMoved):
			r.Problem = "the account is being moved to another shard; repeat the command"
		case errors.Is(err, memory.ErrExhausted):
			r.Problem = "the server is too busy; repeat the command"
		case isTemporary(err) && w.Step != undoStep: // a repeated undo would not count what it has restored
			return reply{}, covey.Errorf(covey.Unknown, "%s in shard %d: %v", w.Step, w.Shard, err)
		case errors.Is(err, covey.DiskFull):
			r.Problem = "the disk is full; repeat the command when there is space, or remove the mail with --permanent"
		case err != nil:
			r.Problem = "the " + string(w.Step) + " operation failed; repeat the command"
			r.Cause = textclean.Line(err.Error(), maxText)
			w.cfg.Logger.Warn("mail "+string(w.Step)+" failed", "shard", w.Shard, "account", a.ID, "err", err)
		}
		r.Failed = err != nil
		out.Results[a.ID] = r
		if r.Rest != nil || w.Step != removeStep && w.isPageFull() {
			break
		}
	}
	if w.Sums != nil {
		out.Queued, out.QueuesKnown = w.countQueued()
	}
	return out, nil
}

func (w *worker) isPageFull() bool { return w.matches >= w.Limit || time.Now().After(w.deadline) }

func (w *worker) serveAccount(ctx context.Context, a target) (r result, err error) {
	removals := mailbox.Removals{Account: w.cfg.Mailboxes.Account(a.ID, w.Shard, 0)}
	switch w.Step {
	case searchStep:
		if w.FindFolders {
			return w.findFolders(a)
		}
		return w.search(ctx, a)
	case removeStep:
		return w.remove(ctx, a, removals)
	case undoStep:
		// Undo would confirm the leadership again for each account, and most have nothing to restore.
		removed, err := w.reader.Retained(storage.RetainedQuery{Account: a.ID, Removed: true, Limit: 1})
		if len(removed) > 0 {
			r.Changed, err = removals.Undo(ctx, w.Removal)
		}
		return r, err
	}
	return r, covey.Errorf(covey.Invalid, "unknown step %q", w.Step)
}

func (w *worker) search(ctx context.Context, a target) (r result, err error) {
	s := scan{worker: w, account: a.ID, match: w.query.Match, after: a.From, paged: true}
	err = s.run(ctx, func(c *found) {
		w.matches++
		r.Matches = append(r.Matches, describe(c))
	})
	if errors.Is(err, errPageFull) {
		r.Rest, err = &s.after, nil
	}
	if s.unreadable != nil {
		r.Problem = "some messages could not be read, so they were not searched"
		r.Cause = textclean.Line(s.unreadable.Error(), maxText)
	}
	return r, err
}

func describe(c *found) admin.MailMatch {
	header := &c.summary.Header
	m := admin.MailMatch{
		Ref:       c.ref.String(),
		Folder:    c.folder,
		Date:      c.message.Date,
		Subject:   textclean.Line(header.SubjectText(), maxText),
		MessageID: textclean.Line(header.MessageID, maxText),
		Size:      c.message.Size,
		Read:      c.message.Flags.System&covey.Seen != 0,
		Deleted:   c.ref.Folder == deletedMail,
		Meeting:   imip.Find(c.summary.Root) != nil,
	}
	if len(header.From) > 0 { // without the display name, which could pass for another address
		from, _ := header.From[0].Given()
		m.From = textclean.Line(from, maxText)
	}
	return m
}

// remove removes the copies of a.Refs that are still in their places and match the query.
func (w *worker) remove(ctx context.Context, a target, removals mailbox.Removals) (r result, err error) {
	s := scan{worker: w, account: a.ID, match: w.query.Match, only: a.Refs}
	uids := make(map[covey.MailboxID][]covey.UID)
	var retained []uint64
	var drafts []storage.Retained
	err = s.run(ctx, func(c *found) {
		if !slices.Contains(a.Refs, c.ref) {
			return
		}
		r.HasMeetings = r.HasMeetings || imip.Find(c.summary.Root) != nil
		if w.Removal.ID == 0 && c.message.Flags.System&covey.Draft != 0 { // otherwise the expiry deletes the autosave
			drafts = append(drafts, storage.Retained{Account: a.ID, Deleted: cmp.Or(c.deleted, time.Now()), Message: *c.message})
		}
		if c.ref.Folder == deletedMail {
			retained = append(retained, c.ref.Number)
			return
		}
		uids[c.ref.Folder] = append(uids[c.ref.Folder], c.message.UID)
	})
	if err != nil {
		return r, err
	}
	if err := autosave.DropLocal(ctx, w.cfg.Shards, w.Shard, drafts); err != nil { // on a full disk, the removal may still work
		w.cfg.Logger.Warn("cannot delete the autosave of a purged draft", "err", err)
	}
	if r.Changed, err = removals.Hide(ctx, retained, w.Removal); err != nil {
		return r, err
	}
	for _, folder := range slices.Sorted(maps.Keys(uids)) {
		n, err := removals.Remove(ctx, folder, uids[folder], w.Removal)
		r.Changed += n
		if err != nil && !errors.Is(err, covey.NotFound) { // NotFound: the folder has just been deleted
			return r, err
		}
	}
	if r.Changed == len(a.Refs) {
		return r, nil
	}
	remains, err := w.anyRemains(ctx, a)
	switch {
	case err != nil:
	case remains:
		r.Problem = "a message has been moved or changed since the search, and was not removed; repeat the command"
	case w.Repeated:
		r.Changed = len(a.Refs)
	}
	return r, err
}

// anyRemains reports whether the user still has, or could recover, a message of a.Refs in any place. If
// not, an earlier attempt or another admin has removed it.
func (w *worker) anyRemains(ctx context.Context, a target) (remains bool, err error) {
	dates := make(map[int64]bool)
	stamps := make(map[stamp]bool)
	for _, r := range a.Refs {
		dates[r.Date] = true
		stamps[r.stamp] = true
	}
	s := scan{worker: w, account: a.ID, match: search.Metadata(func(m *storage.Message) bool { return dates[m.Date.Unix()] })}
	err = s.run(ctx, func(c *found) { remains = remains || stamps[c.ref.stamp] })
	return remains || s.unreadable != nil, err
}

// uidsIn returns the UIDs of the references to a folder.
func uidsIn(refs []ref, folder covey.MailboxID) (uids []storage.UIDRange) {
	for _, r := range refs {
		if r.Folder == folder {
			uids = append(uids, storage.UIDRange{First: covey.UID(r.Number), Last: covey.UID(r.Number)})
		}
	}
	return uidset.Normalize(uids)
}

// countQueued counts the copies in the shard's queues for local and outbound mail. The latter includes
// forwards and scheduled messages.
func (w *worker) countQueued() (n int, complete bool) {
	count := func(body covey.BodyID) {
		encoded, _ := w.reader.Summary(body) // a message that has just been delivered fails to decode
		if summary, err := message.Decode(encoded); err == nil && w.Sums[sumOf(summary)] {
			n++
		}
	}
	local, errLocal := w.reader.Queue(0, maxQueued)
	for _, q := range local {
		count(q.Body)
	}
	outbound, errOutbound := w.reader.OutgoingAfter(0, maxQueued)
	for _, m := range outbound {
		count(covey.BodyID(m.Number))
	}
	localLength, _, errLocalLength := w.reader.QueueLength()
	outboundLength, _, _, errOutboundLength := w.reader.OutgoingLength()
	err := errors.Join(errLocal, errOutbound, errLocalLength, errOutboundLength)
	return n, err == nil && localLength <= len(local) && outboundLength <= len(outbound)
}

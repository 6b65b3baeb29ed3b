package mailbox

import (
	"context"
	"errors"
	"math"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// Flags is a change of flags.
type Flags struct {
	UIDs  []storage.UIDRange
	Op    storage.FlagOp
	Flags covey.Flags

	// If Conditional, messages with a higher ModSeq are left as they are, and listed in
	// Result.Conflicts.
	Conditional    bool
	UnchangedSince covey.ModSeq

	Shown bool // the session is shown the flags that come of it
}

// Store changes flags. The next Poll does not report this change: the caller knows of it.
// It does if others have changed the mailbox since the last Poll, unless f.Shown: what they
// did to a message can then not be told from what Store did to it.
// Unknown: some may have them and others not.
func (v *View) Store(ctx context.Context, f Flags) (*storage.Result, error) {
	if err := v.keywordsFit(ctx, f); err != nil {
		return nil, err
	}
	cmd := storage.StoreFlags{
		Account: v.a.id, Mailbox: v.at.id, UIDs: f.UIDs, Op: f.Op, Flags: f.Flags,
		Conditional: f.Conditional, UnchangedSince: f.UnchangedSince,
	}
	s := series{a: v.a}
	err := s.over(ctx, f.UIDs, func(part []storage.UIDRange) storage.Command {
		cmd.UIDs = part
		return cmd
	})
	v.noteOwn(s.modSeqs, f.Shown)
	return s.result(err)
}

// noteOwn notes changes of flags that Poll need not report.
func (v *View) noteOwn(changes []covey.ModSeq, shown bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	known := v.modseq
	for _, m := range changes {
		for v.own[known+1] {
			known++
		}
		if shown || m == known+1 {
			v.own[m] = true
		}
	}
}

// keywordsFit refuses early what the command for a later slice would refuse: a
// message with too many keywords.
func (v *View) keywordsFit(ctx context.Context, f Flags) error {
	if f.Op != storage.AddFlags || len(f.Flags.Keywords) == 0 || uidset.Count(f.UIDs) <= sliceSize {
		return nil
	}
	return v.Messages(ctx, storage.Query{UIDs: f.UIDs}, func(m *storage.Message) error {
		if len(m.Flags.With(f.Flags).Keywords) > covey.MaxKeywords {
			return covey.Errorf(covey.Limit, "%w", covey.Boundf("too many keywords on one message, at most %d", covey.MaxKeywords))
		}
		return nil
	})
}

// Holds reports whether the messages have the flags already that a Store of f would
// give them, as of everything committed before the call. A Store can then be left
// out. With keywords, or if f is Conditional, it does not look, and says false.
func (v *View) Holds(ctx context.Context, f Flags) (bool, error) {
	if len(f.Flags.Keywords) > 0 || f.Conditional {
		return false, nil
	}
	r, err := v.reader(ctx, false)
	if err != nil {
		return false, err
	}
	before, err := r.Changes(v.a.id, v.at.id, math.MaxInt64)
	if err != nil {
		return false, err
	}
	err = r.Messages(ctx, storage.Query{Mailbox: v.at.id, UIDs: f.UIDs}, func(m *storage.Message) error {
		if !f.held(m.Flags) {
			return errNotHeld
		}
		return nil
	})
	if errors.Is(err, errNotHeld) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	// Nothing may have happened since that another node has acknowledged.
	if r, err = v.reader(ctx, true); err != nil {
		return false, err
	}
	after, err := r.Changes(v.a.id, v.at.id, math.MaxInt64)
	return err == nil && after.Mailbox.HighestModSeq == before.Mailbox.HighestModSeq, err
}

var errNotHeld = errors.New("message has other flags")

// held reports whether a message with flags m is as f would make it.
func (f *Flags) held(m covey.Flags) bool {
	switch f.Op {
	case storage.AddFlags:
		return f.Flags.System&^m.System == 0
	case storage.RemoveFlags:
		return f.Flags.System&m.System == 0
	}
	return f.Flags.System == m.System && len(m.Keywords) == 0
}

// ExpungeDeleted removes those messages of uids that carry \Deleted. The next
// Poll tells which they were. Unknown: some may be gone and others not.
func (v *View) ExpungeDeleted(ctx context.Context, uids []storage.UIDRange) (*storage.Result, error) {
	if uidset.Count(uids) > sliceSize {
		marked := []storage.UIDRange{}
		err := v.Messages(ctx, storage.Query{UIDs: uids}, func(m *storage.Message) error {
			if m.Flags.System&covey.Deleted != 0 {
				marked = append(marked, storage.UIDRange{First: m.UID, Last: m.UID})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		uids = uidset.Normalize(marked)
	}
	return v.expunge(ctx, storage.Expunge{UIDs: uids, OnlyDeleted: true})
}

// Remove removes the messages of uids. Unknown: some may be gone and others not.
func (v *View) Remove(ctx context.Context, uids []storage.UIDRange) (*storage.Result, error) {
	return v.expunge(ctx, storage.Expunge{UIDs: uids})
}

func (v *View) expunge(ctx context.Context, c storage.Expunge) (*storage.Result, error) {
	s := series{a: v.a}
	err := s.over(ctx, c.UIDs, func(part []storage.UIDRange) storage.Command {
		c.Account, c.Mailbox, c.UIDs = v.a.id, v.at.id, part
		return c
	})
	return s.result(err)
}

// Copy copies messages to another mailbox of the account, all or none. NotFound
// if there is no such mailbox, OverQuota, DiskFull. Others may see some of the copies
// before all are there, and those of a copy that fails until they are removed again.
func (v *View) Copy(ctx context.Context, uids []storage.UIDRange, to string) (*storage.Result, error) {
	if err := v.a.s.cfg.Room(v.a.shard); err != nil {
		return nil, err
	}
	if err := v.a.leavesRoom(0); err != nil {
		return nil, err
	}
	if err := v.fits(ctx, uids); err != nil {
		return nil, err
	}
	s := series{a: v.a}
	err := s.over(ctx, uids, v.copying(storage.Copy{To: to, Quota: v.a.quota}))
	if err != nil && s.begun && !errors.Is(err, covey.Unknown) && s.undo(ctx) == nil {
		return nil, err
	}
	return s.result(err)
}

// fits refuses early what the command for a later slice would refuse: copies that
// are too large for the quota.
func (v *View) fits(ctx context.Context, uids []storage.UIDRange) error {
	if v.a.quota == 0 || uidset.Count(uids) <= sliceSize {
		return nil
	}
	used, err := v.a.Usage(ctx)
	if err != nil || used.Bytes+v.Mailbox().Bytes <= v.a.quota {
		return err
	}
	size := used.Bytes
	err = v.Messages(ctx, storage.Query{UIDs: uids}, func(m *storage.Message) error {
		size += m.Size
		return nil
	})
	if err == nil && size > v.a.quota {
		err = covey.Errorf(covey.OverQuota, "%w", covey.Boundf("quota exceeded: the account holds %d of %d bytes, and copies would make it %d", used.Bytes, v.a.quota, size))
	}
	return err
}

// Move moves messages to another mailbox of the account. Each is in exactly one of
// the two at any time. Unknown: some may have moved and others not.
func (v *View) Move(ctx context.Context, uids []storage.UIDRange, to string) (*storage.Result, error) {
	s := series{a: v.a}
	err := s.over(ctx, uids, v.copying(storage.Copy{To: to, Move: true}))
	return s.result(err)
}

// copying makes the command for each slice of a copy or a move.
func (v *View) copying(c storage.Copy) func([]storage.UIDRange) storage.Command {
	return func(part []storage.UIDRange) storage.Command {
		c.Account, c.Mailbox, c.UIDs, c.Time = v.a.id, v.at.id, part, v.a.s.cfg.Now()
		return c
	}
}

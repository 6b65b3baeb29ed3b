package mailbox

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// sliceSize is how many messages one command changes. While it is applied, which
// takes some 50 ms, all other users of the shard wait; between two of them others
// get their turn.
const sliceSize = 1000

// settleTime bounds how long it may take until it is certain whether a command was
// done. Then the outcome is covey.Unknown.
const settleTime = 30 * time.Second

// slicePause is how long what was surely not done waits before it is tried again.
const slicePause = 50 * time.Millisecond

// partTime is how long what was begun goes on when the session has ended: until its
// outcome is certain, or its copies are removed again.
const partTime = 5 * time.Second

// proposeOnce proposes a command that must not be done twice. When ctx ends,
// it waits for the outcome for partTime more.
func (a *Account) proposeOnce(ctx context.Context, cmd storage.Command) (*storage.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, covey.Errorf(covey.Unavailable, "shard %d: %w", a.shard, err)
	}
	reserved, err := a.s.reserveProposal(ctx, cmd, gateTime)
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	ctx, part := outlive(ctx)
	defer part()
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	res, err := a.s.cfg.Shards.ProposeOnce(ctx, a.shard, cmd)
	return res, partsGone(cmd, err)
}

// outlive returns a context that ends partTime after ctx.
func outlive(ctx context.Context) (context.Context, context.CancelFunc) {
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(partTime, cancel) })
	return own, func() {
		stop()
		cancel()
	}
}

// A series is one change of many messages, made by a command for each slice of them.
// Once a part is done, there is no refusing the whole: what is certainly not done is
// tried again for settleTime.
type series struct {
	a       *Account
	begun   bool           // a part is done
	all     storage.Result // of what is done, as one command would have returned it
	modSeqs []covey.ModSeq // of each command that changed something
}

// over has one slice of uids after the other changed by the command that cmd makes of
// it.
func (s *series) over(ctx context.Context, uids []storage.UIDRange, cmd func([]storage.UIDRange) storage.Command) error {
	for first := true; first || len(uids) > 0; first = false {
		var part []storage.UIDRange
		part, uids = storage.Take(uids, sliceSize)
		if err := s.do(ctx, cmd(part)); err != nil {
			return err
		}
	}
	return nil
}

// do proposes one command of the series and takes down what it did.
func (s *series) do(ctx context.Context, cmd storage.Command) error {
	res, err := s.try(ctx, cmd)
	if err != nil {
		return err
	}
	s.begun = true
	s.all.UIDs = uidset.Normalize(append(s.all.UIDs, res.UIDs...))
	s.all.Conflicts = uidset.Normalize(append(s.all.Conflicts, res.Conflicts...))
	s.all.Placed = append(s.all.Placed, res.Placed...)
	s.all.Mailbox = res.Mailbox
	if res.ModSeq != 0 {
		s.all.ModSeq, s.modSeqs = res.ModSeq, append(s.modSeqs, res.ModSeq)
	}
	if first, last := 0, len(s.all.Placed)-1; last > first && s.all.Placed[first].Mailbox != s.all.Placed[last].Mailbox {
		return covey.Errorf(covey.Conflict, "mailbox %d was replaced by another of its name", s.all.Placed[first].Mailbox)
	}
	return nil
}

// try proposes one command of the series.
func (s *series) try(ctx context.Context, cmd storage.Command) (*storage.Result, error) {
	res, err := s.a.proposeOnce(ctx, cmd)
	for end := time.Now().Add(settleTime); s.begun && err != nil && covey.KindOf(err) == covey.Unavailable && time.Now().Before(end); {
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(slicePause):
		}
		res, err = s.a.proposeOnce(ctx, cmd)
	}
	return res, err
}

// empty expunges what a mailbox holds, for as long as it is there under its name.
func (s *series) empty(ctx context.Context, r storage.Reader, box storage.Mailbox) error {
	_, uids, _, err := r.View(s.a.id, box.ID)
	for err == nil && len(uids) > 0 {
		var part []storage.UIDRange
		part, uids = storage.Take(uids, sliceSize)
		if now, err := r.Mailbox(s.a.id, box.Name); err != nil || now.ID != box.ID {
			return covey.Errorf(covey.Conflict, "mailbox %q was renamed or deleted", box.Name)
		}
		err = s.do(ctx, storage.Expunge{Account: s.a.id, Mailbox: box.ID, UIDs: part})
	}
	return err
}

// undo removes the copies that the series made, also when the session has ended.
func (s *series) undo(ctx context.Context) error {
	ctx, part := outlive(ctx)
	defer part()
	for rest := s.all.Placed; len(rest) > 0; {
		box, n := rest[0].Mailbox, 0
		var uids []storage.UIDRange
		for ; n < min(len(rest), sliceSize) && rest[n].Mailbox == box; n++ {
			uids = append(uids, storage.UIDRange{First: rest[n].UID, Last: rest[n].UID})
		}
		rest = rest[n:]
		_, err := s.try(ctx, storage.Expunge{Account: s.a.id, Mailbox: box, UIDs: uidset.Normalize(uids)})
		if err != nil && !errors.Is(err, covey.NotFound) { // the mailbox may be gone, with them
			return err
		}
	}
	return nil
}

// result returns what the series did. An error that came when a part was done is
// covey.Unknown: neither the whole is done nor nothing.
func (s *series) result(err error) (*storage.Result, error) {
	if err != nil && s.begun {
		err = covey.Errorf(covey.Unknown, "when a part was done: %v", err) // its kind is not that of the whole
	}
	if err != nil {
		return nil, err
	}
	return &s.all, nil
}

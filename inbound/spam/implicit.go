package spam

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/storage"
)

const (
	// enoughGood is the number of good lessons up to which implicit ones fill a model. Each explicit
	// lesson displaces one.
	enoughGood = 1000

	// goodPerSpam is how many good lessons are collected for each spam that an account has reported.
	// With fewer, the filter takes whatever it has not seen for spam.
	goodPerSpam = 2

	// collectWindow is how many UIDs at the end of an Inbox are searched for read mail.
	collectWindow = 2000

	// After a search that found nothing, the next waits for collectPause times as long as it took.
	collectPause = 100
)

// limitImplicit removes the implicit lessons that are not needed, and those about a message that any
// account has reported. It takes them from the accounts that have most.
func limitImplicit(teachers []*Teacher) {
	reported, left := make(map[LessonID]bool), enoughGood
	for _, t := range teachers {
		left -= t.History.kinds().Explicit[Good]
		for _, id := range t.lessons[Spam] {
			reported[id] = true
		}
	}
	bySize := slices.Clone(teachers)
	slices.SortStableFunc(bySize, func(a, b *Teacher) int { return a.History.kinds().Implicit - b.History.kinds().Implicit })
	for i, t := range bySize {
		share := max(left, 0) / (len(bySize) - i)
		t.lessons[Good] = nil
		for _, e := range slices.Backward(t.History) {
			switch {
			case e.Class != Good, e.implicit && (share == 0 || reported[e.ID]):
				continue
			case e.implicit:
				share, left = share-1, left-1
			}
			t.lessons[Good] = append(t.lessons[Good], e.ID)
		}
		slices.Reverse(t.lessons[Good])
	}
}

// runCollector learns read mail whenever the model lacks good lessons, until ctx is canceled. Reading a
// message is not an Act, so it has to look again from time to time.
func (s *Service) runCollector(ctx context.Context) {
	poll := ctxtime.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.built:
		case <-poll.C:
		}
		began := time.Now()
		learned := 0
		err := job.Try(ctx, func(ctx context.Context) (err error) {
			learned, err = s.collect(ctx)
			return err
		})
		if err != nil && ctx.Err() == nil {
			s.log.Info("cannot learn from read mail; will retry", "err", err)
			ctxtime.Sleep(ctx, maxPause)
		} else if learned == 0 {
			ctxtime.Sleep(ctx, min(collectPause*time.Since(began), maxPause))
		}
	}
}

// collect learns read mail in the shards that this node leads, and returns the number of new lessons.
// It uses only the accounts that report spam, because the others leave it in their Inboxes.
func (s *Service) collect(ctx context.Context) (learned int, err error) {
	st := s.state.Load()
	if st.Lessons[Spam] < MinLessons || st.stored.Explicit[Good] >= MinLessons && st.Active || !s.automatic() || s.seeding.Load() > 0 {
		return 0, nil
	}
	led := s.cfg.Led()
	for _, e := range slices.Backward(st.entries) {
		if st.Lessons[Good]+learned >= enoughGood {
			break
		}
		i := slices.IndexFunc(st.Accounts, func(a AccountStatus) bool { return a.Account == e.Account })
		if i < 0 || st.Accounts[i].Used[Spam] == 0 || !slices.Contains(led, e.Shard) {
			continue
		}
		want := min(goodPerSpam*st.Accounts[i].Used[Spam], enoughGood)
		if !st.Active { // the accounts that report most may have no good mail
			want = max(want, MinLessons)
		}
		n, failure := s.collectFrom(ctx, e, want)
		learned, err = learned+n, errors.Join(err, failure)
	}
	return learned, err
}

// collectFrom learns an account's newest read mail until the account has the wanted number of good lessons.
func (s *Service) collectFrom(ctx context.Context, e entry, want int) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	r, err := s.cfg.Shards.Local(e.Shard)
	if err != nil {
		return 0, err
	}
	w := &lessonWriter{s: s, account: s.cfg.Mailboxes.Account(e.Account, e.Shard, 0)}
	x, version, err := w.index()
	have := x.history.count()[Good]
	if err != nil || version != e.Version || have >= want { // with another version, the model is about to change
		return 0, err
	}
	box, err := r.Mailbox(e.Account, storage.Inbox)
	if errors.Is(err, covey.NotFound) || err == nil && box.Messages == 0 {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	var read []covey.BodyID
	err = r.Messages(ctx, storage.Query{Mailbox: box.ID, UIDs: lastUIDs(&box, collectWindow)}, func(m *storage.Message) error {
		if l, ok := storedLesson(&box, m); ok && l.mode == implicit {
			read = append(read, m.Body)
		}
		return nil
	})
	for _, body := range slices.Backward(newest(read, want)) {
		if err == nil && have+w.learned.Implicit < want {
			err = w.add(ctx, &storage.Message{Body: body}, lesson{class: Good, mode: implicit})
		}
	}
	if err == nil {
		err = w.flush(ctx)
	}
	return w.learned.Implicit, err
}

// lastUIDs returns the last n UIDs that a folder has assigned.
func lastUIDs(box *storage.Mailbox, n covey.UID) []storage.UIDRange {
	return []storage.UIDRange{{First: max(box.UIDNext, n+1) - n, Last: box.UIDNext}}
}

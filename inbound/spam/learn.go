package spam

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

const (
	maxQueued           = 20_000 // messages waiting to be learned on one node
	maxQueuedPerAccount = 4 * mailbox.MaxActMessages

	// writeBatch limits the lessons in one command. It must not exceed the number of records that an
	// account has to spare, because the limit is checked before old lessons are dropped.
	writeBatch = storage.MaxRecords - MaxLessons - 2

	// learnPause lets acts accumulate, so that a client that sends one command per message does not
	// cause one write per message.
	learnPause   = 100 * time.Millisecond
	learnTimeout = time.Minute

	// When a user writes to an address, the newest correspondentLessons messages from it among the
	// last correspondentWindow UIDs of the Inbox are learned.
	correspondentWindow  = 200
	correspondentLessons = 3
	maxCorrespondents    = 20 // per sent message
)

// A backlog is what one account has done that has not been learned yet.
type backlog struct {
	account *mailbox.Account
	acts    []mailbox.Act
	wrote   []covey.Address
	size    int // messages and addresses
}

// Observe queues an act for learning. It does not block. If too much is queued, the act is dropped.
func (s *Service) Observe(act mailbox.Act) {
	s.enqueue(act.Account, int(uidset.Count(act.UIDs)), func(b *backlog) { b.acts = append(b.acts, act) })
}

// Wrote notes that a user has sent mail, which makes recent mail from its recipients good. It does
// not block.
func (s *Service) Wrote(account *mailbox.Account, to []covey.Address) {
	if len(to) <= maxCorrespondents {
		s.enqueue(account, len(to), func(b *backlog) { b.wrote = append(b.wrote, to...) })
	}
}

func (s *Service) enqueue(account *mailbox.Account, size int, add func(*backlog)) {
	if size == 0 || !s.cfg.Supported() {
		return
	}
	s.queueMu.Lock()
	defer s.queueMu.Unlock()
	b := cmp.Or(s.backlogs[account.ID()], &backlog{account: account})
	if s.queued+size > maxQueued || b.size+size > maxQueuedPerAccount {
		s.metrics.dropped.Add(float64(size))
		return
	}
	add(b)
	s.backlogs[account.ID()] = b
	b.size += size
	s.queued += size
	signal(s.acted)
}

// RunLearner turns queued acts into stored lessons, and learns read mail while good lessons are
// lacking, until ctx is canceled.
func (s *Service) RunLearner(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.runCollector(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.acted:
		}
		job.Do(ctx, func() { s.learnQueued(ctx) })
		ctxtime.Sleep(ctx, learnPause)
	}
}

func (s *Service) learnQueued(ctx context.Context) {
	s.queueMu.Lock()
	backlogs := s.backlogs
	s.backlogs = make(map[covey.AccountID]*backlog)
	s.queueMu.Unlock()
	for id, b := range backlogs {
		if err := s.learn(ctx, b); err != nil && ctx.Err() == nil {
			s.metrics.dropped.Add(float64(b.size))
			job.Fail(ctx, err)
			s.log.Info("spam lessons not stored", "account", id, "err", err)
		}
		s.queueMu.Lock()
		s.queued -= b.size
		s.queueMu.Unlock()
	}
}

func (s *Service) learn(ctx context.Context, b *backlog) error {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	r, err := s.cfg.Shards.Local(b.account.Shard())
	if err != nil {
		return err
	}
	w := &lessonWriter{s: s, account: b.account}
	for _, act := range b.acts {
		err := r.Messages(ctx, storage.Query{Mailbox: act.Mailbox, UIDs: act.UIDs}, func(m *storage.Message) error {
			if l, ok := lessonOf(act.Kind, m.Flags); ok {
				return w.add(ctx, m, l)
			}
			return nil
		})
		if err != nil && !errors.Is(err, covey.NotFound) { // the folder may have been deleted since
			return err
		}
	}
	if len(b.wrote) > 0 {
		if err := w.addCorrespondents(ctx, r, b.wrote); err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
	}
	return w.flush(ctx)
}

// lessonOf returns what an act teaches about a message, without its features.
func lessonOf(kind mailbox.ActKind, flags covey.Flags) (lesson, bool) {
	// A client that copies a message to Junk may repeat the original's flags when it deletes it.
	live := flags.System&(covey.Deleted|covey.Draft) == 0
	switch kind {
	case mailbox.MarkedSpam:
		return lesson{class: Spam}, true
	case mailbox.MarkedNotSpam:
		return lesson{class: Good}, live
	case mailbox.Unmarked:
		return lesson{class: Spam, mode: withdraw}, true
	}
	return lesson{class: Good}, kind == mailbox.Kept && !flags.Has(mailbox.KeywordJunk) && !flags.Has(mailbox.KeywordSnoozed) && live
}

// A lessonWriter stores one account's lessons in batches.
type lessonWriter struct {
	s       *Service
	account *mailbox.Account
	pending []lesson
	learned quota
}

// add reads a message and adds it as a lesson. It skips a message that has been deleted.
func (w *lessonWriter) add(ctx context.Context, m *storage.Message, l lesson) error {
	sample, err := w.sample(ctx, m)
	if errors.Is(err, covey.NotFound) {
		return nil
	} else if err != nil {
		return err
	}
	sum := sample.parse()
	l.id, l.features = IDOf(sample.features(sum, forID).Encode()), sample.features(sum, forScoring).Encode()
	l.sender = senderOf(sum, authenticatedDomain(m.Prefix))
	if w.pending = append(w.pending, l); len(w.pending) < writeBatch {
		return nil
	}
	return w.flush(ctx)
}

func (w *lessonWriter) sample(ctx context.Context, m *storage.Message) (*Sample, error) {
	body, err := w.s.cfg.Mailboxes.StoredBody(ctx, w.account.Shard(), m.Body)
	if err != nil {
		return nil, err
	}
	sample, buf := new(Sample), make([]byte, min(body.Size(), 16<<10))
	for at := int64(0); at < min(body.Size(), message.MaxHeader) && !sample.Full(); at += int64(len(buf)) {
		n, err := body.ReadAt(buf, at)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		sample.Write(buf[:n])
	}
	return sample, nil
}

func (w *lessonWriter) flush(ctx context.Context) (err error) {
	const attempts = 5 // covey spam train may write concurrently
	for i := 0; i < attempts && len(w.pending) > 0; i++ {
		if err = w.write(ctx); !errors.Is(err, covey.Conflict) {
			break
		}
	}
	w.pending = nil
	return err
}

func (w *lessonWriter) write(ctx context.Context) error {
	if err := w.s.cfg.Mailboxes.Room(w.account.Shard()); err != nil {
		return err
	}
	x, version, err := w.index()
	if err != nil {
		return err
	}
	x.since = cmp.Or(x.since, time.Now().Unix())
	changes, learned := x.apply(w.pending)
	if w.s.protects() { // earlier versions leave no room for another record
		rec, err := optional(w.account.RecordHere(storage.LessonRecord, votesKey))
		if err != nil {
			return err
		}
		v, _ := decodeVotes(rec.Value) // a corrupt record is replaced
		if v.apply(w.pending) {
			changes = append(changes, storage.RecordChange{Kind: storage.LessonRecord, Key: votesKey, Value: v.encode()})
		}
	}
	if len(changes) == 0 && learned == (quota{}) {
		return nil
	}
	changes = append(changes, storage.RecordChange{Kind: storage.LessonRecord, Key: indexKey, Value: x.encode(), Conditional: true, Version: version})
	if err := w.account.ChangeRecords(ctx, changes...); err != nil {
		return err
	}
	w.learned = w.learned.plus(learned)
	for c, n := range learned.byClass() {
		w.s.metrics.learned.WithLabelValues(Class(c).String()).Add(float64(n))
	}
	return nil
}

// index returns the account's index and the version of its record.
func (w *lessonWriter) index() (index, uint64, error) {
	rec, err := optional(w.account.RecordHere(storage.LessonRecord, indexKey))
	if err != nil {
		return index{}, 0, err
	}
	x, err := decodeIndex(rec.Value)
	return x, rec.Version, err
}

// addCorrespondents adds recent Inbox messages from the given addresses as good mail, except those
// that were judged to be spam: anybody can put a correspondent's address in From.
func (w *lessonWriter) addCorrespondents(ctx context.Context, r storage.Reader, addresses []covey.Address) error {
	box, err := r.Mailbox(w.account.ID(), storage.Inbox)
	if err != nil || box.Messages == 0 {
		return err
	}
	from := make(map[string][]*storage.Message)
	for _, a := range addresses {
		from[strings.ToLower(a.String())] = nil
	}
	var found []string
	err = r.Messages(ctx, storage.Query{Mailbox: box.ID, UIDs: lastUIDs(&box, correspondentWindow), Summary: true}, func(m *storage.Message) error {
		e, err := message.BorrowEnvelope(m.Summary)
		if err != nil || len(e.From) != 1 || judgedSpam(m) || m.Flags.Has(mailbox.KeywordJunk) {
			return nil
		}
		sender := strings.ToLower(e.From[0].Mailbox + "@" + e.From[0].Host)
		if list, ok := from[sender]; ok {
			m.Summary = nil
			from[sender] = newest(append(list, m), correspondentLessons)
			if !slices.Contains(found, sender) {
				found = append(found, sender)
			}
		}
		return nil
	})
	for _, sender := range found {
		for _, m := range from[sender] {
			if err == nil {
				err = w.add(ctx, m, lesson{class: Good, mode: ifNew})
			}
		}
	}
	return err
}

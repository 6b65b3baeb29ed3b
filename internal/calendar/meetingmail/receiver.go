package meetingmail

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	shardTurn         = 10 * time.Second // after this, the other shards are served
	receiveRetryDelay = 5 * time.Second
)

// The results that the metric has besides those of meeting.Service.Receive.
const (
	receiveFailed  meeting.Outcome = "failed"
	receiveDelayed meeting.Outcome = "delayed"
)

// A Receiver applies delivered scheduling messages to calendars, each account's in order of arrival.
type Receiver struct {
	cfg       Config
	led       func() map[covey.ShardID]bool
	memory    *memory.Budget
	received  *prometheus.CounterVec
	postponed map[owner]time.Time // used only by Run
}

// NewReceiver returns a Receiver with the dependencies and the shards of a Sender.
func NewReceiver(s *Sender, budget *memory.Budget) *Receiver {
	received := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "covey_meeting_received_total", Help: "Attempts by this node to apply a delivered meeting message to a calendar.",
	}, []string{"result"})
	received.WithLabelValues(string(receiveFailed)) // so that the first failure is an increase
	received.WithLabelValues(string(receiveDelayed))
	return &Receiver{cfg: s.cfg, led: s.ledShards, memory: budget, received: received, postponed: map[owner]time.Time{}}
}

// Collectors returns the metrics.
func (r *Receiver) Collectors() []prometheus.Collector { return []prometheus.Collector{r.received} }

// Run looks for work on each tick until ctx is done.
func (r *Receiver) Run(ctx context.Context, tick <-chan time.Time) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		maps.DeleteFunc(r.postponed, func(_ owner, until time.Time) bool { return !until.After(r.cfg.Now()) })
		for shard := range r.led() {
			r.processShard(ctx, shard)
		}
	}
}

// processShard skips a replica that cannot be read, which loses its leadership.
func (r *Receiver) processShard(ctx context.Context, shard covey.ShardID) {
	replica, err := r.cfg.Local(shard)
	if err != nil {
		return
	}
	end := r.cfg.Now().Add(shardTurn)
	var last storage.Owed
	for more := true; more; {
		page, _ := replica.Owed(last.Account, last.Key, pagesize.Of(markerPage))
		for _, last = range page {
			if ctx.Err() != nil || r.cfg.Now().After(end) {
				return
			}
			o := owner{shard, last.Account}
			if _, waits := r.postponed[o]; waits || !strings.HasPrefix(last.Key, imip.KeyPrefix) {
				continue
			}
			if err := r.process(ctx, o, last.Record); err != nil && ctx.Err() == nil {
				r.postponed[o] = r.cfg.Now().Add(receiveRetryDelay)
				r.received.WithLabelValues(string(receiveDelayed)).Inc()
				r.cfg.Logger.Warn("calendar update delayed", "account", uint64(o.account), "err", err)
			}
		}
		more = len(page) > 0
	}
}

// process applies a message and drops its marker. After an error, it must be called again.
func (r *Receiver) process(ctx context.Context, o owner, record storage.Record) error {
	ctx, cancel := context.WithTimeout(ctx, shardTurn)
	defer cancel()
	var outcome meeting.Outcome
	marker, err := imip.Decode(record.Value)
	if err == nil {
		outcome, err = r.apply(ctx, o, record, marker)
	}
	log := r.cfg.Logger.With("account", uint64(o.account), "from", marker.From.String())
	switch {
	case err == nil:
		log.Info("meeting message received", "result", string(outcome))
	case mayApplyLater(err):
		return err
	default:
		outcome = receiveFailed
		log.Warn("cannot apply meeting message to calendar", "err", err)
	}
	r.received.WithLabelValues(string(outcome)).Inc()
	done := storage.RecordChange{Op: storage.DropRecord, Kind: storage.ReplyRecord, Key: record.Key}
	return r.cfg.Mailboxes.Account(o.account, o.shard, 0).ChangeRecords(ctx, done)
}

func mayApplyLater(err error) bool {
	switch covey.KindOf(err) {
	case covey.Invalid, covey.TooBig, covey.Limit, covey.Corrupt, covey.Denied:
		return false
	case covey.NotFound: // the message or the account, unless the event was moved just now
		return errors.Is(err, collection.ErrNoObject) || errors.Is(err, collection.ErrNoCollection)
	}
	return true
}

func (r *Receiver) apply(ctx context.Context, o owner, record storage.Record, marker imip.Marker) (_ meeting.Outcome, err error) {
	defer func() { // the marker would otherwise stop one leader after another
		if p := recover(); p != nil {
			err = covey.Errorf(covey.Invalid, "panic: %v", p)
		}
	}()
	m := meeting.Mail{Data: marker.Calendar, Received: record.Time}
	if m.Owner, err = r.account(ctx, o.account, record.Time); err != nil {
		return "", err
	}
	if marker.Submitter != 0 {
		if _, err := r.account(ctx, marker.Submitter, record.Time); err != nil {
			return "", err
		}
	}
	if len(m.Data) == 0 {
		if m.Data, err = r.readCalendar(ctx, o.shard, covey.BodyID(record.Version), marker.From); err != nil {
			return "", err
		}
	}
	held, err := r.memory.Reserve(ctx, 2*ical.ParseMemory(len(m.Data))) // the message and the stored copy
	if err != nil {
		return "", covey.Errorf(covey.Unavailable, "reserve memory: %v", err)
	}
	defer held.Release()
	store := r.cfg.Collections.Open(mailbox.Objects{Account: r.cfg.Mailboxes.Account(o.account, o.shard, 0)})
	return r.cfg.Meetings.Receive(ctx, store, m, meeting.Sender{From: marker.From, Account: marker.Submitter})
}

// account allows this node's directory some time to learn of an account that a delivery names.
func (r *Receiver) account(ctx context.Context, id covey.AccountID, delivered time.Time) (directory.Account, error) {
	const maxLag = 30 * time.Second
	a, err := r.cfg.Directory.ByID(ctx, id)
	if errors.Is(err, covey.NotFound) && r.cfg.Now().Sub(delivered) < maxLag {
		return a, covey.Errorf(covey.Unavailable, "%v", err)
	}
	return a, err
}

func (r *Receiver) readCalendar(ctx context.Context, shard covey.ShardID, body covey.BodyID, from covey.Address) ([]byte, error) {
	content, summary, err := r.cfg.Mailboxes.Stored(ctx, shard, body)
	if err != nil {
		return nil, err
	}
	part := imip.Find(summary.Root)
	authors, _ := summary.From()
	if part == nil || len(authors) != 1 || authors[0] != from { // a move cannot translate the ID of a deleted body
		return nil, covey.Errorf(covey.NotFound, "the message has been deleted")
	}
	return imip.Read(content, part, collection.MaxObjectSize)
}

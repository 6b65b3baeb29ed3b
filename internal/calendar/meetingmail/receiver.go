package meetingmail

import (
	"context"
	"errors"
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
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	receiveTimeout    = 10 * time.Second // per message
	receiveRetryDelay = 5 * time.Second
)

// The results that the metric has besides those of meeting.Service.Receive.
const (
	receiveFailed  meeting.Outcome = "failed"
	receiveDelayed meeting.Outcome = "delayed"
)

// A Receiver applies delivered scheduling messages to calendars, each account's in order of arrival.
type Receiver struct {
	cfg      Config
	led      *walk.Led
	memory   *memory.Budget
	received *prometheus.CounterVec
}

// NewReceiver returns a Receiver with the dependencies and the shards of a Sender.
func NewReceiver(s *Sender, budget *memory.Budget) *Receiver {
	received := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "covey_meeting_received_total", Help: "Attempts by this node to apply a delivered meeting message to a calendar.",
	}, []string{"result"})
	received.WithLabelValues(string(receiveFailed)) // so that the first failure is an increase
	received.WithLabelValues(string(receiveDelayed))
	return &Receiver{cfg: s.cfg, led: &s.led, memory: budget, received: received}
}

// Collectors returns the metrics.
func (r *Receiver) Collectors() []prometheus.Collector { return []prometheus.Collector{r.received} }

// Run looks for work on each tick until ctx is done.
func (r *Receiver) Run(ctx context.Context, tick <-chan time.Time) {
	markers := walk.Owed{Local: r.cfg.Local, Match: func(key string) bool { return strings.HasPrefix(key, imip.KeyPrefix) }}
	work := func(k walk.Key) walk.Attempt {
		return func(ctx context.Context) error {
			return markers.Each(ctx, k, func(_ storage.Reader, m storage.Owed) error { return r.process(ctx, k, m.Record) })
		}
	}
	walk.New(walk.Config{
		Led: r.led.List, Find: markers.Find, Work: work, Timeout: 2 * receiveTimeout, Backoff: r.backoff, Now: r.cfg.Now,
	}).Run(ctx, tick)
}

func (r *Receiver) backoff(k walk.Key, err error, _ int) time.Duration {
	r.received.WithLabelValues(string(receiveDelayed)).Inc()
	r.cfg.Logger.Warn("calendar update delayed", "account", uint64(k.Account), "err", err)
	return receiveRetryDelay
}

// process applies a message and drops its marker. After an error, it must be called again.
func (r *Receiver) process(ctx context.Context, o walk.Key, record storage.Record) error {
	ctx, cancel := context.WithTimeout(ctx, receiveTimeout)
	defer cancel()
	var outcome meeting.Outcome
	marker, err := imip.Decode(record.Value)
	if err == nil {
		outcome, err = r.apply(ctx, o, record, marker)
	}
	log := r.cfg.Logger.With("account", uint64(o.Account), "from", marker.From.String())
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
	return r.cfg.Mailboxes.Account(o.Account, o.Shard, 0).ChangeRecords(ctx, done)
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

func (r *Receiver) apply(ctx context.Context, o walk.Key, record storage.Record, marker imip.Marker) (_ meeting.Outcome, err error) {
	defer func() { // the marker would otherwise block the account's later messages
		if p := recover(); p != nil {
			err = covey.Errorf(covey.Invalid, "panic: %v", p)
		}
	}()
	m := meeting.Mail{Data: marker.Calendar, Received: record.Time}
	if m.Owner, err = r.account(ctx, o.Account, record.Time); err != nil {
		return "", err
	}
	if marker.Submitter != 0 {
		if _, err := r.account(ctx, marker.Submitter, record.Time); err != nil {
			return "", err
		}
	}
	if len(m.Data) == 0 {
		if m.Data, err = r.readCalendar(ctx, o.Shard, covey.BodyID(record.Version), marker.From); err != nil {
			return "", err
		}
	}
	held, err := r.memory.Reserve(ctx, 2*ical.ParseMemory(len(m.Data))) // the message and the stored copy
	if err != nil {
		return "", covey.Errorf(covey.Unavailable, "reserve memory: %v", err)
	}
	defer held.Release()
	store := r.cfg.Collections.Open(mailbox.Objects{Account: r.cfg.Mailboxes.Account(o.Account, o.Shard, 0)})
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

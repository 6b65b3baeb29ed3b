package meetingmail

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	receiveTimeout    = 10 * time.Second // per write
	receiveTurn       = time.Second      // after which an account makes way for others
	receiveRetryDelay = 5 * time.Second
	maxPostponement   = 5 * time.Second // see meeting.Postponed
)

// The results that the metric has besides those of meeting.Service.Receive.
const (
	receiveFailed   meeting.Outcome = "failed"
	receiveDelayed  meeting.Outcome = "delayed"
	receiveOverflow meeting.Outcome = "overflow"
)

// A Receiver applies delivered scheduling messages to calendars, each account's in order of arrival.
type Receiver struct {
	cfg       Config
	led       *walk.Led
	markers   walk.Owed
	overflows *Overflows
	received  *prometheus.CounterVec
}

// NewReceiver returns a Receiver with the dependencies and the shards of a Sender.
func NewReceiver(s *Sender, overflows *Overflows) *Receiver {
	received := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "covey_meeting_received_total", Help: "Attempts by this node to apply a delivered meeting message to a calendar.",
	}, []string{"result"})
	received.WithLabelValues(string(receiveFailed)) // so that the first failure is an increase
	received.WithLabelValues(string(receiveDelayed))
	received.WithLabelValues(string(receiveOverflow))
	markers := walk.Owed{Local: s.cfg.Local, Match: func(key string) bool { return strings.HasPrefix(key, imip.KeyPrefix) }}
	return &Receiver{cfg: s.cfg, led: &s.led, markers: markers, overflows: overflows, received: received}
}

// Collectors returns the metrics.
func (r *Receiver) Collectors() []prometheus.Collector { return []prometheus.Collector{r.received} }

// Run looks for work on each tick until ctx is done.
func (r *Receiver) Run(ctx context.Context, tick <-chan time.Time) {
	work := func(k walk.Key) walk.Attempt {
		return func(ctx context.Context) error { return cmp.Or(r.reportOverflow(ctx, k), r.takeTurn(ctx, k)) }
	}
	walk.New(walk.Config{
		Led: r.startPass, Find: r.find, Work: work, Timeout: 2 * receiveTimeout, Backoff: r.backoff, Now: r.cfg.Now,
	}).Run(ctx, tick)
}

func (r *Receiver) startPass() []covey.ShardID {
	led := r.led.List()
	r.overflows.keep(led)
	return led
}

func (r *Receiver) find(shard covey.ShardID, from covey.AccountID) (walk.Page, error) {
	page, err := r.markers.Find(shard, from)
	r.overflows.addTo(&page, shard)
	return page, err
}

func (r *Receiver) reportOverflow(ctx context.Context, k walk.Key) error {
	n := r.overflows.take(k)
	if n == 0 {
		return nil
	}
	owner, err := r.cfg.Directory.ByID(ctx, k.Account)
	if err == nil {
		err = notice(overflowNotice).sendDaily(ctx, r.cfg, owner, "overflow")
	}
	if retryable(err) {
		r.overflows.add(k, n)
		return err
	}
	r.received.WithLabelValues(string(receiveOverflow)).Add(float64(n))
	r.cfg.Logger.Warn("too many meeting messages; some are not applied to the calendar", "account", uint64(k.Account), "messages", n)
	return nil
}

func (r *Receiver) backoff(k walk.Key, err error, _ int) time.Duration {
	r.received.WithLabelValues(string(receiveDelayed)).Inc()
	r.cfg.Logger.Warn("calendar update delayed", "account", uint64(k.Account), "err", err)
	return receiveRetryDelay
}

// takeTurn applies an account's oldest messages, and leaves the rest to the next pass.
func (r *Receiver) takeTurn(ctx context.Context, k walk.Key) error {
	end := time.Now().Add(receiveTurn)
	for {
		records, err := r.oldest(k)
		if err != nil {
			return err
		}
		for _, group := range groupMarkers(records) {
			for len(group) > 0 {
				n, err := r.process(ctx, k, group)
				if err != nil || time.Now().After(end) {
					return err
				}
				group = group[n:]
			}
		}
		if len(records) < maxMarkers { // later replies are left to accumulate
			return nil
		}
	}
}

// oldest returns the records of an account's first markers.
func (r *Receiver) oldest(k walk.Key) (records []storage.Record, err error) {
	replica, err := r.cfg.Local(k.Shard)
	if err != nil {
		return nil, nil // another node leads it now
	}
	for after := imip.KeyPrefix; len(records) < maxMarkers; {
		list, err := replica.Owed(k.Account, after, 1) // more would continue into other accounts
		if err != nil || len(list) == 0 || list[0].Account != k.Account || !r.markers.Match(list[0].Key) {
			return records, err
		}
		records = append(records, list[0].Record)
		after = list[0].Key
	}
	return records, nil
}

// process applies the first messages of a group in one write, drops their markers, and returns their number.
// After an error, it must be called again.
func (r *Receiver) process(ctx context.Context, k walk.Key, group []marker) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, receiveTimeout)
	defer cancel()
	log := r.cfg.Logger.With("account", uint64(k.Account))
	outcomes, err := r.apply(ctx, k, group)
	if err != nil && mayApplyLater(err) {
		return 0, err
	} else if err != nil {
		outcomes = []meeting.Outcome{receiveFailed}
		log.Warn("cannot apply meeting message to calendar", "from", group[0].From.String(), "err", err)
	}
	if outcomes[0] == meeting.Postponed { // its marker stays for the next pass
		return 1, nil
	}
	var done []storage.RecordChange
	for i, outcome := range outcomes {
		if outcome != receiveFailed {
			log.Info("meeting message received", "from", group[i].From.String(), "result", string(outcome))
		}
		r.received.WithLabelValues(string(outcome)).Inc()
		done = append(done, storage.RecordChange{Op: storage.DropRecord, Kind: storage.ReplyRecord, Key: group[i].record.Key})
	}
	return len(done), r.cfg.Mailboxes.Account(k.Account, k.Shard, 0).ChangeRecords(ctx, done...)
}

func mayApplyLater(err error) bool {
	switch covey.KindOf(err) {
	case covey.Invalid, covey.TooBig, covey.Limit, covey.Denied:
		return false
	case covey.Corrupt:
		return damage.Is(err)
	case covey.NotFound: // the message or the account, unless the event was moved just now
		return errors.Is(err, collection.ErrNoObject) || errors.Is(err, collection.ErrNoCollection)
	}
	return true
}

// apply returns the outcomes of the first messages of a group, or the error of the very first.
func (r *Receiver) apply(ctx context.Context, k walk.Key, group []marker) (_ []meeting.Outcome, err error) {
	defer func() { // the marker would otherwise block the account's later messages
		if p := recover(); p != nil {
			err = covey.Errorf(covey.Invalid, "panic: %v", p)
		}
	}()
	var list []meeting.Delivered
	for _, m := range group {
		d, err := r.load(ctx, k, m)
		if err != nil && len(list) == 0 {
			return nil, err
		} else if err != nil {
			break
		}
		list = append(list, d)
	}
	store := r.cfg.Collections.Open(mailbox.Objects{Account: r.cfg.Mailboxes.Account(k.Account, k.Shard, 0)})
	outcomes, err := r.cfg.Meetings.ReceiveAll(ctx, store, list)
	if err != nil && !mayApplyLater(err) {
		if err := r.reportFailure(ctx, store, list[0], err); retryable(err) {
			return nil, err
		}
	}
	return outcomes, err
}

// reportFailure notifies the owner if the message should have changed a stored meeting.
func (r *Receiver) reportFailure(ctx context.Context, store *collection.Store, d meeting.Delivered, cause error) error {
	affected, err := r.cfg.Meetings.Affected(ctx, store, d)
	if err != nil || affected == nil {
		return err
	}
	return unappliedNotice(affected.Title, d.Sender.From, cause).sendDaily(ctx, r.cfg, d.Mail.Owner, "UID "+affected.UID)
}

func (r *Receiver) load(ctx context.Context, k walk.Key, m marker) (d meeting.Delivered, err error) {
	if m.err != nil {
		return d, m.err
	}
	d.Mail = meeting.Mail{Data: m.Calendar, Received: m.record.Time}
	d.Sender = meeting.Sender{From: m.From, Account: m.Submitter, UpdateOnly: m.UpdateOnly}
	if d.Mail.Owner, err = r.account(ctx, k.Account, m.record.Time); err != nil {
		return d, err
	}
	if m.Submitter != 0 {
		submitter, err := r.account(ctx, m.Submitter, m.record.Time)
		if err != nil {
			return d, err
		}
		if (directory.Rooms{Directory: r.cfg.Directory}).Has(k.Account) {
			d.Mail.Language = account.MeetingLanguage(ctx, r.cfg.Directory, r.cfg.Mailboxes, submitter)
			d.Mail.MayWait = r.cfg.Now().Sub(m.record.Time) < maxPostponement
		}
	}
	if len(m.Calendar) == 0 {
		d.Mail.Data, err = r.readCalendar(ctx, k.Shard, covey.BodyID(m.record.Version), m.From)
	}
	return d, err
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
	data, err := imip.Read(content, part, collection.MaxObjectSize)
	if errors.Is(err, covey.TooBig) { // it will be rejected, but its beginning says which meeting is affected
		if decoded, known := message.NewTransferReader(io.NewSectionReader(content, part.BodyOffset(), part.BodySize), part.Encoding); known {
			return io.ReadAll(io.LimitReader(decoded, collection.MaxObjectSize+1))
		}
	}
	return data, err
}

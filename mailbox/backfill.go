package mailbox

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

const (
	// backfillBatch is the number of messages per Describe command. Other commands for the shard
	// wait while it is applied.
	backfillBatch = 256

	// backfillTimeSlice is how long a Describer works before it pauses. The pause is normally just as
	// long. It is busyPauseFactor times longer while the node handles more than busyChangeRate
	// mailbox changes per second.
	backfillTimeSlice = 5 * time.Millisecond
	busyChangeRate    = 50
	busyPauseFactor   = 19
)

// DescriberConfig configures a Describer. Mailboxes and Propose are required.
type DescriberConfig struct {
	Mailboxes *Service

	// Propose proposes a command as the shard's leader in the given term. If this node is no longer
	// that leader, it returns covey.Unavailable and the command is not applied.
	Propose func(ctx context.Context, id covey.ShardID, term uint64, cmd storage.Command) error

	Logger *slog.Logger // nil discards logs
}

// A Describer backfills headings (message.Heading, the sorting and threading data) for messages
// that were stored without one, in the shards that this node leads. To "describe" a message is to
// give it a heading. The Describer works oldest first at low priority, and goes idle when it is
// done. Progress is replicated, so a new leader resumes the work. It is safe for concurrent use.
type Describer struct {
	cfg       DescriberConfig
	described prometheus.Counter
	pending   prometheus.GaugeFunc

	mu  sync.Mutex // guards led
	led map[covey.ShardID]*leadership

	// The remaining fields are used only by Run.
	parser         message.Parser
	buf            []byte    // reused for message content
	since          time.Time // end of the last pause
	sampledAt      time.Time // when Service.changes was last sampled
	sampledChanges uint64    // its value at that time
	busy           bool      // the last sample exceeded busyChangeRate
}

// A leadership is a term during which this node leads a shard.
type leadership struct {
	shard     covey.ShardID
	term      uint64
	ctx       context.Context
	cancel    context.CancelFunc
	described int // message count; used only by Run
}

// NewDescriber returns a Describer with no shards. It does no I/O.
func NewDescriber(cfg DescriberConfig) *Describer {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Logger = cfg.Logger.With("component", "describer")
	d := &Describer{
		cfg: cfg, led: make(map[covey.ShardID]*leadership),
		described: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_described_messages_total", Help: "Messages stored by earlier releases for which this node backfilled threading metadata.",
		}),
	}
	d.pending = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_shards_to_describe", Help: "Shards led by this node that still have messages without threading metadata.",
	}, d.pendingShards)
	return d
}

// pendingShards counts the shards that this node leads and that still need backfilling.
func (d *Describer) pendingShards() (n float64) {
	for _, t := range d.leaderships() {
		if r, err := d.cfg.Mailboxes.cfg.Shards.Local(t.shard); err == nil {
			if done, err := r.Described(); err == nil && !done {
				n++
			}
		}
	}
	return n
}

// Collectors returns the metrics.
func (d *Describer) Collectors() []prometheus.Collector {
	return []prometheus.Collector{d.described, d.pending}
}

// Lead notifies the Describer that this node leads a shard in the given term, or no longer leads it
// if term is 0. It does not block.
func (d *Describer) Lead(id covey.ShardID, term uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old := d.led[id]
	if old != nil && old.term == term {
		return
	}
	if old != nil {
		old.cancel()
		delete(d.led, id)
	}
	if term > 0 {
		t := &leadership{shard: id, term: term}
		t.ctx, t.cancel = context.WithCancel(context.Background())
		d.led[id] = t
	}
}

// Run checks for messages without headings on every tick until ctx ends. Checking a finished shard
// needs no I/O.
func (d *Describer) Run(ctx context.Context, tick <-chan time.Time) {
	stop := context.AfterFunc(ctx, d.stop)
	defer stop()
	for {
		job.Do(ctx, func() {
			for d.since = time.Now(); d.round(ctx); {
			}
		})
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}

func (d *Describer) stop() {
	for _, t := range d.leaderships() {
		t.cancel()
	}
}

func (d *Describer) leaderships() []*leadership {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.led))
}

// round processes one batch in each unfinished shard and reports whether more work remains.
func (d *Describer) round(ctx context.Context) (more bool) {
	if !d.cfg.Mailboxes.cfg.Headings() {
		return false
	}
	for _, t := range d.leaderships() {
		done, err := d.describe(t)
		switch {
		case t.ctx.Err() != nil, errors.Is(err, covey.DiskFull): // reported elsewhere
		case err != nil:
			job.Fail(ctx, err)
			d.cfg.Logger.Warn("conversation backfill failed; will retry", "shard", uint32(t.shard), "err", err)
		case !done:
			more = true
		case t.described > 0:
			d.cfg.Logger.Info("conversation backfill complete", "shard", uint32(t.shard), "messages", t.described)
			t.described = 0
		}
	}
	return more
}

// describe backfills the next batch of a shard and reports whether the shard is finished.
func (d *Describer) describe(t *leadership) (done bool, err error) {
	r, err := d.cfg.Mailboxes.cfg.Shards.Local(t.shard)
	if err != nil {
		return false, err
	}
	if done, err = r.Described(); done || err != nil {
		return done, err
	}
	if err := d.cfg.Mailboxes.Room(t.shard); err != nil { // leave the remaining space for deletions
		return false, err
	}
	// A new leader may not have applied its predecessor's last batch yet.
	if r, err = d.cfg.Mailboxes.cfg.Shards.Read(t.ctx, t.shard); err != nil {
		return false, err
	}
	ids, err := r.Undescribed(backfillBatch)
	if err != nil || len(ids) == 0 {
		return err == nil, err
	}
	cmd := storage.Describe{Upto: ids[len(ids)-1]}
	for _, id := range ids {
		if err := d.throttle(t.ctx); err != nil {
			return false, err
		}
		h, ok, err := d.heading(t, id)
		if err != nil {
			return false, err
		}
		if ok {
			cmd.Bodies = append(cmd.Bodies, storage.Described{Body: id, Heading: h.Encode()})
		}
	}
	if err := d.cfg.Propose(t.ctx, t.shard, t.term, cmd); err != nil {
		return false, err
	}
	d.described.Add(float64(len(cmd.Bodies)))
	t.described += len(cmd.Bodies)
	return false, nil
}

// heading returns a message's threading data by parsing its header, or from its summary if the
// message is corrupt on all replicas. It returns false if the message no longer exists.
func (d *Describer) heading(t *leadership, id covey.BodyID) (h message.Heading, ok bool, err error) {
	content, sum, err := d.cfg.Mailboxes.Stored(t.ctx, t.shard, id)
	if t.ctx.Err() != nil {
		return h, false, t.ctx.Err()
	}
	if sum == nil {
		switch {
		case errors.Is(err, covey.NotFound):
			return h, false, nil
		case damage.IsBadItem(err):
			return h, true, nil
		}
		return h, false, err
	}
	if err == nil {
		content.buf = d.buf
		var read *message.Summary
		read, err = d.parser.Parse(io.NewSectionReader(content, 0, sum.HeaderSize()))
		d.buf = content.buf
		if err == nil {
			return read.Heading, true, nil
		}
	}
	d.cfg.Logger.Warn("cannot read message; threading it without its References header", "shard", uint32(t.shard), "body", uint64(id), "err", err)
	return message.HeadingOf(sum), true, nil
}

// throttle pauses the Describer once it has used up its time slice.
func (d *Describer) throttle(ctx context.Context) error {
	now := time.Now()
	worked := now.Sub(d.since)
	if worked < backfillTimeSlice {
		return ctx.Err()
	}
	d.sampleLoad(now)
	if worked = min(worked, time.Second); d.busy {
		worked *= busyPauseFactor
	}
	if !ctxtime.Sleep(ctx, worked) {
		return ctx.Err()
	}
	d.since = time.Now()
	return nil
}

// sampleLoad updates d.busy, at most every 100 ms.
func (d *Describer) sampleLoad(now time.Time) {
	elapsed := now.Sub(d.sampledAt)
	if elapsed < 100*time.Millisecond {
		return
	}
	changes := d.cfg.Mailboxes.changes.Load()
	d.busy = float64(changes-d.sampledChanges) > busyChangeRate*elapsed.Seconds()
	d.sampledAt, d.sampledChanges = now, changes
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

var dayRow = row{
	name: "day",
	what: "equal delivery and deletion with compaction running: rate relative to intake alone, and disk usage relative to live data",
	run:  runDay,
}

// A dayTest simulates a day of mail turnover. Every account deletes as much mail as it receives,
// oldest first. Three in four accounts keep few messages and the fourth keeps many, so messages
// that arrive together have different lifetimes.
type dayTest struct {
	*lab
	node     *server
	accounts int
	phase    time.Duration // duration of the warm-up, and of the measurement

	undeleted chan struct{} // one token per message delivered and not yet deleted
	delivered atomic.Int64
	seed      uint64 // seed of the last load
}

// Each account keeps enough messages for two POP3 sessions to delete, even if no new mail arrives.
const (
	dayKept       = 40 // messages that an account keeps
	dayKeptLarge  = 96 // messages that every fourth account (dayLargeEvery) keeps instead
	dayLargeEvery = 4

	dayPOP3Conns  = 16   // concurrent POP3 sessions
	dayDeleted    = 16   // messages deleted per session
	dayMaxBacklog = 1024 // how many messages the deliveries may be ahead of the deletions
)

func runDay(ctx context.Context, l *lab) ([]figure, error) {
	t := &dayTest{lab: l, accounts: l.fullOrShort(3200, 64), phase: l.loadDuration(time.Minute, time.Second), undeleted: make(chan struct{}, dayMaxBacklog)}
	var err error
	if t.node, err = l.covey(ctx, thirdparty.Accounts("user", t.accounts)); err != nil {
		return nil, err
	}
	// The run is far shorter than a grace period, so compaction would have nothing to do.
	if _, err := t.node.node.Covey(ctx, "", "cluster", "set", "--keep-deleted", "0"); err != nil {
		return nil, err
	}
	if err := t.fill(ctx); err != nil {
		return nil, err
	}
	alone, deletion, err := t.baseline(ctx)
	if err != nil {
		return nil, err
	}
	m, err := t.turnover(ctx, t.discarding())
	if err != nil {
		return nil, err
	}
	read, err := t.turnover(ctx, t.reading())
	if err != nil {
		return nil, err
	}
	m.disk, m.live, m.samples = max(m.disk, read.disk), min(m.live, read.live), m.samples+read.samples
	live := figure{Name: "minimum live data", Value: m.live / (1 << 20), Unit: "MiB"}
	if !l.short {
		live.Goal = 1024
	}
	return []figure{
		{Name: "intake with deletion vs. intake alone", Value: m.rate / alone, Goal: 0.6, Note: fmt.Sprintf("measured for %v after an equally long warm-up", t.phase)},
		{Name: "disk usage vs. live data", Value: m.disk, Goal: 2, Most: true, Note: fmt.Sprintf("worst of %d samples of the whole data directory", m.samples)},
		live,
		{Name: "intake alone", Value: alone, Unit: "/s"},
		{Name: "deletion alone", Value: deletion, Unit: "/s", Note: fmt.Sprintf("POP3: login, STAT, %d × DELE, QUIT", dayDeleted)},
		{Name: "intake with deletion", Value: m.rate, Unit: "/s"},
		{Name: "intake with reading and deletion", Value: read.rate, Unit: "/s", Note: "RETR before each DELE"},
		{Name: "copied by compaction", Value: m.moved / (1 << 20), Unit: "MiB", Note: fmt.Sprintf("during the measurement; %.0f segments removed", m.removed)},
	}, nil
}

// fill delivers each account's initial mail and logs each account in once, so that first-login
// costs are not measured.
func (t *dayTest) fill(ctx context.Context) error {
	for _, part := range []struct{ accounts, each int }{{t.accounts, dayKept}, {t.accounts / dayLargeEvery, dayKeptLarge - dayKept}} {
		cfg := t.deliveryConfig(t.node, part.accounts)
		cfg.Count = int64(part.accounts * part.each)
		if _, err := t.load(ctx, cfg); err != nil {
			return err
		}
	}
	cfg := t.discarding()
	cfg.Count, cfg.Discard = int64(t.accounts), 0
	_, err := t.load(ctx, cfg)
	return err
}

// baseline measures the SMTP delivery rate without deletion. It then measures the deletion rate
// without delivery, by deleting about as many messages, evenly across the accounts.
func (t *dayTest) baseline(ctx context.Context) (intake, deletion float64, err error) {
	cfg := t.deliveryConfig(t.node, t.accounts)
	cfg.Seed, cfg.Duration = t.nextSeed(), t.phase
	res, err := t.load(ctx, cfg)
	if err != nil {
		return 0, 0, err
	}
	intake = res.Rate
	rounds := max(res.Done/int64(t.accounts*dayDeleted), 1)
	cfg = t.discarding()
	cfg.Seed, cfg.Count = t.nextSeed(), rounds*int64(t.accounts)
	if res, err = t.load(ctx, cfg); err != nil {
		return 0, 0, err
	}
	return intake, dayDeleted * res.Rate, nil
}

// discarding returns a load that deletes messages without downloading them, as users do after
// reading their mail on another device.
func (t *dayTest) discarding() bench.Config {
	return bench.Config{
		Protocol: bench.POP3, Addr: t.node.Addr["pop3"], Conns: dayPOP3Conns, Retrieve: -1, Discard: dayDeleted,
		Users: t.accounts, UserPattern: thirdparty.Pattern,
	}
}

// reading returns a load that reads messages and then deletes them.
func (t *dayTest) reading() bench.Config {
	cfg := t.discarding()
	cfg.Retrieve, cfg.Delete, cfg.Discard = dayDeleted, true, 0
	return cfg
}

// turnover delivers and deletes at equal rates, and measures the second half of the run.
func (t *dayTest) turnover(ctx context.Context, deletion bench.Config) (m dayResult, err error) {
	delivery := t.deliveryConfig(t.node, t.accounts)
	delivery.Pace, deletion.Pace = t.mayDeliver, t.mayDelete
	for _, cfg := range []*bench.Config{&delivery, &deletion} {
		cfg.Seed, cfg.Duration = t.nextSeed(), 2*t.phase
	}
	err = together(
		func() error { _, err := t.load(ctx, delivery); return err },
		func() error { _, err := t.load(ctx, deletion); return err },
		func() (err error) { m, err = t.watch(ctx); return err },
	)
	return m, err
}

// nextSeed returns a new seed, so that every load sends different messages.
func (t *dayTest) nextSeed() uint64 {
	t.seed++
	return t.seed
}

// mayDeliver waits until one more message may be delivered.
func (t *dayTest) mayDeliver(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case t.undeleted <- struct{}{}:
		t.delivered.Add(1)
		return nil
	}
}

// mayDelete waits until a POP3 session's worth of new messages (dayDeleted) has been delivered.
func (t *dayTest) mayDelete(ctx context.Context) error {
	for range dayDeleted {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.undeleted:
		}
	}
	return nil
}

// A dayResult holds the measurements taken after the warm-up.
type dayResult struct {
	rate    float64 // messages delivered per second
	disk    float64 // highest ratio of data directory size to live bytes
	live    float64 // lowest number of live bytes
	samples int
	moved   float64 // bytes copied by compaction
	removed float64 // segments removed by compaction
}

// watch waits for the warm-up to end and then takes a sample every second.
func (t *dayTest) watch(ctx context.Context) (m dayResult, err error) {
	if err := pause(ctx, t.phase); err != nil {
		return m, err
	}
	node := admin.NewClient(t.node.Dir) // running a command for each sample would disturb the measurement
	defer node.Close()
	began, before := time.Now(), t.delivered.Load()
	first, err := scrape(ctx, t.node.Addr["metrics"])
	if err != nil {
		return m, err
	}
	for interval := min(time.Second, t.phase/4); time.Since(began)+interval <= t.phase; {
		if err := pause(ctx, interval); err != nil {
			return m, err
		}
		if err := t.sample(ctx, node, &m); err != nil {
			return m, err
		}
	}
	m.rate = float64(t.delivered.Load()-before) / time.Since(began).Seconds()
	last, err := scrape(ctx, t.node.Addr["metrics"])
	m.moved = last["covey_compact_moved_bytes_total"] - first["covey_compact_moved_bytes_total"]
	m.removed = last["covey_compact_removed_segments_total"] - first["covey_compact_removed_segments_total"]
	return m, err
}

// sample records the current disk usage and live bytes.
func (t *dayTest) sample(ctx context.Context, c *admin.Client, m *dayResult) error {
	status, err := ops.NodeStatus.Call(ctx, c, admin.Empty{})
	if err != nil {
		return err
	}
	live := 0.0
	for _, shard := range status.Shards {
		live += float64(shard.LiveData)
	}
	used, err := diskUsed(t.node.Dir)
	if err != nil {
		return err
	}
	m.disk = max(m.disk, used/live)
	if m.samples == 0 || live < m.live {
		m.live = live
	}
	m.samples++
	return nil
}

// diskUsed returns the disk space used by the files under dir, as du counts it.
func diskUsed(dir string) (sum float64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // a segment was just removed
			return nil
		}
		if err == nil {
			sum += float64(info.Sys().(*syscall.Stat_t).Blocks) * 512
		}
		return err
	})
	return sum, err
}

// scrape fetches the Prometheus metrics. Keys include the labels.
func scrape(ctx context.Context, addr string) (map[string]float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 8<<20))
	if err != nil {
		return nil, err
	}
	values := make(map[string]float64)
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if v, err := strconv.ParseFloat(value, 64); err == nil {
			values[name] = v
		}
	}
	return values, nil
}

// pause sleeps for d or until ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

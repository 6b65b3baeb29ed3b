package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/test/process"
)

var compressIntakeRow = row{
	name: "compress-intake",
	what: "SMTP intake while segments are being compressed, relative to an older binary (-older FILE)",
	run:  runCompressIntake,
}

var compressFetchRow = row{
	name: "compress-fetch",
	what: "time to FETCH a small message in random order: compressed, compared with uncompressed",
	run:  runCompressFetch,
}

func runCompressIntake(ctx context.Context, l *lab) ([]figure, error) {
	if l.older == "" {
		return nil, errors.New("specify an older covey binary with -older FILE")
	}
	var own, older, speeds []float64
	for round := range l.numRounds(3) {
		for i := range 2 {
			if (round+i)%2 == 0 { // alternate, so that changes in machine speed affect both equally
				rate, speed, err := l.intakeWhileCompressing(ctx)
				if err != nil {
					return nil, err
				}
				own, speeds = append(own, rate), append(speeds, speed)
				continue
			}
			rate, err := l.intakeOfOlder(ctx)
			if err != nil {
				return nil, err
			}
			older = append(older, rate)
		}
	}
	return []figure{
		{Name: "SMTP while compressing vs. the older binary", Value: medianRatio(own, older), Goal: 0.9, Note: "8 KiB"},
		{Name: "SMTP while compressing", Value: median(own), Unit: "/s", Note: listValues(own)},
		{Name: "SMTP of the older binary", Value: median(older), Unit: "/s", Note: listValues(older)},
		{Name: "log compressed per second meanwhile", Value: median(speeds) / (1 << 20), Unit: "MiB", Note: listValues(speeds) + " bytes"},
	}, nil
}

// intakeSegment is the segment size of both binaries. It is smaller than the default, so that
// compression can be observed within seconds.
const intakeSegment = 4 << 20

// intakeEnv returns settings that the older binary knows too.
func intakeEnv() []string {
	return []string{"COVEY_LIMITS_COMPACT_EVERY=1s", fmt.Sprint("COVEY_LIMITS_SEGMENT_SIZE=", intakeSegment)}
}

// intakeAccounts returns the recipients of the intake loads.
func (l *lab) intakeAccounts() []thirdparty.Account {
	return thirdparty.Accounts("user", l.fullOrShort(1000, 20))
}

// prefill delivers the mail that a node has before its intake is measured.
func (l *lab) prefill(ctx context.Context, s *server) error {
	cfg := l.deliveryConfig(s, len(l.intakeAccounts()))
	cfg.Count = int64(l.fullOrShort(50_000, 10_000))
	_, err := l.load(ctx, cfg)
	return err
}

func (l *lab) intakeRate(ctx context.Context, s *server) (float64, error) {
	cfg := l.deliveryConfig(s, len(l.intakeAccounts()))
	cfg.Seed, cfg.Duration = 1, l.loadDuration(8*time.Second, 4*time.Second)
	res, err := l.load(ctx, cfg)
	if err != nil {
		return 0, err
	}
	return res.Rate, nil
}

// discardNode stops a node and deletes its data, so that it does not slow down the next one.
func discardNode(s *server) {
	s.Stop()
	_ = os.RemoveAll(s.Dir) // the row's directory is removed in any case
}

func (l *lab) intakeOfOlder(ctx context.Context) (float64, error) {
	old := &lab{options: l.options, row: l.row, dir: l.dir, bin: l.older}
	defer old.stopAll()
	s, err := old.covey(ctx, l.intakeAccounts(), intakeEnv()...)
	if err != nil {
		return 0, err
	}
	defer discardNode(s)
	if err := l.prefill(ctx, s); err != nil {
		return 0, err
	}
	return l.intakeRate(ctx, s)
}

// intakeWhileCompressing measures a node that has a backlog to compress, as after an upgrade, and
// also compresses the new mail. It returns the messages received and the bytes compressed per second.
func (l *lab) intakeWhileCompressing(ctx context.Context) (rate, speed float64, err error) {
	s, err := l.covey(ctx, l.intakeAccounts(), append(intakeEnv(), "COVEY_LIMITS_COMPRESS_AFTER=1ms")...)
	if err != nil {
		return 0, 0, err
	}
	defer discardNode(s)
	if err := errors.Join(s.run(ctx, "cluster set --compression off"), l.prefill(ctx, s), s.run(ctx, "cluster set --compression on")); err != nil {
		return 0, 0, err
	}
	for began := time.Now(); s.checkCompressed() != nil; {
		if time.Since(began) > time.Minute {
			return 0, 0, errors.New("compression has not started after a minute")
		}
		if err := pause(ctx, 10*time.Millisecond); err != nil {
			return 0, 0, err
		}
	}
	_, before := process.Segments(s.Dir)
	began := time.Now()
	if rate, err = l.intakeRate(ctx, s); err != nil {
		return 0, 0, err
	}
	plain, after := process.Segments(s.Dir)
	l.logf("%d segments were compressed during the load, and %d are left", after-before, plain)
	if after == before {
		return 0, 0, errors.New("no segment was compressed during the load")
	}
	return rate, float64(after-before) * intakeSegment / time.Since(began).Seconds(), nil
}

func runCompressFetch(ctx context.Context, l *lab) ([]figure, error) {
	b := batch{mail: textMail(), count: l.fullOrShort(20_000, 500), accounts: thirdparty.Accounts("user", 1), conns: 16}
	var clients []*rawClient
	for _, compression := range []string{"off", "on"} {
		c, err := l.compactedInbox(ctx, b, compression)
		if err != nil {
			return nil, err
		}
		defer c.conn.Close()
		clients = append(clients, c)
	}
	// Each message is read once, and its neighbors at unrelated times, so its block is rarely cached.
	var took [2][]float64
	for i, n := range rand.New(rand.NewPCG(1, 2)).Perm(b.count) {
		for _, k := range []int{i % 2, 1 - i%2} {
			began := time.Now()
			if _, err := clients[k].do(fmt.Sprintf("FETCH %d BODY.PEEK[]", n+1)); err != nil {
				return nil, err
			}
			took[k] = append(took[k], float64(time.Since(began))/float64(time.Millisecond))
		}
	}
	plain, compressed := took[0], took[1]
	return []figure{
		{Name: "extra time for a compressed message", Value: median(compressed) - median(plain), Unit: "ms", Goal: 0.2, Most: true,
			Note: fmt.Sprintf("difference of the medians of %d messages of about 8 KiB", b.count)},
		{Name: "uncompressed", Value: median(plain), Unit: "ms", Note: fmt.Sprintf("p99 %.2f ms", percentile(plain, 0.99))},
		{Name: "compressed", Value: median(compressed), Unit: "ms", Note: fmt.Sprintf("p99 %.2f ms", percentile(compressed, 0.99))},
	}, nil
}

// compactedInbox fills a node, compacts it with compression on or off, restarts it to empty its
// caches, and selects the Inbox.
func (l *lab) compactedInbox(ctx context.Context, b batch, compression string) (*rawClient, error) {
	s, err := l.covey(ctx, b.accounts)
	if err != nil {
		return nil, err
	}
	if _, err := b.deliverAll(s); err != nil {
		return nil, err
	}
	if err := s.run(ctx, "cluster set --compression "+compression, "compact"); err != nil {
		return nil, err
	}
	s.Stop()
	plain, compressed := process.Segments(s.Dir)
	if compression == "on" && plain > 1 || compression == "off" && compressed > 0 {
		return nil, fmt.Errorf("with compression %s, %d of %d segments are compressed", compression, compressed, plain+compressed)
	}
	if s, err = l.start(s.Dir); err != nil {
		return nil, err
	}
	c, err := dialRaw(s)
	if err != nil {
		return nil, err
	}
	if _, err := c.do("SELECT INBOX"); err != nil {
		return nil, errors.Join(err, c.conn.Close())
	}
	return c, nil
}

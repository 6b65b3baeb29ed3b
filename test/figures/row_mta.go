package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var mtaRow = row{
	name: "mta",
	what: "delivery rate from Postfix, with mailbox lookups, into three nodes with one replica, relative to Postfix into Dovecot; needs root",
	run:  runMTA,
}

func runMTA(ctx context.Context, l *lab) ([]figure, error) {
	if err := errors.Join(os.Chmod(l.dir, 0o755), os.Chmod(filepath.Dir(l.dir), 0o755)); err != nil {
		return nil, err
	}
	s := new(sink) // receives bounces; none are expected
	addr, err := s.listen()
	if err != nil {
		return nil, err
	}
	defer s.server.Close()
	accounts := thirdparty.Accounts("user", outboundUsers)
	peerDir := filepath.Join(l.dir, "peer")
	if err := os.Mkdir(peerDir, 0o755); err != nil {
		return nil, err
	}
	front, back, err := thirdparty.StartPostfixDovecot(ctx, l.prefix, peerDir, accounts, addr)
	if err != nil {
		return nil, err
	}
	l.stops = append(l.stops, back.Stop, front.Stop)
	c, err := l.newCluster(ctx, clusterConfig{replicas: 1, users: len(accounts)})
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(l.dir, "postfix")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	coveyFront, err := l.track(peerServer(thirdparty.StartPostfix(ctx, l.prefix, dir, thirdparty.Postfix{
		Sink: addr, Conns: outboundConns, LMTP: c.nodes[0].addr("lmtp"), Maps: c.nodes[0].addr("socketmap"),
	})))
	if err != nil {
		return nil, err
	}
	var coveyRates, peerRates []float64
	count := l.fullOrShort(10_000, 200)
	for range l.numRounds(3) {
		rate, err := deliveryRate(ctx, front.Addr["smtp"], filepath.Join(peerDir, "postfix"), accounts, count)
		if err != nil {
			return nil, fmt.Errorf("into dovecot: %w", err)
		}
		peerRates = append(peerRates, rate)
		if rate, err = deliveryRate(ctx, coveyFront.Addr["smtp"], dir, accounts, count); err != nil {
			return nil, fmt.Errorf("into covey: %w", err)
		}
		coveyRates = append(coveyRates, rate)
		l.logf("into Covey %.0f/s, into Dovecot %.0f/s", rate, peerRates[len(peerRates)-1])
	}
	if n := s.got.Load(); n > 0 {
		return nil, fmt.Errorf("%d messages bounced", n)
	}
	a, b := percentile(coveyRates, 0.5), percentile(peerRates, 0.5)
	return []figure{
		{Name: "end-to-end rate vs. Postfix into Dovecot", Value: a / b, Goal: 1.5, Note: fmt.Sprintf("8 KiB, %d connections and mailboxes", len(accounts))},
		{Name: "Postfix into Covey", Value: a, Unit: "/s"}, {Name: "Postfix into Dovecot", Value: b, Unit: "/s"},
	}, nil
}

// deliveryRate sends messages to the accounts via the Postfix instance whose data is in dir, and
// returns the rate at which Postfix delivered them.
func deliveryRate(ctx context.Context, addr, dir string, accounts []thirdparty.Account, count int) (float64, error) {
	began := time.Now()
	each := count / len(accounts)
	errs := make([]error, len(accounts))
	var wg sync.WaitGroup
	for i, a := range accounts {
		wg.Go(func() { errs[i] = submitMany(addr, "bench@example.net", a.Address, each, messageSize) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return 0, err
	}
	for {
		left, err := queued(dir)
		if err != nil {
			return 0, err
		}
		if left == 0 {
			return float64(each*len(accounts)) / time.Since(began).Seconds(), nil
		}
		if err := pause(ctx, 20*time.Millisecond); err != nil {
			return 0, err
		}
		if time.Since(began) > 10*time.Minute {
			return 0, fmt.Errorf("%d messages are still queued", left)
		}
	}
}

// queued returns the number of messages in the Postfix queues.
func queued(dir string) (count int, err error) {
	for _, queue := range []string{"incoming", "active", "deferred"} {
		err = errors.Join(err, filepath.WalkDir(filepath.Join(dir, "queue", queue), func(_ string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) { // just delivered
				return nil
			}
			if err == nil && !d.IsDir() {
				count++
			}
			return err
		}))
	}
	return count, err
}

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var latencyRow = row{
	name: "latency",
	what: "time from the end of DATA to 250 at 500 messages/s, relative to the median 8 KiB write + fdatasync",
	run:  runLatency,
}

const (
	latencyRate  = 500 // messages per second
	latencyConns = 256 // maximum; connections are opened on demand
	syncWrites   = 500 // samples before the load, and again after it
)

func runLatency(ctx context.Context, l *lab) ([]figure, error) {
	users := l.fullOrShort(1000, 100)
	s, err := l.covey(ctx, thirdparty.Accounts("user", users))
	if err != nil {
		return nil, err
	}
	cfg := l.deliveryConfig(s, users)
	cfg.Conns, cfg.Rate = l.numConns(latencyConns), latencyRate
	cfg.Duration = l.loadDuration(time.Minute, 2*time.Second)
	warm := cfg // deliver to every account once first
	warm.Duration, warm.Count, warm.Seed = 0, int64(users), 1
	if _, err := l.load(ctx, warm); err != nil {
		return nil, err
	}
	before, err := syncedWrites(l.dir, syncWrites)
	if err != nil {
		return nil, err
	}
	res, err := l.load(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if res.Overflow > 0 {
		return nil, fmt.Errorf("%d messages were never sent: the server cannot keep up with %d/s", res.Overflow, latencyRate)
	}
	after, err := syncedWrites(l.dir, syncWrites)
	if err != nil {
		return nil, err
	}
	return latencyFigures(res, before, after), nil
}

func latencyFigures(res *bench.Result, before, after []float64) []figure {
	syncMS := median(slices.Concat(before, after))
	return []figure{
		{Name: "p50 vs. one write", Value: res.Accept.P50 / syncMS, Goal: 5, Most: true, Note: fmt.Sprintf("%d messages in %.0f s", res.Done, res.Seconds)},
		{Name: "p99 vs. one write", Value: res.Accept.P99 / syncMS, Goal: 20, Most: true},
		{Name: "8 KiB write + fdatasync, median", Value: syncMS, Unit: "ms", Note: fmt.Sprintf("before %s, after %s", number(median(before)), number(median(after)))},
		{Name: "end of DATA to 250, p50", Value: res.Accept.P50, Unit: "ms"},
		{Name: "end of DATA to 250, p99", Value: res.Accept.P99, Unit: "ms"},
		{Name: "end of DATA to 250, p99.9", Value: res.Accept.P999, Unit: "ms"},
		{Name: "whole message from its scheduled start, p99", Value: res.Latency.P99, Unit: "ms", Note: "includes three more round trips"},
	}
}

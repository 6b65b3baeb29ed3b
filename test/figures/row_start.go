package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
)

var startRow = row{
	name: "start",
	what: "time and memory until a node with 1,000,000 messages in 50,000 accounts is ready",
	run:  runStart,
}

// A startup holds the measurements of one node start.
type startup struct {
	seconds  float64
	resident float64 // MiB when ready
	peak     float64 // maximum MiB until ready
}

func runStart(ctx context.Context, l *lab) ([]figure, error) {
	store, err := l.fill(ctx)
	if err != nil {
		return nil, err
	}
	var clean []startup
	for range l.numRounds(3) {
		s, at, err := l.startTimed(store)
		if err != nil {
			return nil, err
		}
		clean = append(clean, at)
		if err := s.node.Stop(); err != nil {
			return nil, fmt.Errorf("stop the node: %w", err)
		}
	}
	cold, err := l.startCold(store)
	if err != nil {
		return nil, err
	}
	crashed, err := l.startCrashed(ctx, store)
	if err != nil {
		return nil, err
	}
	return startFigures(store, clean, cold, crashed), nil
}

func startFigures(store *filledStore, clean []startup, cold, crashed startup) []figure {
	var seconds, resident, peak []float64
	for _, s := range clean {
		seconds, resident, peak = append(seconds, s.seconds), append(resident, s.resident), append(peak, s.peak)
	}
	what := fmt.Sprintf("%d messages in %d accounts", store.Messages, store.Accounts)
	killed := "killed right after intake"
	return []figure{
		{Name: "start after a clean stop", Value: median(seconds), Unit: "s", Goal: 10, Most: true, Note: fmt.Sprintf("%s; median of %d", what, len(clean))},
		{Name: "resident when ready", Value: slices.Max(resident), Unit: "MiB", Goal: 300, Most: true, Note: "maximum over all starts"},
		{Name: "resident at the peak", Value: slices.Max(peak), Unit: "MiB", Goal: 300, Most: true, Note: "VmHWM, until it is ready"},
		{Name: "start, nothing in the page cache", Value: cold.seconds, Unit: "s"},
		{Name: "start after a crash", Value: crashed.seconds, Unit: "s", Note: killed},
		{Name: "resident when ready, after a crash", Value: crashed.resident, Unit: "MiB", Note: killed},
	}
}

// startTimed starts a node on the store and measures its startup, including process creation.
func (l *lab) startTimed(store *filledStore) (*server, startup, error) {
	began := time.Now()
	s, err := l.start(store.data())
	if err != nil {
		return nil, startup{}, err
	}
	at := startup{seconds: time.Since(began).Seconds()}
	at.resident, at.peak, err = memoryOf(s.PID)
	return s, at, err
}

// startCold measures a start with none of the node's data in the page cache.
func (l *lab) startCold(store *filledStore) (startup, error) {
	if err := thirdparty.DropCache(store.data()); err != nil {
		return startup{}, err
	}
	s, at, err := l.startTimed(store)
	if err == nil {
		err = s.node.Stop()
	}
	return at, err
}

// startCrashed measures a start after the node was killed right after receiving mail.
func (l *lab) startCrashed(ctx context.Context, store *filledStore) (startup, error) {
	s, err := l.start(store.data())
	if err != nil {
		return startup{}, err
	}
	cfg := l.deliveryConfig(s, store.Accounts)
	cfg.Duration = l.loadDuration(10*time.Second, time.Second)
	res, err := l.load(ctx, cfg)
	if err != nil {
		return startup{}, err
	}
	s.node.Kill()
	if err := store.add(res.Done); err != nil {
		return startup{}, err
	}
	s, at, err := l.startTimed(store)
	if err == nil {
		err = s.node.Stop()
	}
	return at, err
}

// memoryOf returns the current and peak resident memory of a process in MiB.
func memoryOf(pid int) (resident, peak float64, err error) {
	// Read the peak last, so that it is never below the current value.
	for _, read := range []struct {
		field string
		to    *float64
	}{{"VmRSS", &resident}, {"VmHWM", &peak}} {
		text, _, _ := strings.Cut(procField(fmt.Sprintf("/proc/%d/status", pid), read.field, ""), " ")
		kib, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, 0, fmt.Errorf("memory of process %d: %s is %q", pid, read.field, text)
		}
		*read.to = float64(kib) / 1024
	}
	return resident, peak, nil
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/covey-mail/covey/bench"
	"github.com/covey-mail/covey/internal/thirdparty"
)

var segmentsRow = row{
	name: "segments",
	what: "startup, idle CPU, status and intake with 400,000 log segments of 16 KiB, relative to 400",
	run:  runSegments,
}

// runSegments runs both nodes at the same time. The small one is generated for every run, because
// measuring intake multiplies its segments.
func runSegments(ctx context.Context, l *lab) ([]figure, error) {
	large, err := l.segmented(ctx, cmp.Or(l.filled, filepath.Join(l.dir, "large")), int64(l.fullOrShort(400_000, 400)))
	if err != nil {
		return nil, err
	}
	small, err := l.segmented(ctx, filepath.Join(l.dir, "small"), int64(l.fullOrShort(400, 40)))
	if err != nil {
		return nil, err
	}
	used, err := diskUsed(large.data())
	if err != nil {
		return nil, err
	}
	t := &segmentsTest{lab: l, stores: [2]*segmentedStore{small, large}}
	for _, step := range []func(context.Context) error{t.startCold, t.idle, t.queries, t.intake} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return append(t.figures,
		figure{Name: "time to generate", Value: large.Seconds, Unit: "s", Goal: 1800, Most: true, Note: fmt.Sprintf("%d messages", large.Messages)},
		figure{Name: "disk space", Value: used / 1e9, Unit: "GB", Goal: 15, Most: true},
	), errors.Join(t.nodes[0].node.Stop(), t.nodes[1].node.Stop())
}

// A segmentsTest compares two nodes. In each pair, the small node comes first.
type segmentsTest struct {
	*lab
	stores  [2]*segmentedStore
	nodes   [2]*server
	figures []figure
}

// compare adds a cost of the large node, relative to that of the small one.
func (t *segmentsTest) compare(name string, cost [2]float64, unit string, goal float64) {
	t.figures = append(t.figures, figure{
		Name: name, Value: cost[1] / cost[0], Unit: "×", Goal: goal, Most: true,
		Note: fmt.Sprintf("%s vs. %s %s", number(cost[1]), number(cost[0]), unit),
	})
}

// startCold starts the nodes, each with none of its files in the page cache.
func (t *segmentsTest) startCold(context.Context) error {
	for i, store := range t.stores {
		segments, err := store.segments()
		if err != nil {
			return err
		}
		evicted, err := t.evict(store.data())
		if err != nil {
			return err
		}
		t.logf("starting the node with %d segments", segments)
		began := time.Now()
		if t.nodes[i], err = t.start(store.data(), segmentsEnv()...); err != nil {
			return err
		}
		t.figures = append(t.figures, figure{
			Name: fmt.Sprintf("cold start with %d segments", segments), Value: time.Since(began).Seconds(), Unit: "s", Goal: 60, Most: true, Note: evicted,
		})
	}
	return nil
}

// evict removes the files in dir from the kernel's caches, and describes what it could remove. Only
// root can evict inodes and directory entries, and only those of the whole machine.
func (l *lab) evict(dir string) (string, error) {
	if !l.short {
		syscall.Sync()
		if os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0) == nil {
			return "all caches dropped", nil
		}
	}
	return "file contents evicted, but not inodes", thirdparty.DropCache(dir)
}

// idle measures CPU time and memory while no client is connected. Scrubbing is included: both nodes
// have so little mail that they read it at the minimum rate.
func (t *segmentsTest) idle(ctx context.Context) error {
	d := t.loadDuration(time.Minute, time.Second)
	t.logf("idle for %v", d*3/2)
	if err := pause(ctx, d/2); err != nil {
		return err
	}
	var cpu, resident, peak [2]float64
	for i, s := range t.nodes {
		before, err := cpuSeconds(s.PID)
		if err != nil {
			return err
		}
		cpu[i] = -before
	}
	if err := pause(ctx, d); err != nil {
		return err
	}
	for i, s := range t.nodes {
		after, err := cpuSeconds(s.PID)
		if err != nil {
			return err
		}
		cpu[i] = (cpu[i] + after) * 1000 / d.Seconds()
		if resident[i], peak[i], err = memoryOf(s.PID); err != nil {
			return err
		}
	}
	t.compare("idle CPU", cpu, "ms per second", 1.5)
	t.compare("resident memory when idle", resident, "MiB", 0)
	t.compare("resident memory at the peak of startup", peak, "MiB", 0)
	return nil
}

// cpuSeconds returns the CPU time of a process's threads. The clock ticks in /proc/PID/stat are too
// coarse for an idle node.
func cpuSeconds(pid int) (float64, error) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid)) // the pattern is valid
	var total time.Duration
	for _, name := range threads {
		var ran int64
		if text, err := os.ReadFile(name); err == nil { // otherwise the thread has exited
			_, _ = fmt.Sscan(string(text), &ran)
		}
		total += time.Duration(ran)
	}
	if total == 0 {
		return 0, fmt.Errorf("no scheduler statistics for process %d", pid)
	}
	return total.Seconds(), nil
}

// queries times the requests of an operator and of a monitoring system.
func (t *segmentsTest) queries(ctx context.Context) error {
	for _, q := range []struct {
		name string
		run  func(*server) error
	}{
		{"covey status", func(s *server) error { _, err := s.node.Covey(ctx, "", "status"); return err }},
		{"metrics scrape", func(s *server) error { _, err := scrape(ctx, s.Addr["metrics"]); return err }},
	} {
		var took [2][]float64
		for i := range 2 * t.fullOrShort(51, 1) {
			began := time.Now()
			if err := q.run(t.nodes[i%2]); err != nil {
				return err
			}
			took[i%2] = append(took[i%2], time.Since(began).Seconds()*1000)
		}
		t.compare(q.name, [2]float64{median(took[0]), median(took[1])}, "ms", 1.5)
	}
	return nil
}

// intake sends mail to the nodes alternately. Nearly every write starts a new segment.
func (t *segmentsTest) intake(ctx context.Context) error {
	var loads []bench.Config
	for _, s := range t.nodes {
		cfg := t.deliveryConfig(s, segmentsAccounts)
		cfg.Duration = t.loadDuration(5*time.Second, time.Second)
		loads = append(loads, cfg)
	}
	rates, err := t.alternate(ctx, t.numRounds(5), loads...)
	if err != nil {
		return err
	}
	t.figures = append(t.figures, figure{
		Name: "time per message of SMTP intake", Value: medianRatio(rates[0], rates[1]), Unit: "×", Goal: 1.5, Most: true,
		Note: fmt.Sprintf("%s vs. %s per second", listValues(rates[1]), listValues(rates[0])),
	})
	return nil
}

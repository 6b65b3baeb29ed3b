package job

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

var errBroken = errors.New("broken")

func TestKeepsFailing(t *testing.T) {
	t.Parallel()
	// Each character is one minute, with a pass that reports these errors. A space has no pass.
	reports := map[rune][]error{
		'.': {nil},
		'x': {errBroken},
		'c': {context.Canceled},
		'u': {covey.Unavailable, covey.Unknown, covey.Conflict, covey.DiskFull},
		'm': {covey.Unavailable, errBroken, covey.Unavailable, nil},
	}
	hour := strings.Repeat(" ", 60)
	for _, c := range []struct {
		name, minutes string
		failures      uint64
		failing       bool
	}{
		{"five minutes", "xxxxxx", 6, true},
		{"four minutes", "xxxxx", 5, false},
		{"twice", "x" + hour + "x", 2, false},
		{"hourly", "x" + hour + "x" + hour + "x", 3, true},
		{"backing off", "x.x.x.x.", 4, true},
		{"occasional", "x..x..x..x", 4, false},
		{"recovered", "xxxxxx..", 6, false},
		{"recovered in its last pass", "xxxxxx. ", 6, false},
		{"waiting to retry", "xxxxxx.x   ", 7, true},
		{"failed again", "xxxxxx..xxx", 9, false},
		{"no more work", "xxxxxx" + hour + hour, 6, false},
		{"new work", "xxxxxx" + hour + hour + "x", 7, false},
		{"outage", "uuuuuuuu", 8, false},
		{"canceled", "cccccccc", 0, false},
		{"outage of another shard", "mmmmmm", 6, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var r Recorder
			ctx := With(t.Context(), &r)
			for _, minute := range c.minutes {
				ctxtime.Sleep(ctx, time.Minute)
				if minute == ' ' {
					continue
				}
				Do(ctx, func() {
					for _, err := range reports[minute] {
						Fail(ctx, err)
					}
				})
			}
			got := r.Stats()
			if got.Failures != c.failures || (got.Failing != nil) != c.failing {
				t.Errorf("%s: got %+v, want %d failures and failing %v", c.name, got, c.failures, c.failing)
			}
		})
	}
}

func TestLoopsRecordPassesUntilShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var r Recorder
		ctx, cancel := context.WithCancel(With(t.Context(), &r))
		defer cancel()
		for range NowAndEvery(ctx, time.Minute) {
			ctxtime.Sleep(ctx, time.Second)
			if r.Stats().Runs == 2 {
				break
			}
		}
		for range Every(ctx, time.Minute) {
			Fail(ctx, errBroken)
			cancel()
		}
		want := Stats{Runs: 3, Time: 3 * time.Second}
		if got := r.Stats(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestPassRunsOutsideANode(t *testing.T) {
	t.Parallel()
	for _, ctx := range []context.Context{t.Context(), SetOf(t.Context()).Job(t.Context(), "example")} {
		err := Try(ctx, func(context.Context) error { return errBroken })
		if !errors.Is(err, errBroken) {
			t.Errorf("got %v, want the error of the pass", err)
		}
	}
}

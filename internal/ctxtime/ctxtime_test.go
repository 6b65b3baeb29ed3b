package ctxtime

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		start := time.Now()
		if ok := Sleep(ctx, 2*time.Second); !ok || time.Since(start) != 2*time.Second {
			t.Errorf("before the deadline: Sleep = %v after %v, want true after 2s", ok, time.Since(start))
		}
		if ok := Sleep(ctx, time.Hour); ok || time.Since(start) != 3*time.Second {
			t.Errorf("across the deadline: Sleep = %v after %v, want false after 3s", ok, time.Since(start))
		}
	})
}

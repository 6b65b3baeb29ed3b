package contents

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/testenv/inspecttest"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestAbandonedReservationExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "directory.db")
		state, err := directory.OpenState(directory.Config{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		defer state.Close()
		s := server{local: Local{Directory: state, Fits: inspecttest.Fits}, reserved: map[marker]reservation{}}
		expect := func(step step, m marker, want error, copies int) {
			t.Helper()
			_, err := s.serve(t.Context(), request{step, m})
			files, _ := filepath.Glob(path + ".copy*")
			if !errors.Is(err, want) || len(files) != copies {
				t.Fatalf("%s: got %v and %v, want %v and %d copies", step, err, files, want, copies)
			}
		}
		first := newMarker(covey.DirectoryShard)
		second := newMarker(covey.DirectoryShard)
		expect(stepReserve, first, nil, 0)
		state.Apply([]seglog.Command{{Index: 1, Data: first.encode()}})
		expect(stepReserve, second, covey.InUse, 1)
		expect(stepRelease, second, nil, 1)
		<-time.After(2 * reservationTimeout)
		expect(stepReserve, second, nil, 0)
		expect(stepDigest, first, covey.InUse, 0)
		state.Apply([]seglog.Command{{Index: 2, Data: second.encode()}})
		expect("unknown", second, covey.Invalid, 1)
		expect(stepDigest, second, nil, 0)
	})
}

type checkpointCounter struct {
	Host
	count atomic.Int32
}

func (c *checkpointCounter) Checkpoint(ctx context.Context, _ covey.ShardID) error {
	c.count.Add(1) // the real host also continues after ctx has ended
	return ctx.Err()
}

// The caller gives up just as the start of the copy finds the disk full.
func TestStateIsRecoveredAfterFailedStart(t *testing.T) {
	for _, ending := range []string{"digest", "release", "expiry", "check"} {
		t.Run(ending, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				state, err := directory.OpenState(directory.Config{Path: filepath.Join(t.TempDir(), "directory.db")})
				if err != nil {
					t.Fatal(err)
				}
				defer state.Close()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				calls := 0
				fitsOnce := func(int64) bool {
					calls++
					if calls > 1 {
						cancel()
					}
					return calls == 1
				}
				var host checkpointCounter
				s := server{local: Local{Directory: state, Host: &host, Fits: fitsOnce}, reserved: map[marker]reservation{}}
				m := newMarker(covey.DirectoryShard)
				if ending != "check" {
					if err := s.reserve(ctx, m); err != nil {
						t.Fatal(err)
					}
					state.Apply([]seglog.Command{{Index: 1, Data: m.encode()}})
				}
				switch ending {
				case "check":
					_, err = s.local.Check(ctx, m.Shard)
				case "expiry":
					<-time.After(2 * reservationTimeout)
				default:
					_, err = s.serve(ctx, request{step(ending), m})
				}
				if got := host.count.Load(); got != 1 {
					t.Errorf("the host ran %d checkpoints, want 1 (error %v)", got, err)
				}
			})
		})
	}
}

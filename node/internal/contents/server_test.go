package contents

import (
	"errors"
	"path/filepath"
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

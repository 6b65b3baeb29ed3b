package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

// putNewer stores a manifest in a format that only a later version can read.
func (f *fixture) putNewer(object string) {
	half := must(f.repo.key.seal(make([]byte, 4), object, []byte{99}))
	binary.LittleEndian.PutUint32(half, uint32(len(half)))
	f.store.objects[object] = bytes.Repeat(half, 2)
}

func (f *fixture) expectTooNew(_ any, err error) {
	f.t.Helper()
	if !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), "format 99, which needs a newer version") {
		f.t.Errorf("got %v, want an error that asks for a newer version", err)
	}
}

// withNewerRun returns a repository with a readable run, followed by one of a later version.
func withNewerRun(t *testing.T) (f *fixture, readable, newer Info) {
	f = newFixture(t, 1, 1)
	f.deliver(1, 3, 100)
	readable = f.run().Info
	f.deliver(1, 3, 100)
	newer = f.run().Info
	f.putNewer(runsPrefix + newer.ID)
	return f, readable, newer
}

func TestRunsContinueAfterANewerRun(t *testing.T) {
	f, _, newer := withNewerRun(t)
	delete(f.store.objects, packSumName) // so that the run reads every manifest
	latest := f.run()
	if got := must(f.repo.ChooseRun(f.ctx, Choice{})).Info(); got.ID != latest.ID {
		t.Errorf("chose run %s, want %s", got.ID, latest.ID)
	}
	runs := must(f.repo.Runs(f.ctx))
	if len(runs) != 3 || runs[0].Err != nil || runs[1].ID != newer.ID || runs[2].Err != nil {
		t.Fatalf("runs: %+v", runs)
	}
	f.expectTooNew(nil, runs[1].Err)
	if damaged := must(f.repo.DamagedRuns(f.ctx)); len(damaged) > 0 {
		t.Errorf("damaged: %v", damaged)
	}
	if r := f.verify(); r.Runs != 2 || len(r.Problems) > 0 || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], newer.ID) {
		t.Errorf("verification: %+v", r)
	}
	f.expectTooNew(f.repo.Verify(f.ctx, VerifyOptions{Run: newer.ID}))
}

func TestRestoreDoesNotSkipANewerRun(t *testing.T) {
	f, readable, _ := withNewerRun(t)
	for _, c := range []Choice{{}, {Cluster: f.id.String()}, {Prefer: []string{f.id.String()}}} {
		f.expectTooNew(f.repo.ChooseRun(f.ctx, c))
		c.At = readable.Started
		if got := must(f.repo.ChooseRun(f.ctx, c)).Info(); got.ID != readable.ID {
			t.Errorf("%+v chose run %s, want %s", c, got.ID, readable.ID)
		}
	}
	delete(f.store.objects, configName)
	must(Open(f.ctx, f.store, f.repo.key))
	f.putNewer(runsPrefix + readable.ID)
	f.expectTooNew(Open(f.ctx, f.store, f.repo.key))
}

func TestPruneKeepsEverythingForANewerManifest(t *testing.T) {
	f, _, newer := withNewerRun(t)
	f.run()
	refuses := func() {
		t.Helper()
		before := f.store.names("")
		for _, force := range []bool{false, true} {
			f.expectTooNew(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id, Force: force}))
		}
		if after := f.store.names(""); !slices.Equal(before, after) {
			t.Errorf("the objects changed from %v to %v", before, after)
		}
	}
	refuses()

	delete(f.store.objects, runsPrefix+newer.ID)
	f.putNewer(checkpointsPrefix + newRunID(f.advance(time.Second)))
	refuses()

	f.advance(checkpointLifetime)
	f.run()
	must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id}))
	f.expectIntact()
}

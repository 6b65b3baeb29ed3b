package backup

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func (s *memStore) truncate(names ...string) {
	for _, name := range names {
		s.objects[name] = s.objects[name][:len(s.objects[name])/2]
	}
}

func TestTruncatedPacksAreNoticed(t *testing.T) {
	for name, notice := range map[string]func(*fixture, string){
		"run": func(f *fixture, _ string) {
			if got := f.run(); got.Damaged == 0 || len(got.Warnings) != 1 {
				f.t.Errorf("got %+v", got)
			}
		},
		"quick verification": func(f *fixture, _ string) {
			if got := must(f.repo.Verify(f.ctx, VerifyOptions{Quick: true})).Problems; len(got) == 0 || got[0].Reason != "truncated" {
				f.t.Errorf("got %+v", got)
			}
		},
		"list": func(f *fixture, id string) {
			if !must(f.repo.DamagedRuns(f.ctx))[id] {
				f.t.Error("the run is not listed as damaged")
			}
		},
		"prune": func(f *fixture, _ string) { must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id})) },
	} {
		t.Run(name, func(t *testing.T) {
			f, id := filledFixture(t)
			f.store.truncate(f.store.names("packs/")...)
			notice(f, id)
			f.run() // compares the run with the cluster
		})
	}
}

func TestPackIsLostDuringRun(t *testing.T) {
	f, _ := filledFixture(t)
	f.deliver(1, 1, 100)
	old := f.store.names("packs/")
	f.store.fail = func(_, name string) error {
		if strings.HasPrefix(name, "lists/") {
			f.store.truncate(old...)
			old = nil
		}
		return nil
	}
	if got := f.run(); got.Damaged == 0 {
		t.Errorf("got %+v", got)
	}
}

func TestMissingRunIsNoticed(t *testing.T) {
	t.Parallel()
	for i := range 3 {
		f, _ := filledFixture(t)
		f.run()
		f.run()
		name := f.store.names(runsPrefix)[i]
		delete(f.store.objects, name)
		must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id, Keep: Retention{All: day}}))
		if got := f.verify().Problems; len(got) != 1 || got[0].Object != name || got[0].Reason != "missing" {
			t.Errorf("without %s: got %+v", name, got)
		}
		if got := f.run(); got.Damaged != 1 {
			t.Errorf("without %s: got %+v", name, got)
		}
		f.expectIntact()
	}
}

func TestPruneOnFullDiskLeavesNoMissingRuns(t *testing.T) {
	f, _ := filledFixture(t)
	f.run()
	f.store.fail = func(op, name string) error {
		if op == "put" && name == packSumName {
			return covey.DiskFull
		}
		return nil
	}
	if got := must(f.repo.Prune(f.ctx, PruneOptions{Cluster: f.id})); len(got.Removed) != 1 {
		t.Errorf("got %+v", got)
	}
	f.expectIntact()
}

// Earlier versions store only a checksum, which does not cover the sizes.
func TestInventoryOfEarlierVersion(t *testing.T) {
	f, _ := filledFixture(t)
	f.store.objects[packSumName] = must(f.repo.key.seal(nil, packSumName, binary.LittleEndian.AppendUint64(nil, 7)))
	f.expectIntact()
	if got := f.run(); got.Damaged != 0 || got.Written != 0 {
		t.Errorf("got %+v", got)
	}
}

func TestSamplesCoverTheRepository(t *testing.T) {
	t.Parallel()
	f, _ := filledFixture(t)
	for range 3 {
		f.deliver(1, 1, 100)
		f.run()
	}
	name := f.store.names("packs/")[1]
	f.store.flip(name, len(f.store.objects[name])-1)
	packs := len(f.store.names("packs/")) + len(f.store.names("lists/"))/2
	var sample Sample
	var failed []bool
	for range 2 * packs {
		report := must(f.repo.Verify(f.ctx, VerifyOptions{Sample: &sample}))
		if report.Bytes >= int64(f.store.size("packs/")+f.store.size("lists/")) {
			t.Fatalf("a sample read all %d bytes", report.Bytes)
		}
		sample.From, failed = report.Next, append(failed, len(report.Problems) > 0)
	}
	// Once it is found, no partial check may pass.
	if i := slices.Index(failed, true); i < 0 || i >= packs || slices.Contains(failed[i:], false) {
		t.Errorf("failed: %v", failed)
	}
	if len(must(f.repo.Verify(f.ctx, VerifyOptions{Quick: true})).Problems) != 1 {
		t.Error("a quick verification hides the known corruption")
	}
}

func FuzzInventory(f *testing.F) {
	f.Add(inventory{7, []string{newRunID(noon)}}.encode())
	f.Add([]byte(readersPrefix + newRunID(noon) + "." + newRunID(noon)))
	f.Fuzz(func(t *testing.T, data []byte) {
		parseReader(string(data))
		if once := decodeInventory(data).encode(); !bytes.Equal(decodeInventory(once).encode(), once) {
			t.Errorf("%q does not survive decoding", once)
		}
	})
}

package node

import (
	"log/slog"
	"testing"
)

// Taking the reserve back after the first compacted segment would leave no space to copy the next.
func TestFullDiskLeavesReserveToCompaction(t *testing.T) {
	const keep = 64 << 10
	var free int64
	d, err := openDisk(certFolder(t), func(string) (int64, error) { return free, nil }, keep, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	free = keep + keep/2
	for _, need := range []int64{keep, 0} {
		d.compactionNeeds.Store(need)
		if err := d.refresh(); err != nil {
			t.Fatal(err)
		}
		if want := need == 0; d.reserve.Held() != want {
			t.Errorf("compaction needs %d bytes: reserve held %v, want %v", need, d.reserve.Held(), want)
		}
	}
}

package status

import (
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestDiskWarnings(t *testing.T) {
	filling := func(history int, days float64) *admin.DiskUsage {
		return &admin.DiskUsage{HistoryDays: history, Growth: 1 << 30, DaysUntilFull: &days}
	}
	for _, c := range []struct {
		name string
		peer admin.Peer
		want int
	}{
		{"few days left", admin.Peer{Disk: filling(7, 13.9)}, 1},
		{"two weeks left", admin.Peer{Disk: filling(7, 14)}, 0},
		{"a node in its first week", admin.Peer{Disk: filling(6, 1)}, 0},
		{"not growing", admin.Peer{Disk: &admin.DiskUsage{HistoryDays: 7}}, 0},
		{"full, which has its own warning", admin.Peer{Disk: filling(7, 0), DiskFull: true}, 0},
		{"an older release", admin.Peer{}, 0},
	} {
		s := admin.Status{Peers: []admin.Peer{c.peer}}
		if addDiskWarnings(&s); len(s.Warnings) != c.want || len(s.Problems) != c.want {
			t.Errorf("%s: got %v and %q, want %d of each", c.name, s.Warnings, s.Problems, c.want)
		}
	}
}

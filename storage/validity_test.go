package storage

import (
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey"
)

func TestFormerValuesAreBounded(t *testing.T) {
	t.Parallel()
	for _, rows := range []tables{newMemory(), open(t, Config{Path: filepath.Join(t.TempDir(), "shard")}).m.t} {
		rows.startTracking()
		key := func(n int) formerKey { return formerKey{1, 1, uint32(n)} }
		for n := 1; n <= maxFormer+1; n++ {
			rows.addFormer(key(n), 5, uint64(n))
		}
		rows.trimFormer(1)
		for n, want := range map[int]covey.MailboxID{1: 0, maxFormer / 2: 0, maxFormer/2 + 1: 5, maxFormer + 1: 5} {
			if got := rows.formerOwner(key(n)); got != want {
				t.Errorf("%T: owner of value %d is %d, want %d", rows, n, got, want)
			}
		}
	}
}
